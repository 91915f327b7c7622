/**
 * Completes index slots that came from a checkpoint of format 2, which stores neither the expiry nor the first key segment ("branch").
 *
 * It reads each of their keys once, in the background and within a share of the event loop's time. The store serves meanwhile:
 * listings read such keys, and an expiry is read when it is needed. The upgrade begins only once checkpoints may have format 3,
 * since the next start would otherwise have to repeat it.
 */

import { errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import type { Token } from '../../core/ring/token.ts';
import { nextTurn, type Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import { unknownBranch } from '../index/branch-table.ts';
import type { LogIndex } from '../index/log-index.ts';
import type { PartitionIndex } from '../index/partition-index.ts';
import type { EntryReader } from '../log/entry-reader.ts';
import { storageLimits } from '../storage-limits.ts';
import { WorkShare } from './work-share.ts';

export interface IndexUpgradeOptions {
  readonly index: LogIndex;
  readonly entries: Pick<EntryReader, 'keySync'>;
  readonly clock: Clock;
  readonly observer: Observer;
  readonly checkpoint: () => Promise<void>;
}

export class IndexUpgrade {
  readonly #options: IndexUpgradeOptions;
  readonly #stop = new AbortController();
  /** Never rejects. */
  #running: Promise<void> | undefined;

  constructor(options: IndexUpgradeOptions) {
    this.#options = options;
  }

  /** Does nothing if all slots are complete, or if it was called before. */
  start(): void {
    if (this.#options.index.branches.unknownSlots === 0) return;
    this.#running ??= this.#run().catch((error: unknown) => {
      if (errorCodeOf(error) === 'STORE_CLOSED') return;
      const message = `the index upgrade failed, and may be repeated at the next start: ${errorMessageOf(error)}`;
      this.#options.observer.log('warn', 'index.upgrade-failed', message);
    });
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { index, clock, observer, checkpoint } = this.#options;
    const keys = index.branches.unknownSlots;
    observer.log('info', 'index.upgrading', `reading ${keys} keys once, to upgrade the index`, { keys });
    const share = new WorkShare({ clock, signal: this.#stop.signal });
    for (const table of index.own.tables) {
      let from = table.count === 0 ? undefined : table.tokenAt(table.firstSlot());
      while (from !== undefined) {
        const start = from;
        await share.slice(() => {
          from = this.#completeSome(table, start);
        });
        await nextTurn(clock);
      }
    }
    // No checkpoint is needed if only unreadable keys were left from an earlier upgrade.
    if (index.branches.unknownSlots < keys) await checkpoint();
    observer.log('info', 'index.upgraded', 'the index is upgraded');
  }

  /** Completes the slots of one event-loop tick. Returns the token at which to continue, since slots move. */
  #completeSome(table: PartitionIndex, from: Token): Token | undefined {
    const { sweptSlotsPerTurn, sweptSlotsPerRead } = storageLimits;
    let work = 0;
    for (let slot = table.seek(from); slot >= 0; slot = table.slotAfter(slot)) {
      if (work++ >= sweptSlotsPerTurn && !table.isTokenAt(slot, from)) return table.tokenAt(slot);
      if (table.branchAt(slot) !== unknownBranch) continue;
      work += 2 * sweptSlotsPerRead;
      this.#complete(table, slot);
    }
    return undefined;
  }

  /** An unreadable entry is marked as corrupt, and the version that repairs it has a complete slot. */
  #complete(table: PartitionIndex, slot: number): void {
    const { index, entries } = this.#options;
    const key = entries.keySync(index.placeOf(table, slot), 0, table.tokenAt(slot));
    if (key === undefined) return table.markDamaged(slot);
    index.expiryOf(index.own, table, slot);
    table.replace(slot, { ...table.read(slot), branchOrdinal: index.branches.ordinalOf(keyBytes(key)) });
  }
}
