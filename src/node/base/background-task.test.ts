import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentObserver } from '../../ports/observer.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { BackgroundTask, TaskList } from './background-task.ts';

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('a task runs an iteration, waits for the returned time, and continues', async () => {
  const clock = new ManualClock();
  let rounds = 0;
  const task = new BackgroundTask({
    name: 'test',
    tasks: new TaskList(),
    clock,
    observer: silentObserver,
    iterate: () => Promise.resolve(rounds++ === 0 ? 50 : 1_000),
    errorBackoffMs: 10,
  });
  task.start();
  await settled();
  clock.advance(49);
  await settled();
  assert.equal(rounds, 1);
  clock.advance(1);
  await settled();
  assert.equal(rounds, 2);
  task.wake();
  await settled();
  assert.equal(rounds, 3);
  await task.stop();
  assert.equal(clock.timers, 0);
});

test('a task that waits only for a wake holds no timer, and can be stopped', async () => {
  const clock = new ManualClock();
  let rounds = 0;
  const task = new BackgroundTask({
    name: 'test',
    tasks: new TaskList(),
    clock,
    observer: silentObserver,
    iterate: () => {
      rounds++;
      return Promise.resolve(Infinity);
    },
    errorBackoffMs: 10,
  });
  task.start();
  await settled();
  assert.deepEqual([rounds, clock.timers], [1, 0]);
  task.wake();
  await settled();
  assert.deepEqual([rounds, clock.timers], [2, 0]);
  await task.stop();
});

test('a failed iteration is reported, and retried after its pause', async () => {
  const clock = new ManualClock();
  let rounds = 0;
  const task = new BackgroundTask({
    name: 'test',
    tasks: new TaskList(),
    clock,
    observer: silentObserver,
    iterate: () => (rounds++ === 0 ? Promise.reject(new Error('no luck')) : Promise.resolve(1_000)),
    errorBackoffMs: 10,
  });
  task.start();
  await settled();
  assert.equal(task.currentError, 'no luck');
  clock.advance(10);
  await settled();
  assert.equal(task.currentError, '');
  assert.equal(rounds, 2);
  await task.stop();
});

test('a nudge during an iteration is not lost', async () => {
  const clock = new ManualClock();
  let rounds = 0;
  const task: BackgroundTask = new BackgroundTask({
    name: 'test',
    tasks: new TaskList(),
    clock,
    observer: silentObserver,
    iterate: () => {
      if (rounds++ === 0) task.wake();
      return Promise.resolve(1_000);
    },
    errorBackoffMs: 10,
  });
  task.start();
  await settled();
  assert.equal(rounds, 2);
  await task.stop();
});

test('the list shows a task while it runs, with its failures in a row and its last error', async () => {
  const [clock, tasks] = [new ManualClock(), new TaskList()];
  let isBroken = true;
  const task = new BackgroundTask({
    name: 'test',
    tasks,
    clock,
    observer: silentObserver,
    iterate: () => (isBroken ? Promise.reject(new Error('no luck')) : Promise.resolve(10)),
    errorBackoffMs: 10,
  });
  const runAgain = async (): Promise<void> => {
    clock.advance(10);
    await settled();
  };
  const expect = (failureCount: number, failingMs: number, agoMs: number): void => {
    const lastError = { code: 'INTERNAL', message: 'no luck', agoMs };
    assert.deepEqual(tasks.status(), [{ name: 'test', failureCount, failingMs, lastError }]);
  };
  assert.deepEqual(tasks.status(), []);
  task.start();
  await settled();
  await runAgain();
  expect(2, 10, 0);
  isBroken = false;
  await runAgain();
  expect(0, 0, 10);
  isBroken = true;
  await runAgain();
  expect(1, 0, 0);
  await task.stop();
  assert.deepEqual(tasks.status(), []);
});
