/**
 * Estimates how many bytes compaction can free in each segment by replacing expired versions with stubs (core/record/expired-stub.ts).
 *
 * An expired version stays live in the index until the tombstone floor passes it. So while the floor stands still, a segment full of expired
 * values has no dead bytes, and only this estimate makes compaction choose it. The estimate comes from a periodic scan of the index.
 */

import { isExpiredBy } from '../../core/record/expired-stub.ts';
import type { Clock } from '../../ports/clock.ts';
import type { LogIndex } from '../index/log-index.ts';
import type { PartitionIndex } from '../index/partition-index.ts';
import { SlotIterator } from '../index/slot-iterator.ts';
import type { Segment } from '../log/segment.ts';
import { storageLimits } from '../storage-limits.ts';

export class ExpiredBytesEstimator {
  /** See `Store.setExpiryHorizon`. */
  horizonMs: () => number = () => 0;
  readonly #index: LogIndex;
  readonly #clock: Clock;
  #bytesBySegment = new WeakMap<Segment, number>();
  /** The horizon with which compaction wrote a segment. A slot doesn't show whether it is a stub, so this prevents counting stubs again. */
  readonly #stubbedUpToMs = new WeakMap<Segment, number>();
  #scannedAtMs: number;

  constructor(options: { readonly index: LogIndex; readonly clock: Clock }) {
    this.#index = options.index;
    this.#clock = options.clock;
    this.#scannedAtMs = options.clock.monotonicNow();
  }

  /** The part of the segment's live bytes that compaction is expected to free, as of the last scan. */
  expiredBytes(segment: Segment): number {
    return Math.min(segment.liveBytes, this.#bytesBySegment.get(segment) ?? 0);
  }

  /** Notes that compaction has written `segment`, with stubs for the versions that expired up to `horizonMs`. */
  onCompacted(segment: Segment, horizonMs: number): void {
    this.#stubbedUpToMs.set(segment, horizonMs);
  }

  /** Whether it is time for another scan. Returns true only once per interval. */
  tryStartScan(): boolean {
    const nowMs = this.#clock.monotonicNow();
    if (nowMs - this.#scannedAtMs < storageLimits.expiryScanIntervalMs) return false;
    this.#scannedAtMs = nowMs;
    return true;
  }

  /** Renews the estimates from the node's own records and its hints. Visits only the blocks of the index that have expired versions. */
  async scan(signal: AbortSignal): Promise<void> {
    const { replicaSpace, hints, segments } = this.#index;
    const horizonMs = this.horizonMs();
    const bytesBySegment = new WeakMap<Segment, number>();
    const countSlot = (table: PartitionIndex, slot: number): boolean => {
      const expiresAtMs = table.expiryAt(slot);
      const freedBytes = table.lengthAt(slot) - storageLimits.typicalStubEntryBytes;
      if (freedBytes <= 0 || !isExpiredBy({ expiresAtMs }, horizonMs)) return false;
      const segment = segments.at(table.segmentAt(slot));
      if (expiresAtMs > (this.#stubbedUpToMs.get(segment) ?? 0))
        bytesBySegment.set(segment, (bytesBySegment.get(segment) ?? 0) + freedBytes);
      return false;
    };
    const slotIterator = new SlotIterator(this.#clock);
    for (const table of horizonMs === 0
      ? []
      : [replicaSpace, ...hints.values()].flatMap(({ tables }) => tables)) {
      const findNext = (from: number, to: number): number => table.findCollectable(from, to, horizonMs);
      await slotIterator.visit(table, signal, (slot) => countSlot(table, slot), findNext);
    }
    this.#bytesBySegment = bytesBySegment;
  }
}
