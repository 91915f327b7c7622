/**
 * Computes readiness: whether a read and a write with the configured quorums would succeed now, for every key.
 *
 * A read needs replicas that are authoritative for their partition.
 * Fallback nodes are ignored for reads. They count only if they hold a hint for the key, and that can't be known in advance. With a sloppy
 * quorum, any writable node counts towards W. Peers report in their heartbeats whether they are authoritative and writable.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import { countJointly } from '../../core/ring/quorum.ts';
import { countMachines } from '../../core/ring/placement-machines.ts';
import { getReplicaSet, type PlacementTable } from '../../core/ring/placement.ts';
import { countRequiredIntact } from '../coordinator/timestamp-tally.ts';
import { atomicQuorum } from './atomic-availability.ts';

export interface Readiness {
  /** True if clients should use this node. Stays true when disks are full, because writes would then fail through any other node too. */
  readonly ready: boolean;
  readonly read: boolean;
  readonly write: boolean;
  readonly message: string;
}

export interface ReadinessOptions {
  readonly config: NodeConfig;
  readonly placement: PlacementTable;
  readonly isUp: (node: NodeId) => boolean;
  /** True if `node` is authoritative for the partition. */
  readonly isAuthoritative: (node: NodeId, partition: number) => boolean;
  readonly isWritable: (node: NodeId) => boolean;
  /** Why this node rejects all requests (`refusal`) or all writes (`writeRefusal`); undefined if it accepts them. */
  readonly refusal: string | undefined;
  readonly writeRefusal: string | undefined;
  /**
   * Set only if the home region (to which writes are forwarded) is remote and unreachable: the name of that region. Setting it makes
   * `write` false, but does not affect `ready`.
   */
  readonly unreachableHome?: string | undefined;
}

export function computeReadiness(options: ReadinessOptions): Readiness {
  const { config, placement, isAuthoritative, isWritable, refusal, writeRefusal, unreachableHome } = options;
  const memberIds = config.members.map((member) => member.id);
  const liveMembers = memberIds.filter(options.isUp);
  const liveIds = new Set(liveMembers);
  const isUp = (node: NodeId): boolean => liveIds.has(node);
  const writableMembers = new Set(liveMembers.filter(isWritable));
  let [authoritativeCountMin, liveReplicasMin, writableReplicasMin] = [
    config.quorum.n,
    config.quorum.n,
    config.quorum.n,
  ];
  let canQueryTimestamps = true;
  for (let partition = 0; partition < placement.partitions; partition++) {
    const replicas = getReplicaSet(placement, partition);
    const authoritativeReplicas = replicas.before.filter(
      (replicaId) => isUp(replicaId) && isAuthoritative(replicaId, partition),
    );
    authoritativeCountMin = Math.min(authoritativeCountMin, authoritativeReplicas.length);
    canQueryTimestamps &&=
      authoritativeReplicas.length >= countRequiredIntact(config.quorum) || replicas.before.every(isUp);
    liveReplicasMin = Math.min(liveReplicasMin, countJointly(replicas, isUp));
    writableReplicasMin = Math.min(
      writableReplicasMin,
      countJointly(replicas, (replicaId) => writableMembers.has(replicaId)),
    );
  }
  const { n, r, w } = config.quorum;
  const isSloppy = config.quorumMode === 'sloppy';
  // The workers of a machine are one copy, unless they are replicas of the same partition.
  const countCopies = (ids: readonly NodeId[], replicaCount: number): number =>
    isSloppy ? Math.max(replicaCount, Math.min(countMachines(ids, placement.machines), n)) : replicaCount;
  const replicas = countCopies([...writableMembers], writableReplicasMin);
  const liveCount = countCopies(liveMembers, liveReplicasMin);
  const canRead = refusal === undefined && authoritativeCountMin >= r;
  const canWrite =
    refusal === undefined &&
    writeRefusal === undefined &&
    unreachableHome === undefined &&
    replicas >= w &&
    (isSloppy || canQueryTimestamps);
  const reasons = [refusal, writeRefusal].filter((reason) => reason !== undefined);
  const downMembers = memberIds.filter((id) => !liveMembers.includes(id));
  if (downMembers.length > 0) reasons.push(`down: ${downMembers.join(', ')}`);
  const unwritableMembers = liveMembers.filter((id) => !writableMembers.has(id));
  if (unwritableMembers.length > 0) reasons.push(`cannot write to disk: ${unwritableMembers.join(', ')}`);
  if (authoritativeCountMin < r) {
    reasons.push(
      `at least one partition has only ${authoritativeCountMin} of ${n} replicas up and in sync, and a read needs ${r}`,
    );
  }
  const copyCount = getReplicaSet(placement, 0).before.length;
  if (copyCount < r && copyCount < memberIds.length)
    reasons.push(`keys have ${copyCount} of ${n} copies until a rebalance has added the others`);
  if (unreachableHome !== undefined) reasons.push(`the home region, ${unreachableHome}, is unreachable`);
  if (replicas < w) reasons.push(`only ${replicas} of the required ${w} nodes can store a write`);
  const atomicCount = atomicQuorum(config.quorum);
  if (canRead && canWrite && writableReplicasMin < atomicCount)
    reasons.push(`atomic updates need ${atomicCount} of ${n} replicas, and fail for some or all keys`);
  if (
    countMachines(liveMembers, placement.machines) === 1 &&
    countMachines(memberIds, placement.machines) > 1
  )
    reasons.push('this node reaches no other node, so it may be cut off itself');
  const isReady = canRead && writeRefusal === undefined && liveCount >= w;
  return {
    ready: isReady,
    read: canRead,
    write: canWrite,
    message: reasons.join('; ') || 'all nodes are up',
  };
}
