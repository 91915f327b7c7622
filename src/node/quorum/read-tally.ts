/**
 * The tally of one quorum read: counts the replies, and decides what the coordinator does next (DeCandia et al. 2007, §4.5). Like Riak's
 * `riak_kv_get_core`, it sends no messages and reads no clock. reconcile-read.ts is the flow around it.
 *
 * A read needs R authoritative replies. A replica's reply is authoritative if the replica has lost no acknowledged write in the partition.
 * Only then can its "not found" be trusted. Under a sloppy quorum, a fallback's reply counts only if it has a hint for the key, which makes
 * hinted writes readable. If every reply counted (Riak's `notfound_ok`), a write would seem missing while its replicas are down.
 *
 * Reads are monotonic (P5 in docs/internals/consensus.md). If fewer than R of the replying nodes hold the newest version, that version is
 * written back before the client sees it, so a later read can't miss it (Attiya, Bar-Noy, Dolev 1995).
 *
 * During a rebalance, only the former owners are authoritative for earlier writes. But R of the new owners must also hold the version that
 * a read returns. Otherwise a later read might not find that version.
 */

import type { NodeId } from '../../core/config.ts';
import { assert, type ErrorCode } from '../../core/errors.ts';
import { compareVersions } from '../../core/record/merge.ts';
import type { VersionFingerprint } from '../../core/record/record.ts';
import {
  minCount,
  newSetVote,
  oldSetCount,
  voteWeight,
  type JointCount,
  type ReplicaSet,
} from '../../core/ring/quorum.ts';

/** One node's reply to a read. `fingerprint` is undefined if the node has no version of the key. */
export interface ReadReply {
  readonly from: NodeId;
  readonly isAuthoritative: boolean;
  readonly fingerprint: VersionFingerprint | undefined;
}

export type ReadAction =
  /** Outstanding replies may still decide the read. */
  | 'wait'
  /** R nodes hold the newest version. */
  | 'answer'
  /** R nodes have replied, but too few of them hold the newest version. */
  | 'write back'
  /** The write-back has failed. Another node may hold the version, or be able to store it. */
  | 'query next'
  /** A replica has refused the write-back as stale: the version was deleted, and the replica has already purged the tombstone. */
  | 'discard'
  /** A replica has refused the write-back because it has promised a higher ballot, so a Paxos round must decide the version. */
  | 'run paxos'
  /** Too few replies remain after a version was discarded. */
  | 'retry'
  /** The deadline has passed, or no node is left that could complete the quorum. */
  | 'fail';

export interface ReadProgress {
  /** True once every node has been queried and no reply is outstanding. */
  readonly isExhausted: boolean;
  readonly hasTimedOut: boolean;
}

/** One attempt to store a version on the replicas that lack it. Only the tally changes it. */
export interface WriteBack {
  readonly version: VersionFingerprint;
  /** The replicas that have not replied to it yet. */
  readonly pendingIds: Set<NodeId>;
  /** `abandoned` once another node has been queried in its place. */
  phase: 'sent' | 'overdue' | 'abandoned';
  isPurged: boolean;
  /** Whether a query has ended since the write-back began. Its node may hold this version or a newer one, or get the next write-back. */
  hasLaterReply: boolean;
}

export class ReadTally {
  readonly required: number;
  readonly #replicaSet: ReplicaSet;
  readonly #isStrictQuorum: boolean;
  readonly #replies = new Map<NodeId, ReadReply>();
  #newest: VersionFingerprint | undefined;
  #writeBack: WriteBack | undefined;
  #isBlockedByPromise = false;
  #hasDiscarded = false;

  /** If `isStrictQuorum` is true, replies from fallbacks do not count. */
  constructor(required: number, replicaSet: ReplicaSet, isStrictQuorum: boolean) {
    this.required = required;
    this.#replicaSet = replicaSet;
    this.#isStrictQuorum = isStrictQuorum;
  }

