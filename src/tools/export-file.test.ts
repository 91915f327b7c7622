import assert from 'node:assert/strict';
import fs from 'node:fs';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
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

test('the longest file name works, and an empty one is refused before the export', async (t) => {
  const folder = await temporaryFolder(t);
  const names = ['1', '2'].map((last) => 'é'.repeat(127) + last);
  for (const name of names) await run(join(folder, name), name.slice(-1), { finishes: false });
  for (const name of names) {
    await run(join(folder, name), 'x', { isResumed: true });
    assert.equal(await readFile(join(folder, name), 'utf8'), `${name.slice(-1)}x`);
  }
  await assert.rejects(ExportFile.open('', { isResumed: false }), /is empty/);
});

test('an export needs no hard links, and no folder that can be listed or synced', async (t) => {
  const path = join(await temporaryFolder(t), 'keys');
  const failure = (code: string): Error => Object.assign(new Error(code), { code });
  try {
    t.mock.method(fs.promises, 'link', () => Promise.reject(failure('EPERM')));
    t.mock.method(fs.promises, 'readdir', () => Promise.reject(failure('EACCES')));
    t.mock.method(fs, 'fsync', (_: number, done: (error: Error) => void) => done(failure('EINVAL')));
    syncBuiltinESMExports();
    await assert.rejects(run(path, 'x', { isResumed: true }), /Give the name of its \.partial file/);
    await run(path, 'a');
    await run(path, 'b', { isResumed: true });
  } finally {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  }
  assert.equal(await readFile(path, 'utf8'), 'ab');
});

test('a suspended export keeps no part of an unfinished collection', async (t) => {
  await using file = await ExportFile.open(join(await temporaryFolder(t), 'keys'), { isResumed: false });
  await file.write('a', { isWhole: false });
  await file.write('b');
  await file.write('c', { isWhole: false });
  await file.suspend();
  assert.equal(await readFile(file.path, 'utf8'), 'ab');
});
