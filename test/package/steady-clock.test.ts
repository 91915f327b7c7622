/** The clock of the unit tests. This file has its own process, in which it installs that clock. */

import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { test } from 'node:test';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';

import { installSteadyClock } from '../../scripts/test/steady-clock.mjs';
import { suspendMsMin } from '../../src/platform/suspended-time.ts';
import { SystemClock } from '../../src/platform/system-clock.ts';

installSteadyClock();

test('a stall of the process fires no timer, and is not taken for a suspend', async () => {
  const clock = new SystemClock();
  const fired: string[] = [];
  const startedMs = clock.monotonicNow();
  setTimeout(() => fired.push('timeout'), 100);
  clock.startTimer(100, () => fired.push('clock'));
  AbortSignal.timeout(100).addEventListener('abort', () => fired.push('signal'));
  const slept = sleep(100).then(() => fired.push('sleep'));
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * suspendMsMin);
  for (let turn = 0; turn < 10; turn++) await nextTurn();
  clock.wallNow();
  assert.ok(clock.monotonicNow() - startedMs < 25);
  assert.equal(fired.length, 0);
  await Promise.all([slept, sleep(110)]);
  assert.deepEqual(fired.toSorted(), ['clock', 'signal', 'sleep', 'timeout']);
});

test('timers fire in the order of their deadlines, with their arguments and their async context', async () => {
  const context = new AsyncLocalStorage<string>();
  const fired: string[] = [];
  const record = (name: string): void => void fired.push(`${name} ${context.getStore()}`);
  context.run('late', () => setTimeout(record, 4, 'second'));
  context.run('early', () => setTimeout(record, 3, 'first'));
  clearTimeout(setTimeout(record, 1, 'cleared'));
  clearTimeout(Number(setTimeout(record, 1, 'cleared by its id')));
  setTimeout(record, 1, 'disposed')[Symbol.dispose]();
  await sleep(5);
  assert.deepEqual(fired, ['first early', 'second late']);
});

test('an interval repeats until it is cleared, and only a timer that is not cleared can be refreshed', async () => {
  const counts = { interval: 0, refreshed: 0, cleared: 0 };
  const interval = setInterval(() => {
    if (++counts.interval === 3) clearInterval(interval);
  }, 1);
  const timers = [setTimeout(() => counts.refreshed++, 1), setTimeout(() => counts.cleared++, 1).close()];
  await sleep(20);
  for (const timer of timers) timer.refresh();
  await sleep(20);
  assert.deepEqual(counts, { interval: 3, refreshed: 2, cleared: 0 });
});

test('only a pending, referenced timer keeps the process alive', () => {
  const countTimers = (): number =>
    process.getActiveResourcesInfo().filter((resource) => resource === 'Timeout').length;
  const before = countTimers();
  const timer = setTimeout(() => undefined, 1_000);
  const changes = [() => timer.refresh(), () => timer.unref(), () => timer.ref(), () => timer.close()];
  assert.deepEqual(
    changes.map((change) => change() === timer && countTimers() - before),
    [1, 0, 1, 0],
  );
});

test('a sleep is aborted by its signal', async () => {
  await assert.rejects(sleep(60_000, undefined, { signal: AbortSignal.timeout(1) }), { name: 'AbortError' });
  await assert.rejects(sleep(1, undefined, { signal: AbortSignal.abort() }), { name: 'AbortError' });
});
