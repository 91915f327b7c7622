/**
 * Raises the tombstone floors in an order that survives crashes:
 *
 * 1. The floors are written to the disk, so that after a crash they still refuse every forgotten version.
 * 2. Merges are checked against them.
 * 3. Earlier writes become durable. Otherwise a power cut could remove a forgotten tombstone from the log, and leave the
 *    value that it had superseded.
 * 4. Collectable versions are forgotten.
 *
 * One raise runs at a time. After a crash the next start finishes the work, and forgets collectable versions before it serves any
 * request. After a checkpoint of format 2, versions whose expiry must be read from the log follow in the background.
 *
 * The tombstone floor of a partition is its GC watermark: all replicas were in sync up to that timestamp, so older tombstones are purged.
 * To "forget" a version is to remove it from the index.
 */

import type { Checksum } from '../../core/crc32.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Disk } from '../../ports/disk.ts';
import type { LogIndex } from '../index/log-index.ts';
import { publishFloors, StabilityFloors, type FloorRaise } from './stability-floors.ts';
import { isCollectable, noFloorMs } from '../../core/stability.ts';
import type { PartitionIndex } from '../index/partition-index.ts';
import { SlotWalk } from '../index/slot-walk.ts';

export interface FloorKeeperOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly checksum: Checksum;
  readonly index: LogIndex;
  readonly floors: StabilityFloors;
  /** Resolves once every earlier write is in the index and durable. */
  readonly settled: () => Promise<void>;
}

const nothingDropped: SweepResult = { dropped: 0, droppedBytes: 0 };

export class FloorKeeper {
  readonly #options: FloorKeeperOptions;
  readonly #sweep: FloorSweep;
  readonly #stop = new AbortController();
  /** The latest sweep or raise; never rejects. */
  #queue: Promise<unknown> = Promise.resolve();

  constructor(options: FloorKeeperOptions) {
    this.#options = options;
    this.#sweep = new FloorSweep(options);
  }

  /** Keys forgotten since the start. */
  get collectedKeys(): number {
    return this.#sweep.collectedKeys;
  }

  /** Number of expired keys among the forgotten ones. */
  get expiredKeys(): number {
    return this.#sweep.expiredKeys;
  }

  /** Forgets versions that a replay has brought back. Versions that need a read from the log follow in the background. */
  async start(): Promise<void> {
    const { own, branches } = this.#options.index;
    await this.#sweep.sweepKnown();
    if (branches.unknownSlots === 0) return;
    this.#queue = this.#sweep.sweep(own.tables.keys(), this.#stop.signal).catch(() => undefined);
  }

  /** See `Store.raiseFloors`. */
  raise(raises: readonly FloorRaise[]): Promise<SweepResult> {
    const result = this.#queue.then(() => this.#raise(raises));
    this.#queue = result.catch(() => undefined);
    return result;
  }

  /** See `Store.forgetFloors`. */
  forgetAll(): Promise<void> {
    const result = this.#queue.then(async () => {
      const { floors } = this.#options;
      const none = new StabilityFloors({ partitions: floors.partitions });
      await publishFloors({ ...this.#options, floors: none, raises: [] });
      floors.forgetAll();
    });
    this.#queue = result.catch(() => undefined);
    return result;
  }

  /** Resolves once all raises and sweeps have finished. */
  async idle(): Promise<void> {
    await this.#queue;
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#queue;
  }

