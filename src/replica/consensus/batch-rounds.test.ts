/** What a batch does between its rounds. The test ends each round itself. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { bytes } from '../../../test/support/replica/sim-harness.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { BatchRounds } from './batch-rounds.ts';
import { KeyQueues } from './key-queues.ts';
import { PendingUpdate, type UpdateContext } from './pending-update.ts';
import type { RoundOptions } from './round-types.ts';
import { Round } from './round.ts';

test('a rerun waits for no further lease or queue', async ({ mock }) => {
  const clock = new ManualClock();
  const rounds = mock.method(Round.prototype, 'start', () => Promise.resolve()).mock;
  const acquire = mock.fn(() => Promise.resolve());
  const options = {
    phases: () => ({
      nodeContext: { clock, nodeClock: { hasPeerReading: true }, hasPeerOfEarlierRelease: () => false },
    }),
    leases: { isContended: () => true, markContended: () => undefined, acquire },
  } as unknown as RoundOptions;
  const queues = new KeyQueues<PendingUpdate>(clock, (batch) => new BatchRounds(batch, options).start());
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

  const script = add('list');
  add('job');
  assert.deepEqual(await countAfterTick(), { rounds: 2, leases: 2 });

  // The script discovers a contended key, whose queue the other batch has locked.
  script.findOrRequestRecord(bytes('job'));
  script.addMissingKeys();
  rounds.calls[0]?.arguments[0]?.('done');
  assert.deepEqual(await countAfterTick(), { rounds: 3, leases: 2 });

  // A slow rerun returns to the queues, instead of asking for more leases.
  rounds.calls[2]?.arguments[0]?.('unfinished');
  assert.deepEqual(await countAfterTick(), { rounds: 3, leases: 2 });
});
