/**
 * Pure functions that choose which nodes to contact, based on the placement table and on node liveness. Liveness affects where a record is
 * sent, but never which nodes own it.
 */

import type { NodeId } from '../../core/config.ts';
import type { MachineByMember } from '../../core/ring/placement-machines.ts';
import type { PeerRank } from '../peers/liveness/peer-suspicion.ts';

export interface PreferenceList {
  readonly replicaIds: readonly NodeId[];
  readonly fallbacks: readonly NodeId[];
  /** The zone of each node, as in `PlacementTable`. */
  readonly zones?: ReadonlyMap<NodeId, string> | undefined;
  readonly machines?: MachineByMember | undefined;
}

/**
 * Picks the node that stores a hint for a replica that missed a write: the next healthy fallback, or else the coordinator. Each node counts
 * toward W only once, so the hint counts only if the node holds no other copy of this write. With a strict quorum, hints never count.
 */
export function placeHint(options: {
  readonly replicaId: NodeId;
  readonly preference: PreferenceList;
  readonly coordinator: NodeId;
  readonly isUp: (node: NodeId) => boolean;
  /** Nodes that hold, or were asked to hold, a copy or a hint of this write. */
  readonly usedNodes: ReadonlySet<NodeId>;
  readonly strict: boolean;
}): { readonly nodeId: NodeId; readonly isCounted: boolean } {
  const { replicaId, preference, coordinator, isUp, usedNodes, strict } = options;
  const nodeId = nextFallback(preference, isUp, usedNodes, replicaId) ?? coordinator;
  return { nodeId, isCounted: !strict && isSeparateCopy(nodeId, preference, usedNodes) };
}

/** Whether a copy on `node` is separate from those of `usedNodes` and of the replicas. The workers of one machine count as one copy. */
function isSeparateCopy(
  node: NodeId,
  { replicaIds, machines }: PreferenceList,
  usedNodes: ReadonlySet<NodeId>,
): boolean {
  if (machines === undefined) return !usedNodes.has(node);
  const machine = machines.get(node);
  return ![...replicaIds, ...usedNodes].some((other) => machines.get(other) === machine);
}

/**
 * The next healthy fallback that does not already hold the write. Prefers a zone that has no copy yet, because copies in one zone may be
 * lost together. `missedReplica` is the replica that missed the write, so it does not count as a copy in its zone.
 */
export function nextFallback(
  preference: PreferenceList,
  isUp: (node: NodeId) => boolean,
  usedNodes: ReadonlySet<NodeId>,
  missedReplica?: NodeId,
): NodeId | undefined {
  const { fallbacks, zones } = preference;
  const isUsable = (fallback: NodeId): boolean =>
    isUp(fallback) && isSeparateCopy(fallback, preference, usedNodes);
  if (zones === undefined) return fallbacks.find(isUsable);
  const usedZones = new Set<string | undefined>();
  for (const nodeId of usedNodes) if (nodeId !== missedReplica) usedZones.add(zones.get(nodeId));
  return (
    fallbacks.find((fallback) => isUsable(fallback) && !usedZones.has(zones.get(fallback))) ??
    fallbacks.find(isUsable)
  );
}

/**
 * The nodes to query for a read, at most N, in order of preference. The coordinator is first if it is a replica and its `rank` is 0. Then
 * come the other live replicas, fastest first, and then fallbacks (which may hold hints) in place of replicas that are down. Nodes that are
 * suspected to be down are moved to the end.
 */
export function planRead(options: {
  readonly preference: PreferenceList;
  readonly coordinator: NodeId;
  readonly isUp: (node: NodeId) => boolean;
  /** How responsive each node is: 0 is best, and 2 means suspected to be down. */
  readonly rank: (node: NodeId) => PeerRank;
}): NodeId[] {
  const { preference, coordinator, isUp, rank } = options;
  const targets = preference.replicaIds.filter(isUp).sort((left, right) => rank(left) - rank(right));
  const selfIndex = targets.indexOf(coordinator);
  if (selfIndex > 0 && rank(coordinator) === 0) {
    targets.splice(selfIndex, 1);
    targets.unshift(coordinator);
  }
  if (targets.length < preference.replicaIds.length) addFallbacks(preference, isUp, targets);
  const isSuspect = (node: NodeId): boolean => rank(node) === 2;
  return [...targets.filter((node) => !isSuspect(node)), ...targets.filter(isSuspect)];
}

/** Appends fallbacks to `targets` until it has N nodes. It picks the fallbacks that a write would have chosen for its hints. */
function addFallbacks(preference: PreferenceList, isUp: (node: NodeId) => boolean, targets: NodeId[]): void {
  const usedNodes = new Set(targets);
  while (targets.length < preference.replicaIds.length) {
    const fallback = nextFallback(preference, isUp, usedNodes);
    if (fallback === undefined) return;
    targets.push(fallback);
    usedNodes.add(fallback);
  }
}
