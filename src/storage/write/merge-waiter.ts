/**
 * Delivers the outcomes of merges to their callers. `SingleMergeWaiter` serves a single merge, and `MultiMergeWaiter` serves
 * several merges that share one `Promise`.
 */

import { StoreError, toStoreError } from '../../core/errors.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { changed, type MergeResult } from '../store.ts';

type MergeOutcome = MergeResult | StoreError;

/** Receives the outcomes of merges. `settle` is called at most once per merge. */
export interface MergeWaiter {
  settle(index: number, outcome: MergeOutcome): void;
}

export class MultiMergeWaiter implements MergeWaiter {
  /** Resolves to the outcomes of all merges, in order, once every merge has finished. */
  readonly outcomes: Promise<readonly MergeOutcome[]>;
  readonly #results: MergeOutcome[];
  #pendingCount: number;
  #resolve: (outcomes: readonly MergeOutcome[]) => void = () => undefined;

  constructor(count: number) {
    this.#pendingCount = count;
    // Prefill with `changed`, which is the outcome of nearly all merges.
    this.#results = new Array<MergeOutcome>(count).fill(changed);
    this.outcomes = new Promise((resolve) => {
      this.#resolve = resolve;
    });
    if (count === 0) this.#resolve(this.#results);
  }

  settle(index: number, outcome: MergeOutcome): void {
    this.#results[index] = outcome;
    this.markSettled(1);
  }

  /** Marks `count` more merges as finished, without changing their recorded outcome (`changed` by default). */
  markSettled(count: number): void {
    this.#pendingCount -= count;
    if (this.#pendingCount === 0) this.#resolve(this.#results);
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

  settle(_index: number, outcome: MergeOutcome): void {
    if (outcome instanceof StoreError) this.#reject(outcome);
    else this.#resolve(outcome);
  }
}

/** Calls `merge`. If it throws synchronously, returns that error as the outcome of every record. */
export function failAllOnThrow(
  records: readonly StoredRecord[],
  merge: () => Promise<readonly MergeOutcome[]>,
): Promise<readonly MergeOutcome[]> {
  try {
    return merge();
  } catch (error) {
    return Promise.resolve(records.map(() => toStoreError(error)));
  }
}
