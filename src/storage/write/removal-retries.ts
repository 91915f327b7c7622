/**
 * Retries removals one by one on a full disk.
 *
 * Concurrent removals of hints or records share a batch, which must fit into the log's reserve as a whole (log/log-reserve.ts). If it does
 * not, every later attempt would fail the same way, and the disk would stay full although its contents are no longer needed.
 */

import { errorCodeOf } from '../../core/errors.ts';

export class RemovalRetries {
  /** The last queued retry; never rejects. */
  #queue: Promise<unknown> = Promise.resolve();

  /** Runs `remove`. If that fails with `DISK_FULL`, runs it once more, after all earlier retries. */
  async run(remove: () => Promise<unknown>): Promise<void> {
    try {
      await remove();
    } catch (error) {
      if (errorCodeOf(error) !== 'DISK_FULL') throw error;
      const retry = this.#queue.then(remove);
      this.#queue = Promise.allSettled([retry]);
      await retry;
    }
  }
}
