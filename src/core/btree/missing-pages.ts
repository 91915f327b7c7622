/** How reads and edits of a B+tree report the pages that are not in memory. */

import type { PageId } from './page-id.ts';
import { PageMap } from './page-map.ts';

export interface ReadAheadSource {
  /** Tells the source that a missing page has cost the reader much work, so that the next fetch should include the following pages. */
  requestReadAhead?(): void;
}

/** Thrown by a read or an edit that needs pages that are not in memory. The caller loads them and retries. */
export class MissingPagesError extends Error {
  readonly ids: readonly PageId[];
  /** The total size of the missing pages that hold values. */
  readonly valueBytes: number;
  /** The source that lacks the first of the pages. */
  readonly source: ReadAheadSource | undefined;

  constructor(ids: readonly PageId[], valueBytes = 0, source?: ReadAheadSource) {
    super(`${ids.length} B+tree pages are not loaded`);
    this.ids = ids;
    this.valueBytes = valueBytes;
    this.source = source;
  }
}

/** Maximum number of missing pages that one read reports. The limit ensures that all reported pages fit in memory for the retry. */
export const missingPagesMax = 1_024;

/** Collects the names of missing pages, so that they can be fetched in one batch. */
export class MissingPageIds {
  /** Undefined until a page is missing, which is rare. */
  #ids: PageMap<PageId> | undefined;
  #source: ReadAheadSource | undefined;
  valueBytes = 0;

  get hasMissing(): boolean {
    return this.#ids !== undefined;
  }

  get isFull(): boolean {
    return (this.#ids?.size ?? 0) >= missingPagesMax;
  }

  try<Result>(read: () => Result): Result | undefined {
    if (this.isFull) return undefined;
    try {
      return read();
    } catch (error) {
      if (!(error instanceof MissingPagesError)) throw error;
      for (const id of error.ids) (this.#ids ??= new PageMap()).set(id, id);
      this.valueBytes += error.valueBytes;
      this.#source ??= error.source;
      return undefined;
    }
  }

  throwIfAny(): void {
    if (this.#ids !== undefined)
      throw new MissingPagesError(this.#ids.values(), this.valueBytes, this.#source);
  }
}
