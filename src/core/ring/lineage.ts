/**
 * Lineages: which founding of a cluster a disk's data stems from, and the rules for two members that meet.
 *
 * Nodes with empty disks found a cluster without waiting for every member. If an absent member has data from before, their assumption
 * that no key exists was wrong. Their atomic updates then started from nothing, and would erase the older values in a merge. The cluster
 * id can't keep the two sides apart, since it is chosen only once all members have met.
 *
 * Invariant: members of two lineages never connect. The younger lineage either dissolves into the older one, or stays apart as a whole.
 *
 *   empty ──► founded ──► established     every member has been met
 *               │  └────► diverged        older data has arrived, and some founder has writes that can't be merged
 *               └► fenced ──┘ │           older data has arrived, and this founder has no such writes
 *                             └► joins the older lineage, once all founders are fenced
 *
 * Fencing is the first phase of a two-phase commit among the founders, whose votes travel in handshakes. A fenced node is authoritative for
 * nothing and connects to no peer, so it gains no write. The older side can change, though, so each founder checks again before it joins.
 * If no member has older data any more, a fenced founder returns to `founded`.
 * A founder with writes also waits until the older side has recorded its merge request, after which that side refuses to run without it.
 */

import { isDroppedNode, isPartitionReport, type DroppedNode, type PartitionReport } from './dropped-nodes.ts';
import { isGenerationId } from './incarnation.ts';
import { asObject, type UnknownFields } from './unknown-fields.ts';

const phases = ['empty', 'founded', 'fenced', 'diverged', 'established'] as const;

export interface Lineage {
  readonly phase: (typeof phases)[number];
  /** The disk generations of some founders. Two members are of one lineage if their lists overlap. */
  readonly founders: readonly string[];
  /** When enough founders had met to become authoritative, in wall-clock ms; 0 if unknown. */
  readonly foundedAtMs: number;
}

/** What a member tells of its data in the handshake. */
export interface LineageReport {
  /** Absent if the disk was first used by a release before 0.6.0, or was restored from or joined to an established cluster. */
  readonly lineage?: Lineage | undefined;
  /** The highest tombstone floor. A merge would drop the founders' writes up to it. Unbounded with regions, for the founders of 0.6.0. */
  readonly floorMs: number;
  /** True if the cluster may have regions, whose rules can discard any write of the founders. Absent in 0.6.0. */
  readonly hasRegions?: boolean | undefined;
  /** A checksum of the prefixes of the key groups; 0 if there are none. A merge would hide plain writes under these prefixes. */
  readonly groupsChecksum: number;
  /** The sender's wall-clock time in ms, if it is a founder with writes and is ready to join the older lineage. */
  readonly mergeRequestMs?: number | undefined;
  /** True if the sender has durably recorded the receiver's merge request. */
  readonly hasRecordedMerge?: boolean;
  /** The nodes that edits of the nodes file have dropped. */
  readonly dropped?: readonly DroppedNode[] | undefined;
  readonly partitions?: PartitionReport | undefined;
}

/** What a member does about a peer. */
export type LineageVerdict =
  /** The peer may connect, and this member continues with `lineage`. */
  | { readonly kind: 'admit'; readonly lineage: Lineage }
  /** This member's lineage must dissolve into the peer's before they connect. */
  | { readonly kind: 'yield' }
  /** The founders have decided not to yield, so this fenced member serves again, with `lineage`. */
  | { readonly kind: 'resume'; readonly lineage: Lineage }
  /** The peer has to change first. */
  | { readonly kind: 'refuse' };

/** Each member keeps the lowest generations that it hears of, so the lists of a large cluster's founders overlap too. */
const foundersMax = 8;

/** Applies the rules to a peer. `direction` is `inbound` if the peer has dialled, and so has yet to see this member's lineage. */
export function judgeLineage(
  { own, peer }: { readonly own: Lineage; readonly peer: Lineage },
  direction: 'inbound' | 'outbound',
): LineageVerdict {
  const admit = (lineage: Lineage): LineageVerdict => ({ kind: 'admit', lineage });
  if (own.phase === 'empty') {
    if (peer.phase === 'fenced') return { kind: 'refuse' };
    if (peer.phase !== 'empty' && !isSameLineage(own, peer)) return { kind: 'yield' };
    const founders = [...new Set([...own.founders, ...peer.founders])].toSorted().slice(0, foundersMax);
    return admit({ ...peer, founders });
  }
  if (own.phase === 'established' && peer.phase === 'established') return admit(own);
  if (isSameLineage(own, peer)) {
    const isDecided = peer.phase === 'diverged' || peer.phase === 'established';
    const lineage = { ...peer, founders: own.founders };
    if (own.phase === 'fenced') return isDecided ? { kind: 'resume', lineage } : { kind: 'refuse' };
    return admit(isDecided && own.phase !== 'established' ? lineage : own);
  }
  // An empty peer yields as soon as it sees this member's lineage.
  if (peer.phase === 'empty')
    return direction === 'inbound' && own.phase !== 'fenced' ? admit(own) : { kind: 'refuse' };
  return isYounger(own, peer) ? { kind: 'yield' } : { kind: 'refuse' };
}

export function isSameLineage(left: Lineage, right: Lineage): boolean {
  return left.founders.some((generation) => right.founders.includes(generation));
}

/** Validates parsed JSON. */
export function isLineageReport(value: unknown): value is LineageReport {
  const {
    lineage,
    floorMs,
    hasRegions = false,
    groupsChecksum,
    mergeRequestMs = 0,
    dropped = [],
    partitions = {},
  }: UnknownFields<LineageReport> = asObject(value);
  if ([floorMs, groupsChecksum, mergeRequestMs].some((field) => typeof field !== 'number')) return false;
  if (typeof hasRegions !== 'boolean') return false;
  if (!Array.isArray(dropped) || !dropped.every(isDroppedNode) || !isPartitionReport(partitions))
    return false;
  return lineage === undefined || isLineage(lineage);
}

/** Validates parsed JSON. */
export function isLineage(value: unknown): value is Lineage {
  const { phase, founders, foundedAtMs }: UnknownFields<Lineage> = asObject(value);
  return (
    phases.some((known) => known === phase) &&
    typeof foundedAtMs === 'number' &&
    Array.isArray(founders) &&
    founders.every((generation: unknown) => typeof generation === 'string' && isGenerationId(generation))
  );
}

/** Whether `own` must yield to `peer`, which is another lineage. */
export function isYounger(own: Lineage, peer: Lineage): boolean {
  if (own.phase === 'established') return false;
  if (peer.phase === 'established') return true;
  return own.foundedAtMs === peer.foundedAtMs
    ? own.founders.join() > peer.founders.join()
    : own.foundedAtMs > peer.foundedAtMs;
}
