import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { NodeId } from '../../core/config.ts';
import type { PeerRank } from '../peers/liveness/peer-suspicion.ts';
import { nextFallback, placeHint, planRead, type PreferenceList } from './routing.ts';

const node = (index: number): NodeId => `n${index}` as NodeId;
const ids = (...indices: number[]): NodeId[] => indices.map(node);
const five = { replicaIds: ids(1, 2, 3), fallbacks: ids(4, 5) };
const three = { replicaIds: ids(1, 2, 3), fallbacks: [] };
const upExcept =
  (...down: number[]) =>
  (id: NodeId): boolean =>
    !ids(...down).includes(id);

interface Holder {
  readonly nodeId: NodeId;
  readonly hintFor: NodeId | undefined;
  readonly isCounted: boolean;
}

/** The nodes that hold a write: the replicas that are up, and a node with a hint for each other replica. */
function planWrite(options: Omit<Parameters<typeof placeHint>[0], 'replicaId' | 'usedNodes'>): Holder[] {
  const { replicaIds } = options.preference;
  const plan: Holder[] = replicaIds
    .filter(options.isUp)
    .map((nodeId) => ({ nodeId, hintFor: undefined, isCounted: true }));
  for (const replicaId of replicaIds) {
    if (options.isUp(replicaId)) continue;
    const usedNodes = new Set(plan.map(({ nodeId }) => nodeId));
    plan.push({ ...placeHint({ ...options, replicaId, usedNodes }), hintFor: replicaId });
  }
  return plan;
}

test('a replica that is down is replaced by the next healthy fallback with a hint that counts', () => {
  const plan = planWrite({ preference: five, coordinator: node(1), isUp: upExcept(2, 4), strict: false });
  assert.deepEqual(plan.at(-1), { nodeId: 'n5', hintFor: 'n2', isCounted: true });
});

test('without a spare node the coordinator keeps the hint, which does not count twice', () => {
  const plan = planWrite({ preference: three, coordinator: node(1), isUp: upExcept(2), strict: false });
  assert.deepEqual(plan.at(-1), { nodeId: 'n1', hintFor: 'n2', isCounted: false });
});

test('under a strict quorum, no hint counts', () => {
  const plan = planWrite({ preference: five, coordinator: node(1), isUp: upExcept(2), strict: true });
  assert.deepEqual(plan.at(-1), { nodeId: 'n4', hintFor: 'n2', isCounted: false });
});

test('every replica is served once and no node counts twice, whichever nodes are down', async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 8 }),
      fc.integer({ min: 1, max: 5 }),
      fc.nat(7),
      fc.array(fc.nat(7)),
      fc.boolean(),
      (nodes, n, coordinator, down, strict) => {
        const members = Array.from({ length: nodes }, (_, index) => node(index));
        const self = node(coordinator % nodes);
        const preference = { replicaIds: members.slice(0, n), fallbacks: members.slice(n) };
        const isUp = (id: NodeId): boolean => id === self || !down.map(node).includes(id);
        const plan = planWrite({ preference, coordinator: self, isUp, strict });
        assert.deepEqual(
          plan.map(({ nodeId, hintFor }) => hintFor ?? nodeId).toSorted(),
          preference.replicaIds.toSorted(),
        );
        const counting = plan.filter(({ isCounted }) => isCounted).map(({ nodeId }) => nodeId);
        assert.equal(new Set(counting).size, counting.length);
        assert.ok(plan.every(({ nodeId }) => isUp(nodeId)));
      },
    ),
  );
});

test('a read asks the coordinator itself first when it is a replica', () => {
  const targets = planRead({ preference: five, coordinator: node(3), isUp: () => true, rank: () => 0 });
  assert.deepEqual(targets, ['n3', 'n1', 'n2']);
});

test('a read asks fallbacks only in the place of replicas that are down', () => {
  const targets = planRead({ preference: five, coordinator: node(5), isUp: upExcept(1), rank: () => 0 });
  assert.deepEqual(targets, ['n2', 'n3', 'n4']);
});

test('a read asks fast replicas first and suspects last', () => {
  const rankOf =
    (ranks: Readonly<Record<string, PeerRank>>) =>
    (id: NodeId): PeerRank =>
      ranks[id] ?? 0;
  const targets = (ranks: Readonly<Record<string, PeerRank>>, down: number): NodeId[] =>
    planRead({ preference: five, coordinator: node(5), isUp: upExcept(down), rank: rankOf(ranks) });
  assert.deepEqual(targets({ n1: 1 }, 9), ['n2', 'n3', 'n1']);
  assert.deepEqual(targets({ n1: 2, n2: 1 }, 9), ['n3', 'n2', 'n1']);
  assert.deepEqual(targets({ n2: 2 }, 1), ['n3', 'n4', 'n2']);
});

/** Three machines with two workers each. One worker of each machine owns the key. */
const workers: PreferenceList = {
  replicaIds: ids(10, 20, 30),
  fallbacks: ids(21, 31, 11),
  zones: new Map(ids(10, 11, 20, 21, 30, 31).map((id) => [id, id.slice(0, -1)])),
};

test('the hint for a worker that is down is kept on its own machine rather than beside another copy', () => {
  const plan = planWrite({ preference: workers, coordinator: node(20), isUp: upExcept(10), strict: false });
  assert.deepEqual(plan.at(-1), { nodeId: 'n11', hintFor: 'n10', isCounted: true });
});

test('where a whole machine is down its hint is kept beside another copy', () => {
  const plan = planWrite({
    preference: workers,
    coordinator: node(20),
    isUp: upExcept(10, 11),
    strict: false,
  });
  assert.deepEqual(plan.at(-1), { nodeId: 'n21', hintFor: 'n10', isCounted: true });
});

test('a hint for a replica that did not answer may be kept on its machine, and on no other that has a copy', () => {
  const holders = new Set(ids(10, 20, 30));
  assert.equal(
    nextFallback(workers, () => true, holders, node(10)),
    'n11',
  );
  assert.equal(
    nextFallback(workers, () => true, holders, node(20)),
    'n21',
  );
});

test('a read asks the same fallbacks that a write has given hints to', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.nat(3), { minLength: 1, maxLength: 9 }),
      fc.integer({ min: 1, max: 5 }),
      fc.array(fc.nat(8)),
      (zoneOf, n, down) => {
        const members = zoneOf.map((_zone, index) => node(index));
        const zones = new Map(members.map((id, index) => [id, `z${zoneOf[index] ?? 0}`]));
        const preference = { replicaIds: members.slice(0, n), fallbacks: members.slice(n), zones };
        const isUp = (id: NodeId): boolean => id === node(0) || !down.map(node).includes(id);
        const plan = planWrite({ preference, coordinator: node(0), isUp, strict: false });
        const asked = planRead({ preference, coordinator: node(0), isUp, rank: () => 0 });
        assert.deepEqual([...new Set(plan.map(({ nodeId }) => nodeId))].toSorted(), asked.toSorted());
      },
    ),
  );
});
