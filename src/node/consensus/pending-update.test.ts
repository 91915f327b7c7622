import assert from 'node:assert/strict';
import { test } from 'node:test';

import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { limits } from '../../core/limits.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { PendingUpdate, type Outcome } from './pending-update.ts';

const timeoutMs = 2_000;

for (const [behind, waitMs] of [
  ['fast-queue', replicaLimits.keyQueueWaitMsMax + timeoutMs],
  ['slow-queue', limits.queueWaitMsMax],
] as const) {
  test(`an update times out behind ${behind} ones although they make progress, and is counted`, () => {
    const clock = new ManualClock();
    const outcomes: Outcome[] = [];
    let [timeouts, waitedMs] = [0, 0];
    const request = {
      key: Uint8Array.of(1),
      decide: () => ({ mutations: [], result: undefined }),
      client: undefined,
    };
    const change = new PendingUpdate(
      { request, purpose: 'request', timeoutMs, onOutcome: (outcome) => outcomes.push(outcome) },
      {
        clock,
        partitioner: murmur3,
        describeReplicas: () => 'n1',
        findSilentReplicas: () => [],
        isOnlyContended: () => false,
        onQueueTimeout: () => timeouts++,
      },
    );
    for (; !change.isSettled && waitedMs < 100_000; waitedMs += 500) {
      change.extendDeadline(clock.monotonicNow(), behind);
      clock.advance(500);
    }
    assert.deepEqual([waitedMs, timeouts, outcomes[0]?.kind], [waitMs, 1, 'refused']);
    assert.match(JSON.stringify(outcomes), /behind other updates of the same keys/);
  });
}
