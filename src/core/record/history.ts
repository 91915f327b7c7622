/**
 * The history of a consensus version: its most recent ancestors, newest first.
 *
 * If a coordinator receives no reply to a write, it uses the history to find out whether the write took effect. Every consensus version is
 * derived from the newest version in a prepare quorum, so the versions that took effect form a single chain. If the chain has a later
 * version but lacks the attempted write, that write can never take effect.
 *
 * A rewrite is
 * a version that stores an unchanged value under a later ballot.
 */

import type { ByteRange } from '../bytes/bytes.ts';
import { crc32 } from '../bytes/crc32.ts';
import { compareTimes, type HlcTime } from '../clock/hybrid-logical-clock.ts';
import { compareDots, type Dot } from './dot.ts';
import { originalWriteTime, withWriteTime } from './imported-dot.ts';
import type { TaggedFields } from './tagged-fields.ts';

/** An ancestor's dot. The actor is replaced by its CRC-32 to save space. */
export interface Ancestor extends HlcTime {
  readonly actorSum: number;
}

export interface History extends TaggedFields {
  /**
   * The ancestors: at most `ancestorsMax`, or `extendedAncestorsMax` if the value is a B+tree or the key is contended. In a rewrite, the first
   * entry is the version that originally wrote the value. Earlier rewrites of that value follow, newest first, because a client may have
   * read the value under any of their dots. Unlike real ancestors, these rewrites have later timestamps than the first entry.
   */
  readonly ancestors: readonly Ancestor[];
  /** Older ancestors that follow `ancestors`, still encoded. Only `copyNextHistory` sets them. */
  readonly encodedAncestors?: ByteRange;
  /** True if the list is complete, meaning that its oldest ancestor had no predecessor. */
  readonly isComplete: boolean;
  /**
   * True if the version is a rewrite: it repeats the value of its first ancestor, for example after a failed conditional write. A rewrite
   * is not a new link in the chain, since clients see the same value as before.
   */
  readonly isRewrite: boolean;
}

/** A version's dot and history. Only consensus versions have a history. */
export interface VersionWithHistory extends Dot {
  readonly history: History | undefined;
}

export const ancestorsMax = 8;
/**
 * Maximum number of ancestors if the value is a B+tree, which may hold a whole group of keys, or if several nodes contend for the key. The
 * limit is higher because more versions can be written before a coordinator checks the outcome of its attempt.
 */
export const extendedAncestorsMax = 64;
/** A contended key keeps the ancestors of this period. A coordinator checks the outcome of its attempt within a few round trips. */
const contentionWindowMs = 250;
/** Maximum number of rewrites in a history. More would displace the ancestors that show whether a write took effect. */
const rewritesMax = 4;

const encoder = new TextEncoder();

/** Caches the checksums of actors. Consecutive versions of a key often come from different nodes. */
const actorChecksums = new Map<string, number>();
const actorChecksumsMax = 1_024;

/** The CRC-32 that represents an actor in histories. */
export function actorChecksum(actor: string): number {
  let checksum = actorChecksums.get(actor);
  if (checksum === undefined) {
    if (actorChecksums.size >= actorChecksumsMax) actorChecksums.clear();
    actorChecksums.set(actor, (checksum = crc32(encoder.encode(actor))));
  }
  return checksum;
}

export function toAncestor({ wallMs, counter, actor }: Dot): Ancestor {
  return { wallMs, counter, actorSum: actorChecksum(actor) };
}

/**
 * The time at which a client last wrote the key. A rewrite preserves this time, although its ballot is later. An imported value keeps its
 * original time.
 *
 * Rewrites are caused by Paxos recovery, failed conditional writes, aborted transactions, transactions that only read the key, and reads
 * that protect a cached value from eviction.
 */
export function lastWriteTime(version: VersionWithHistory): HlcTime {
  const { history } = version;
  if (history === undefined) return originalWriteTime(version);
  return history.written ?? version;
}

/**
 * The id under which a version is exported or merged into a cluster. It carries the write time, because the ballot of a rewrite would
 * also supersede the writes and deletes that were made between the write and the rewrite.
 */
