/**
 * The Paxos acceptor's rules. They decide whether a replica may promise a ballot or store a version, given what the replica has already
 * promised and accepted for the key. docs/internals/consensus.md specifies the rules, and test/model model-checks them.
 *
 * Each key is a CASPaxos register (Rystsov 2018) whose ballots are timestamps. Plain (non-consensus) writes share the register: a replica
 * merges them by last-write-wins until it has promised or accepted a ballot. Every rule orders versions by ballot alone.
 *
 * All functions are pure. Each `check…` function returns a nack, or undefined if the replica may proceed.
 */

import { hlcCounterMax } from '../clock/hybrid-logical-clock.ts';
import { compareDots, type Dot } from '../record/dot.ts';
import { isAtOrBeforeBase, type Ancestor } from '../record/history.ts';

/** The fields of a version that the rules depend on. */
export interface BallotVersion {
  /** The ballot of a consensus version, or the timestamp of a plain write. */
  readonly dot: Dot;
  /** True if the version was written through consensus. */
  readonly isConsensus: boolean;
}

export interface StoredVersion extends BallotVersion {
  /** True for the write intent of a transaction. */
  readonly isIntent: boolean;
}

/** One replica's state for one key, including writes that are not yet on disk. */
export interface AcceptorState {
  readonly stored: StoredVersion | undefined;
  /** The highest ballot promised, on disk or in memory. */
  readonly promised: Dot | undefined;
  /** Upper bound on the timestamps of ballots that were promised only in memory and lost in the last crash; 0 if there were none. */
  readonly assumePromisedUpToMs: number;
  /** The tombstone floor. Promises at or below it have expired, and tombstones at or below it may have been purged. */
  readonly floorMs: number;
  /** The eviction cutoff of the key's cache: versions at or below it are evicted. 0 if the key is not in a cache. */
  readonly cutoffMs: number;
  /**
   * True while the replica is recovering lost data in this partition. During that time, no proposer on this node builds on the local copy.
   */
  readonly isRebuilding?: boolean;
  /** The ballot of this node's direct commit that holds the key. Another replica may have accepted it, so this one casts no vote (D3). */
  readonly heldBy?: Dot | undefined;
}

export interface Nack {
  /** `CLAIMED`: a higher promise or a conflicting version exists. `AGREED`: the key is under consensus, and accepts no plain writes. */
  readonly code: 'CLAIMED' | 'AGREED';
  /** The ballot that the next attempt has to exceed. */
  readonly dot: Dot;
  /** If set, the replica must store a promise for `dot`. That promise triggers a recovery round, which brings the replicas in sync. */
  readonly needsRound?: true;
}

export interface FastProposal {
  readonly ballot: Dot;
  /** The version from which the proposer computed the new version; undefined if the proposer holds no version. */
  readonly base: Ancestor | undefined;
  /**
   * True for an intent, or for a tombstone that a round rewrites unchanged. If the key is absent and has a cache's prefix, such a version
   * must record the cache's eviction cutoff. The proposer may not know that cutoff.
   */
  readonly mayLeaveKeyAbsent?: boolean;
}

/**
 * Phase 1 (prepare): promises a ballot only if it is higher than the stored version and every other promise. A duplicate prepare succeeds.
 */
export function checkPrepare(state: AcceptorState, ballot: Dot): Nack | undefined {
  const { stored, promised, heldBy } = state;
  if (heldBy !== undefined) return preemptedNack(heldBy);
  if (stored !== undefined && compareDots(ballot, stored.dot) <= 0) return preemptedNack(stored.dot);
  if (promised !== undefined && compareDots(ballot, promised) < 0) return preemptedNack(promised);
  return mayHavePromised(state, ballot) ? lostPromiseNack(state) : undefined;
}

