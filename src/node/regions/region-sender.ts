/**
 * Asynchronous replication to other regions: sends each record as soon as a local write quorum holds it.
 *
 * By default, clients don't wait for this replication. The send queue is short, and there is no hinted handoff. While a region is slow or
 * unreachable, records are dropped, and anti-entropy delivers them later (region-anti-entropy.ts).
 */

import { countFitting } from '../../core/bytes/bytes.ts';
import type { NodeId } from '../../core/config.ts';
import { assert } from '../../core/errors.ts';
import { limits } from '../../core/limits.ts';
import { buildRun, type EntryRun, type RunPage } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { partitionOf } from '../../core/ring/token.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { readOnce, type ClientRequests } from '../requests/api/client-request.ts';
import type { Refusal } from '../requests/api/write-validation.ts';
import { regionLimits } from '../base/region-limits.ts';
import type { RegionPeers } from './region-peers.ts';
import type { ActiveRegion } from '../peers/remote-regions.ts';

interface QueuedRecord {
  readonly record: StoredRecord;
  /** The new pages of a large value that is stored as a tree of pages. The other region fetches any other pages that it lacks. */
  readonly pages: readonly RunPage[];
  readonly bytes: number;
}

/** The send queue for one region. */
interface SendQueue {
  queuedRecords: QueuedRecord[];
  /** The bytes of all records that are queued or in flight. */
  bytes: number;
  inFlightCount: number;
}

export interface RegionSenderOptions {
  readonly nodeContext: Pick<
    NodeContext,
    'config' | 'placement' | 'clock' | 'checksum' | 'partitioner' | 'observer'
  >;
  readonly regions: Pick<RegionPeers, 'activeRegions' | 'isUp'>;
}

export class RegionSender {
  readonly #options: RegionSenderOptions;
  readonly #queues = new Map<string, SendQueue>();
  #isFlushScheduled = false;

  constructor(options: RegionSenderOptions) {
    this.#options = options;
  }

  /** Queues a record that W local replicas hold. The caller must not modify the record's bytes afterwards. */
  send(record: StoredRecord, pages: readonly RunPage[] = []): void {
    const { regions, nodeContext } = this.#options;
    const bytes = pages.reduce((sum, page) => sum + page.record.length, record.length);
    for (const { name } of regions.activeRegions) {
      const queue = this.#queues.get(name) ?? { queuedRecords: [], bytes: 0, inFlightCount: 0 };
      this.#queues.set(name, queue);
      // An empty queue accepts a record of any size.
      if (queue.bytes > 0 && queue.bytes + bytes > regionLimits.inFlightBytesMax) {
        nodeContext.observer.count('regions.left-out');
        continue;
      }
      queue.queuedRecords.push({ record, pages, bytes });
      queue.bytes += bytes;
    }
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    nodeContext.clock.setImmediate(() => {
      this.#isFlushScheduled = false;
      for (const region of regions.activeRegions) this.#flush(region);
    });
  }