  /** Decides from the replies so far. */
  next(progress: ReadProgress): ReadAction {
    if (this.#writeBack?.isPurged === true) return 'discard';
    if (!this.hasQuorum) {
      if (progress.hasTimedOut) return 'fail';
      if (!progress.isExhausted) return 'wait';
      return this.#hasDiscarded ? 'retry' : 'fail';
    }
    if (this.upToDateCount >= this.required) return 'answer';
    return this.#writeBack === undefined ? 'write back' : this.#nextInWriteBack(this.#writeBack, progress);
  }

  #nextInWriteBack(
    { phase, pendingIds, hasLaterReply }: WriteBack,
    { isExhausted, hasTimedOut }: ReadProgress,
  ): ReadAction {
    if (phase === 'abandoned') {
      if (hasLaterReply || hasTimedOut) return 'write back';
      return isExhausted ? 'fail' : 'wait';
    }
    // A replica with a hung disk answers reads, but never a write-back. So an overdue one is awaited only until there is another way.
    const isBypassed = phase === 'overdue' && (this.#isBlockedByPromise || hasLaterReply);
    if (pendingIds.size > 0 && !isBypassed && !hasTimedOut) return 'wait';
    if (this.#isBlockedByPromise) return 'run paxos';
    if (hasTimedOut) return 'fail';
    return hasLaterReply ? 'write back' : 'query next';
  }

  /** Number of authoritative replies. */
  get authoritativeCount(): number {
    return oldSetCount(this.#sumVotes([...this.#replies.values()]));
  }

  get newest(): VersionFingerprint | undefined {
    return this.#newest;
  }

  /** Adds a reply, replacing any earlier reply from the same node. Returns whether the reply counts as authoritative. */
  add(reply: ReadReply): boolean {
    this.#noteQueryEnded();
    this.#setReply(reply);
    return oldSetCount(this.#sumVotes([reply])) > 0;
  }

  /** Counts a query that has ended without a usable reply. */
  addFailure(): void {
    this.#noteQueryEnded();
  }

  /** Expects a reply from each replica that lacks the newest version, `version`. Fallbacks get no write-back. */
  startWriteBack(version: VersionFingerprint): WriteBack {
    assert(this.hasQuorum, 'a write-back must wait for R replies');
    const pendingIds = new Set(
      this.staleReplicas().filter((node) => this.#replicaSet.replicaIds.includes(node)),
    );
    this.#writeBack = { version, pendingIds, phase: 'sent', isPurged: false, hasLaterReply: false };
    return this.#writeBack;
  }

  /** Counts a replica's reply to a write-back, which may be an earlier one than the current. */
  addWriteBackResult(writeBack: WriteBack, from: NodeId, result: 'stored' | 'no reply' | ErrorCode): void {
    writeBack.pendingIds.delete(from);
    if (result === 'stored') this.recordAck(from, writeBack.version);
    writeBack.isPurged ||= result === 'STALE_VERSION';
    this.#isBlockedByPromise ||= result === 'CLAIMED';
  }

  /** Notes why another node is being queried during the current write-back. */
  markWriteBack(phase: 'overdue' | 'abandoned'): void {
    if (this.#writeBack !== undefined) this.#writeBack.phase = phase;
  }

  /**
   * Records a version as the newest if it is newer than all seen so far. The version may be the result of merging several replies, so it is
   * possible that no node stores it yet.
   */
  observe(version: VersionFingerprint): void {
    if (this.#newest === undefined || compareVersions(version, this.#newest) > 0) this.#newest = version;
  }

  /**
   * Records that a replica has acknowledged a version. The replica now counts as holding that version, unless it had reported a newer one.
   */
  recordAck(from: NodeId, version: VersionFingerprint): void {
    const reportedVersion = this.#replies.get(from)?.fingerprint;
    const isNewer = reportedVersion !== undefined && compareVersions(reportedVersion, version) > 0;
    this.#setReply({ from, isAuthoritative: true, fingerprint: isNewer ? reportedVersion : version });
  }

  /** Counts a node's reply as the newest version, because it has the same content under another dot. */
  markUpToDate(from: NodeId): void {
    const reply = this.#replies.get(from);
    if (reply !== undefined) this.#replies.set(from, { ...reply, fingerprint: this.#newest });
  }

  /**
   * Forgets and returns the version that a replica refused because it is older than the tombstone floor. Replies with that version are
   * then treated as empty and non-authoritative.
   */
  discard(): VersionFingerprint {
    assert(this.#writeBack !== undefined, 'only a write-back reveals a purged version');
    const { version } = this.#writeBack;
    this.#writeBack = undefined;
    this.#hasDiscarded = true;
    this.#newest = undefined;
    for (const reply of this.#replies.values()) {
      const isDiscarded =
        reply.fingerprint !== undefined && compareVersions(reply.fingerprint, version) === 0;
      this.#setReply(
        isDiscarded ? { from: reply.from, isAuthoritative: false, fingerprint: undefined } : reply,
      );
    }
    return version;
  }

  get hasQuorum(): boolean {
    return this.authoritativeCount >= this.required;
  }

  /** Number of authoritative replies with the newest version. If no node holds a version, all authoritative replies count. */
  get upToDateCount(): number {
    if (this.#newest === undefined) return this.authoritativeCount;
    return minCount(this.#sumVotes([...this.#replies.values()].filter((reply) => this.#isNewest(reply))));
  }

  /** Nodes that replied with an older version, or with none. */
  staleReplicas(): NodeId[] {
    return [...this.#replies.values()].filter((reply) => !this.#isNewest(reply)).map(({ from }) => from);
  }

  #setReply(reply: ReadReply): void {
    this.#replies.set(reply.from, reply);
    if (reply.fingerprint !== undefined) this.observe(reply.fingerprint);
  }

  #noteQueryEnded(): void {
    if (this.#writeBack !== undefined) this.#writeBack.hasLaterReply = true;
  }

  /** Counts replies per set. A non-authoritative reply still counts in `after`, because it shows which version the node holds. */
  #sumVotes(replies: readonly ReadReply[]): JointCount {
    let sum = 0;
    for (const { from, isAuthoritative } of replies) {
      const votes = voteWeight(this.#replicaSet, from, this.#isStrictQuorum);
      sum += isAuthoritative ? votes : votes & newSetVote;
    }
    return sum;
  }

  #isNewest(reply: ReadReply): boolean {
    if (this.#newest === undefined) return true;
    return reply.fingerprint !== undefined && compareVersions(reply.fingerprint, this.#newest) === 0;
  }
}
