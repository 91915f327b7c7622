import assert from 'node:assert/strict';
import { test } from 'node:test';

import { defaultTiming, type NodeId } from '../../../core/config.ts';
import { silentObserver } from '../../../ports/observer.ts';
import type { OnResult } from '../../peers/rpc/remote-calls.ts';
import { CommitGrants, type CommitGrantsOptions } from './commit-grants.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as unknown as [NodeId, NodeId, NodeId];

/** The grants of n2. `reply` answers its outstanding requests. */
function createGrants(master?: NodeId): {
  grants: CommitGrants;
  state: { nowMs: number; incarnation: number };
  reply: () => void;
} {
  const state = { nowMs: 0, incarnation: 1 };
  const requests: (() => void)[] = [];
  const call = (
    peers: readonly NodeId[],
    _request: unknown,
    _timeoutMs: number,
    onResult: OnResult,
  ): void => {
    for (const peer of peers) requests.push(() => onResult(peer, { kind: 'grant', isGranted: true }));
  };
  const nodeContext = {
    config: {
      id: n2,
      members: [n1, n2, n3].map((id) => ({ id, weight: 1, zone: '' })),
      timing: defaultTiming,
    },
    clock: { monotonicNow: () => state.nowMs },
    rpc: { call },
    observer: silentObserver,
  } as unknown as CommitGrantsOptions['nodeContext'];
  const grants = new CommitGrants({
    nodeContext,
    health: { incarnationOf: () => state.incarnation },
    getMaster: () => master,
  });
  return { grants, state, reply: () => requests.splice(0).forEach((answer) => answer()) };
}

test('a node that grants gives up the grants that it holds, and those that are on their way', () => {
  const { grants, state, reply } = createGrants();
  grants.want();
  assert.equal(grants.yieldTo(n1), true);
  reply();
  assert.equal(grants.areHeld, false);
  state.nowMs += 100;
  grants.want();
  reply();
  assert.equal(grants.areHeld, true);
  assert.equal(grants.yieldTo(n1), true);
  assert.equal(grants.areHeld, false);
});

test('a grant ends when its peer restarts', () => {
  const { grants, state, reply } = createGrants();
  grants.want();
  reply();
  state.incarnation++;
  assert.equal(grants.areHeld, false);
});

test('a busy node yields only to the master or else a lower id, and an idle one to any peer', () => {
  const yieldsTo = (master: NodeId | undefined, idleMs: number): readonly boolean[] =>
    [n1, n3].map((peer) => {
      const { grants, state } = createGrants(master);
      grants.want();
      state.nowMs += idleMs;
      return grants.yieldTo(peer);
    });
  assert.deepEqual(yieldsTo(undefined, 0), [true, false]);
  assert.deepEqual(yieldsTo(n3, 0), [true, true]);
  assert.deepEqual(yieldsTo(n2, 0), [false, false]);
  assert.deepEqual(yieldsTo(n2, 1_000), [true, true]);
});
