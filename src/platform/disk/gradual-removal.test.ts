import assert from 'node:assert/strict';
import { closeSync, existsSync, fstatSync, openSync } from 'node:fs';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';

import { networkLimits } from '../network-limits.ts';
import { FileDisk } from './file-disk.ts';

const content = Buffer.alloc(5 * networkLimits.removalStepBytes + 1, 'long ');

/** Runs `body` with a file `a` that is large enough to be removed in pieces. */
async function withLargeFile(body: (disk: FileDisk, root: string) => Promise<void>): Promise<void> {
  const root = await mkdtemp(join(tmpdir(), 'mini-dynamo-removal-'));
  try {
    await writeFile(join(root, 'a'), content);
    await body(new FileDisk({ root }), root);
  } finally {
    await rm(root, { recursive: true });
  }
}

test('a large file that has a second hard link keeps its content', async () => {
  await withLargeFile(async (disk, root) => {
    await disk.link('a', 'backup');
    await disk.remove('a');
    assert.deepEqual(await readdir(root), ['backup']);
    assert.ok(content.equals(await readFile(join(root, 'backup'))));
  });
});

test('a large file that is open can be read to its end after its name was removed', async () => {
  await withLargeFile(async (disk) => {
    const file = await disk.open('a', 'read');
    await disk.rename('a', 'b');
    await disk.remove('b');
    const target = Buffer.alloc(content.length);
    assert.equal(await file.read(target, 0), content.length);
    assert.ok(content.equals(target));
    await file.close();
  });
});

test('a large file is unlinked first, and then truncated', async () => {
  await withLargeFile(async (disk, root) => {
    // An opened and closed file is no longer in use.
    await (await disk.open('a', 'read')).close();
    const descriptor = openSync(join(root, 'a'), 'r');
    let isRemoved = false;
    const removed = disk.remove('a').finally(() => (isRemoved = true));
    while (!isRemoved) {
      const { size } = fstatSync(descriptor);
      if (existsSync(join(root, 'a'))) assert.equal(size, content.length);
      await yieldToEventLoop();
    }
    await removed;
    assert.deepEqual(await readdir(root), []);
    if (process.platform === 'linux') assert.ok(fstatSync(descriptor).size <= networkLimits.removalStepBytes);
    closeSync(descriptor);
  });
});
