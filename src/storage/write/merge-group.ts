/** Waiters for the outcomes of merges: `LoneMerge` for a single merge, and `MergeGroup` for merges that share a `Promise`. */

import { StoreError, storeErrorOf } from '../../core/errors.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { changed, type MergeResult } from '../store.ts';

type Outcome = MergeResult | StoreError;

/** Waits for merges, and receives the outcome of each once. */
export interface MergeWaiter {
  decide(index: number, outcome: Outcome): void;
}

export class MergeGroup implements MergeWaiter {
  /** The outcome of each merge, in order, once all are decided. */
  readonly outcomes: Promise<readonly Outcome[]>;
  readonly #outcomes: Outcome[];
  #undecided: number;
  #resolve: (outcomes: readonly Outcome[]) => void = () => undefined;

  constructor(count: number) {
    this.#undecided = count;
    // Nearly all merges end as `changed`.
    this.#outcomes = new Array<Outcome>(count).fill(changed);
    this.outcomes = new Promise((resolve) => {
      this.#resolve = resolve;
    });
    if (count === 0) this.#resolve(this.#outcomes);
  }

  decide(index: number, outcome: Outcome): void {
    this.#outcomes[index] = outcome;
    this.changed(1);
  }

  /** Counts `count` more merges as stored. */
  changed(count: number): void {
    this.#undecided -= count;
    if (this.#undecided === 0) this.#resolve(this.#outcomes);
  }
}

/** The waiter for one merge; a refusal rejects its `Promise`. */
export class LoneMerge implements MergeWaiter {
  readonly #resolve: (result: MergeResult) => void;
  readonly #reject: (error: StoreError) => void;

  constructor(resolve: (result: MergeResult) => void, reject: (error: StoreError) => void) {
    this.#resolve = resolve;
    this.#reject = reject;
  }

  decide(_index: number, outcome: Outcome): void {
    if (outcome instanceof StoreError) this.#reject(outcome);
    else this.#resolve(outcome);
  }
}

/** Turns an error of `merge` into the outcome of every record. */
export function eachRefused(
  records: readonly StoredRecord[],
  merge: () => Promise<readonly Outcome[]>,
): Promise<readonly Outcome[]> {
  try {
    return merge();
  } catch (error) {
    return Promise.resolve(records.map(() => storeErrorOf(error)));
  }
}
