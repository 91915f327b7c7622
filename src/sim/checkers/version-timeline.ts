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

  /** `getDot` returns the id of the version that an operation wrote or read, or undefined to ignore the operation. */
  constructor(operations: readonly Operation[], getDot: (operation: Operation) => Dot | undefined) {
    const versions: KnownVersion[] = [];
    for (const operation of operations) {
      const dot = getDot(operation);
      if (dot !== undefined && operation.end !== undefined) {
        versions.push({ operation, dot, micros: operation.end.micros });
      }
    }
    versions.sort((left, right) => left.micros - right.micros);
    for (const entry of versions) {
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