/** Phase 2 (accept): accepts a prepared ballot unless the replica has promised or stored a higher ballot. */
export function checkAccept(state: AcceptorState, ballot: Dot): Nack | undefined {
  if (state.heldBy !== undefined) return preemptedNack(state.heldBy);
  const version = { dot: ballot, isConsensus: true };
  if (isAboveStored(state, ballot) && mayHavePromised(state, ballot)) return lostPromiseNack(state);
  return nackIfBelowPromise(state, ballot) ?? nackIfBelowStored(state, version);
}

/**
 * The fast path: both phases in one message. The proposer computed its version from `base`, its local copy, without a prepare. This replica
 * therefore accepts only if a prepare would have revealed nothing new. It must hold no later version and no promise to another proposer,
 * and it must be certain that it has not purged a later tombstone.
 */
export function checkFastAccept(
  state: AcceptorState,
  { ballot, base, mayLeaveKeyAbsent = false }: FastProposal,
): Nack | undefined {
  const { stored, heldBy } = state;
  if (heldBy !== undefined) return preemptedNack(heldBy);
  if (stored !== undefined && compareDots(ballot, stored.dot) === 0) return undefined;
  const promise = activePromise(state);
  const isForeignPromise =
    promise !== undefined && compareDots(ballot, promise) !== 0 && !isRecoveryPromise(promise, stored);
  if (isForeignPromise) return preemptedNack(promise);
  if (stored !== undefined && !isAtOrBeforeBase(stored.dot, base)) return preemptedNack(stored.dot);
  if (base !== undefined && mayBePurged(state, base)) return preemptedNack(ballot);
  if (base === undefined && mayLeaveKeyAbsent && state.cutoffMs > 0) return preemptedNack(ballot);
  return checkAccept(state, ballot);
}

/** Accepts a plain write, whether new or replayed from a hint, only if the replica holds neither a promise nor a consensus version. */
export function checkPlainWrite(state: AcceptorState): Nack | undefined {
  const promise = state.heldBy ?? activePromise(state);
  if (promise !== undefined) return { code: 'AGREED', dot: promise };
  return state.stored?.isConsensus === true ? { code: 'AGREED', dot: state.stored.dot } : undefined;
}

/**
 * A repair delivers a version from another replica. The repair is treated as a Paxos accept of that version's ballot, except in two cases
 * that only a Paxos round can decide:
 * - A later plain version would replace a consensus version on which a proposer may be building.
 * - This replica may have promised a higher ballot before it crashed.
 *
 * A replica that is recovering lost data accepts the version in both cases. Waiting for a round could deadlock: the round might need this
 * replica's vote, and the replica cannot vote until it has received these versions.
 */
export function checkRepair(state: AcceptorState, version: BallotVersion): Nack | undefined {
  const { stored, floorMs, heldBy } = state;
  const { dot, isConsensus } = version;
  if (heldBy !== undefined) return preemptedNack(heldBy);
  if (!isAboveStored(state, dot) || state.isRebuilding === true) return nackIfBelowPromise(state, dot);
  if (!isConsensus && stored?.isConsensus === true && dot.wallMs > floorMs) {
    // For an intent, it is enough to promise the ballot just above the intent. The round that replaces the intent also resolves its
    // transaction.
    const nextBallot = dotAfter(stored.isIntent ? stored.dot : dot);
    return { ...preemptedNack(nextBallot), needsRound: true };
  }
  if (isConsensus && mayHavePromised(state, dot))
    return { ...preemptedNack(dotAfter(dot)), needsRound: true };
  return nackIfBelowPromise(state, dot);
}

/** Checks a read's write-back, which is a repair whose acknowledgement counts towards a quorum. */
export function checkWriteBack(state: AcceptorState, version: BallotVersion): Nack | undefined {
  return checkRepair(state, version) ?? nackIfBelowStored(state, version);
}

/** Whether a proposer may promise a ballot to itself and take the fast path. `base` is the dot of the local version that it builds on. */
export function canProposeFast({ stored, promised, heldBy }: AcceptorState, base: Dot | undefined): boolean {
  if (heldBy !== undefined) return false;
  if (stored === undefined || base === undefined) return stored === base && promised === undefined;
  if (compareDots(stored.dot, base) !== 0) return false;
  return (
    promised === undefined || compareDots(promised, stored.dot) <= 0 || isRecoveryPromise(promised, stored)
  );
}