  /**
   * Waits until W replicas in another region hold the current version of a key, or a later version. Resolves to undefined on success, or to
   * a refusal if no region confirms before the timeout.
   */
  async waitForReplication(
    reader: Pick<ClientRequests, 'get'>,
    { key, timeoutMs }: { readonly key: Uint8Array; readonly timeoutMs?: number | undefined },
  ): Promise<Refusal | undefined> {
    const { clock, config, partitioner } = this.#options.nodeContext;
    const deadlineMs = clock.monotonicNow() + (timeoutMs ?? config.timing.requestTimeoutMs);
    const readOutcome = await readOnce(partitioner, reader, { key, isRawRecord: true });
    if (readOutcome.kind === 'unavailable') return readOutcome;
    // A tombstone is purged only once all regions have it, so an absent key needs no confirmation.
    if (readOutcome.record === undefined || (await this.#sendAndConfirm(readOutcome.record, deadlineMs)))
      return undefined;
    return { code: 'QUORUM_NOT_MET', message: 'no other region has confirmed the write' };
  }

  /**
   * Sends the record to each other region, trying one replica at a time. Resolves to true if a replica confirms before `deadlineMs` that W
   * replicas in its region hold the record.
   */
  async #sendAndConfirm(record: StoredRecord, deadlineMs: number): Promise<boolean> {
    const { nodeContext, regions } = this.#options;
    const { clock, checksum } = nodeContext;
    const run = buildRun([record], checksum);
    const confirmInRegion = async (region: ActiveRegion): Promise<boolean> => {
      for (const replicaId of this.#liveReplicas(region, record)) {
        const remainingMs = deadlineMs - clock.monotonicNow();
        if (remainingMs <= 0) return false;
        const reply = await region.rpc.callOne(replicaId, createPutRequest(run), Math.ceil(remainingMs));
        if (reply.kind === 'stored' && reply.refusals.length === 0) return true;
      }
      return false;
    };
    return (await Promise.all(regions.activeRegions.map(confirmInRegion))).includes(true);
  }

  /** Sends a region's queued records, up to the limit of RPCs in flight. */
  #flush(region: ActiveRegion): void {
    const queue = this.#queues.get(region.name);
    while (
      queue !== undefined &&
      queue.queuedRecords.length > 0 &&
      queue.inFlightCount < regionLimits.inFlightMessagesMax
    ) {
      const batches = new Map<NodeId | undefined, QueuedRecord[]>();
      for (const queuedRecord of queue.queuedRecords.splice(0, this.#nextBatchSize(queue.queuedRecords))) {
        const [replicaId] = this.#liveReplicas(region, queuedRecord.record);
        batches.set(replicaId, [...(batches.get(replicaId) ?? []), queuedRecord]);
      }
      for (const [replicaId, batch] of batches) this.#sendTo(region, replicaId, queue, batch);
    }
  }

  /** How many of these records fit in one RPC; always at least one. */
  #nextBatchSize(queuedRecords: readonly QueuedRecord[]): number {
    const { valueBytesMax } = this.#options.nodeContext.config;
    const bytesMax = Math.min(replicaLimits.hintReplayFrameBytes, valueBytesMax);
    return countFitting(queuedRecords.slice(0, limits.hintReplayBatchMax), bytesMax, ({ bytes }) => bytes);
  }

  #sendTo(
    region: ActiveRegion,
    replicaId: NodeId | undefined,
    queue: SendQueue,
    batch: readonly QueuedRecord[],
  ): void {
    const { observer, checksum, config } = this.#options.nodeContext;
    const onDone = (storedCount: number): void => {
      queue.bytes -= batch.reduce((sum, { bytes }) => sum + bytes, 0);
      assert(queue.bytes >= 0, 'a batch must not release more bytes than its queue holds');
      if (storedCount > 0) observer.count('regions.sent', storedCount);
      if (storedCount < batch.length) observer.count('regions.left-out', batch.length - storedCount);
    };
    if (replicaId === undefined) return onDone(0);
    queue.inFlightCount++;
    const run = buildRun(
      batch.map(({ record }) => record),
      checksum,
      batch.flatMap(({ pages }) => pages),
    );
    region.rpc.call([replicaId], createPutRequest(run), config.timing.requestTimeoutMs, (_, result) => {
      queue.inFlightCount--;
      onDone(result.kind === 'stored' ? batch.length - result.refusals.length : 0);
      this.#flush(region);
    });
  }

  #liveReplicas({ replicasOf }: ActiveRegion, { token }: StoredRecord): readonly NodeId[] {
    const { placement } = this.#options.nodeContext;
    return replicasOf(partitionOf(token, placement.partitions)).filter((replicaId) =>
      this.#options.regions.isUp(replicaId),
    );
  }
}

function createPutRequest(
  run: EntryRun,
): Extract<Parameters<ActiveRegion['rpc']['call']>[1], { readonly kind: 'put' }> {
  return { kind: 'put', hintFor: undefined, path: 'handoff', ageMsMax: undefined, run };
}
