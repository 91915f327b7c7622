/**
 * Moves misplaced data, so that records are stored only on their N replicas, and hints are addressed only to replicas.
 *
 * A change to the nodes file leaves two kinds of misplaced data. Both kinds are sent to the current replicas, which merge them as usual:
 *
 * - Records in partitions that this node no longer owns. Such a record may be the last copy, so it is deleted only once every replica has
 *   durably stored it or a later version. There is one exception: W replicas have the record, and the rest refuse it because they have
 *   promised a higher Paxos ballot. This node then stores hints for the rest, and deletes the record. Waiting could deadlock: the Paxos
 *   round that clears the promise may need the new replicas, which vote only after the hand-over.
 * - Hints for a target that no longer owns the key, or has left the cluster. That target would never accept them, and the oldest hint holds
 *   back tombstone GC in all partitions. If a current replica is down or refuses the record, this node stores a new hint for that replica,
 *   so that the other replicas get the write without waiting. If the record is a plain (non-Paxos) write, and no quorum has stored or
 *   superseded it yet, a hint is stored for every replica (replay-writes.ts).
 */

import { chooseHintRoute } from '../../core/consensus/key-mode.ts';
import type { NodeId } from '../../core/config.ts';
import { errorCodeOf, errorMessageOf, type ErrorCode } from '../../core/errors.ts';
import { limits } from '../../core/limits.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { isExpiryUpdate } from '../../core/record/expiry-update.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { TokenRange } from '../../core/ring/token.ts';
import { merkleRange, merkleRoot } from '../../core/merkle/merkle-tree.ts';
import type { Store } from '../../storage/store.ts';
import { BackgroundTask } from '../base/background-task.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { splitIntoBatches, handOver, canDeleteCopy } from './hand-over.ts';
import { needsReplay, replayWrites } from './replay-writes.ts';
import type { AntiEntropyThrottle } from './anti-entropy-throttle.ts';

/** The interval between checks for misplaced records. Refused or undelivered records are retried at the next check. */
const checkIntervalMs = 10_000;

export interface MisplacedDataStatus {
  /** The number of partitions that this node does not own but still has records in. */
  readonly foreignPartitions: number;
  readonly foreignRecords: number;
  /** The number of hints that were still addressed to a non-replica after the last check. */
  readonly strandedHints: number;
  /** The total number of records and hints that were transferred to their replicas and then deleted from this node. */
  readonly handedOver: number;
  readonly lastError: string;
}

export class MisplacedDataMover {
  readonly task: BackgroundTask;
  readonly #nodeContext: NodeContext;
  readonly #store: Store;
  readonly #throttle: AntiEntropyThrottle;
  #strandedHintCount = 0;
  #handedOverCount = 0;
  #lastError = '';

  constructor(options: {
    readonly nodeContext: NodeContext;
    readonly store: Store;
    readonly throttle: AntiEntropyThrottle;
  }) {
    const { clock, observer, tasks, config } = options.nodeContext;
    this.#nodeContext = options.nodeContext;
    this.#store = options.store;
    this.#throttle = options.throttle;
    this.task = new BackgroundTask({
      name: 'ownership-hygiene',
      tasks,
      clock,
      observer,
      iterate: (signal) => this.#iterate(signal),
      errorBackoffMs: checkIntervalMs,
      // Delay the first check until the replicas have had time to connect. Otherwise they would appear to be down.
      initialDelayMs: config.timing.peerDownAfterMs,
    });
  }

  status(): MisplacedDataStatus {
    const foreignPartitions = this.#listForeignPartitions();
    return {
      foreignPartitions: foreignPartitions.length,
      foreignRecords: foreignPartitions.reduce(
        (sum, partition) => sum + this.#store.partitionHash(partition).count,
        0,
      ),
      strandedHints: this.#strandedHintCount,
      handedOver: this.#handedOverCount,
      lastError: this.#lastError,
    };
  }

