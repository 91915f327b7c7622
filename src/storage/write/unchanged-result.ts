import { toStoreError } from '../../core/errors.ts';
import type { MergeResult } from '../store.ts';
import type { MergeWaiter } from './merge-waiter.ts';
import type { StagedBatch } from './staging.ts';

/** The result for a record that is not stored, because the key's current version is the same or newer. */
export class UnchangedResult {
  readonly #result: MergeResult;
  /** The batch of the current version, if that version is still staged. The result is valid only once this batch is durable. */
  readonly #batch: StagedBatch | undefined;

  constructor(result: MergeResult, batch: StagedBatch | undefined) {
    this.#result = result;
    this.#batch = batch;
  }

  notify(waiter: MergeWaiter, waiterIndex: number): void {
    if (this.#batch === undefined) {
      waiter.settle(waiterIndex, this.#result);
      return;
    }
    this.#batch.whenSettled().then(
      () => waiter.settle(waiterIndex, this.#result),
      (error: unknown) => waiter.settle(waiterIndex, toStoreError(error)),
    );
  }
}
