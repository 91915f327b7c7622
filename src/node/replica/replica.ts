/**
 * The replica: runs reads, writes and Paxos prepares on this node's store, for local and remote coordinators.
 *
 * Invariants: a record is stored only by a replica of its key, or as a hint for one. A version with a bad checksum, or with a timestamp too
 * far ahead, is refused. A record is reported as stored only once it is as durable as configured, or if the store already holds a later,
 * readable version.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import { NackError } from '../../core/record/nack-error.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { buildRun, type EntryRun, type RunPage } from '../../core/record/entry-run.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import { assert, errorCodeOf, errorMessageOf, StoreError, type ErrorCode } from '../../core/errors.ts';
import { parseTreeToken, type TreeName } from '../../core/btree/tree-name.ts';
import type { PlacementTable } from '../../core/ring/placement.ts';
import { verifyRecord, type StoredRecord } from '../../core/record/record.ts';
import { compareTokens, partitionOf, type Token } from '../../core/ring/token.ts';
import { compareTimes } from '../../core/clock/hybrid-logical-clock.ts';
import { decodeCommitEntry } from '../../core/transactions/commit-entry.ts';
import { isLedgerKey } from '../../core/transactions/ledger.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PromiseReply, RefusedRecord } from '../../protocol/messages.ts';
import type { LocalAcceptor, MergeResult, Store } from '../../storage/store.ts';
import type { KeyWatch } from '../pubsub/key-watch.ts';
import type { ArrivalLog, ArrivalOrigin } from './arrival-log.ts';
import type { TreeCompleteness } from '../pages/tree-completeness.ts';
import type { NodeClock } from '../peers/clock/node-clock.ts';
import { isQuorumVote, RecordValidator, type Arrival } from './record-validator.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { ReplicaReads, truncateToMessage } from './replica-reads.ts';
import type { ClosedTimestamp } from './closed-timestamp.ts';
import { WritePause } from './write-pause.ts';

type TreeAccess = Pick<
  TreeCompleteness,
  'isComplete' | 'requiresAllPages' | 'fill' | 'storeEarlyPages' | 'markStored'
>;

export class Replica {
  /** Remembers how recent versions reached this node. */
  readonly arrivals: ArrivalLog;
  readonly reads: ReplicaReads;
  readonly promises: LocalAcceptor;
  readonly writePause = new WritePause();
  readonly #config: NodeConfig;
  readonly #store: Store;
  readonly #placement: PlacementTable;
  /** One flag per partition: 1 if this node owns it. It is precomputed because every request checks it. */
  readonly #ownershipFlags: Uint8Array;
  readonly #nodeClock: NodeClock;
  readonly #checksum: Checksum;
  readonly #observer: Observer;
  readonly #validator: RecordValidator;
  readonly #isAuthoritative: (partition: number) => boolean;
  readonly #keyWatch: Pick<KeyWatch, 'onVersion'>;
  readonly #treeCompleteness: TreeAccess;
  readonly #refusesHints: boolean;
  /** The runs that contain trees and are still being stored. */
  readonly #incomingTrees = new Map<EntryRun, Promise<unknown>>();
  /** The number of merges that the store has not finished yet, or that a backup has paused. */
  #inFlightCount = 0;
  /** The size of the read repairs and write-backs among them. */
  #readRepairBytes = 0;
  #onIdle: () => void = () => undefined;

  constructor(options: {
    readonly config: NodeConfig;
    readonly store: Store;
    readonly placement: PlacementTable;
    readonly clock: NodeClock;
    readonly checksum: Checksum;
    readonly observer: Observer;
    /**
     * True if this node is authoritative for the partition. If it is not, it still returns the records that it has, but a missing key may exist on
     * other replicas.
     */
    readonly isAuthoritative: (partition: number) => boolean;
    /** Checks writes against this node's closed timestamp. */
    readonly closedTimestamp: Pick<ClosedTimestamp, 'check'>;
    readonly receiver: ArrivalLog;
    /** The key watchers, which are notified of each new version. */
    readonly keyWatch: Pick<KeyWatch, 'onVersion'>;
    readonly groupKeys: Pick<GroupKeys, 'has' | 'isGroupRecordKey'>;
    /** Fetches the missing pages of trees. */
    readonly trees: TreeAccess;
    /** True if this node is about to leave the cluster, so that any new hint would be lost. */
    readonly refusesHints?: boolean;
  }) {
    this.#refusesHints = options.refusesHints ?? false;
    this.#config = options.config;
    this.arrivals = options.receiver;
    this.#store = options.store;
    this.promises = options.store;
    this.#placement = options.placement;
    const { partitions: partitionCount } = options.placement;
    this.#ownershipFlags = Uint8Array.from({ length: partitionCount }, (_, partition) =>
      Number(options.placement.replicaIds(partition).includes(options.config.id)),
    );
    this.#nodeClock = options.clock;
    this.#checksum = options.checksum;
    this.#observer = options.observer;
    this.#validator = new RecordValidator({ ...options, replica: this });
    this.#isAuthoritative = options.isAuthoritative;
    this.#keyWatch = options.keyWatch;
    this.#treeCompleteness = options.trees;
    this.reads = new ReplicaReads({
      store: options.store,
      partitionCount,
      owns: (partition) => this.#ownershipFlags[partition] === 1,
      isAuthoritative: options.isAuthoritative,
      onReadError: (error) => this.#logRefusal('replica.get-refused', error),
    });
  }

  /**
   * Validates each record separately, and merges the valid records into the store. Resolves to the refused records once the others are
   * durable. If none is refused, the run is stored without re-encoding. Waits while a backup pauses writes. Never throws.
   */
  put(incomingRun: EntryRun, arrival: Arrival): Promise<RefusedRecord[]> {
    if (this.writePause.resumed !== undefined) return this.#putAfterPause(incomingRun, arrival);
    const pendingPut = this.#put(incomingRun, arrival);
    return incomingRun.records.some(isLedgerKey) ? this.writePause.track(pendingPut) : pendingPut;
  }

  /** Stores all versions of a peer's direct commit, or none (rule D4 in docs/internals/consensus.md). Never throws. */
  commit(entry: StoredRecord, arrival: Arrival): Promise<RefusedRecord[]> {
    try {
      this.#validator.checkIntact(entry);
      const { transaction, ballot, reads, run } = decodeCommitEntry(entry, this.#store.partitioner);
      // Otherwise a read could spread one version, and a power cut then take the others.
      if (!this.#store.syncsBeforeAck)
        throw new StoreError('NOT_READY', 'this node does not fsync every write');
      for (const { key } of reads) this.#validator.checkCanVote(key);
      const path = compareTimes(transaction, ballot) === 0 ? 'change' : 'write';
      return this.put(run, { ...arrival, path, whole: { reads } });
    } catch (error) {
      return Promise.resolve([this.#toRefusal(0, error)]);
    }
  }

  /** The wait counts as transit time, so that it is not mistaken for a lagging clock on the sender. */
  #putAfterPause(run: EntryRun, arrival: Arrival): Promise<RefusedRecord[]> {
    const repairBytes = arrival.path === 'read' ? run.end - run.start : 0;
    if (repairBytes > 0 && !this.#hasRoomForRepair(run)) return this.#refuseRepair(run);
    const { ageMsMax, waitedMs = 0 } = arrival;
    const pausedAtMs = this.#nodeClock.monotonicNow;
    this.#readRepairBytes += repairBytes;
    this.#inFlightCount++;
    return this.writePause.run(() => {
      const pausedMs = this.#nodeClock.monotonicNow - pausedAtMs;
      this.#readRepairBytes -= repairBytes;
      const pendingPut = this.put(run, {
        ...arrival,
        ageMsMax: ageMsMax === undefined ? undefined : ageMsMax + pausedMs,
        waitedMs: waitedMs + pausedMs,
      });
      if (--this.#inFlightCount === 0) this.#onIdle();
      return pendingPut;
    });
  }

  #put(incomingRun: EntryRun, arrival: Arrival): Promise<RefusedRecord[]> {
    // For new client writes, verifying the run's checksum is enough. Other records may have been corrupted before the run was built, so
    // each is verified separately.
    const isIntact =
      arrival.ageMsMax !== undefined &&
      this.#checksum(incomingRun.source, 0, incomingRun.start, incomingRun.end) === incomingRun.checksum;
    const run = isIntact ? incomingRun : this.#dropCorruptPages(incomingRun);
    const refusals = this.#validateAll(run.records, arrival, isIntact);
    if (refusals.length > 0 && arrival.whole !== undefined) return Promise.resolve(refusals);
    // Neither this function nor `store` is async, because for a small RPC, allocating the `Promise` objects would cost more than processing
    // the records.
    return refusals.length === 0 ? this.store(run, arrival) : this.#storeAccepted(run, arrival, refusals);
  }

  /** Drops pages that were corrupted in transit. They are fetched like any other missing pages. */
  #dropCorruptPages(run: EntryRun): EntryRun {
    const { records, pages = [] } = run;
    const intactPages = pages.filter(({ record }) => verifyRecord(record, this.#checksum));
    return intactPages.length === pages.length ? run : buildRun(records, this.#checksum, intactPages);
  }

  /** Returns the records that must not be stored here, with the reasons. If `areIntact` is true, checksum verification is skipped. */
  #validateAll(records: readonly StoredRecord[], arrival: Arrival, areIntact: boolean): RefusedRecord[] {
    const refusals: RefusedRecord[] = [];
    const wallMs = this.#nodeClock.wallNow;
    let index = 0;
    for (const record of records) {
      try {
        if (!areIntact) this.#validator.checkIntact(record);
        this.#validator.checkArrival(record, arrival, wallMs);
      } catch (error) {
        refusals.push(this.#toRefusal(index, error));
      }
      index++;
    }
    return refusals;
  }

  /** Stores the records that are not in `refusals`. Resolves to `refusals` plus any refusals from the store. */
  async #storeAccepted(
    { records, pages }: EntryRun,
    arrival: Arrival,
    refusals: RefusedRecord[],
  ): Promise<RefusedRecord[]> {
    const refusedIndexes = new Set(refusals.map(({ index }) => index));
    const acceptedIndexes = [...records.keys()].filter((index) => !refusedIndexes.has(index));
    const acceptedRun = buildRun(
      records.filter((_, index) => !refusedIndexes.has(index)),
      this.#checksum,
      // Omit the pages of refused versions, since those pages may refer to others that this node lacks.
      pages?.filter(({ tree }) => acceptedIndexes.some((index) => isTreeOfRecord(tree, records[index]))),
    );
    return [...refusals, ...remapIndexes(await this.store(acceptedRun, arrival), acceptedIndexes)];
  }

  /** Stores records without validation. Use it only for records that this node has just created or validated. Never throws. */
  store(run: EntryRun, arrival: Arrival): Promise<RefusedRecord[]> {
    const { hintFor } = arrival;
    // A hint holds only the root of a tree. The hint's target fetches the pages itself.
    if (hintFor !== undefined) return this.#storeHints(run.records, hintFor);
    if (arrival.path === 'read' && !this.#hasRoomForRepair(run)) return this.#refuseRepair(run);
    const isInline = run.pages === undefined && !run.records.some(mayHavePages);
    return isInline ? this.#merge(run, arrival, false) : this.#storeWithPages(run, arrival);
  }

  /** Every read sends its own copy of a version until the first is durable. The log's queue counts only that first copy. */
  #hasRoomForRepair({ start, end }: EntryRun): boolean {
    const bytes = end - start;
    return this.#readRepairBytes + bytes <= Math.max(replicaLimits.pendingReadRepairBytesMax, 4 * bytes);
  }

  #refuseRepair({ records }: EntryRun): Promise<RefusedRecord[]> {
    const error = new StoreError('OVERLOADED', 'too many read repairs are waiting for the disk');
    return Promise.resolve(records.map((_, index) => this.#toRefusal(index, error)));
  }

  #storeWithPages(run: EntryRun, arrival: Arrival): Promise<RefusedRecord[]> {
    const { records, pages } = run;
    if (records.length === 0 && pages !== undefined)
      return this.#treeCompleteness.storeEarlyPages(pages).then(() => []);
    const hasMissingPages = records.some((record) => !this.#treeCompleteness.isComplete(record, pages));
    if (pages === undefined && !hasMissingPages) return this.#merge(run, arrival, false);
    const pendingStore = hasMissingPages ? this.#storeTrees(run, arrival) : this.#merge(run, arrival, true);
    this.#incomingTrees.set(run, pendingStore);
    return pendingStore.finally(() => this.#incomingTrees.delete(run));
  }

  /** Merges a run into the store. `hasTrees` is true if some of the records are trees and all their pages are available. */
  #merge(run: EntryRun, arrival: Arrival, hasTrees: boolean): Promise<RefusedRecord[]> {
    const { origin, path = 'handoff', whole } = arrival;
    const repairBytes = path === 'read' ? run.end - run.start : 0;
    this.#readRepairBytes += repairBytes;
    this.#inFlightCount++;
    const merging =
      whole === undefined ? this.#store.mergeRun(run, path) : this.#store.mergeWhole(run, path, whole);
    const pendingMerge = merging.then((outcomes) => {
      this.#readRepairBytes -= repairBytes;
      if (--this.#inFlightCount === 0) this.#onIdle();
      if (hasTrees) {
        for (const [index, record] of run.records.entries()) {
          const outcome = outcomes[index];
          const isStored = outcome !== undefined && !(outcome instanceof StoreError) && outcome.changed;
          if (isStored) this.#treeCompleteness.markStored(record);
        }
      }
      return this.#processOutcomes(run.records, outcomes, origin);
    });
    const isVote =
      isQuorumVote(arrival) &&
      !this.#store.syncsBeforeAck &&
      run.records.some(({ isConsensus }) => isConsensus);
    return isVote ? pendingMerge.then((refusals) => this.#fsync(run.records, refusals)) : pendingMerge;
  }

  /** True while a version of this tree, or some of its pages, is being stored. */
  isReceivingTree(tree: TreeName): boolean {
    return [...this.#incomingTrees.keys()].some(({ records }) =>
      records.some((record) => isTreeOfRecord(tree, record)),
    );
  }

  /** Resolves once all trees that have arrived so far are stored or refused. */
  async flushIncomingTrees(): Promise<void> {
    await Promise.all(this.#incomingTrees.values());
  }

  /**
   * Fetches the missing pages of the records, then stores the records. A pending owner accepts
   * records without their pages, until it has fetched most of the partition.
   */
  async #storeTrees(run: EntryRun, arrival: Arrival): Promise<RefusedRecord[]> {
    this.#inFlightCount++;
    const refusals: RefusedRecord[] = [];
    const incompleteRecords = new Set<StoredRecord>();
    const startedAtMs = this.#nodeClock.monotonicNow;
    const treeCompleteness = this.#treeCompleteness;
    // Earlier runs may be storing pages of the same trees. Waiting for them saves fetching these pages again.
    const earlierRuns = [...this.#incomingTrees].filter(([{ pages }]) =>
      pages?.some(({ tree }) => run.records.some((record) => isTreeOfRecord(tree, record))),
    );
    const isBacklogged = earlierRuns.length >= replicaLimits.btreeVersionsQueuedMax;
    if (!isBacklogged) await Promise.all(earlierRuns.map(([, pendingStore]) => pendingStore));
    for (const [index, record] of run.records.entries()) {
      const isComplete = treeCompleteness.isComplete(record, run.pages);
      if (!isComplete) {
        const partition = partitionOf(record.token, this.#placement.partitions);
        incompleteRecords.add(record);
        // Don't fetch the pages of a superseded version, since they may have been deleted on all nodes.
        if (await this.#isSuperseded(record)) continue;
        if (
          !this.#isAuthoritative(partition) &&
          this.#validator.isPendingReplica(partition) &&
          !treeCompleteness.requiresAllPages(partition)
        )
          continue;
      }
      try {
        if (!isComplete && isBacklogged) {
          throw new StoreError('NOT_READY', 'this node is still fetching earlier versions of the value', {
            retryable: true,
          });
        }
        if (!isComplete && !(await treeCompleteness.fill(record, run.pages))) {
          throw new StoreError(
            'NOT_READY',
            'this node lacks a part of the value, and no reachable node has it',
            {
              retryable: true,
            },
          );
        }
        const waitedMs = (arrival.waitedMs ?? 0) + this.#nodeClock.monotonicNow - startedAtMs;
        if (record.isConsensus && isQuorumVote(arrival)) this.#validator.checkCanVote(record, waitedMs);
      } catch (error) {
        refusals.push(this.#toRefusal(index, error));
      }
    }
    if (refusals.length > 0 && arrival.whole !== undefined) {
      if (--this.#inFlightCount === 0) this.#onIdle();
      return refusals;
    }
    const pages = run.pages?.filter(
      ({ tree }) =>
        !run.records.some((record) => incompleteRecords.has(record) && isTreeOfRecord(tree, record)),
    );
    const refusedIndexes = new Set(refusals.map(({ index }) => index));
    const acceptedIndexes = [...run.records.keys()].filter((index) => !refusedIndexes.has(index));
    const records = acceptedIndexes.flatMap((index) => run.records[index] ?? []);
    const pendingMerge = this.#merge(
      buildRun(records, this.#checksum, pages),
      arrival,
      incompleteRecords.size === 0,
    );
    this.#inFlightCount--;
    return [...refusals, ...remapIndexes(await pendingMerge, acceptedIndexes)];
  }

  /** Stores the missing pages of a version, from `pages` or from other nodes. Resolves to false if one is unavailable. */
  fetchPages(record: StoredRecord, pages?: readonly RunPage[]): Promise<boolean> {
    return this.#treeCompleteness.fill(record, pages);
  }

  /** True if this node holds this version or a later one, or if a cache has evicted the version. */
  async #isSuperseded(record: StoredRecord): Promise<boolean> {
    const { key, token, version } = record;
    if (record.wallMs <= this.#store.evictionCutoffFor(record)) return true;
    try {
      const stored = await this.#store.fingerprint(key, token);
      return stored !== undefined && compareDots(stored.dot, version.dot) >= 0;
    } catch {
      // The stored record is unreadable, so its version is unknown.
      return false;
    }
  }

  /** Resolves once the store has accepted or refused all records that have arrived so far. */
  whenIdle(): Promise<void> {
    if (this.#inFlightCount === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#onIdle = resolve;
    });
  }

  /**
   * Promises ballots (rule A1 in docs/internals/consensus.md), and resolves to the refusals. A promise must survive any crash, so it is fsynced
   * whatever the durability setting. Never throws.
   */
  async promise({ records }: EntryRun, arrival: Pick<Arrival, 'ageMsMax'>): Promise<RefusedRecord[]> {
    const refusals = this.#validateAll(records, { ...arrival, origin: 0 }, false);
    const refusedIndexes = new Set(refusals.map(({ index }) => index));
    for (const [index, prepare] of records.entries()) {
      if (refusedIndexes.has(index)) continue;
      try {
        this.#validator.checkCanVote(prepare);
      } catch (error) {
        refusals.push(this.#toRefusal(index, error));
        refusedIndexes.add(index);
      }
    }
    const acceptedIndexes = [...records.keys()].filter((index) => !refusedIndexes.has(index));
    const prepares = acceptedIndexes.flatMap((index) => records[index] ?? []);
    this.#inFlightCount++;
    const outcomes = await this.#store.prepare(prepares);
    if (--this.#inFlightCount === 0) this.#onIdle();
    const syncRefusals = this.#store.syncsBeforeAck ? [] : await this.#fsync(prepares, []);
    for (const [position, index] of acceptedIndexes.entries()) {
      const outcome = outcomes[position];
      if (outcome instanceof StoreError) refusals.push(this.#toRefusal(index, outcome));
      else if (syncRefusals.length > 0)
        refusals.push({ ...(syncRefusals[position] ?? syncRefusals[0]), index } as RefusedRecord);
    }
    return refusals;
  }

  /** Handles Paxos prepares. Once the promises are durable, replies with this node's current record of each key. Never throws. */
  async prepare(run: EntryRun, arrival: Pick<Arrival, 'ageMsMax'>): Promise<PromiseReply> {
    const { records } = run;
    const refusals = await this.promise(run, arrival);
    const refusedIndexes = new Set(refusals.map(({ index }) => index));
    const reportedIndexes = [...records.keys()].filter(
      (index) => !refusedIndexes.has(index) && this.#shouldReportRecord(records[index]),
    );
    const localRead = truncateToMessage(
      await this.reads.storedRecords(reportedIndexes.flatMap((index) => records[index] ?? [])),
    );
    const replyRecords = new Array<StoredRecord | undefined>(records.length).fill(undefined);
    const nonAuthoritativeIndexes = new Set<number>();
    for (const [position, index] of reportedIndexes.entries()) {
      replyRecords[index] = localRead.records[position];
      if (localRead.nonAuthoritativeIndexes.has(position)) nonAuthoritativeIndexes.add(index);
    }
    const { partitions } = this.#placement;
    const tombstoneFloorsMs = records.map(({ token }) =>
      this.#store.partitionFloor(partitionOf(token, partitions)),
    );
    const reply = {
      kind: 'claimed',
      records: replyRecords,
      nonAuthoritativeIndexes,
      refusals,
      tombstoneFloorsMs,
    } as const;
    const cutoffsMs = records.map((prepare) => this.#store.evictionCutoffFor(prepare));
    const hasCutoffs = cutoffsMs.some((cutoffMs) => cutoffMs > 0);
    return hasCutoffs ? { ...reply, cutoffsMs } : reply;
  }

  async #storeHints(records: readonly StoredRecord[], targetId: NodeId): Promise<RefusedRecord[]> {
    const refusals: RefusedRecord[] = [];
    const storeHint = async (record: StoredRecord, index: number): Promise<void> => {
      try {
        if (this.#refusesHints)
          throw new StoreError('STOPPING', 'this node is leaving the cluster and no longer accepts hints');
        await this.#store.putHint(targetId, record);
        this.#observer.count('hints.written');
      } catch (error) {
        refusals.push(this.#toRefusal(index, this.#countIfStale(error)));
      }
    };
    await Promise.all(records.map(storeHint));
    return refusals;
  }

  #processOutcomes(
    records: readonly StoredRecord[],
    outcomes: readonly (MergeResult | StoreError)[],
    origin: ArrivalOrigin,
  ): RefusedRecord[] {
    const refusals: RefusedRecord[] = [];
    const wallMs = this.#nodeClock.wallNow;
    let index = 0;
    for (const record of records) {
      const outcome = outcomes[index];
      try {
        assert(outcome !== undefined, 'the store must return an outcome for every record');
        if (outcome instanceof StoreError) throw this.#countIfStale(outcome);
        this.#processOutcome(record, outcome, origin, wallMs);
      } catch (error) {
        refusals.push(this.#toRefusal(index, error));
      }
      index++;
    }
    return refusals;
  }

  #toRefusal(index: number, error: unknown): RefusedRecord {
    return { index, code: this.#logRefusal('replica.put-refused', error), message: errorMessageOf(error) };
  }

  /** Returns the error unchanged, after counting it if it is `STALE_VERSION`. */
  #countIfStale(error: unknown): unknown {
    if (errorCodeOf(error) === 'STALE_VERSION') this.#observer.count('floor.strays-refused');
    return error;
  }

  /**
   * Like `put`, for records that the sender deletes once they are acknowledged. They are fsynced regardless of the durability setting, so
   * that an on-disk copy is never replaced by an in-memory copy. Never throws.
   */
  async putDurably(run: EntryRun, arrival: Arrival): Promise<RefusedRecord[]> {
    const refusals = await this.put(run, arrival);
    return this.#store.syncsBeforeAck ? refusals : await this.#fsync(run.records, refusals);
  }

  /** Resolves to `refusals` once everything stored is fsynced. If the fsync fails, all records are refused. */
  async #fsync(records: readonly StoredRecord[], refusals: RefusedRecord[]): Promise<RefusedRecord[]> {
    try {
      await this.#store.sync();
      return refusals;
    } catch (error) {
      return records.map((_, index) => this.#toRefusal(index, error));
    }
  }

  /**
   * Processes the result of a durable merge. Throws if the record lost to a version that is corrupt, or whose timestamp is too far in the
   * future. Losing to a corrupt version is not an error if anti-entropy fetched the record.
   */
  #processOutcome(record: StoredRecord, result: MergeResult, origin: ArrivalOrigin, wallMs: number): void {
    if (result.changed) {
      this.recordArrival(record, origin, wallMs);
      return;
    }
    this.#checkNotInFuture(result.stored.dot);
    if (result.isCorrupt === true && !this.arrivals.isFromAntiEntropy(origin))
      throw this.#lostToCorruptError();
  }

  /** Remembers how the version that this node now holds arrived, and notifies the watchers of its key. */
  recordArrival(record: StoredRecord, origin: ArrivalOrigin, wallMs = this.#nodeClock.wallNow): void {
    this.#keyWatch.onVersion(record.token);
    this.arrivals.record(record, origin, wallMs);
  }

  /**
   * Throws if the stored version has a timestamp too far in the future, which happens if this node wrote it while its clock was ahead. That
   * version wins local merges, but reads reject it. A write that lost to it would never be read, so this node must not acknowledge the
   * write.
   */
  #checkNotInFuture(storedDot: Dot): void {
    if (!this.#nodeClock.isTooFarAhead(storedDot)) return;
    this.#observer.count('clock.buried');
    throw new StoreError(
      'CLOCK_SKEW',
      `${this.#config.id} can't acknowledge the write: it holds a version with the future timestamp ${storedDot.wallMs}, ` +
        'written before its clock was set back',
    );
  }

  /**
   * The error for a write that lost to a corrupt version. The write must not be acknowledged: repair may replace the corrupt version with
   * an older version from the other replicas (`corruption-recovery.ts`), and this node would then lack the write.
   */
  #lostToCorruptError(): StoreError {
    return new StoreError(
      'RECORD_CORRUPT',
      `${this.#config.id} can't acknowledge the write: it holds a newer version of the key, and that version is corrupt`,
    );
  }

  /**
   * Removes a hint, but not during the cut of a backup. Otherwise the target could be copied before the delivery, and this node after the
   * removal, so that neither copy has the write.
   */
  removeHint(replicaId: NodeId, record: StoredRecord): Promise<void> {
    return this.writePause.run(() => this.#store.removeHint(replicaId, record));
  }

  /** Removes a record that has been handed over to its replicas. Waits like `removeHint`. */
  removeRecord(record: StoredRecord): Promise<void> {
    return this.writePause.run(() => this.#store.removeRecord(record));
  }

  /**
   * Drops a hint that is no longer needed, because its target and a quorum have acknowledged the record after all. If replicas may
   * acknowledge before they fsync, the hint is kept and delivered as usual.
   */
  async cancelHint(replicaId: NodeId, record: StoredRecord): Promise<void> {
    if (!this.#store.syncsBeforeAck) return;
    try {
      await this.removeHint(replicaId, record);
      this.#observer.count('hints.cancelled');
    } catch (error) {
      // The hint is kept, and will be delivered as usual.
      this.#logRefusal('replica.hint-not-cancelled', error);
    }
  }

  owns(token: Token, node: NodeId = this.#config.id): boolean {
    const partition = partitionOf(token, this.#placement.partitions);
    if (node === this.#config.id) return this.#ownershipFlags[partition] === 1;
    return this.#placement.replicaIds(partition).includes(node);
  }

  /** True if this node is a replica of the key and holds a version written by consensus. It then refuses plain writes of the key. */
  hasConsensusVersion(token: Token): boolean {
    return this.owns(token) && this.#store.consensusDot(token) !== undefined;
  }

  /** The size of this node's copy of a record, which is 0 if the key is absent. Undefined if this node is no replica of the key. */
  recordBytes(token: Token): number | undefined {
    return this.owns(token) ? this.#store.recordBytes(token) : undefined;
  }

  /** Throws if this node must not store the record, either as a replica or as a hint for `hintFor`. */
  check(record: StoredRecord, hintFor?: NodeId): void {
    this.#validator.check(record, hintFor);
  }

  /**
   * True if this node includes its record of the key in its reply to a prepare. A pending owner may still hold a stale version from an
   * earlier period of ownership. So until it is authoritative for the partition, only the previous owners return records.
   */
  #shouldReportRecord(prepare: StoredRecord | undefined): boolean {
    return (
      prepare !== undefined && this.#isAuthoritative(partitionOf(prepare.token, this.#placement.partitions))
    );
  }

  #logRefusal(event: string, error: unknown): ErrorCode {
    const code = errorCodeOf(error);
    this.#observer.count(`refused.${code}`);
    if (error instanceof NackError) {
      // Advance the clock, so that the reply's header carries the timestamp that the next ballot must exceed.
      this.#nodeClock.observe(error.dot);
      return code;
    }
    this.#observer.log('warn', event, errorMessageOf(error), { code });
    return code;
  }
}

/** An intent holds two versions, and either may be a tree. */
function mayHavePages(record: StoredRecord): boolean {
  return record.isTree || record.isIntent;
}

/** True if the tree is the value of this record. */
function isTreeOfRecord(tree: TreeName, record: StoredRecord | undefined): boolean {
  return record !== undefined && compareTokens(parseTreeToken(tree), record.token) === 0;
}

/**
 * Converts refusals whose indexes refer to a subset of a run, so that they refer to the whole run. `indexes` gives the position in the run
 * of each record of the subset.
 */
function remapIndexes(refusals: readonly RefusedRecord[], indexes: readonly number[]): RefusedRecord[] {
  return refusals.map((refusal) => ({ ...refusal, index: indexes[refusal.index] ?? refusal.index }));
}
