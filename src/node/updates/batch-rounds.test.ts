/** What a batch does between its rounds. The test ends each round itself. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { bytes } from '../../../test/support/node/sim-harness.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { BatchRounds } from './batch-rounds.ts';
import { KeyQueues, type Batch } from './key-queues.ts';
import { PendingUpdate, type UpdateContext } from '../consensus/pending-update.ts';
import type { RoundDependencies } from './round.ts';
import type { RoundResult } from '../consensus/round-types.ts';
import { Round } from './round.ts';

interface ContendedQueues {
  readonly batches: readonly Batch<PendingUpdate>[];
  readonly add: (name: string) => PendingUpdate;
  readonly endRound: (index: number, result: RoundResult) => void;
  readonly countAfterTick: () => Promise<{ rounds: number; leases: number }>;
}

function createContendedQueues({ mock }: TestContext, nodeClock = { hasPeerReading: true }): ContendedQueues {
  const clock = new ManualClock();
  const rounds = mock.method(Round.prototype, 'start', () => Promise.resolve()).mock;
  const acquire = mock.fn(() => Promise.resolve([]));
  const options = {
    phases: () => ({
      nodeContext: { clock, nodeClock, random: { below: () => 0 }, hasPeerOfEarlierRelease: () => false },
      quorums: { prepare: 2, accept: 2 },
    }),
    leases: { isContended: () => true, markContended: () => undefined, acquire, release: () => undefined },
  } as unknown as RoundDependencies;
  const batches: Batch<PendingUpdate>[] = [];
  const queues = new KeyQueues<PendingUpdate>(clock, (batch) => {
    batches.push(batch);
    new BatchRounds(batch, options).start();
  });
  const add = (name: string): PendingUpdate => {
    const request = { key: bytes(name), decide: () => assert.fail(), client: undefined };
    const update = new PendingUpdate(
      { request, purpose: 'request', timeoutMs: 1_000, onOutcome: () => undefined },
      { clock, partitioner: murmur3 } as unknown as UpdateContext,
    );
    queues.add(update);
    return update;
  };
  const countAfterTick = async (): Promise<{ rounds: number; leases: number }> => {
    clock.advance(0);
    await setImmediate();
    return { rounds: rounds.callCount(), leases: acquire.mock.callCount() };
  };
  const endRound = (index: number, result: RoundResult): void => rounds.calls[index]?.arguments[0]?.(result);
  return { batches, add, endRound, countAfterTick };
}

test('a rerun waits for no further lease or queue', async (context) => {
  const { add, endRound, countAfterTick } = createContendedQueues(context);
  const script = add('list');
  add('job');
  assert.deepEqual(await countAfterTick(), { rounds: 2, leases: 2 });

  // The script discovers a contended key, whose queue the other batch has locked.
  script.findOrRequestRecord(bytes('job'));
  script.addMissingKeys();
  endRound(0, 'done');
  assert.deepEqual(await countAfterTick(), { rounds: 3, leases: 2 });

  // A slow rerun returns to the queues, instead of asking for more leases.
  endRound(2, 'unfinished');
  assert.deepEqual(await countAfterTick(), { rounds: 3, leases: 2 });
});

test('no round starts until the node has compared its clock with that of a peer', async (context) => {
  const nodeClock = { hasPeerReading: false };
  const { add, countAfterTick } = createContendedQueues(context, nodeClock);
  add('list');
  assert.equal((await countAfterTick()).rounds, 0);
  nodeClock.hasPeerReading = true;
  assert.equal((await countAfterTick()).rounds, 1);
});

for (const hasJoinedKey of [false, true]) {
  test(`a lease is ${hasJoinedKey ? 'not reused once another key has joined its round' : 'reused for the next update'}`, async (context) => {
    const { batches, add, endRound, countAfterTick } = createContendedQueues(context);
    const first = add('list');
    assert.deepEqual(await countAfterTick(), { rounds: 1, leases: 1 });
    if (hasJoinedKey) assert.ok(batches[0]?.tryLock('job'));
    add('list');
    first.isSettled = true;
    endRound(0, 'done');
    assert.deepEqual(await countAfterTick(), { rounds: 2, leases: hasJoinedKey ? 2 : 1 });
  });
}