/** Whether a key that a direct commit only reads is as its coordinator saw it (D4). `base` is the dot of the version that was read. */
export function confirmsRead(state: AcceptorState, base: Dot | undefined): boolean {
  return state.cutoffMs === 0 && canProposeFast(state, base);
}

/** The state that decides whether a replica may vote in consensus on a partition. */
export interface VoterStatus {
  /**
   * True if the replica has lost no data in the partition, or has since been rebuilt. A rebuild finishes only after every ballot that the
   * replica may have promised has timed out.
   */
  readonly isAuthoritative: boolean;
  /**
   * True if the replica is joining the partition. Such a replica may vote without knowing past promises. This is safe because every
   * decision also needs a quorum of the existing replicas until the new replica has all the data.
   */
  readonly isPending: boolean;
}

export function canVote({ isAuthoritative, isPending }: VoterStatus): boolean {
  return isAuthoritative || isPending;
}

/** The lowest ballot above a version. A replica promises it when it stores an intent, so that a recovery round resolves the intent. */
export function dotAfter(dot: Dot): Dot {
  return { ...dot, counter: Math.min(hlcCounterMax, dot.counter + 1) };
}

/**
 * Returns the promise if it is still in force. A promise ends when the replica stores a version with an equal or higher ballot, or when the
 * tombstone floor reaches the promised ballot.
 */
function activePromise(state: AcceptorState): Dot | undefined {
  const { promised, floorMs } = state;
  return promised !== undefined && promised.wallMs > floorMs && isAboveStored(state, promised)
    ? promised
    : undefined;
}

function nackIfBelowPromise(state: AcceptorState, dot: Dot): Nack | undefined {
  const promise = activePromise(state);
  const isStored = state.stored !== undefined && compareDots(dot, state.stored.dot) === 0;
  return promise !== undefined && !isStored && compareDots(dot, promise) < 0
    ? preemptedNack(promise)
    : undefined;
}

/**
 * Refuses a version that is older than the stored version, unless both are plain writes. Acknowledging it would be unsafe under consensus,
 * because the later version might not include the earlier write.
 */
function nackIfBelowStored({ stored }: AcceptorState, { dot, isConsensus }: BallotVersion): Nack | undefined {
  const isBelow = stored !== undefined && compareDots(dot, stored.dot) < 0;
  return isBelow && (isConsensus || stored.isConsensus) ? preemptedNack(stored.dot) : undefined;
}

function isAboveStored({ stored }: AcceptorState, dot: Dot): boolean {
  return stored === undefined || compareDots(dot, stored.dot) > 0;
}

function mayHavePromised({ assumePromisedUpToMs, floorMs }: AcceptorState, { wallMs }: Dot): boolean {
  return wallMs <= assumePromisedUpToMs && wallMs > floorMs;
}

function lostPromiseNack({ assumePromisedUpToMs }: AcceptorState): Nack {
  return preemptedNack({ wallMs: assumePromisedUpToMs, counter: 0, actor: '' });
}

/** Whether a version has been evicted, or may have been replaced by a tombstone that this replica has since purged. */
function mayBePurged({ stored, floorMs, cutoffMs }: AcceptorState, { wallMs }: Ancestor): boolean {
  return wallMs <= cutoffMs || (stored === undefined && wallMs <= floorMs);
}

/** Whether the promise exists only to trigger the recovery of an intent (see `dotAfter`). No proposer relies on such a promise. */
function isRecoveryPromise(promise: Dot, stored: StoredVersion | undefined): boolean {
  return stored?.isIntent === true && compareDots(promise, dotAfter(stored.dot)) === 0;
}

function preemptedNack(dot: Dot): Nack {
  return { code: 'CLAIMED', dot };
}