export function toOriginalVersion(version: VersionWithHistory): Dot {
  const { wallMs, counter, actor } = version;
  return withWriteTime({ wallMs, counter, actor }, lastWriteTime(version));
}

/**
 * A key's write times, which decide whether a delayed write (a replayed hint) still takes effect. See rules W4 and W5 in
 * docs/internals/consensus.md.
 */
export interface WriteTimes extends Pick<TaggedFields, 'valueWritten'> {
  readonly written: HlcTime;
}

export function getWriteTimes(version: VersionWithHistory): WriteTimes {
  return { written: lastWriteTime(version), valueWritten: version.history?.valueWritten };
}

/**
 * Builds the history for the successor of `stored`. `isRewrite` is true if the successor is a rewrite. If `stored` is
 * unreadable, the result is an empty history that is marked incomplete. `limit` is the maximum number of ancestors, or a proposal whose
 * history may grow under contention.
 */
export function nextHistory(
  stored: VersionWithHistory | 'unreadable' | undefined,
  isRewrite = false,
  limit: number | Proposal = ancestorsMax,
): History {
  if (stored === undefined || stored === 'unreadable')
    return { ancestors: [], isComplete: stored === undefined, isRewrite: false };
  // Read `history` only once, since each access decodes it.
  const { history, wallMs, counter, actor } = stored;
  const { rewrites, chain } = splitAncestors(history);
  const isRepeatedRewrite = isRewrite && history?.isRewrite === true;
  const newest = isRepeatedRewrite ? chain[0] : toAncestor(stored);
  const ancestors: Ancestor[] = [];
  if (newest !== undefined) {
    ancestors.push(newest);
    if (isRepeatedRewrite) ancestors.push(toAncestor(stored), ...rewrites.slice(0, rewritesMax - 1));
    for (const ancestor of chain) if (ancestor !== newest) ancestors.push(ancestor);
  }
  const countMax = typeof limit === 'number' ? limit : countToKeep(ancestors, limit);
  const isComplete = history?.isComplete === true && ancestors.length <= countMax;
  if (ancestors.length > countMax) ancestors.length = countMax;
  return {
    ancestors,
    isComplete,
    isRewrite,
    written: isRewrite ? lastWriteTime({ wallMs, counter, actor, history }) : undefined,
    valueWritten: isRewrite ? history?.valueWritten : undefined,
    lastTransaction: history?.lastTransaction,
    takeover: isRewrite ? history?.takeover : undefined,
    modified: isRewrite ? history?.modified : undefined,
    lastDirectCommit: history?.lastDirectCommit,
  };
}

/** The version for which a history is built. */
export interface Proposal {
  readonly dot: Dot;
  /** Whether the proposer has recently met another proposer on this key. */
  readonly isContended: boolean;
}

/** Whether an ancestor with this timestamp is recent enough to be kept under contention. */
export function isRecent(wallMs: number, { dot }: Proposal): boolean {
  return wallMs >= dot.wallMs - contentionWindowMs;
}

/** Under contention, keeps all recent ancestors and the one before them. A key that only one node updates keeps a short history. */
function countToKeep(ancestors: readonly Ancestor[], proposal: Proposal): number {
  const { dot, isContended } = proposal;
  if (!isRecent(ancestors[ancestorsMax - 1]?.wallMs ?? 0, proposal)) return ancestorsMax;
  const recentAncestors = ancestors.filter(({ wallMs }) => isRecent(wallMs, proposal));
  const ownChecksum = actorChecksum(dot.actor);
  if (!isContended && recentAncestors.every(({ actorSum }) => actorSum === ownChecksum)) return ancestorsMax;
  return Math.min(extendedAncestorsMax, recentAncestors.length + 1);
}

