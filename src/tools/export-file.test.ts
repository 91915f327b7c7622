import assert from 'node:assert/strict';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';

import { temporaryFolder } from '../../test/support/frontends/stored-node.ts';
import { ExportFile } from './export-file.ts';

async function run(path: string, text: string, { isResumed = false, finishes = true } = {}): Promise<void> {
  await using file = await ExportFile.open(path, { isResumed });
  await Promise.all(text.split('').map((part) => file.write(part)));
  await (finishes ? file.finish() : file.suspend());
}

test('a file gets its name when the export finishes, and a resumed export appends', async (t) => {
  const folder = await temporaryFolder(t);
  const path = join(folder, 'keys');
  await run(path, 'ab', { finishes: false });
  await run(path, 'cd', { isResumed: true, finishes: false });
  assert.match((await readdir(folder)).join(), /^keys\.\w+\.partial$/);
  await run(path, 'e', { isResumed: true });
  // Earlier releases left an interrupted export under its final name.
  await run(path, 'f', { isResumed: true });
  await run(join(folder, 'empty'), '');
  assert.deepEqual(
    [(await readdir(folder)).sort(), await readFile(path, 'utf8')],
    [['empty', 'keys'], 'abcdef'],
  );
});

test('no file is overwritten, even if it appears during the export', async (t) => {
  const path = join(await temporaryFolder(t), 'keys');
  await using file = await ExportFile.open(path, { isResumed: false });
  await file.write('ours');
  await writeFile(path, 'theirs');
  await assert.rejects(file.finish(), /was created during the export/);
  await assert.rejects(run(path, 'x'), /already exists/);
  await assert.rejects(run(path, 'x', { isResumed: true }), /Several files/);
  assert.deepEqual([await readFile(path, 'utf8'), await readFile(file.path, 'utf8')], ['theirs', 'ours']);
});
