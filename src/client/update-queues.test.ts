import assert from 'node:assert/strict';
import { test } from 'node:test';

import { startHarness } from '../../test/support/frontends/test-harness.ts';
import { ManualClock } from '../../test/support/sim/manual-clock.ts';
import { connect } from './client.ts';
import { UpdateQueues } from './update-queues.ts';

test('clients of one process do not conflict on a key [slow]', async (t) => {
  const { port } = await startHarness(t, { groups: ['{}'] });
  const clients = Array.from({ length: 25 }, () => connect(`http://127.0.0.1:${port}`));
  let ran = 0;
  const addOne = (count = 0): number => (ran++, count + 1);
  await Promise.all(clients.map((db) => db.update<number>('{a}n', addOne)));
  await Promise.all(clients.map((db) => db.updateTogether<[number]>(['{a}n'], ([count]) => [addOne(count)])));
  assert.deepEqual([(await clients[0]?.get('{a}n'))?.value, ran], [50, 50]);
});

test('the local lock on a key passes on when it is released or expires, and only in queue order', async () => {
  const clock = new ManualClock();
  const updateQueues = new UpdateQueues((delayMs, callback) => clock.startTimer(delayMs, callback));
  const begun: number[] = [];
  const take = (number: number): (() => void) => {
    const { acquired: beginning, release } = updateQueues.acquire(['k']);
    void beginning.then(() => begun.push(number));
    return release;
  };
  const ends = [1, 2, 3, 4].map(take);
  const rest = async (): Promise<unknown> => await new Promise(setImmediate);
  await rest();
  // The second caller gives up while it waits.
  ends[1]?.();
  await rest();
  assert.deepEqual(begun, [1]);
  ends[0]?.();
  await rest();
  assert.deepEqual(begun, [1, 2, 3]);
  clock.advance(1_000);
  await rest();
  assert.deepEqual(begun, [1, 2, 3, 4]);
});
