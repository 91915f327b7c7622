/**
 * The proposer's side of the fast path (rules F1, F2 and F6 in docs/internals/consensus.md). A proposer that is a replica skips the prepare
 * phase: it takes its own copies as the bases, and promises the ballot to itself. Its accept is then also the prepare of a second replica
 * (accept-batch.ts).
 *
 * No step here sends a proposal. So if a step fails, a round with a prepare phase can follow at once.
 */

import { append } from '../../core/append.ts';
import type { MaybePromise } from '../../core/async/maybe-promise.ts';
import { limits } from '../../core/limits.ts';
import { encodeRecord, readsAsDeleted, type StoredRecord } from '../../core/record/record.ts';
import { hasSiblings } from '../../core/siblings/sibling-record.ts';
import type { Clock } from '../../ports/clock.ts';
import type { ReplicaRecords } from '../../protocol/messages.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { canUseFastPath } from './accept-batch.ts';
import { toRoundRecord, type RoundProposal } from './decide.ts';
import type { RoundRecord } from './key-states.ts';
import { isRewrite, type NamedKey, type PendingUpdate } from './pending-update.ts';
import { extraRoundMs } from '../quorum/quorum-sizes.ts';
import type { Ballot, RoundOptions } from './round-types.ts';

/** How long the fast path waits for the local disk before it falls back to a round with a prepare phase. */
const localDiskTimeoutMs = 50;

/** Chooses where a round for these updates and their records gets its bases. */
export function chooseMode(
  updates: readonly PendingUpdate[],
  keys: readonly NamedKey[],
  options: RoundOptions,
): Ballot['mode'] {
  const { replicaSetOf, leases } = options;
  const phases = options.phases();
  let mustWrite = keys.length > 1;
  for (const update of updates) {
    if (update.needsPrepare) return 'prepared';
    mustWrite ||= isRewrite(update);
  }
  // On contended records, fast-path writes would abort the transactions of other nodes.
  if (mustWrite && keys.some(leases.isContended)) return 'prepared';
  let mode: Ballot['mode'] = 'fast';
  for (const { token } of keys) {
    const replicaSet = replicaSetOf(token);
    if (canUseFastPath(phases, replicaSet)) continue;
    if (mustWrite || !replicaSet.replicaIds.includes(phases.nodeContext.config.id)) return 'prepared';
    mode = 'read-only';
  }
  return mode;
}

/**
 * Waits for a local disk write, and resolves to false if the write is slow or fails. The round then falls back to a prepare phase, in which
 * the other replicas can form a quorum without this node.
 */
export function awaitLocalWrite(
  clock: Clock,
  write: Promise<boolean | void>,
  recordCount: number,
): Promise<boolean> {
  return new Promise((resolve) => {
    const cancel = clock.startTimer(localDiskTimeoutMs + extraRoundMs(recordCount), () => resolve(false));
    void write
      .then(
        (isStored) => resolve(isStored !== false),
        () => resolve(false),
      )
      .finally(cancel);
  });
}

/** The local steps of one round that has no prepare phase. */
export class FastPath {
  readonly #options: RoundOptions;
  readonly #nodeContext: NodeContext;
  /** Whether any local copy is an intent. The round must then replace that intent, even if no value changes. */
  #hasIntentCopy = false;
  /**
   * Records for which this node must write its promise to disk (F6). Otherwise, after a crash, nothing in their local copies would make
   * this replica refuse plain writes.
   */
  #keysNeedingDurablePromise: Set<NamedKey> | undefined;

  constructor(options: RoundOptions, nodeContext: NodeContext) {
    this.#options = options;
    this.#nodeContext = nodeContext;
  }

