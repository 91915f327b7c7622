/** Requests that share a message, and the nodes that reads ask first. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../core/config.ts';
import { computePlacement, createPlacement } from '../../core/ring/placement.ts';
import { murmurHash, type Token } from '../../core/ring/token.ts';
import type { PeerRank } from '../peers/liveness/peer-suspicion.ts';
import { RequestRoutes, type Route } from './request-routes.ts';

const encoder = new TextEncoder();
const tokens: readonly Token[] = Array.from({ length: 2_000 }, (_, index) =>
  murmurHash(encoder.encode(`key-${index}`)),
);

function nodeId(number: number): NodeId {
  return `n${number}` as NodeId;
}

/**
 * Routes as the first of some nodes plans them. Tests may change which nodes are up, and how fast they are.
 */
function routesOf(nodes: number): {
  readonly routes: RequestRoutes;
  readonly down: Set<NodeId>;
  readonly ranks: Map<NodeId, PeerRank>;
} {
  const members = Array.from({ length: nodes }, (_, index) => ({
    id: nodeId(index + 1),
    weight: 1,
    zone: `z${index}`,
  }));
  const placement = computePlacement({ members, partitions: 256, replicationFactor: 3, epoch: 1 });
  const down = new Set<NodeId>();
  const ranks = new Map<NodeId, PeerRank>();
  const routes = new RequestRoutes({
    config: { id: nodeId(1), members },
    placement,
    isUp: (node) => !down.has(node),
    suspicion: { rank: (node) => ranks.get(node) ?? 0 },
  });
  return { routes, down, ranks };
}

/** The fourth node joins three that own everything, and takes the place of one of them in most partitions. */
function routesWhileJoining(self: number): {
  readonly routes: RequestRoutes;
  readonly ranks: Map<NodeId, PeerRank>;
} {
  const members = [1, 2, 3, 4].map((number) => ({ id: nodeId(number), weight: 1, zone: `z${number}` }));
  const parts = { partitions: 256, replicationFactor: 3, epoch: 1 };
  const previous = computePlacement({ ...parts, members: members.slice(0, 3) });
  const next = computePlacement({ ...parts, members, previous });
  const [replicaIds = [], nextReplicaIds] = [previous, next].map((table) =>
    Array.from({ length: table.partitions }, (_, partition) => table.replicaIds(partition)),
  );
  const placement = createPlacement({ epoch: 2, replicationFactor: 3, members, replicaIds, nextReplicaIds });
  const ranks = new Map<NodeId, PeerRank>();
  const routes = new RequestRoutes({
    config: { id: nodeId(self), members },
    placement,
    isUp: () => true,
    suspicion: { rank: (node) => ranks.get(node) ?? 0 },
  });
  return { routes, ranks };
}

function allRoutes(routes: RequestRoutes): Route[] {
  routes.refresh();
  return [...new Set(tokens.map((token) => routes.routeOf(token)))];
}

test('keys with the same replicas share a route, whichever of them their partitions prefer [slow]', () => {
  assert.equal(allRoutes(routesOf(3).routes).length, 1);
  // Three of five replicas make ten lists, and all of them occur.
  assert.equal(allRoutes(routesOf(5).routes).length, 10);
});

test('this node reads from itself first, and rotates among the other replicas', () => {
  const { routes } = routesOf(3);
  const [route] = allRoutes(routes);
  assert.ok(route !== undefined);
  const orders = [1, 2, 3, 4].map(() => routes.nextOrder(route).join(' '));
  assert.deepEqual(orders.slice(0, 2).toSorted(), ['n1 n2 n3', 'n1 n3 n2']);
  assert.deepEqual(orders.slice(2), orders.slice(0, 2));
});

test('if this node is not a replica, each replica comes first in one of the read orders', () => {
  const foreign = allRoutes(routesOf(5).routes).filter(
    ({ replicaSet }) => !replicaSet.replicaIds.includes(nodeId(1)),
  );
  assert.equal(foreign.length, 4);
  for (const { orders, replicaSet } of foreign) {
    const { replicaIds } = replicaSet;
    assert.deepEqual(orders.flatMap((order) => order.slice(0, 1)).toSorted(), replicaIds.toSorted());
    for (const order of orders) assert.deepEqual(order.toSorted(), replicaIds.toSorted());
  }
});

test('a slow replica is asked last, and is not part of the rotation', () => {
  const { routes, ranks } = routesOf(3);
  ranks.set(nodeId(2), 1);
  assert.deepEqual(
    allRoutes(routes).map(({ orders }) => orders),
    [[['n1', 'n3', 'n2']]],
  );
});

test('a node that was slow for a moment leaves the routes as they were', () => {
  const { routes, ranks } = routesOf(5);
  const before = allRoutes(routes);
  ranks.set(nodeId(2), 1);
  assert.notDeepEqual(allRoutes(routes), before);
  ranks.delete(nodeId(2));
  assert.ok(allRoutes(routes).every((route, index) => route === before[index]));
});

test('a fallback for a replica that is down comes after the replicas', () => {
  const { routes, down } = routesOf(5);
  down.add(nodeId(2));
  for (const { orders, replicaSet } of allRoutes(routes)) {
    const { replicaIds } = replicaSet;
    assert.equal(replicaIds.length, 3);
    const ownersUp = replicaIds.filter((owner) => !down.has(owner));
    for (const order of orders) {
      assert.equal(order.length, 3);
      assert.deepEqual(order.slice(0, ownersUp.length).toSorted(), ownersUp.toSorted());
    }
  }
});

test('while partitions move, reads ask the replicas that stay, whichever node asks', () => {
  for (const self of [1, 2, 3, 4]) {
    const moving = allRoutes(routesWhileJoining(self).routes).filter(({ replicaSet }) => replicaSet.isMoving);
    assert.equal(moving.length, 3, `n${self}`);
    for (const { orders, replicaSet } of moving) {
      const stay = replicaSet.before.filter((owner) => replicaSet.after.includes(owner));
      for (const order of orders) assert.deepEqual(order.slice(0, 2).toSorted(), stay.toSorted());
    }
  }
});

test('while partitions move, a replica that leaves is asked before one that stays and is suspect', () => {
  const { routes, ranks } = routesWhileJoining(1);
  ranks.set(nodeId(2), 2).set(nodeId(3), 1);
  for (const { orders, replicaSet } of allRoutes(routes)) {
    if (replicaSet.isMoving) assert.deepEqual(new Set(orders.map((order) => order[2])), new Set([nodeId(2)]));
  }
});
