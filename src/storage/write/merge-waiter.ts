/**
 * Delivers the outcomes of merges to their callers. `SingleMergeWaiter` serves a single merge, and `MultiMergeWaiter` serves
 * several merges that share one `Promise`.
 */

import { StoreError, toStoreError } from '../../core/errors.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { changed, type MergeResult } from '../store.ts';

type Outcome = MergeResult | StoreError;

/** Receives the outcomes of merges. `settle` is called at most once per merge. */
export interface MergeWaiter {
  settle(index: number, outcome: Outcome): void;
}

export class MultiMergeWaiter implements MergeWaiter {
  /** Resolves to the outcomes of all merges, in order, once every merge has finished. */
  readonly outcomes: Promise<readonly Outcome[]>;
  readonly #outcomes: Outcome[];
  #pendingCount: number;
  #resolve: (outcomes: readonly Outcome[]) => void = () => undefined;

  constructor(count: number) {
    this.#pendingCount = count;
    // Prefill with `changed`, which is the outcome of nearly all merges.
    this.#outcomes = new Array<Outcome>(count).fill(changed);
    this.outcomes = new Promise((resolve) => {
      this.#resolve = resolve;
    });
    if (count === 0) this.#resolve(this.#outcomes);
  }

  settle(index: number, outcome: Outcome): void {
    this.#outcomes[index] = outcome;
    this.markSettled(1);
  }

  /** Marks `count` more merges as finished, without changing their recorded outcome (`changed` by default). */
  markSettled(count: number): void {
    this.#pendingCount -= count;
    if (this.#pendingCount === 0) this.#resolve(this.#outcomes);
  }
}

/** The waiter for a single merge. It rejects the caller's `Promise` if the merge fails. */
export class SingleMergeWaiter implements MergeWaiter {
  readonly #resolve: (result: MergeResult) => void;
  readonly #reject: (error: StoreError) => void;

  constructor(resolve: (result: MergeResult) => void, reject: (error: StoreError) => void) {
    this.#resolve = resolve;
    this.#reject = reject;
  }

  settle(_index: number, outcome: Outcome): void {
    if (outcome instanceof StoreError) this.#reject(outcome);
    else this.#resolve(outcome);
  }
}

/** Calls `merge`. If it throws synchronously, returns that error as the outcome of every record. */
export function failAllOnThrow(
  records: readonly StoredRecord[],
  merge: () => Promise<readonly Outcome[]>,
): Promise<readonly Outcome[]> {
  try {
    return merge();
  } catch (error) {
    return Promise.resolve(records.map(() => toStoreError(error)));
  }
}
