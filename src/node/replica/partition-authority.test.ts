import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { NodeId } from '../../core/config.ts';
import { createPlacement, type PlacementTable } from '../../core/ring/placement.ts';
import { silentObserver } from '../../ports/observer.ts';
import type { AuthorityState } from '../../protocol/anti-entropy-messages.ts';
import type { ClusterState } from '../../storage/node-files/cluster-file.ts';
import type { LossReason, StoreStatus } from '../../storage/store.ts';
import {
  retainAuthority,
  initialAuthority,
  PartitionAuthority,
  type PartitionAuthorityOptions,
} from './partition-authority.ts';

const node = (index: number): NodeId => `n${index}` as NodeId;
const [n1, n2, n3, n4] = [node(1), node(2), node(3), node(4)];

/** Partitions with the same replicas, n1 to n<n>. */
function ownedByAll(n: number, partitions = 1): PlacementTable {
  const ids = Array.from({ length: n }, (_, index) => node(index + 1));
  const members = ids.map((id) => ({ id, weight: 1, zone: '' }));
  return createPlacement({
    epoch: 1,
    replicationFactor: n,
    members,
    replicaIds: Array.from({ length: partitions }, () => ids),
  });
}

interface Setup {
  readonly n?: number;
  readonly w: number;
  readonly r?: number;
  readonly cause?: LossReason | undefined;
  readonly self?: NodeId;
  readonly placement?: PlacementTable;
  /** Partitions that are saved as authoritative; all by default. */
  readonly saved?: readonly number[];
  readonly isRemoved?: boolean;
  readonly beyond?: PartitionAuthorityOptions['remoteReplicas'];
  /** The replicas by default. */
  readonly members?: readonly NodeId[];
  readonly foreignAt?: PartitionAuthorityOptions['fetchForeignPartitions'];
}

/** A node that started at 1,000, so that a request from before its restart may be in flight until 1,500. */
function createAuthority(setup: Setup): {
  readonly authority: PartitionAuthority;
  readonly notes: unknown[];
} {
  const {
    n = 3,
    w,
    r = w,
    cause,
    self = n1,
    placement = ownedByAll(n),
    saved = [0, 1],
    isRemoved = false,
    beyond: remoteReplicas,
    members = Array.from({ length: n }, (_, index) => node(index + 1)),
    foreignAt: fetchForeignPartitions = () => Promise.resolve([]),
  } = setup;
  const notes: unknown[] = [];
  let state: ClusterState = { vouched: new Set(saved) };
  let lossReason: StoreStatus['lossReason'] = cause ?? false;
  const authority = new PartitionAuthority({
    config: {
      id: self,
      members: members.map((id) => ({ id, weight: 1, zone: '' })),
      quorum: { n, r, w },
      timing: { requestTimeoutMs: 250 },
    },
    placement,
    store: {
      status: () => ({ lossReason }) as StoreStatus,
      setAuthoritative: (partition, isAuthoritative) => notes.push({ partition, isAuthoritative }),
      history: { policy: () => undefined, end: () => Promise.resolve(false) },
      clearLoss: () => {
        lossReason = false;
        notes.push('the store is authoritative again');
        return Promise.resolve();
      },
    },
    clusterFile: {
      state,
      update: (change) => {
        state = change(state);
        notes.push({ vouched: [...state.vouched] });
        return Promise.resolve();
      },
    },
    observer: silentObserver,
    incarnationStartMs: 1_000,
    isRemoved,
    remoteReplicas,
    liveRemoteNodes: () => ['e1' as NodeId],
    fetchForeignPartitions,
  });
  return { authority, notes };
}

/** Returns true if the node is authoritative after these comparisons. By default other replicas are down. */
async function isAuthoritativeAfter(
  setup: Setup,
  comparisons: readonly (AuthorityState | undefined)[],
  isUp: (id: NodeId) => boolean = () => false,
): Promise<boolean> {
  const { authority } = createAuthority(setup);
  comparisons.forEach((peerAuthority, index) => {
    if (peerAuthority !== undefined)
      authority.recordComparison(0, { peer: node(index + 2), peerAuthority, startedAtMs: 1_500 });
  });
  await authority.promoteSynced(isUp);
  return authority.isAuthoritative(0);
}

test('a node whose disk lost nothing is authoritative for the partitions that it owns', () => {
  const { authority } = createAuthority({ w: 2 });
  assert.deepEqual([authority.isAuthoritative(0), authority.isAuthoritative(1)], [true, false]);
  assert.equal(authority.authorityGap, undefined);
});

