/**
 * Asynchronous replication to other regions: sends each record as soon as a local write quorum holds it.
 *
 * By default, clients don't wait for this replication. The send queue is short, and there is no hinted handoff. While a region is slow or
 * unreachable, records are dropped, and anti-entropy delivers them later (region-anti-entropy.ts).
 */

import { countWithin } from '../../core/bytes/bytes.ts';
import type { NodeId } from '../../core/config.ts';
import { limits } from '../../core/limits.ts';
import { runOf, type EntryRun, type RunPage } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { partitionOf } from '../../core/ring/token.ts';
import type { NodeContext } from '../node-context.ts';
import { replicaLimits } from '../replica-limits.ts';
import { readOnce, type ClientRequests } from '../requests/api/client-request.ts';
import type { Refusal } from '../requests/api/write-validation.ts';
import { regionLimits } from './region-limits.ts';
import type { HeardRegion, RegionPeers } from './region-peers.ts';

interface Sent {
  readonly record: StoredRecord;
  /** The new pages of a large value that is stored as a tree of pages. The other region fetches any other pages that it lacks. */
  readonly pages: readonly RunPage[];
  readonly bytes: number;
}

/** The send queue for one region. */
interface Way {
  waiting: Sent[];
  /** The bytes of all records that are queued or in flight. */
  bytes: number;
  messages: number;
}

export interface RegionSendingOptions {
  readonly nodeContext: Pick<
    NodeContext,
    'config' | 'placement' | 'clock' | 'checksum' | 'partitioner' | 'observer'
  >;
  readonly regions: Pick<RegionPeers, 'heard' | 'isUp'>;
}

export class RegionSending {
  readonly #options: RegionSendingOptions;
  readonly #ways = new Map<string, Way>();
  #isDue = false;

  constructor(options: RegionSendingOptions) {
    this.#options = options;
  }

  /** Queues a record that W local replicas hold. The caller must not modify the record's bytes afterwards. */
  send(record: StoredRecord, pages: readonly RunPage[] = []): void {
    const { regions, nodeContext } = this.#options;
    const bytes = pages.reduce((sum, page) => sum + page.record.length, record.length);
    for (const { name } of regions.heard) {
      const way = this.#ways.get(name) ?? { waiting: [], bytes: 0, messages: 0 };
      this.#ways.set(name, way);
      // An empty queue accepts a record of any size.
      if (way.bytes > 0 && way.bytes + bytes > regionLimits.sendingBytesMax) {
        nodeContext.observer.count('regions.left-out');
        continue;
      }
      way.waiting.push({ record, pages, bytes });
      way.bytes += bytes;
    }
    if (this.#isDue) return;
    this.#isDue = true;
    nodeContext.clock.setImmediate(() => {
      this.#isDue = false;
      for (const region of regions.heard) this.#flush(region);
    });
  }

  /**
   * Waits until W replicas in another region hold the current version of a key, or a later version. Resolves to undefined on success, or to
   * a refusal if no region confirms before the timeout.
   */
  async reach(
    reads: Pick<ClientRequests, 'get'>,
    { key, timeoutMs }: { readonly key: Uint8Array; readonly timeoutMs?: number | undefined },
  ): Promise<Refusal | undefined> {
    const { clock, config, partitioner } = this.#options.nodeContext;
    const untilMs = clock.monotonicNow() + (timeoutMs ?? config.timing.requestTimeoutMs);
    const read = await readOnce(partitioner, reads, { key, isRawRecord: true });
    if (read.kind === 'unavailable') return read;
    // A tombstone is purged only once all regions have it, so an absent key needs no confirmation.
    if (read.record === undefined || (await this.#confirm(read.record, untilMs))) return undefined;
    return { code: 'QUORUM_NOT_MET', message: 'no other region has confirmed the write' };
  }

  /**
   * Sends the record to each other region, trying one replica at a time. Resolves to true if a replica confirms before `untilMs` that W
   * replicas in its region hold the record.
   */
  async #confirm(record: StoredRecord, untilMs: number): Promise<boolean> {
    const { nodeContext, regions } = this.#options;
    const { clock, checksum } = nodeContext;
    const run = runOf([record], checksum);
    const confirmIn = async (region: HeardRegion): Promise<boolean> => {
      for (const replicaId of this.#ownersUp(region, record)) {
        const leftMs = untilMs - clock.monotonicNow();
        if (leftMs <= 0) return false;
        const reply = await region.calls.askOne(replicaId, putOf(run), Math.ceil(leftMs));
        if (reply.kind === 'stored' && reply.refusals.length === 0) return true;
      }
      return false;
    };
    return (await Promise.all(regions.heard.map(confirmIn))).includes(true);
  }

  /** Sends a region's queued records, up to the limit of RPCs in flight. */
  #flush(region: HeardRegion): void {
    const way = this.#ways.get(region.name);
    while (way !== undefined && way.waiting.length > 0 && way.messages < regionLimits.sendingMessagesMax) {
      const shares = new Map<NodeId | undefined, Sent[]>();
      for (const sent of way.waiting.splice(0, this.#countTogether(way.waiting))) {
        const [replicaId] = this.#ownersUp(region, sent.record);
        shares.set(replicaId, [...(shares.get(replicaId) ?? []), sent]);
      }
      for (const [replicaId, share] of shares) this.#sendTo(region, replicaId, way, share);
    }
  }

  /** How many of these records fit in one RPC; always at least one. */
  #countTogether(waiting: readonly Sent[]): number {
    const { valueBytesMax } = this.#options.nodeContext.config;
    const bytesMax = Math.min(replicaLimits.hintReplayFrameBytes, valueBytesMax);
    return countWithin(waiting.slice(0, limits.hintReplayBatchMax), bytesMax, ({ bytes }) => bytes);
  }

  #sendTo(region: HeardRegion, replicaId: NodeId | undefined, way: Way, share: readonly Sent[]): void {
    const { observer, checksum, config } = this.#options.nodeContext;
    const onEnd = (taken: number): void => {
      way.bytes -= share.reduce((sum, { bytes }) => sum + bytes, 0);
      if (taken > 0) observer.count('regions.sent', taken);
      if (taken < share.length) observer.count('regions.left-out', share.length - taken);
    };
    if (replicaId === undefined) return onEnd(0);
    way.messages++;
    const run = runOf(
      share.map(({ record }) => record),
      checksum,
      share.flatMap(({ pages }) => pages),
    );
    region.calls.ask([replicaId], putOf(run), config.timing.requestTimeoutMs, (_, result) => {
      way.messages--;
      onEnd(result.kind === 'stored' ? share.length - result.refusals.length : 0);
      this.#flush(region);
    });
  }

  #ownersUp({ replicasOf }: HeardRegion, { token }: StoredRecord): readonly NodeId[] {
    const { placement } = this.#options.nodeContext;
    return replicasOf(partitionOf(token, placement.partitions)).filter((replicaId) =>
      this.#options.regions.isUp(replicaId),
    );
  }
}

function putOf(run: EntryRun): Extract<Parameters<HeardRegion['calls']['ask']>[1], { readonly kind: 'put' }> {
  return { kind: 'put', hintFor: undefined, path: 'handoff', ageMsMax: undefined, run };
}
