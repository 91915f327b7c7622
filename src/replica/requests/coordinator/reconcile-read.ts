/**
 * Reads one key by fetching and merging the versions that R replicas hold. Used when the replicas differ, or when a replica reports that it
 * is "unsure" because it may have lost writes.
 *
 * Reads are monotonic (P5 in docs/internals/consensus.md). If fewer than R of the replying nodes hold the newest version, that version is
 * written back before the client sees it, so a later read can't miss it (Attiya, Bar-Noy, Dolev 1995). Other lagging replicas are repaired
 * after the client has been answered.
 */

import type { NodeId } from '../../../core/config.ts';
import { equalRanges } from '../../../core/bytes/bytes.ts';
import { limitText } from '../../../core/text/format-duration.ts';
import { Fingerprints } from '../../../core/record/fingerprint.ts';
import type { TokenKey } from '../../../core/record/key-bytes.ts';
import { runOf } from '../../../core/record/entry-run.ts';
import { compareVersions } from '../../../core/record/merge.ts';
import { mergeHeld } from '../../../core/siblings/sibling-record.ts';
import { ReadTally, type Holders } from '../../../core/ring/quorum.ts';
import { readsAsDeleted, verifyRecord, type StoredRecord } from '../../../core/record/record.ts';
import type { HeldRecords } from '../../../protocol/messages.ts';
import { sleep } from '../../../ports/clock.ts';
import { sendRecords, type NodeContext } from '../../node-context.ts';
import type { ReadOutcome } from '../api/request-outcomes.ts';
import { ReadFanOut } from './read-fan-out.ts';
import type { ReadRepair } from '../../repair/read-repair.ts';

/** The delay before a read is retried after a replica has refused the write-back as stale. */
const pastPauseMs = 10;

interface ReadQuestion {
  readonly key: TokenKey;
  /** The nodes to query, in order of preference. */
  readonly nodes: readonly NodeId[];
  readonly holders: Holders;
  readonly r: number;
  /** True for a strict quorum: only replicas count toward R, not nodes that store hints. */
  readonly strict: boolean;
  /** The timeout of the read, and its deadline in monotonic time. */
  readonly timeoutMs: number;
  readonly deadlineMs: number;
}

export async function reconcileRead(
  nodeContext: NodeContext,
  readRepair: ReadRepair,
  question: ReadQuestion,
): Promise<ReadOutcome> {
  const { clock, agreement } = nodeContext;
  for (;;) {
    const outcome = await new ReconciledRead(nodeContext, readRepair, question).run();
    if (outcome === 'past') {
      // In a cache, the key has been evicted on some replicas but not yet on the others. Wait for them to catch up.
      await sleep(clock, pastPauseMs);
      continue;
    }
    if (outcome !== 'promised') return outcome;
    // A Paxos promise blocks the write-back. Run a Paxos round that rewrites the value, which decides the winning version. Then read again
    // (P5).
    const leftMs = question.deadlineMs - clock.monotonicNow();
    if (leftMs <= 0 || !(await agreement.settle(question.key, leftMs))) {
      return unavailable({ answered: 0, required: question.r, withinMs: question.timeoutMs });
    }
  }
}

class ReconciledRead {
  readonly #nodeContext: NodeContext;
  readonly #readRepair: ReadRepair;
  readonly #question: ReadQuestion;
  readonly #tally: ReadTally;
  readonly #fanOut: ReadFanOut;
  /** The record that each node sent, and the newest of these records. */
  readonly #held = new Map<NodeId, StoredRecord>();
  #newest: StoredRecord | undefined;
  /** The number of replies so far, including failures. */
  #heard = 0;
  #expired = false;
  #hasMetPromise = false;
  /** True if a replica has refused a write-back as stale. */
  #hasPast = false;
  #settled = false;
  #wake: () => void = () => undefined;