test('a node that lost its disk becomes authoritative once it has compared with enough authoritative replicas', async () => {
  for (const cause of ['lost', 'rolled-back', 'damaged'] as const) {
    assert.equal(await isAuthoritativeAfter({ n: 3, w: 2, cause }, []), false);
    assert.equal(await isAuthoritativeAfter({ n: 3, w: 2, cause }, ['yes']), false);
    assert.equal(await isAuthoritativeAfter({ n: 3, w: 2, cause }, ['yes', 'yes']), true);
    assert.equal(await isAuthoritativeAfter({ n: 3, w: 3, cause }, ['yes']), true);
    assert.equal(await isAuthoritativeAfter({ n: 5, w: 3, cause }, ['yes', 'yes']), false);
    assert.equal(await isAuthoritativeAfter({ n: 5, w: 3, cause }, ['yes', 'yes', 'yes']), true);
  }
});

test('a removed node whose disk lost data is never authoritative, but a member that owns nothing is', () => {
  const isAuthoritative = (cause: LossReason | undefined, isRemoved = true): boolean =>
    createAuthority({ w: 2, cause, isRemoved, self: n4 }).authority.isFullyAuthoritative;
  assert.ok(isAuthoritative(undefined) && isAuthoritative('fresh'));
  for (const cause of ['lost', 'rolled-back', 'damaged'] as const) {
    assert.equal(isAuthoritative(cause), false);
    assert.equal(isAuthoritative(cause, false), true);
  }
});

test('a node is authoritative for all its partitions except those just gained, and notes when it has fetched them', async () => {
  const { authority, notes } = createAuthority({ w: 2, placement: ownedByAll(3, 2), saved: [0] });
  authority.start();
  assert.deepEqual(notes.splice(0), [
    { partition: 0, isAuthoritative: true },
    { partition: 1, isAuthoritative: false },
  ]);
  assert.deepEqual(authority.authorityGap, { cause: 'gained', partitions: 1 });
  assert.deepEqual([authority.stateOf(1), authority.partitionsToFetch], ['no', 1]);
  for (const peer of [n2, n3])
    authority.recordComparison(1, { peer, peerAuthority: 'yes', startedAtMs: 1_500 });
  await authority.promoteSynced(() => true);
  assert.deepEqual(notes, [{ partition: 1, isAuthoritative: true }, { vouched: [0, 1] }]);
  assert.deepEqual([authority.authorityGap, authority.partitionsToFetch], [undefined, 0]);
});

test('a replica that lost data itself counts only when all replicas have been compared', async () => {
  assert.equal(await isAuthoritativeAfter({ n: 3, w: 3, cause: 'lost' }, ['no']), false);
  assert.equal(await isAuthoritativeAfter({ n: 3, w: 2, cause: 'damaged' }, ['no', 'no']), true);
  assert.equal(await isAuthoritativeAfter({ n: 3, w: 1, cause: 'lost' }, ['yes']), false);
  assert.equal(await isAuthoritativeAfter({ n: 3, w: 1, cause: 'lost' }, ['yes', 'yes']), true);
});

test('a node with an empty disk compares with all replicas, even if the others have empty disks too', async () => {
  for (const w of [1, 2, 3]) {
    assert.equal(await isAuthoritativeAfter({ n: 3, w, cause: 'fresh' }, ['fresh']), false);
    assert.equal(await isAuthoritativeAfter({ n: 3, w, cause: 'fresh' }, ['fresh', 'fresh']), true);
  }
  assert.equal(await isAuthoritativeAfter({ n: 3, w: 2, cause: 'fresh' }, ['yes']), false);
});

test('a node that is the only replica needs no comparison', async () => {
  assert.equal(await isAuthoritativeAfter({ n: 1, w: 1, cause: 'fresh' }, []), true);
  assert.equal(await isAuthoritativeAfter({ n: 1, w: 1, cause: 'damaged' }, []), true);
});

test('a partition that the nodes file gave to a node is complete once no member has records of it any more', async () => {
  for (const given of [{ saved: [] }, { cause: 'fresh' }] as const) {
    let foreign: readonly number[] | undefined;
    const up = new Set<NodeId>();
    const { authority } = createAuthority({
      n: 1,
      w: 1,
      ...given,
      members: [n1, n2, n3],
      foreignAt: (member) => Promise.resolve(member === n3 ? foreign : []),
    });
    const isAuthoritative = async (): Promise<boolean> => {
      for (let look = 0; look < 2; look++) await authority.promoteSynced((id) => up.has(id));
      return authority.isAuthoritative(0);
    };
    assert.equal(await isAuthoritative(), false, 'nobody was heard');
    up.add(n2).add(n3);
    assert.equal(await isAuthoritative(), false, 'n3 did not answer');
    foreign = [0];
    assert.equal(await isAuthoritative(), false, 'n3 still has records');
    foreign = [1];
    assert.equal(await isAuthoritative(), true);
  }
});