  /**
   * Returns the local copies for use as bases. Returns undefined if any copy is not authoritative (for example after data loss), holds
   * siblings, or is an intent that can't be resolved locally.
   */
  readBases(keys: readonly NamedKey[]): MaybePromise<readonly RoundRecord[] | undefined> {
    const localRead = this.#nodeContext.replica.reads.storedRecords(keys);
    if (localRead instanceof Promise) return localRead.then((records) => this.#toBases(keys, records));
    return this.#toBases(keys, localRead);
  }

  #toBases(keys: readonly NamedKey[], localRead: ReplicaRecords): readonly RoundRecord[] | undefined {
    const { replica, groupKeys } = this.#nodeContext;
    let roundRecords: RoundRecord[] = [];
    for (const key of keys) {
      const index = roundRecords.length;
      const copy = replica.promises.stagedRecord(key) ?? localRead.records[index];
      const newest = copy?.isIntent === true ? this.#options.ledgers.resolveLocally(copy) : copy;
      if (
        localRead.nonAuthoritativeIndexes.has(index) ||
        (copy !== undefined && (newest === undefined || hasSiblings(newest)))
      )
        return undefined;
      // The local copy is a plain write, but other replicas may store a key group in this record. Only a prepare phase would find that
      // group.
      if (copy?.isConsensus === false && groupKeys.has(key)) return undefined;
      this.#hasIntentCopy ||= copy !== newest;
      if (!this.#blocksPlainWrites(localRead.records[index]))
        (this.#keysNeedingDurablePromise ??= new Set()).add(key);
      const cutoffMs = newest === undefined ? replica.promises.evictionCutoffFor(key) : 0;
      roundRecords = append(
        roundRecords,
        toRoundRecord(this.#nodeContext, key, { newest, floorMs: 0, cutoffMs }),
      );
    }
    return roundRecords;
  }

  /**
   * Whether the stored version makes this replica refuse plain writes, even after a crash (A3). This is true of every version written
   * through Paxos, except a tombstone that is old enough to be purged soon.
   */
  #blocksPlainWrites(record: StoredRecord | undefined): boolean {
    const { clock, config } = this.#nodeContext;
    if (record?.isConsensus !== true) return false;
    if (!record.tombstone && record.expiresAtMs === 0) return true;
    const nowMs = clock.wallNow();
    return !readsAsDeleted(record, nowMs) || record.wallMs > nowMs - config.timing.floorLagMs / 2;
  }

  /** Returns the local copy as the base of a record that joins a running round, if the fast path can be used for that record (J1). */
  readJoiningBase(key: NamedKey, { dot }: Ballot): RoundRecord | undefined {
    const { phases, replicaSetOf, leases } = this.#options;
    const { nodeClock, replica } = this.#nodeContext;
    if (key.keyLength === 0 || key.keyLength > limits.keyBytesMax || leases.isContended(key))
      return undefined;
    if (!canUseFastPath(phases(), replicaSetOf(key.token))) return undefined;
    // A prepared round has not raised the bound of F5. If the bound is too low now, it will be high enough for a later round.
    nodeClock.reserve(true)?.catch(() => undefined);
    const localRead = replica.reads.storedRecords([key], { omitsLargeValues: true });
    if (localRead instanceof Promise || !nodeClock.canPromise(dot)) return undefined;
    const [base] = this.#toBases([key], localRead) ?? [];
    // An absent key of a cache needs a prepare phase (C3).
    if (base === undefined || base.prepareResult.cutoffMs !== 0) return undefined;
    return replica.promises.isNewest(key, base.prepareResult.newest?.version.dot) ? base : undefined;
  }

  /**
   * Promises the ballot locally for all records (F2). Returns false in `read-only` mode, or if any record has changed since its base was
   * read.
   */
  promise(roundRecords: RoundProposal['roundRecords'], { dot, mode }: Ballot): boolean {
    const { promises } = this.#nodeContext.replica;
    if (mode === 'read-only') return false;
    for (const { roundRecord } of roundRecords)
      if (!promises.isNewest(roundRecord.key, roundRecord.prepareResult.newest?.version.dot)) return false;
    for (const { roundRecord } of roundRecords) promises.promiseInMemory(roundRecord.key, dot);
    return true;
  }

  /**
   * Persists the fast path's promise (F6). A crash loses in-memory promises. After the restart, the node refuses any Paxos write that could
   * violate a lost promise (F5). But it still accepts plain writes, to avoid blocking keys that never use Paxos. A key's first Paxos update
   * must therefore persist its promise before sending the accept. Returns undefined if no record needs this.
   */
  persistPromise(records: RoundProposal['roundRecords'], { dot }: Ballot): Promise<boolean> | undefined {
    const needing = this.#keysNeedingDurablePromise;
    // A promise for a record that is not proposed would stay outstanding, and keep the next round off the fast path.
    const keys =
      needing && records.map(({ roundRecord }) => roundRecord.key).filter((key) => needing.has(key));
    if (keys === undefined || keys.length === 0) return undefined;
    const { replica, checksum } = this.#nodeContext;
    const persisted = replica.promises.prepare(
      keys.map(({ source: key, token }) => encodeRecord({ key, dot }, checksum, token)),
    );
    return awaitLocalWrite(
      this.#nodeContext.clock,
      persisted.then((results) => !results.some((result) => 'code' in result)),
      keys.length,
    );
  }

  /** Releases the promises for records whose accepts will not be sent. */
  withdraw(roundRecords: RoundProposal['roundRecords'], ballot: Ballot): void {
    for (const { roundRecord } of roundRecords)
      this.#nodeContext.replica.promises.releasePromise(roundRecord.key, ballot.dot, false);
  }

  /** Whether the proposal changes nothing, and reads can confirm it (confirm-no-op.ts). */
  canConfirmByRead(proposal: RoundProposal, updates: readonly PendingUpdate[]): boolean {
    if (proposal.isTransaction || proposal.roundRecords[0]?.isChanged === true) return false;
    // The confirmation unlocks the queues, so later updates would overtake any that did not fit into this round. Only a batch of one record
    // has to prevent that (W6).
    const keepsOrder = proposal.roundRecords.length > 1 || proposal.updates.length === updates.length;
    return keepsOrder && !this.#hasIntentCopy && !updates.some(isRewrite);
  }
}
