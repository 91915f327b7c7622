import assert from 'node:assert/strict';
import { test } from 'node:test';

import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { defaultTiming, type NodeId } from '../../core/config.ts';
import { jointReplicaSet } from '../../core/ring/quorum.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { AcceptBatch, canUseFastPath } from './accept-batch.ts';
import { quorumSizes, type AcceptResult } from '../quorum/quorum-sizes.ts';

const nodes = ['n1', 'n2', 'n3', 'n4', 'n5'].map((id) => id as NodeId);

interface Case {
  readonly quorum?: { readonly n: number; readonly r: number; readonly w: number };
  readonly owners?: readonly NodeId[];
  readonly ownersToBe?: readonly NodeId[];
  readonly up?: readonly NodeId[];
}

/** Whether n1 can use the fast path for a key. */
function canReachConsensus({
  quorum = { n: 3, r: 2, w: 2 },
  owners = nodes.slice(0, quorum.n),
  ...others
}: Case): boolean {
  const { ownersToBe = owners, up = nodes } = others;
  const nodeContext = {
    config: { id: nodes[0], quorum },
    isUp: (node: NodeId) => up.includes(node),
  } as unknown as NodeContext;
  return canUseFastPath({ nodeContext, quorums: quorumSizes(quorum) }, jointReplicaSet(owners, ownersToBe));
}

test('the fast path is used where two replicas are a majority and the proposer is a replica', () => {
  assert.equal(canReachConsensus({}), true);
  assert.equal(canReachConsensus({ quorum: { n: 1, r: 1, w: 1 } }), true);
  assert.equal(canReachConsensus({ quorum: { n: 2, r: 1, w: 2 } }), true);
  assert.equal(canReachConsensus({ quorum: { n: 5, r: 3, w: 3 } }), false);
  assert.equal(
    canReachConsensus({ quorum: { n: 3, r: 3, w: 1 } }),
    false,
    'a plain write may be at one owner alone',
  );
  assert.equal(canReachConsensus({ owners: nodes.slice(1, 4) }), false, 'this node is not a replica');
  assert.equal(canReachConsensus({ ownersToBe: nodes.slice(1, 4) }), false, 'the owners change');
  assert.equal(canReachConsensus({ up: nodes.slice(0, 2) }), true);
  assert.equal(canReachConsensus({ up: nodes.slice(0, 1) }), false);
});

/** How long an accept of n1 waits for n3, after n2 has stored the version and n1 itself has refused it with `code`. */
async function measureWaitMs(code: string, n3: 'responsive' | 'suspect' | 'silent'): Promise<number> {
  const clock = new ManualClock();
  const nodeContext = {
    clock,
    config: { id: nodes[0], timing: defaultTiming },
    checksum: crc32,
    isUp: () => true,
    silentMs: () => (n3 === 'silent' ? 1_000 : 0),
    suspicion: { hasHungDisk: () => false, isSuspect: () => n3 === 'suspect' },
    inFlightWrites: { begin: () => undefined },
    rpc: {
      call: (_peers: unknown, _put: unknown, _timeoutMs: number, onReply: (...reply: unknown[]) => void) =>
        onReply(nodes[1], { kind: 'stored', count: 1, refusals: [] }),
    },
    replica: {
      arrivals: { encodeOrigin: () => 0 },
      promises: { releasePromise: () => undefined },
      put: () => Promise.resolve([{ index: 0, code }]),
    },
  } as unknown as NodeContext;
  const results: AcceptResult[] = [];
  const onResult = (result: AcceptResult): void => void results.push(result);
  const proposals = [{ record: createRecord({ key: 'a' }), pages: [], onResult }];
  const replicaSet = jointReplicaSet(nodes.slice(0, 3));
  new AcceptBatch({ nodeContext, replicaSet, quorumSize: 2, path: 'change', proposals }).start();
  await Promise.resolve();
  let waitMs = 0;
  for (; results.length === 0 && waitMs < defaultTiming.requestTimeoutMs; waitMs++) clock.advance(1);
  assert.deepEqual(results, ['missed']);
  return waitMs;
}

test('after a refusal, an accept waits only briefly for a silent replica, and after a nack also for a suspect', async () => {
  const { silentPeerTimeoutMs, keyLeaseMsMax } = replicaLimits;
  assert.equal(await measureWaitMs('CLAIMED', 'responsive'), keyLeaseMsMax);
  assert.equal(await measureWaitMs('CLAIMED', 'silent'), silentPeerTimeoutMs);
  assert.equal(await measureWaitMs('CLAIMED', 'suspect'), silentPeerTimeoutMs);
  assert.equal(await measureWaitMs('DISK_FULL', 'suspect'), keyLeaseMsMax);
});
