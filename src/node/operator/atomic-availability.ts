/** How many replicas atomic updates need. Lowering R or W raises that number, because Paxos quorums must overlap the plain ones. */

import type { QuorumSettings } from '../../core/config.ts';
import { quorumSizes } from '../quorum/quorum-sizes.ts';

/** The number of a key's replicas that must be up for both phases of Paxos. */
export function atomicQuorum(quorum: QuorumSettings): number {
  const { prepare, accept } = quorumSizes(quorum);
  return Math.max(prepare, accept);
}

/** A warning if Paxos needs every replica although plain reads don't, so that the cluster seems to tolerate a failure. */
export function describeAtomicRisk(quorum: QuorumSettings): string | undefined {
  const { n, r, w } = quorum;
  if (r >= n || atomicQuorum(quorum) < n) return undefined;
  return (
    `with r = ${r} and w = ${w}, atomic updates need all ${n} replicas: counters, locks, collections, scripts and writes in key groups ` +
    'fail while a node is down or restarts. See docs/reference/configuration.md#quorums'
  );
}