  async #iterate(signal: AbortSignal): Promise<number> {
    this.#lastError = '';
    // Move the hints first, because a hint may be the only copy of an acknowledged write.
    await this.#readdressHints(signal);
    for (const partition of this.#listForeignPartitions()) {
      if (signal.aborted) break;
      await this.#handOverPartition(partition, signal);
    }
    return checkIntervalMs;
  }

  async #readdressHints(signal: AbortSignal): Promise<void> {
    const { placement } = this.#nodeContext;
    let strandedCount = 0;
    for (const { target } of this.#store.hints()) {
      for (let partition = 0; partition < placement.partitions && !signal.aborted; partition++) {
        if (placement.replicaIds(partition).includes(target)) continue;
        strandedCount += await this.#readdressPartition(target, partition, signal);
      }
    }
    this.#strandedHintCount = strandedCount;
  }

  /** Moves the target's hints in a partition to the partition's replicas. Returns the number of hints that could not be moved. */
  async #readdressPartition(target: NodeId, partition: number, signal: AbortSignal): Promise<number> {
    const range = merkleRange(merkleRoot(partition), this.#nodeContext.placement.partitions);
    for (;;) {
      const hints = await this.#store.readHints(target, limits.hintReplayBatchMax, range);
      if (hints.length === 0 || signal.aborted) return hints.length;
      const startMs = this.#nodeContext.clock.monotonicNow();
      let strandedCount = 0;
      for (const batch of this.#splitIntoBatches(hints)) {
        const deliveredRecords = await this.#redeliverHints(partition, batch, signal);
        await Promise.all(
          deliveredRecords.map((record) => this.#nodeContext.replica.removeHint(target, record)),
        );
        this.#countHandedOver(deliveredRecords.length);
        strandedCount += batch.length - deliveredRecords.length;
      }
      if (strandedCount > 0) return strandedCount;
      await this.#pause(hints, startMs, signal);
    }
  }

  /**
   * Sends records to all replicas, and stores hints for replicas that do not accept them. Returns the records that every replica has either
   * stored or will receive through a hint.
   */
  async #redeliverHints(
    partition: number,
    records: readonly StoredRecord[],
    signal: AbortSignal,
  ): Promise<readonly StoredRecord[]> {
    const { placement, isUp } = this.#nodeContext;
    const writes = records.filter((record) => needsReplay(this.#nodeContext, record));
    const replayRefusals = await replayWrites(this.#nodeContext, { signal }, writes);
    // Handle the replicas that are down first. If there is no room to store hints for them, the records are skipped. Otherwise the records
    // would be resent to the live replicas at every check.
    const replicaIds = placement
      .replicaIds(partition)
      .toSorted((left, right) => Number(isUp(left)) - Number(isUp(right)));
    let deliveredRecords = records;
    for (const replicaId of replicaIds) {
      // An expiry update stays a hint, because only hinted handoff lets the replica check that its key still exists.
      const sentRecords = deliveredRecords.filter((record) => !isExpiryUpdate(record));
      const refusals = isUp(replicaId)
        ? await this.#sendAndCollectRefusals(replicaId, sentRecords)
        : new Set(deliveredRecords);
      const hintResults = await Promise.all(
        deliveredRecords.map(async (record) => {
          // A write that its new home region has yet to settle stays a hint, so that hinted handoff offers it there.
          const isSettled =
            canDeleteCopy(replayRefusals.get(record)) &&
            chooseHintRoute(this.#nodeContext, record) !== 'home region';
          const isStored = isSettled && !refusals.has(record) && !isExpiryUpdate(record);
          return isStored || (await this.#storeHint(replicaId, record, isSettled));
        }),
      );
      deliveredRecords = deliveredRecords.filter((_, index) => hintResults[index] === true);
    }
    return deliveredRecords;
  }

  async #storeHint(replicaId: NodeId, record: StoredRecord, isSettled: boolean): Promise<boolean> {
    try {
      await this.#store.putHint(replicaId, record);
      return true;
    } catch (error) {
      const code = errorCodeOf(error);
      if (canDeleteCopy(code) || (code === 'AGREED' && isSettled)) return true;
      this.#lastError = `could not store a hint for ${replicaId}: ${errorMessageOf(error)}`;
      return false;
    }
  }

  /**
   * Sends records to a replica. Returns the records that the replica has not confirmed as durable. Each is mapped to its error code, or to
   * undefined if the whole transfer failed.
   */
  async #sendAndCollectRefusals(
    replicaId: NodeId,
    records: readonly StoredRecord[],
  ): Promise<ReadonlyMap<StoredRecord, ErrorCode | undefined>> {
    if (records.length === 0) return new Map();
    const outcome = await handOver(this.#nodeContext, replicaId, records);
    const { blockingKeys } = this.#nodeContext;
    const transfer = { kind: 'handover', peer: replicaId } as const;
    if (outcome.kind === 'failed') blockingKeys?.onBatchFailed(transfer, records, outcome.code);
    for (const [index, code] of outcome.kind === 'failed' ? [] : outcome.refusals.entries()) {
      const record = records[index];
      if (record === undefined) continue;
      if (code === undefined || canDeleteCopy(code)) blockingKeys?.onSettled(transfer, record);
      else blockingKeys?.onRefused(transfer, record, code);
    }
    const refusals = records
      .map(
        (record, index) => [record, outcome.kind === 'failed' ? undefined : outcome.refusals[index]] as const,
      )
      .filter(([, code]) => outcome.kind === 'failed' || !canDeleteCopy(code));
    if (refusals.length > 0) {
      const reason =
        outcome.kind === 'failed' ? outcome.reason : outcome.refusals.find((code) => !canDeleteCopy(code));
      this.#lastError = `${replicaId} did not accept a record: ${reason}`;
    }
    return new Map(refusals);
  }

  #listForeignPartitions(): number[] {
    const { placement, config } = this.#nodeContext;
    const foreignPartitions: number[] = [];
    for (let partition = 0; partition < placement.partitions; partition++) {
      if (this.#store.partitionHash(partition).count === 0) continue;
      if (!placement.replicaIds(partition).includes(config.id)) foreignPartitions.push(partition);
    }
    return foreignPartitions;
  }

  /**
   * Transfers the records of a partition to its replicas, in a single pass. Records that could not be transferred are retried at the next
   * check.
   */
  async #handOverPartition(partition: number, signal: AbortSignal): Promise<void> {
    const { placement, clock, isUp, replica } = this.#nodeContext;
    const replicaIds = placement.replicaIds(partition);
    if (!replicaIds.every((replicaId) => isUp(replicaId))) {
      this.#lastError = `can't hand over partition ${partition}: at least one of its replicas (${replicaIds.join(', ')}) is down`;
      return;
    }
    let range: TokenRange | undefined = merkleRange(merkleRoot(partition), placement.partitions);
    while (range !== undefined && !signal.aborted) {
      const startMs = clock.monotonicNow();
      const page = await this.#store.readRange(range, replicaLimits.recordBytesPerReply);
      for (const batch of this.#splitIntoBatches(page.records)) {
        if (signal.aborted) return;
        const transferredRecords = await this.#handOverRecords(replicaIds, batch);
        await Promise.all(transferredRecords.map((record) => replica.removeRecord(record)));
        this.#countHandedOver(transferredRecords.length);
      }
      range = page.next === undefined ? undefined : { first: page.next, last: range.last };
      await this.#pause(page.records, startMs, signal);
    }
  }

  /** Sends misplaced records to all their replicas. Returns the records that this node may now delete. */
  async #handOverRecords(
    replicaIds: readonly NodeId[],
    batch: readonly StoredRecord[],
  ): Promise<StoredRecord[]> {
    const refusals = await Promise.all(
      replicaIds.map((replicaId) => this.#sendAndCollectRefusals(replicaId, batch)),
    );
    const canRelease = async (record: StoredRecord): Promise<boolean> => {
      const refusingReplicas = replicaIds.filter((_, index) => refusals[index]?.has(record));
      if (refusingReplicas.length === 0) return true;
      if (refusals.some((codes) => codes.has(record) && codes.get(record) !== 'CLAIMED')) return false;
      if (replicaIds.length - refusingReplicas.length < this.#nodeContext.config.quorum.w) return false;
      const hintResults = await Promise.all(
        refusingReplicas.map((replicaId) => this.#storeHint(replicaId, record, false)),
      );
      return !hintResults.includes(false);
    };
    const releaseFlags = await Promise.all(batch.map(canRelease));
    return batch.filter((_, index) => releaseFlags[index]);
  }

  #splitIntoBatches(records: readonly StoredRecord[]): StoredRecord[][] {
    const bytesMax = Math.min(replicaLimits.hintReplayFrameBytes, this.#nodeContext.config.valueBytesMax);
    return splitIntoBatches(records, { recordsMax: replicaLimits.antiEntropyMergesPerTick, bytesMax });
  }

  #countHandedOver(count: number): void {
    this.#handedOverCount += count;
    if (count > 0) this.#nodeContext.observer.count('ownership.handed-over', count);
  }

  async #pause(records: readonly StoredRecord[], startMs: number, signal: AbortSignal): Promise<void> {
    const workMs = this.#nodeContext.clock.monotonicNow() - startMs;
    const bytes = records.reduce((sum, record) => sum + record.length, 0);
    await this.#throttle.pauseAfter({ workMs, bytes, isUrgent: false, isComparison: false }, signal);
  }
}
