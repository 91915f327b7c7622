/**
 * Fills in index slots that were loaded from a format 2 checkpoint. That format stores neither the expiry nor the top-level key prefix.
 *
 * The upgrade reads the key of each such slot once, in the background, using a limited fraction of event loop time. Meanwhile the store
 * serves requests, and reads the missing keys and expiries from the log on demand. The upgrade does not start until checkpoints may be
 * written in format 3. Otherwise a restart would lose its results.
 */

import { errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import type { Token } from '../../core/ring/token.ts';
import { yieldToEventLoop, type Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import { unknownBranch } from '../index/branch-table.ts';
import type { LogIndex } from '../index/log-index.ts';
import type { PartitionIndex } from '../index/partition-index.ts';
import type { EntryReader } from '../log/entry-reader.ts';
import { storageLimits } from '../storage-limits.ts';
import { CpuThrottle } from './cpu-throttle.ts';

export interface IndexUpgradeOptions {
  readonly index: LogIndex;
  readonly entryReader: Pick<EntryReader, 'readKeySync'>;
  readonly clock: Clock;
  readonly observer: Observer;
  readonly checkpoint: () => Promise<void>;
}

export class IndexUpgrade {
  readonly #options: IndexUpgradeOptions;
  readonly #abortController = new AbortController();
  /** The upgrade task, once it has started. It never rejects. */
  #task: Promise<void> | undefined;

  constructor(options: IndexUpgradeOptions) {
    this.#options = options;
  }

  /** Starts the upgrade in the background. Does nothing if no slot needs it, or if it has already been started. */
  start(): void {
    if (this.#options.index.branches.unknownSlotCount === 0) return;
    this.#task ??= this.#run().catch((error: unknown) => {
      if (errorCodeOf(error) === 'STORE_CLOSED') return;
      const message = `the index upgrade failed, and may be repeated at the next start: ${errorMessageOf(error)}`;
      this.#options.observer.log('warn', 'index.upgrade-failed', message);
    });
  }

  async stop(): Promise<void> {
    this.#abortController.abort();
    await this.#task;
  }

  async #run(): Promise<void> {
    const { index, clock, observer, checkpoint } = this.#options;
    const keys = index.branches.unknownSlotCount;
    observer.log('info', 'index.upgrading', `upgrading the index: reading ${keys} keys in the background`, {
      keys,
    });
    const throttle = new CpuThrottle({ clock, signal: this.#abortController.signal });
    for (const table of index.replicaSpace.tables) {
      let cursor = table.count === 0 ? undefined : table.tokenAt(table.firstSlot());
      while (cursor !== undefined) {
        const start = cursor;
        await throttle.runSlice(() => {
          cursor = this.#upgradeSlice(table, start);
        });
        await yieldToEventLoop(clock);
      }
    }
    // Skip the checkpoint if no slot was upgraded. This happens when all remaining slots have unreadable keys.
    if (index.branches.unknownSlotCount < keys) await checkpoint();
    observer.log('info', 'index.upgraded', 'the index upgrade is complete');
  }

  /**
   * Upgrades as many slots as fit into one event loop tick. Returns the token to resume at, since slot numbers may change between ticks.
   */
  #upgradeSlice(table: PartitionIndex, start: Token): Token | undefined {
    const { sweepSlotsPerTick, sweepSlotsPerRead } = storageLimits;
    let cost = 0;
    for (let slot = table.seek(start); slot >= 0; slot = table.slotAfter(slot)) {
      if (cost++ >= sweepSlotsPerTick && !table.isTokenAt(slot, start)) return table.tokenAt(slot);
      if (table.branchAt(slot) !== unknownBranch) continue;
      cost += 2 * sweepSlotsPerRead;
      this.#upgradeSlot(table, slot);
    }
    return undefined;
  }

  /** Upgrades one slot. If its entry is unreadable, the slot is marked as corrupt instead; a later repair then writes a complete slot. */
  #upgradeSlot(table: PartitionIndex, slot: number): void {
    const { index, entryReader } = this.#options;
    const key = entryReader.readKeySync(index.locationAt(table, slot), 0, table.tokenAt(slot));
    if (key === undefined) return table.markCorrupt(slot);
    index.loadExpiry(index.replicaSpace, table, slot);
    table.replace(slot, { ...table.read(slot), branchOrdinal: index.branches.intern(keyBytes(key)) });
  }
}
