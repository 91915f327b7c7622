/**
 * Decides whether a transaction commits directly, or in two phases (../commit.ts). The direct commit needs the coordinator and any one peer to
 * be a quorum for every key. The other conditions keep its recovery rare and small.
 */

import { featureLevels } from '../../../core/cluster/cluster-level.ts';
import type { NodeConfig } from '../../../core/config.ts';
import { limits } from '../../../core/limits.ts';

export interface PathFacts {
  readonly config: Pick<NodeConfig, 'members' | 'quorum' | 'quorumMode'>;
  readonly level: number;
  readonly hasRegions: boolean;
  /** Whether this node fsyncs every write before a read can see it. */
  readonly syncsBeforeAck: boolean;
  /** Whether all members are up, take writes, and have lost no data. */
  readonly areAllHealthy: boolean;
  /** Whether every key has all members as its replicas, and is not moving. */
  readonly areReplicasSettled: boolean;
  /** Whether the round has built on this node's copies, which it does unless another node competes for a key. */
  readonly isFastPath: boolean;
  /** Whether a key that is only read must be stored again. The update that resolves an intent relies on that (T5). */
  readonly mustRewrite: boolean;
  readonly usesCache: boolean;
  readonly recordCount: number;
  /** The size of the new versions with their pages, and of the versions that they replace. */
  readonly newBytes: number;
  readonly oldBytes: number;
  /** Whether this node is taking a backup, has a commit in doubt, or has just had a slow disk. */
  readonly isPaused: boolean;
  readonly hasGrants: boolean;
}

/** Why a transaction takes two phases. The first reason that applies is counted. */
export const twoPhaseReasons = [
  'level',
  'topology',
  'settings',
  'health',
  'contention',
  'rewrite',
  'cache',
  'size',
  'paused',
  'grant',
] as const;

export type CommitPath = 'direct' | (typeof twoPhaseReasons)[number];

export function choosePath(facts: PathFacts): CommitPath {
  const { members, quorum, quorumMode } = facts.config;
  if (facts.level < featureLevels.directCommits) return 'level';
  const hasWorkers = members.some(({ node }) => node !== undefined);
  if (members.length !== 3 || hasWorkers || facts.hasRegions || !facts.areReplicasSettled) return 'topology';
  const hasDefaultQuorums = quorum.n === 3 && quorum.r === 2 && quorum.w === 2 && quorumMode === 'strict';
  if (!hasDefaultQuorums || !facts.syncsBeforeAck) return 'settings';
  if (!facts.areAllHealthy) return 'health';
  if (!facts.isFastPath) return 'contention';
  if (facts.mustRewrite) return 'rewrite';
  if (facts.usesCache) return 'cache';
  const isSmall =
    facts.recordCount <= limits.directCommitRecordsMax &&
    facts.newBytes <= limits.directCommitBytesMax &&
    facts.oldBytes <= limits.directCommitOldBytesMax;
  if (!isSmall) return 'size';
  if (facts.isPaused) return 'paused';
  return facts.hasGrants ? 'direct' : 'grant';
}
