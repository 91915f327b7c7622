/**
 * Rate-limits hints for a replica that is up, with one token bucket per replica.
 *
 * A replica that is down gets a hint for every write that it misses. Doing the same for a replica that is up but overloaded would double
 * its load: it would get a hint for each write that timed out, although it may have stored that write. So such a replica gets at most
 * `replicaLimits.hintsPerSecondWhileUp` hints per second, and anti-entropy repairs the remaining writes.
 */

import type { NodeId } from '../../../core/config.ts';
import { replicaLimits } from '../../base/replica-limits.ts';

interface TokenBucket {
  tokens: number;
  filledAtMs: number;
}

export class HintRateLimiter {
  readonly #buckets = new Map<NodeId, TokenBucket>();

  /** Returns true if one more hint may be stored now for a replica that is up. */
  admit(replicaId: NodeId, nowMs: number): boolean {
    const bucket = this.#getBucket(replicaId, nowMs);
    const refill = ((nowMs - bucket.filledAtMs) * replicaLimits.hintsPerSecondWhileUp) / 1000;
    bucket.tokens = Math.min(replicaLimits.hintsPerSecondWhileUp, bucket.tokens + refill);
    bucket.filledAtMs = nowMs;
    if (bucket.tokens < 1) return false;
    bucket.tokens--;
    return true;
  }

  #getBucket(replicaId: NodeId, nowMs: number): TokenBucket {
    const existing = this.#buckets.get(replicaId);
    if (existing !== undefined) return existing;
    const bucket: TokenBucket = { tokens: replicaLimits.hintsPerSecondWhileUp, filledAtMs: nowMs };
    this.#buckets.set(replicaId, bucket);
    return bucket;
  }
}
