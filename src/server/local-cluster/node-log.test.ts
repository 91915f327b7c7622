import assert from 'node:assert/strict';
import { appendFile, mkdtemp, readdir, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, test } from 'node:test';

import { programLimits } from '../../program/program-limits.ts';
import { readLastLines, logPathOf, readNewLines, prepareLog, fileSize } from './node-log.ts';

let folder = '';
let path = '';
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'node-log-'));
  path = logPathOf(folder);
});
afterEach(() => rm(folder, { recursive: true }));

test('the last lines are those between the start of this run and now', async () => {
  await writeFile(path, 'old\n');
  const startOffset = await prepareLog(folder);
  await appendFile(path, 'one\ntwo\nthree\n');
  const endOffset = await fileSize(path);
  await appendFile(path, 'later\n');
  assert.deepEqual(await readLastLines(path, { count: 10, startOffset, endOffset }), ['one', 'two', 'three']);
  assert.deepEqual(await readLastLines(path, { count: 2, startOffset, endOffset }), ['two', 'three']);
  assert.deepEqual(await readLastLines(path, { count: 0, startOffset, endOffset }), []);
});

test('a line that begins before the part read is left out', async () => {
  const line = 'x'.repeat(1023);
  await writeFile(path, `${line}\n`.repeat(300));
  const endOffset = await fileSize(path);
  const lines = await readLastLines(path, { count: 1_000, startOffset: 0, endOffset });
  assert.ok(lines.length > 200);
  assert.ok(lines.every((shown) => shown === line));
});

test('following returns whole lines once, and starts over after the log was renamed', async () => {
  await writeFile(path, 'one\ntw');
  const first = await readNewLines(path, 0);
  assert.deepEqual(first, { lines: ['one'], offset: 4 });
  await appendFile(path, 'o\nthree\n');
  const second = await readNewLines(path, first.offset);
  assert.deepEqual(second.lines, ['two', 'three']);
  await writeFile(path, 'new\n');
  assert.deepEqual((await readNewLines(path, second.offset)).lines, ['new']);
});

test('a log past its limit is renamed when the node starts', async () => {
  await writeFile(path, 'old\n');
  await truncate(path, programLimits.nodeLogBytesMax + 1);
  assert.equal(await prepareLog(folder), 0);
  assert.deepEqual(await readdir(folder), ['node.log.1']);
});

test('a log that does not exist is empty', async () => {
  assert.equal(await fileSize(path), 0);
  assert.deepEqual(await readNewLines(path, 0), { lines: [], offset: 0 });
});
