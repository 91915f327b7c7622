import assert from 'node:assert/strict';
import { test } from 'node:test';

import { ManualClock } from '../../../../test/support/sim/manual-clock.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import type { WaitingClient } from './departed-clients.ts';
import { estimateWork, WorkLimiter, type WorkPermit } from './work-limiter.ts';

const { workClasses, workQueuedMax, workBytesPerRecord } = replicaLimits;
const workBudget = workClasses[2].budget;
const waitMsMax = 1_000;

class Commands {
  readonly clock = new ManualClock();
  readonly limiter = new WorkLimiter({ clock: this.clock, observer: { count: () => undefined } }, 'write');

  acquire(records: number, bytes = 0, client?: WaitingClient): ReturnType<WorkLimiter['acquire']> {
    return this.limiter.acquire({ records, bytes }, { client, waitMsMax });
  }

  /** Fails unless the command is admitted at once. */
  start(records: number, bytes = 0): WorkPermit {
    const permit = this.acquire(records, bytes);
    assert.ok(typeof permit === 'object' && 'cost' in permit);
    return permit;
  }

  grow(permit: WorkPermit | undefined, records: number): WorkPermit | undefined {
    return this.limiter.tryGrow(permit, { records, bytes: 0 });
  }
}

test('commands beyond the budget wait in order, and one above it runs alone', async () => {
  const commands = new Commands();
  const first = commands.start(workBudget / 2);
  const [huge, later] = [commands.acquire(3 * workBudget), commands.acquire(workBudget / 2)];
  assert.equal(commands.limiter.queueLength, 2);
  commands.limiter.release(first);
  assert.equal(commands.limiter.queueLength, 1);
  commands.limiter.release((await huge) as WorkPermit);
  assert.deepEqual(await later, { cost: workBudget / 2 });
});

test('large values weigh as much as many records', () => {
  const commands = new Commands();
  commands.start(2, workBudget * workBytesPerRecord);
  assert.ok(commands.acquire(300) instanceof Promise);
});

test('a smaller command does not wait for wide ones, and a wide one is refused at once if their queue is full', () => {
  const commands = new Commands();
  for (let cost = 0; cost <= workQueuedMax; cost += workBudget)
    assert.notEqual(commands.acquire(workBudget), 'too-much-work');
  assert.equal(commands.acquire(1_000), 'too-much-work');
  assert.ok(
    commands.limiter.acquire(
      { records: 1_000, bytes: 0, isMeasured: true },
      { client: undefined, waitMsMax },
    ) instanceof Promise,
  );
  commands.start(100);
  commands.start(3);
});

test('a waiting command is refused when its time is up, when its client has left, and when the node stops', async () => {
  const commands = new Commands();
  const running = commands.start(workBudget / 2);
  const late = commands.acquire(workBudget);
  commands.clock.advance(1);
  const fitting = commands.acquire(workBudget / 2);
  commands.clock.advance(waitMsMax - 1);
  assert.deepEqual([await late, await fitting], ['too-much-work', { cost: workBudget / 2 }]);
  const [abandoned, last] = [
    commands.acquire(300, 0, { isDisconnected: true }),
    commands.acquire(workBudget),
  ];
  commands.limiter.release(running);
  commands.limiter.stop();
  assert.deepEqual([await abandoned, await last], ['client-gone', 'stopping']);
});

test('only the oldest command of a class, or a small one, may grow beyond the budget', () => {
  const commands = new Commands();
  const [oldest, other] = [commands.start(300), commands.start(300)];
  assert.equal(commands.grow(other, 400), other);
  assert.equal(commands.grow(other, workBudget), undefined);
  assert.equal(commands.grow(oldest, 2 * workBudget), oldest);
  assert.equal(commands.grow(commands.start(20), 300), undefined);
  for (let count = 0; count < workBudget; count++) assert.ok(commands.grow(undefined, 16));
});

test('a record of unknown size counts as an average one', () => {
  assert.deepEqual(
    estimateWork([100, undefined, 300, undefined], (bytes) => bytes),
    { records: 4, bytes: 800 },
  );
  assert.deepEqual(
    estimateWork([undefined], (bytes) => bytes),
    { records: 1, bytes: 0 },
  );
});
