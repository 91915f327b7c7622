/**
 * The queue of keys that have changed on the source server since they were last copied. For each key, only the stream position of the first
 * change is stored, because a copy always reads the current value. After a copy, the key must wait for as long as that copy took before it
 * is copied again. This prevents a large, hot list from starving other keys.
 */

import { mergeChangedElements, type ChangedElements } from './changed-elements.ts';
import { encodeKeyId, type CopyTarget, type RedisKey } from './store-keys.ts';

/** A position in the replication stream, and the database that is selected at that position. */
export interface StreamPosition {
  readonly offset: number;
  readonly database: number;
}

export interface PendingKey {
  readonly keyId: string;
  readonly key: CopyTarget;
  /** The changed elements of a large collection; undefined if the whole key may have changed. */
  readonly elements: ChangedElements | undefined;
  /** The stream position just before the key's first uncopied change. */
  readonly position: StreamPosition;
  readonly queuedAtMs: number;
}

/** Minimum pause between two copies of a hot key. All changes during the pause are covered by one copy. */
const cooldownMsMin = 20;

export class PendingKeys {
  readonly #queued = new Map<string, PendingKey>();
  readonly #inFlight = new Map<string, PendingKey>();
  readonly #cooldownUntilMs = new Map<string, number>();

  get isEmpty(): boolean {
    return this.#queued.size + this.#inFlight.size === 0;
  }

  /** The pending key whose first uncopied change has the lowest stream offset. */
  get oldest(): PendingKey | undefined {
    let oldest: PendingKey | undefined;
    for (const keys of [this.#inFlight, this.#queued])
      for (const pending of keys.values())
        if (oldest === undefined || pending.position.offset < oldest.position.offset) oldest = pending;
    return oldest;
  }

  /** Whether a key is queued or is being copied. */
  has(key: RedisKey): boolean {
    const keyId = encodeKeyId(key);
    return this.#queued.has(keyId) || this.#inFlight.has(keyId);
  }

  /** Queues a changed key. If `elements` is omitted, the whole key will be copied. */
  add(key: CopyTarget, position: StreamPosition, elements?: ChangedElements): void {
    this.#merge({ keyId: encodeKeyId(key), key, elements, position, queuedAtMs: performance.now() });
  }

  /** Dequeues the next key that is ready to be copied. The caller must then call `markCopied` or `requeue`. */
  take(nowMs: number): PendingKey | undefined {
    for (const pending of this.#queued.values()) {
      const { keyId } = pending;
      if (this.#inFlight.has(keyId) || (this.#cooldownUntilMs.get(keyId) ?? 0) > nowMs) continue;
      this.#queued.delete(keyId);
      this.#cooldownUntilMs.delete(keyId);
      this.#inFlight.set(keyId, pending);
      return pending;
    }
    return undefined;
  }

  markCopied(
    { keyId }: PendingKey,
    { nowMs, durationMs }: { readonly nowMs: number; readonly durationMs: number },
  ): void {
    this.#inFlight.delete(keyId);
    if (this.#queued.has(keyId))
      this.#cooldownUntilMs.set(keyId, nowMs + Math.max(durationMs, cooldownMsMin));
  }

  /** Requeues a key whose copy failed. */
  requeue(pending: PendingKey): void {
    this.#inFlight.delete(pending.keyId);
    this.#merge(pending);
  }

  /** Discards the queued keys. */
  clear(): void {
    this.#queued.clear();
    this.#cooldownUntilMs.clear();
  }

  #merge(pending: PendingKey): void {
    const existing = this.#queued.get(pending.keyId);
    const elements =
      existing === undefined ? pending.elements : mergeChangedElements(existing.elements, pending.elements);
    const earliest =
      existing !== undefined && existing.position.offset < pending.position.offset ? existing : pending;
    this.#queued.set(pending.keyId, { ...earliest, elements });
  }
}
