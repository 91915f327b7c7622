/**
 * Tracks the newest version that completed operations had returned by each point in time. Checkers use it as the lower bound for later
 * operations.
 */

import { compareDots, type Dot } from '../../core/record/dot.ts';
import type { Operation } from '../clients/history.ts';

export interface KnownVersion {
  readonly operation: Operation;
  readonly dot: Dot;
  /** Time at which the version became known. */
  readonly micros: number;
}

export class VersionTimeline {
  /** The known versions, in ascending order of both time and version. */
  readonly #versions: KnownVersion[] = [];

  /** `dotOf` returns the id of the version that an operation wrote or read, or undefined to ignore the operation. */
  constructor(operations: readonly Operation[], dotOf: (operation: Operation) => Dot | undefined) {
    const known: KnownVersion[] = [];
    for (const operation of operations) {
      const dot = dotOf(operation);
      if (dot !== undefined && operation.end !== undefined) {
        known.push({ operation, dot, micros: operation.end.micros });
      }
    }
    known.sort((left, right) => left.micros - right.micros);
    for (const entry of known) {
      const last = this.#versions.at(-1);
      if (last === undefined || compareDots(entry.dot, last.dot) > 0) this.#versions.push(entry);
    }
  }

  /** Returns the newest version that was known before time `micros`. */
  newestBefore(micros: number): KnownVersion | undefined {
    let low = 0;
    let high = this.#versions.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#versions[middle]?.micros ?? micros) < micros) low = middle + 1;
      else high = middle;
    }
    return this.#versions[low - 1];
  }
}