/** Splits the ancestors into the chain of real writes and the rewrites of the newest write. */
function splitAncestors(history: History | undefined): Record<'rewrites' | 'chain', readonly Ancestor[]> {
  if (history === undefined) return { rewrites: [], chain: [] };
  const { ancestors, isRewrite } = history;
  const newest = ancestors[0];
  if (!isRewrite || newest === undefined) return { rewrites: [], chain: ancestors };
  const isInChain = (dot: Ancestor): boolean => compareTimes(dot, newest) <= 0;
  return { rewrites: ancestors.filter((dot) => !isInChain(dot)), chain: ancestors.filter(isInChain) };
}

/** Returns the base of a version: its immediate predecessor, or undefined if it has none. */
export function getBase({ history }: VersionWithHistory): Ancestor | undefined {
  const { rewrites, chain } = splitAncestors(history);
  return rewrites[0] ?? chain[0];
}

/** Whether `stored` is `base` or an earlier version. */
export function isAtOrBeforeBase(stored: Dot, base: Ancestor | undefined): boolean {
  if (base === undefined) return false;
  const order = compareTimes(stored, base);
  return order < 0 || (order === 0 && isSameAncestor(toAncestor(stored), base));
}

/** Whether the value comes from a plain (non-consensus) write. Later rewrites of the value are ignored. */
export function isPlainValue({ history }: VersionWithHistory): boolean {
  return (
    history === undefined ||
    (history.isRewrite && !history.isComplete && splitAncestors(history).chain.length === 1)
  );
}

/** The timestamp at which the value was first written, ignoring later rewrites. */
export function valueTime(stored: VersionWithHistory): HlcTime {
  const [first] = stored.history?.isRewrite === true ? splitAncestors(stored.history).chain : [];
  return first ?? stored;
}

/**
 * The time of the last write that had an effect on the record, which `WATCH` compares. It differs from `lastWriteTime` after a delete of a
 * missing key, since that must still supersede earlier writes. A plain delete does not read the key, so it always counts.
 */
export function lastModifiedTime(stored: VersionWithHistory): HlcTime {
  return stored.history?.modified ?? lastWriteTime(stored);
}

/** Whether `dot` identifies `stored` itself, or an earlier version whose value `stored` has rewritten unchanged. */
export function hasSameValueAs(stored: VersionWithHistory, dot: Dot): boolean {
  if (compareDots(stored, dot) === 0) return true;
  if (stored.history?.isRewrite !== true) return false;
  const { rewrites, chain } = splitAncestors(stored.history);
  const ancestor = toAncestor(dot);
  return [...chain.slice(0, 1), ...rewrites].some((candidate) => isSameAncestor(candidate, ancestor));
}

function isSameAncestor(left: Ancestor, right: Ancestor): boolean {
  return compareTimes(left, right) === 0 && left.actorSum === right.actorSum;
}

/** The outcome of a write that received no reply. */
export type WriteOutcome = 'took-effect' | 'never' | 'unknown';

/**
 * Determines the outcome of an attempted write from the history of the stored version. The replicas must already have promised a higher
 * ballot, so that the attempt can no longer be accepted. `tombstoneFloorMs` is the highest tombstone floor among those replicas. Tombstones
 * at or below the floor may have been purged.
 */
export function determineOutcome(
  attempt: Dot,
  stored: VersionWithHistory | undefined,
  tombstoneFloorMs: number,
): WriteOutcome {
  const outcomeIfAbsent: WriteOutcome = attempt.wallMs > tombstoneFloorMs ? 'never' : 'unknown';
  if (stored === undefined) return outcomeIfAbsent;
  const order = compareDots(attempt, stored);
  if (order >= 0) return order === 0 ? 'took-effect' : 'never';
  const { history } = stored;
  // A non-consensus version does not record its predecessor.
  if (history === undefined) return 'unknown';
  const attemptAncestor = toAncestor(attempt);
  const { chain } = splitAncestors(history);
  if (chain.some((ancestor) => isSameAncestor(ancestor, attemptAncestor))) return 'took-effect';
  const oldest = chain.at(-1);
  if (oldest !== undefined && compareTimes(attemptAncestor, oldest) >= 0) return 'never';
  return history.isComplete ? outcomeIfAbsent : 'unknown';
}
