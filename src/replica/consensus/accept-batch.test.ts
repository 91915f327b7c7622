import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { NodeId } from '../../core/config.ts';
import { jointReplicaSet } from '../../core/ring/quorum.ts';
import { latestLevel, featureLevels } from '../../core/ring/cluster-level.ts';
import type { NodeContext } from '../node-context.ts';
import { canUseFastPath } from './accept-batch.ts';
import { quorumSizes } from './quorum-sizes.ts';

const nodes = ['n1', 'n2', 'n3', 'n4', 'n5'].map((id) => id as NodeId);

interface Case {
  readonly quorum?: { readonly n: number; readonly r: number; readonly w: number };
  readonly owners?: readonly NodeId[];
  readonly ownersToBe?: readonly NodeId[];
  readonly level?: number;
  readonly up?: readonly NodeId[];
}

/** Whether n1 can use the fast path for a key. */
function canReachConsensus({
  quorum = { n: 3, r: 2, w: 2 },
  owners = nodes.slice(0, quorum.n),
  ...others
}: Case): boolean {
  const { ownersToBe = owners, level = latestLevel, up = nodes } = others;
  const nodeContext = {
    config: { id: nodes[0], quorum },
    placement: { level },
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
  assert.equal(
    canReachConsensus({ level: featureLevels.fastPath - 1 }),
    false,
    'a member knows no such message',
  );
  assert.equal(canReachConsensus({ up: nodes.slice(0, 2) }), true);
  assert.equal(canReachConsensus({ up: nodes.slice(0, 1) }), false);
});