test('no member is left unchecked, since a former owner may have the only copy', async () => {
  const isAuthoritative = async (setup: Partial<Setup>, ...up: readonly NodeId[]): Promise<boolean> => {
    const members = [n1, n2, n3, n4, node(5)];
    const { authority } = createAuthority({ w: 2, ...setup, members });
    for (const peer of [n2, n3])
      authority.recordComparison(0, { peer, peerAuthority: 'no', startedAtMs: 1_500 });
    for (let look = 0; look < 2; look++) await authority.promoteSynced((id) => up.includes(id));
    return authority.isAuthoritative(0);
  };
  for (const setup of [{ saved: [] }, { cause: 'fresh' }] as const) {
    assert.equal(await isAuthoritative(setup, n2, n3, n4), false);
    assert.equal(await isAuthoritative(setup, n2, n3, n4, node(5)), true);
  }
});

test('a node waits for a comparison with every replica that is up', async () => {
  const isUp = (id: NodeId): boolean => id === n3;
  assert.equal(await isAuthoritativeAfter({ n: 3, w: 3, cause: 'lost' }, ['yes'], isUp), false);
  assert.equal(await isAuthoritativeAfter({ n: 3, w: 2, cause: 'lost' }, ['yes', 'yes'], isUp), true);
});

test('a comparison that started while requests from before the restart may be in flight proves nothing', async () => {
  const isAuthoritative = async (cause: LossReason, startedAtMs: number): Promise<boolean> => {
    const { authority } = createAuthority({ n: 3, w: 3, cause });
    for (const peer of [n2, n3]) authority.recordComparison(0, { peer, peerAuthority: 'yes', startedAtMs });
    await authority.promoteSynced(() => false);
    return authority.isAuthoritative(0);
  };
  assert.equal(await isAuthoritative('lost', 1_499), false);
  assert.equal(await isAuthoritative('lost', 1_500), true);
  assert.equal(await isAuthoritative('fresh', 1_000), true);
});

test('a replica is compared again until it is authoritative', async () => {
  const { authority, notes } = createAuthority({ n: 3, w: 2, cause: 'lost' });
  assert.equal(authority.needsComparison(0, n2), true);
  authority.recordComparison(0, { peer: n2, peerAuthority: 'no', startedAtMs: 2_000 });
  assert.equal(authority.needsComparison(0, n2), true);
  authority.recordComparison(0, { peer: n2, peerAuthority: 'yes', startedAtMs: 2_000 });
  assert.equal(authority.needsComparison(0, n2), false);
  assert.deepEqual([authority.authorityGap, authority.stateOf(0)], [{ cause: 'lost', partitions: 1 }, 'no']);
  authority.recordComparison(0, { peer: n3, peerAuthority: 'yes', startedAtMs: 2_000 });
  await authority.promoteSynced(() => true);
  assert.deepEqual([authority.authorityGap, authority.stateOf(0)], [undefined, 'yes']);
  assert.deepEqual(notes, [{ partition: 0, isAuthoritative: true }, 'the store is authoritative again']);
});

test('a node that is authoritative again has found every acknowledged write, for any set of holders', async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 6 }),
      fc.nat(5),
      fc.array(fc.nat(1_000), { minLength: 6, maxLength: 6 }),
      fc.array(fc.boolean(), { minLength: 5, maxLength: 5 }),
      async (n, wLess, lots, reached) => {
        const w = Math.max(1, n - wLess);
        // W random holders, this node (0) among them; it alone lost its versions.
        const order = Array.from({ length: n - 1 }, (_, index) => index + 1);
        order.sort((left, right) => (lots[left] ?? 0) - (lots[right] ?? 0));
        const holders = order.slice(0, w - 1);
        const compared = order.filter((owner) => reached[owner - 1]);
        const comparisons = Array.from({ length: n - 1 }, (_, index) =>
          compared.includes(index + 1) ? 'yes' : undefined,
        );
        const isAuthoritative = await isAuthoritativeAfter({ n, w, cause: 'lost' }, comparisons);
        // With W = 1 the write is gone with its only holder.
        if (isAuthoritative && w > 1) assert.ok(holders.some((holder) => compared.includes(holder)));
      },
    ),
  );
});

/** Two partitions; n4 is to own the second one in place of n1. */
function table(isMoving: boolean): PlacementTable {
  const before = [n1, n2, n3];
  const after = [n2, n3, n4];
  const members = [n1, n2, n3, n4].map((id) => ({ id, weight: 1, zone: '' }));
  const replicaIds = [before, isMoving ? before : after];
  const nextReplicaIds = isMoving ? [before, after] : undefined;
  return createPlacement({ epoch: 2, replicationFactor: 3, members, replicaIds, nextReplicaIds });
}

