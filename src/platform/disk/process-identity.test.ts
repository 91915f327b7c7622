import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  creationTimeCommand,
  isRunning,
  currentProcessIdentity,
  parseProcessStat,
} from './process-identity.ts';

/** A line of `/proc/<pid>/stat` as Linux writes it. */
function statLine(options: { command: string; state: string; threads: number; startTime: number }): string {
  const { command, state, threads, startTime } = options;
  return `77 (${command}) ${state} 1 77 77 0 -1 4227084 2936 6493 1 0 4 2 4 1 20 0 ${threads} 0 ${startTime} 0 0 0`;
}

test('a command name with spaces and brackets does not shift the fields', () => {
  const stat = parseProcessStat(statLine({ command: 'a) S 1 (b', state: 'S', threads: 11, startTime: 4711 }));
  assert.deepEqual(stat, { startTime: '4711', hasExited: false });
});

test('a zombie counts as exited, unless one of its threads is still in the kernel', () => {
  const zombie = { command: 'node', state: 'Z', startTime: 1 };
  assert.equal(parseProcessStat(statLine({ ...zombie, threads: 1 }))?.hasExited, true);
  assert.equal(parseProcessStat(statLine({ ...zombie, threads: 2 }))?.hasExited, false);
});

test('a process that does not exist has no stat', () => {
  assert.equal(parseProcessStat(''), undefined);
});

test('this process counts as running, but not its pid with another start time', () => {
  assert.equal(isRunning(currentProcessIdentity()), true);
  assert.equal(isRunning({ ...currentProcessIdentity(), startTime: '1' }), false);
});

test('the creation time of a process is read as macOS and Windows print it', () => {
  const [mac, windows] = [creationTimeCommand('darwin', 7), creationTimeCommand('win32', 7)];
  assert.equal(mac.parseMs('Sun Dec  6 09:05:01 2026'), Date.UTC(2026, 11, 6, 9, 5, 1));
  assert.equal(windows.parseMs('116444736010009999'), 1_000);
  for (const output of ['', 'Access is denied.'])
    assert.deepEqual([mac.parseMs(output), windows.parseMs(output)], [NaN, NaN]);
});
