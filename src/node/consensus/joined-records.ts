/**
 * The records that join a running round, because an update function uses keys that it has not declared (rules J1 to J3 in
 * docs/internals/consensus.md). The run then counts, and the next update of the batch sees its result. If the run were discarded, all
 * waiting workers of a job queue would discover the same job, and N scripts would cost N² runs.
 *
 * A joined record takes the fast path, even if the round's other records were prepared. The fast path checks its bases only after the
 * functions have run (F2, F3), so it does not matter when a base was read. A key that cannot join gets a preview (key-previews.ts).
 *
 * A key cannot join if it is contended, not stored on the proposer, above 64 KiB or absent from a cache (C3), or if the batch has a plain
 * write (W6). An update that finds more keys or bytes than it was admitted for may have to leave its round and queue again, with those keys
 * declared (update-admission.ts).
 */

import { DelegatingPageLoader, type PageLoader } from '../pages/tree-pages.ts';
import type { RoundRecord } from './key-states.ts';
import type { NamedKey } from './pending-update.ts';

/** Locks a record's queue and reads its base. Returns undefined if that is not possible without waiting. */
type AcquireBase = (key: NamedKey) => RoundRecord | undefined;

/** Also loads the missing B+tree pages of the joined records. */
export class JoinedRecords implements PageLoader {
  /** The round's initial records, followed by the joined ones. */
  readonly roundRecords: RoundRecord[];
  #acquireBase: AcquireBase | undefined;
  #byName: Map<string, RoundRecord> | undefined;
  #trees: PageLoader[] | undefined;

  constructor(initialRecords: readonly RoundRecord[], acquireBase: AcquireBase) {
    this.roundRecords = initialRecords.slice();
    this.#acquireBase = acquireBase;
  }

  get isEmpty(): boolean {
    return this.#byName === undefined;
  }

  has({ name }: NamedKey): boolean {
    return this.#byName?.has(name) === true;
  }

  /** Returns the record of a key that is not among the initial records, or undefined if the key cannot join. */
  join(key: NamedKey): RoundRecord | undefined {
    if (this.has(key)) return this.#byName?.get(key.name);
    const record = this.#acquireBase?.(key);
    if (record === undefined) return undefined;
    (this.#byName ??= new Map()).set(key.name, record);
    if (record.pages !== undefined) (this.#trees ??= []).push(record.pages);
    this.roundRecords.push(record);
    return record;
  }

  /** Admits no more records. A paused function keeps its input, and may still read through it in a later round. */
  close(): void {
    this.#acquireBase = undefined;
  }

  get hasMissing(): boolean {
    return this.#trees?.some(({ hasMissing }) => hasMissing) === true;
  }

  load(): Promise<boolean> {
    return DelegatingPageLoader.all(this.#trees ?? []).load();
  }
}
