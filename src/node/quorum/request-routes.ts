/**
 * Batches keys that go to the same nodes, so that they share RPCs, and caches their routes.
 *
 * The route of a read depends on its key's partition, and on which nodes are up and fast. Each partition's route is cached until a node's
 * state changes, which is rare. A write goes to all replicas, whether they are up or down.
 */

import { limits } from '../../core/limits.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { NodeId } from '../../core/config.ts';
import type { ReplicaSet } from '../../core/ring/quorum.ts';
import { getReplicaSet } from '../../core/ring/placement.ts';
import { partitionOf, type Token } from '../../core/ring/token.ts';
import type { NodeContext } from './node-context.ts';
import type { PeerRank } from '../peers/liveness/peer-suspicion.ts';
import { planRead } from './routing.ts';

/** Destructured once, because these limits are checked for every key. */
const { keysPerMessageMax } = limits;
const { batchedCallBytesMax } = replicaLimits;
/**
 * Routes are cached for at most this many views. A view holds the state of every member: either "down" or a rank that says how responsive
 * the member is.
 */
const viewsMax = 32;

/** The nodes to query for one or more partitions. Partitions with equal routes share one object, until a node's state changes. */
export interface Route {
  /**
   * Alternative orders in which to query the nodes, each with the most preferred node first. Batches of reads use these orders round-robin,
   * to spread the load over equally ranked nodes.
   */
  readonly orders: readonly (readonly NodeId[])[];
  /** The index in `orders` that was used last. */
  orderIndex: number;
  readonly replicaSet: ReplicaSet;
}

/** Everything that routes depend on. */
export type RoutingContext = Pick<NodeContext, 'placement' | 'isUp'> & {
  readonly config: Pick<NodeContext['config'], 'id' | 'members'>;
  readonly suspicion: Pick<NodeContext['suspicion'], 'rank'>;
};

/** The routes for one view of the members' states. */
class RouteTable {
  readonly byPartition: Route[] = [];
  readonly byNodes = new Map<string, Route>();
}

export class RequestRoutes {
  readonly #context: RoutingContext;
  readonly #memberIds: readonly NodeId[];
  /** The latest known state of each member. */
  readonly #memberStates: (PeerRank | 'down')[] = [];
  /**
   * The routes for the current view. Routes for earlier views stay cached, because on a busy machine a peer often switches between slow and
   * fast.
   */
  #currentRoutes = new RouteTable();
  readonly #routesByView = new Map<string, RouteTable>();
  /** The replicas of each partition. Equal sets share one object. */
  readonly #replicaSets: ReplicaSet[] = [];
  readonly #replicaSetsByIds = new Map<string, ReplicaSet>();

  constructor(context: RoutingContext) {
    this.#context = context;
    this.#memberIds = context.config.members.map(({ id }) => id);
  }