test('a pending owner compares with enough former owners to find every write', async () => {
  const isDone = async (r: number, w: number, compared: number): Promise<boolean> => {
    const { authority } = createAuthority({ r, w, self: n4, placement: table(true), saved: [] });
    for (const peer of [n1, n2, n3].slice(0, compared)) {
      authority.recordComparison(1, { peer, peerAuthority: 'yes', startedAtMs: 1_500 });
    }
    await authority.promoteSynced(() => false);
    return authority.isAuthoritative(1);
  };
  assert.deepEqual([await isDone(2, 2, 1), await isDone(2, 2, 2)], [false, true]);
  assert.deepEqual(
    [await isDone(2, 3, 1), await isDone(2, 3, 2)],
    [false, true],
    'what reads have shown moves too',
  );
  assert.deepEqual([await isDone(1, 3, 2), await isDone(1, 3, 3)], [false, true]);
});

test('after a member was removed, either of two replicas may have what the other lacks', async () => {
  const members = [n1, n2, n4].map((id) => ({ id, weight: 1, zone: '' }));
  const [replicaIds, nextReplicaIds] = [[[n1, n2]], [[n1, n2, n4]]];
  const placement = createPlacement({ epoch: 3, replicationFactor: 3, members, replicaIds, nextReplicaIds });
  const { authority } = createAuthority({ w: 2, self: n4, placement, saved: [] });
  for (const [peer, isAuthoritative] of [
    [n2, false],
    [n1, true],
  ] as const) {
    authority.recordComparison(0, { peer, peerAuthority: 'yes', startedAtMs: 1_500 });
    await authority.promoteSynced(() => false);
    assert.equal(authority.isAuthoritative(0), isAuthoritative);
  }
});

test('a new disk is authoritative for the partitions that it owns, and an existing disk only where it was before', () => {
  assert.deepEqual([...initialAuthority(undefined, table(false), n4)], [1]);
  assert.deepEqual([...initialAuthority(undefined, table(true), n4)], []);
  assert.deepEqual([...initialAuthority(new Set([0]), table(false), n4)], []);
  assert.deepEqual([...initialAuthority(new Set([0, 1]), table(false), n2)], [0, 1]);
});

test('what a pending owner has fetched counts after this move, but not in the next', () => {
  assert.deepEqual([...initialAuthority(new Set([1]), table(true), n4)], [1], 'over a restart');
  assert.deepEqual([...retainAuthority(new Set([1]), table(false), n4)], [1]);
  assert.deepEqual([...retainAuthority(new Set([1]), table(true), n4)], []);
});

test('where too few replicas are complete, N - W + 1 replicas of each other region are compared too', async () => {
  const [e1, e2, e3] = ['e1', 'e2', 'e3'] as [NodeId, NodeId, NodeId];
  const isAuthoritativeAfterAll = async (
    ...compared: readonly (readonly [NodeId, AuthorityState])[]
  ): Promise<boolean> => {
    const { authority } = createAuthority({ w: 2, cause: 'lost', beyond: () => [[e1, e2, e3]] });
    for (const [peer, peerAuthority] of compared)
      authority.recordComparison(0, { peer, peerAuthority, startedAtMs: 1_500 });
    await authority.promoteSynced(() => false);
    return authority.isAuthoritative(0);
  };
  assert.equal(await isAuthoritativeAfterAll([n2, 'yes'], [n3, 'yes']), true, 'the region has it all');
  assert.equal(await isAuthoritativeAfterAll([n2, 'yes'], [n3, 'no']), false);
  assert.equal(
    await isAuthoritativeAfterAll([n2, 'fresh'], [n3, 'fresh']),
    false,
    'empty disks prove nothing',
  );
  assert.equal(await isAuthoritativeAfterAll([n2, 'yes'], [n3, 'no'], [e1, 'yes']), false);
  assert.equal(await isAuthoritativeAfterAll([n2, 'yes'], [n3, 'no'], [e1, 'yes'], [e3, 'yes']), true);
  const isAway = await isAuthoritativeAfterAll([n2, 'yes'], [e1, 'yes'], [e2, 'yes'], [e3, 'yes']);
  assert.equal(isAway, false, 'n3 may have the only copy of a write');
});

test('a node on an old disk also waits for a replica of the other region, if one is up', async () => {
  for (const remoteId of ['e1', 'down'] as NodeId[]) {
    const setup = { w: 2, cause: 'rolled-back', beyond: () => [[remoteId]] } as const;
    assert.equal(await isAuthoritativeAfter(setup, ['yes', 'yes']), remoteId === 'down');
  }
  const duringChange = { w: 2, cause: 'rolled-back', beyond: () => undefined } as const;
  assert.equal(await isAuthoritativeAfter(duringChange, ['yes', 'yes']), false);
});
