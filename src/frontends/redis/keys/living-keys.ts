/** Counts of keys, for `DBSIZE` and `INFO`. */

import { readsAsDeleted } from '../../../core/record/record.ts';
import type { KeyEntry } from '../../../replica/requests/request-outcomes.ts';
import { databaseOf } from '../database.ts';

/** The number of living keys, how many of them expire, and their average remaining time. */
export class LivingKeys {
  keys: number;
  expires = 0;
  #ttlSumMs = 0;

  constructor(keys = 0) {
    this.keys = keys;
  }

  get ttlMs(): number {
    return this.expires === 0 ? 0 : Math.round(this.#ttlSumMs / this.expires);
  }

  /** Adds a key if it is there, or all keys of a long group. In a sample, an entry stands for `weight` of its kind. */
  add({ digest, keysOfGroup = 1 }: KeyEntry, nowMs: number, weight = 1): void {
    if (readsAsDeleted(digest, nowMs)) return;
    this.keys += keysOfGroup * weight;
    if (digest.expiresAtMs === 0) return;
    this.expires += weight;
    this.#ttlSumMs += (digest.expiresAtMs - nowMs) * weight;
  }
}

/** The count for the database of a stored key, which is added to `counts` if it is new. Undefined for a key of no database. */
export function livingIn(counts: Map<number, LivingKeys>, stored: Uint8Array): LivingKeys | undefined {
  const database = databaseOf(stored);
  if (database === undefined) return undefined;
  const living = counts.get(database.index) ?? new LivingKeys();
  counts.set(database.index, living);
  return living;
}