  /** Refreshes which nodes are up and how fast they are. Call it before routing the reads of each event-loop tick. */
  refresh(): void {
    const { isUp, suspicion } = this.#context;
    let isUnchanged = true;
    let index = 0;
    for (const member of this.#memberIds) {
      const state = isUp(member) ? suspicion.rank(member) : 'down';
      if (state !== this.#memberStates[index]) isUnchanged = false;
      this.#memberStates[index++] = state;
    }
    if (isUnchanged) return;
    const viewKey = this.#memberStates.join();
    this.#currentRoutes = this.#routesByView.get(viewKey) ?? new RouteTable();
    if (this.#routesByView.size >= viewsMax) this.#routesByView.clear();
    this.#routesByView.set(viewKey, this.#currentRoutes);
  }

  /** The route of a key, by the rules of routing.ts. The first N nodes include all live replicas. */
  routeOf(token: Token): Route {
    const partition = partitionOf(token, this.#context.placement.partitions);
    return (this.#currentRoutes.byPartition[partition] ??= this.#planRoute(partition));
  }

  /** The replicas of a key. Keys with the same replicas share one object. */
  replicaSetOf(token: Token): ReplicaSet {
    return this.#replicaSetOf(partitionOf(token, this.#context.placement.partitions));
  }

  /** Returns the order in which the next batch of reads should query the nodes. */
  nextOrder(route: Route): readonly NodeId[] {
    route.orderIndex = (route.orderIndex + 1) % route.orders.length;
    return route.orders[route.orderIndex] ?? route.replicaSet.replicaIds;
  }

  /**
   * The replicas of a partition, in member order rather than preference order. Otherwise two partitions with the same replicas in different
   * orders could not share a batch, and would need separate RPCs.
   */
  #replicaSetOf(partition: number): ReplicaSet {
    return (this.#replicaSets[partition] ??= this.#internReplicaSet(partition));
  }

  #internReplicaSet(partition: number): ReplicaSet {
    const { placement } = this.#context;
    const sortByMember = (nodes: readonly NodeId[]): NodeId[] =>
      this.#memberIds.filter((member) => nodes.includes(member));
    const { replicaIds, before, after, isMoving } = getReplicaSet(placement, partition);
    const canonical = {
      replicaIds: sortByMember(replicaIds),
      before: sortByMember(before),
      after: sortByMember(after),
      isMoving,
    };
    const idsKey = `${canonical.before.join(' ')}/${canonical.after.join(' ')}`;
    const replicaSet = this.#replicaSetsByIds.get(idsKey) ?? canonical;
    this.#replicaSetsByIds.set(idsKey, replicaSet);
    return replicaSet;
  }

  #planRoute(partition: number): Route {
    const { config, placement, isUp, suspicion } = this.#context;
    const replicaSet = this.#replicaSetOf(partition);
    const replicaIds = queryOrder(replicaSet);
    const rank = (node: NodeId): PeerRank => adjustRank(replicaSet, node, suspicion.rank(node));
    const nodes = planRead({
      preference: { replicaIds, fallbacks: placement.fallbacks(partition), machines: placement.machines },
      coordinator: config.id,
      isUp,
      rank,
    });
    const routeKey = `${nodes.join(' ')}/${replicaIds.join(' ')}/${replicaSet.after.join(' ')}`;
    const { byNodes } = this.#currentRoutes;
    let route = byNodes.get(routeKey);
    if (route === undefined) {
      route = { orders: this.#buildOrders(nodes, replicaIds, rank), orderIndex: 0, replicaSet };
      byNodes.set(routeKey, route);
    }
    return route;
  }

  /** Builds the alternative query orders by rotating the best-ranked replicas. If this node is first, it stays first in every order. */
  #buildOrders(
    nodes: readonly NodeId[],
    replicaIds: readonly NodeId[],
    rank: (node: NodeId) => PeerRank,
  ): (readonly NodeId[])[] {
    const start = nodes[0] === this.#context.config.id ? 1 : 0;
    const [bestNode] = nodes.slice(start);
    if (bestNode === undefined) return [nodes];
    const hasBestRank = (node: NodeId): boolean => replicaIds.includes(node) && rank(node) === rank(bestNode);
    let end = start;
    for (const node of nodes.slice(start)) {
      if (!hasBestRank(node)) break;
      end++;
    }
    const tiedNodes = nodes.slice(start, end);
    if (tiedNodes.length < 2) return [nodes];
    return tiedNodes.map((_, rotation) => [
      ...nodes.slice(0, start),
      ...tiedNodes.slice(rotation),
      ...tiedNodes.slice(0, rotation),
      ...nodes.slice(end),
    ]);
  }
}

/** The replicas that a read queries. During a rebalance, replicas that will still own the partition afterwards come first. */
function queryOrder({ before, after }: ReplicaSet): readonly NodeId[] {
  return [
    ...before.filter((replicaId) => after.includes(replicaId)),
    ...before.filter((replicaId) => !after.includes(replicaId)),
  ];
}

/**
 * Lowers the rank of an owner that is losing the partition in a rebalance, even if that owner is this node. That owner's reply does not
 * count toward the quorum of the new owners, so a read that queried it would have to query all the new owners too.
 */
function adjustRank({ after }: ReplicaSet, node: NodeId, rank: PeerRank): PeerRank {
  return after.includes(node) || rank === 2 ? rank : 1;
}

interface Batch<Target, Item> {
  readonly target: Target;
  readonly items: Item[];
  bytes: number;
}

/** Groups items by target, and splits each group so that it fits one RPC. An item that exceeds the RPC size limit is sent alone. */
export class RouteBatches<Target, Item> {
  /** All groups except `#latestBatch`. There are usually none. */
  #otherBatches: Map<Target, Batch<Target, Item>> | undefined;
  /** The group of the most recently added item. The next item nearly always belongs to the same group. */
  #latestBatch: Batch<Target, Item> | undefined;
  readonly #onBatch: (target: Target, items: readonly Item[]) => void;

  /** `onBatch` is called once for each group, when the group is full or on `finish`. */
  constructor(onBatch: (target: Target, items: readonly Item[]) => void) {
    this.#onBatch = onBatch;
  }

  add(target: Target, item: Item, bytes: number): void {
    if (this.#latestBatch !== undefined && this.#latestBatch.target !== target) {
      this.#otherBatches ??= new Map();
      this.#otherBatches.set(this.#latestBatch.target, this.#latestBatch);
      this.#latestBatch = this.#otherBatches.get(target);
      this.#otherBatches.delete(target);
    }
    const batch = this.#latestBatch;
    if (batch === undefined) {
      this.#latestBatch = { target, items: [item], bytes };
    } else if (batch.items.length >= keysPerMessageMax || batch.bytes + bytes > batchedCallBytesMax) {
      this.#latestBatch = { target, items: [item], bytes };
      this.#onBatch(target, batch.items);
    } else {
      batch.items.push(item);
      batch.bytes += bytes;
    }
  }

  /** Passes the remaining groups to `onBatch`. */
  finish(): void {
    const [others, latest] = [this.#otherBatches, this.#latestBatch];
    this.#otherBatches = undefined;
    this.#latestBatch = undefined;
    if (others !== undefined) for (const { target, items } of others.values()) this.#onBatch(target, items);
    if (latest !== undefined) this.#onBatch(latest.target, latest.items);
  }
}
