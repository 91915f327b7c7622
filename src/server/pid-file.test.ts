import assert from 'node:assert/strict';
import { cp, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, test } from 'node:test';

import {
  pidFileName,
  findCrashedProcess,
  removePidFile,
  findRunningProcess,
  startTimeCommand,
  writePidFile,
} from './pid-file.ts';

const address = { host: '127.0.0.1', port: 9001 };
let folder = '';
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'pid-file-'));
});
afterEach(() => rm(folder, { recursive: true }));

async function rewrite(changes: Readonly<Record<string, unknown>>): Promise<void> {
  const path = join(folder, pidFileName);
  const content: unknown = JSON.parse(await readFile(path, 'utf8'));
  assert.ok(typeof content === 'object' && content !== null);
  await writeFile(path, JSON.stringify({ ...content, ...changes }));
}

test('the process that wrote the file is found until it removes it', async () => {
  assert.equal(await findRunningProcess(folder), undefined);
  await writePidFile(folder, address);
  const found = await findRunningProcess(folder);
  assert.equal(found?.pid, process.pid);
  assert.equal(found?.address, '127.0.0.1:9001');
  await removePidFile(folder);
  assert.deepEqual(await readdir(folder), []);
});

test('a process that left its file behind has not stopped cleanly', async () => {
  assert.equal(await findCrashedProcess(folder), undefined);
  await writePidFile(folder, address);
  assert.equal((await findCrashedProcess(folder))?.pid, process.pid);
  await rewrite({ folder: '1:2' });
  assert.equal(await findCrashedProcess(folder), undefined, 'the original of a copy may run on');
  await removePidFile(folder);
  assert.equal(await findCrashedProcess(folder), undefined);
});

test('a reused pid does not count as the node', async () => {
  await writePidFile(folder, address);
  const original = await readFile(join(folder, pidFileName), 'utf8');
  for (const change of [{ startTime: '1' }, { startMark: 'yesterday' }, { realm: 'an earlier boot' }]) {
    await writeFile(join(folder, pidFileName), original);
    await rewrite(change);
    assert.equal(await findRunningProcess(folder), undefined, JSON.stringify(change));
  }
});

test('a renamed host has the same processes', async () => {
  await writePidFile(folder, address);
  const { realm = '' } = (await findRunningProcess(folder)) ?? {};
  await rewrite({ realm: realm.replace(/[^-]*$/, 'renamed.example.org') });
  assert.equal((await findRunningProcess(folder))?.pid, process.pid);
});

test('a copy of the folder has no running process, even while the original has one', async () => {
  const [original, copy] = [join(folder, 'original'), join(folder, 'copy')];
  await writePidFile(original, address);
  await cp(original, copy, { recursive: true });
  assert.equal(await findRunningProcess(copy), undefined);
  await rename(original, join(folder, 'renamed'));
  assert.equal((await findRunningProcess(join(folder, 'renamed')))?.pid, process.pid);
});

test('the file of another process is not removed', async () => {
  await writePidFile(folder, address);
  await rewrite({ pid: process.ppid });
  await removePidFile(folder);
  assert.deepEqual(await readdir(folder), [pidFileName]);
});

test('a torn file names no process', async () => {
  await writeFile(join(folder, pidFileName), '{"pid":1,"start');
  assert.equal(await findRunningProcess(folder), undefined);
});

test("every system has a command that reports a process's start time, and Linux needs none", () => {
  assert.equal(startTimeCommand('linux', 4711), undefined);
  assert.deepEqual(startTimeCommand('darwin', 4711)?.arguments, ['-o', 'lstart=', '-p', '4711']);
  assert.match(startTimeCommand('win32', 4711)?.arguments.at(-1) ?? '', /-Id 4711\)\.StartTime/);
});