  constructor(nodeContext: NodeContext, readRepair: ReadRepair, question: ReadQuestion) {
    this.#nodeContext = nodeContext;
    this.#readRepair = readRepair;
    this.#question = question;
    const { r, holders, strict, nodes } = question;
    this.#tally = new ReadTally(r, holders, strict);
    // Also query the key's pending owners (new replicas during a rebalance), even if they came up after `nodes` was chosen.
    const others = holders.after.filter((owner) => !nodes.includes(owner) && nodeContext.isUp(owner));
    this.#fanOut = new ReadFanOut(nodeContext, {
      keys: [question.key],
      nodes: [...nodes, ...others],
      deadlineMs: question.deadlineMs,
      nextWant: () => 'records',
      onAnswer: (from, answer) => this.#onAnswer(from, answer),
      onDeadline: () => {
        this.#expired = true;
        this.#wake();
      },
    });
  }

  /**
   * Resolves to the read's outcome, or to a reason to retry:
   *
   * - `promised`: a replica refused the write-back because it has promised a higher ballot.
   * - `past`: a replica refused a version as stale, so the replies with that version were discarded, and too few replies remain.
   */
  async run(): Promise<ReadOutcome | 'promised' | 'past'> {
    const { r, holders } = this.#question;
    // During a rebalance, query all nodes. The read needs a quorum of the former owners and a quorum of the new owners, and the first R
    // nodes rarely provide both.
    this.#fanOut.start(holders.isMoving ? Number.POSITIVE_INFINITY : r, 'records');
    const outcome = await this.#resolveQuorum();
    this.#settled = true;
    this.#fanOut.stop();
    if (this.#newest !== undefined) this.#readRepair.repair(this.#newest, this.#tally.laggards());
    if (outcome === 'promised' || outcome === 'past') return outcome;
    const { observer } = this.#nodeContext;
    observer.count(outcome.kind === 'unavailable' ? 'gets.unavailable' : 'gets.answered');
    return outcome;
  }

  /** Collects replies and writes the newest version back to lagging replicas, until R nodes hold it or the deadline passes. */
  async #resolveQuorum(): Promise<ReadOutcome | 'promised' | 'past'> {
    for (;;) {
      while (!this.#tally.enough && !this.#fanOut.isExhausted && !this.#expired) await this.#nextAnswer();
      if (!this.#tally.enough) return this.#hasPast && !this.#expired ? 'past' : this.#unavailable();
      if (this.#tally.agreeing >= this.#tally.required) return this.#answer();
      if (!(await this.#writeBack())) return this.#hasMetPromise ? 'promised' : this.#unavailable();
    }
  }

  #onAnswer(from: NodeId, answer: HeldRecords | Fingerprints | undefined): void {
    this.#heard++;
    if (!this.#accept(from, answer)) {
      if (!this.#settled) this.#fanOut.askNext();
    } else if (this.#settled && this.#newest !== undefined && this.#tally.laggards().includes(from)) {
      this.#readRepair.repair(this.#newest, [from]);
    }
    this.#wake();
  }

  /** Adds a reply to the tally. Returns true if it is valid and not marked as unsure. */
  #accept(from: NodeId, answer: HeldRecords | Fingerprints | undefined): boolean {
    if (answer === undefined || answer instanceof Fingerprints) return false;
    const { nodeClock, observer, config } = this.#nodeContext;
    const { key } = this.#question;
    const [record] = answer.records;
    if (record !== undefined) {
      // Refuse a version whose timestamp is far in the future: if it were adopted, later writes would lose to it.
      if (!nodeClock.observe(record)) {
        observer.count('clock.refused');
        return false;
      }
      if (from !== config.id && !isIntact(this.#nodeContext, record, key)) return false;
      this.#held.set(from, record);
      this.#newest = this.#merged(record);
    }
    const isVouched = this.#tally.add({ from, isSure: !answer.unsure.has(0), digest: record?.version });
    if (this.#newest !== undefined) this.#tally.expect(this.#newest.version);
    return isVouched;
  }

  #merged(record: StoredRecord): StoredRecord {
    const newest = this.#newest;
    const { checksum, siblingKeys } = this.#nodeContext;
    return newest === undefined ? record : mergeHeld(newest, record, checksum, siblingKeys);
  }

  /** Sends the newest version to lagging replicas. Returns false if too few of them stored it in time. */
  async #writeBack(): Promise<boolean> {
    const record = this.#newest;
    if (record === undefined) return false;
    const heard = this.#heard;
    const { observer, checksum } = this.#nodeContext;
    const { holders, timeoutMs } = this.#question;
    const laggards = this.#tally.laggards().filter((node) => holders.owners.includes(node));
    let waiting = laggards.length;
    let isPast = false;
    observer.count('reads.written-back');
    // A lagging replica may have to fetch most of a large value before it can store the value, so query another replica in the meantime.
    if (record.isTree) this.#fanOut.askNext();
    sendRecords(this.#nodeContext, {
      run: runOf([record], checksum),
      holders: laggards,
      hintFor: undefined,
      path: 'read',
      ageMsMax: undefined,
      timeoutMs,
      onResult: (from, result) => {
        waiting--;
        const refusal = result.kind === 'stored' ? result.refusals[0] : undefined;
        if (result.kind === 'stored' && refusal === undefined) this.#tally.confirm(from, record.version);
        isPast ||= refusal?.code === 'STALE_VERSION';
        this.#hasMetPromise ||= refusal?.code === 'CLAIMED';
        this.#wake();
      },
    });
    await this.#until(() => isPast || this.#tally.agreeing >= this.#tally.required || waiting === 0);
    if (isPast) {
      this.#discard(record);
      return true;
    }
    if (this.#tally.agreeing >= this.#tally.required) return true;
    if (this.#expired || this.#hasMetPromise) return false;
    // Try again if another node has replied in the meantime. That node may already hold this version or a newer one. If it does not, it
    // gets the next write-back.
    if (this.#heard > heard) return true;
    this.#fanOut.askNext();
    // Give up only if no node is left to query and no reply is outstanding.
    if (this.#fanOut.isExhausted) return false;
    await this.#until(() => this.#heard > heard);
    return true;
  }

  /**
   * Discards a version that a replica refused as stale. The refusal means that the version was deleted and that the replica has already
   * purged the tombstone.
   */
  #discard(past: StoredRecord): void {
    this.#nodeContext.observer.count('reads.past-versions');
    this.#hasPast = true;
    this.#tally.discard(past.version);
    this.#newest = undefined;
    for (const [from, record] of this.#held) {
      if (compareVersions(record.version, past.version) === 0) this.#held.delete(from);
      else this.#newest = this.#merged(record);
    }
    if (this.#newest !== undefined) this.#tally.expect(this.#newest.version);
    if (!this.#tally.enough) this.#fanOut.askNext();
  }

  /** Waits until a condition holds or the deadline passes. Checks the condition after every reply. */
  async #until(condition: () => boolean): Promise<void> {
    while (!condition() && !this.#expired) await this.#nextAnswer();
  }

  /** Resolves at the next reply, or at the deadline. */
  #nextAnswer(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  #answer(): ReadOutcome {
    const { answered, required } = this.#tally;
    const record = this.#newest;
    if (record === undefined || readsAsDeleted(record, this.#nodeContext.clock.wallNow())) {
      return { kind: 'missing', digest: record?.version, record, answered, required };
    }
    return { kind: 'found', version: record.version, record, answered, required };
  }

  #unavailable(): ReadOutcome {
    const { answered, required } = this.#tally;
    return unavailable({
      answered,
      required,
      withinMs: this.#expired ? this.#question.timeoutMs : undefined,
    });
  }
}

/** The outcome of a read for which too few replicas replied, or too few confirmed the newest version. */
export function unavailable(reads: {
  readonly answered: number;
  readonly required: number;
  /** The timeout that expired; undefined if the read failed earlier because no node was left to query. */
  readonly withinMs: number | undefined;
}): ReadOutcome {
  const { answered, required, withinMs } = reads;
  const within = withinMs === undefined ? '' : ` within ${limitText(withinMs)}`;
  const what =
    answered < required
      ? `${answered} of the required ${required} replicas answered the read${within}`
      : `${answered} replicas answered the read, but fewer than ${required} could confirm the newest version${within}`;
  return {
    kind: 'unavailable',
    code: 'QUORUM_NOT_MET',
    answered,
    required,
    message: `${what}. Try again when more nodes are up.`,
  };
}

/** True if a record from a peer has a valid checksum and the requested key. */
export function isIntact(
  { checksum }: Pick<NodeContext, 'checksum'>,
  record: StoredRecord,
  { source, keyStart, keyLength }: TokenKey,
): boolean {
  return (
    record.keyLength === keyLength &&
    equalRanges(record.source, record.keyStart, source, keyStart, keyLength) &&
    verifyRecord(record, checksum)
  );
}
