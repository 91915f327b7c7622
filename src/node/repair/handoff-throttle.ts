/**
 * Paces hinted handoff to a target node that has come back up. The batch size grows additively while the target replies quickly, and is
 * halved when the target is slow or refuses a batch (AIMD as in TCP; Chiu and Jain 1989).
 *
 * After each batch, the sender pauses for as long as the batch took. This leaves the target half of its time for its own clients. The rate
 * never exceeds `replicaLimits.hintReplayBytesPerSecond`.
 */

import { replicaLimits } from '../base/replica-limits.ts';
import { limits } from '../../core/limits.ts';

/** The latency target for a batch. A slower batch delays the target node's own clients. */
const latencyTargetMs = 50;
const batchIncrement = 64;

export class HandoffThrottle {
  readonly #retryMs: { readonly min: number; readonly max: number };
  #batchSize: number = replicaLimits.hintReplayBatchStart;
  #failureCount = 0;

  constructor(retryMs: { readonly min: number; readonly max: number }) {
    this.#retryMs = retryMs;
  }

  /** The maximum number of hints in the next batch. */
  get batchSize(): number {
    return this.#batchSize;
  }

  get failureCount(): number {
    return this.#failureCount;
  }

  /** Resets the backoff, because the target is reachable again. */
  onTargetUp(): void {
    this.#failureCount = 0;
  }

  /** Records a delivered batch. Returns the milliseconds to pause. */
  onDelivered({ bytes, elapsedMs }: { readonly bytes: number; readonly elapsedMs: number }): number {
    this.#failureCount = 0;
    this.#batchSize =
      elapsedMs <= latencyTargetMs
        ? Math.min(limits.hintReplayBatchMax, this.#batchSize + batchIncrement)
        : this.#halvedBatchSize();
    const rateLimitMs = (bytes * 1000) / replicaLimits.hintReplayBytesPerSecond;
    return Math.min(Math.max(elapsedMs, rateLimitMs - elapsedMs), this.#retryMs.max);
  }

  /** Records a batch that was lost or refused as a whole. Returns the milliseconds to back off. */
  onFailed(): number {
    this.#failureCount++;
    this.#batchSize = this.#halvedBatchSize();
    return Math.min(this.#retryMs.min * 2 ** Math.min(this.#failureCount - 1, 20), this.#retryMs.max);
  }

  #halvedBatchSize(): number {
    return Math.max(replicaLimits.hintReplayBatchMin, this.#batchSize >>> 1);
  }
}