  async #raise(all: readonly FloorRaise[]): Promise<SweepResult> {
    const { floors, settled } = this.#options;
    const raises = floors.higher(all);
    if (raises.length === 0 || this.#stop.signal.aborted) return nothingDropped;
    await publishFloors({ ...this.#options, raises });
    floors.raise(raises);
    const partitions = raises.map(({ partition }) => partition);
    await settled();
    return await this.#sweep.sweep(partitions, this.#stop.signal);
  }
}

export interface SweepResult {
  readonly dropped: number;
  readonly droppedBytes: number;
}

interface SweepOptions {
  /** Whether to read an expiry from the log if the index slot lacks it. */
  readonly readsExpiries: boolean;
  readonly signal: AbortSignal;
}

/**
 * Forgets the collectable versions: tombstones below the floor, and values that had expired by the time of the floor.
 *
 * Forgetting a version removes its slot. Its entry stays in the log until compaction has removed all versions
 * that it superseded. A sweep visits only the blocks of the index that have collectable versions (index/block-times.ts).
 */
class FloorSweep {
  readonly #index: LogIndex;
  readonly #floors: StabilityFloors;
  readonly #walk: SlotWalk;
  #collectedKeys = 0;
  #expiredKeys = 0;

  constructor(options: {
    readonly index: LogIndex;
    readonly floors: StabilityFloors;
    readonly clock: Clock;
  }) {
    this.#index = options.index;
    this.#floors = options.floors;
    this.#walk = new SlotWalk(options.clock);
  }

  /** Keys forgotten since the start. */
  get collectedKeys(): number {
    return this.#collectedKeys;
  }

  /** Number of expired keys among the forgotten ones. */
  get expiredKeys(): number {
    return this.#expiredKeys;
  }

  /** Forgets the versions that need no read from the disk: for a start, before the first request. */
  async sweepKnown(): Promise<SweepResult> {
    const signal = new AbortController().signal;
    return await this.#sweep(this.#index.own.tables.keys(), { readsExpiries: false, signal });
  }

  /** Forgets all collectable versions of these partitions; the signal stops it early. */
  async sweep(partitions: Iterable<number>, signal: AbortSignal): Promise<SweepResult> {
    return await this.#sweep(partitions, { readsExpiries: true, signal });
  }

  async #sweep(partitions: Iterable<number>, options: SweepOptions): Promise<SweepResult> {
    let dropped = 0;
    let droppedBytes = 0;
    for (const partition of partitions) {
      const table = this.#index.own.tables[partition];
      if (table === undefined || this.#floors.floorOf(partition) === noFloorMs) continue;
      const result = await this.#sweepTable(table, this.#floors.floorOf(partition), options);
      dropped += result.dropped;
      droppedBytes += result.droppedBytes;
    }
    this.#collectedKeys += dropped;
    this.#sweepPromises();
    return { dropped, droppedBytes };
  }

  /**
   * Removes Paxos promises at or below the floor, since versions that old are refused anyway. The promise on a write intent stays,
   * because it reminds the replicas to resolve the transaction.
   */
  #sweepPromises(): void {
    const { storedPromises, own } = this.#index;
    const table = storedPromises.tables[0];
    let slot = table?.firstSlot() ?? -1;
    while (table !== undefined && slot >= 0) {
      const token = table.tokenAt(slot);
      const held = own.table(token).find(token);
      const isIntent = held >= 0 && own.table(token).isIntentAt(held);
      const isVoid = !isIntent && table.wallMsAt(slot) <= this.#floors.floorFor(token);
      if (isVoid) this.#index.removeSlot(storedPromises, table, slot);
      // The entries after the removed slot have moved up.
      slot = table.slotAfter(isVoid ? slot - 1 : slot);
    }
  }

  async #sweepTable(
    table: PartitionIndex,
    floorMs: number,
    { readsExpiries, signal }: SweepOptions,
  ): Promise<SweepResult> {
    let dropped = 0;
    let droppedBytes = 0;
    const forget = (slot: number): boolean => {
      const wallMs = table.wallMsAt(slot);
      if (readsExpiries && wallMs <= floorMs && table.lacksExpiryAt(slot)) {
        this.#walk.countRead();
        // An unreadable version is repaired first.
        this.#index.expiryOf(this.#index.own, table, slot);
      }
      const version = {
        dot: { wallMs, counter: 0, actor: '' },
        tombstone: table.isTombstoneAt(slot),
        expiresAtMs: table.expiryAt(slot),
      };
      if (!isCollectable(version, floorMs)) return false;
      const length = table.lengthAt(slot);
      this.#index.segments.at(table.segmentAt(slot)).collectedBytes += length;
      this.#index.removeSlot(this.#index.own, table, slot);
      dropped++;
      if (!version.tombstone) this.#expiredKeys++;
      droppedBytes += length;
      return true;
    };
    await this.#walk.visit(table, signal, forget, (from, to) => table.skipLiving(from, to, floorMs));
    return { dropped, droppedBytes };
  }
}
