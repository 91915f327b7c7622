/** Counts of keys, for `INFO`. */

import { readsAsDeleted } from '../../../core/record/record.ts';
import type { KeyEntry } from '../../../node/requests/api/request-outcomes.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { findDatabase, reservedPrefixes } from '../../command/database.ts';

/** A sample of this many records has a standard error of about 2%. */
const sampleRecords = 2_000;
/** A sample ends the scan if it predicts more records than this. The margin is far beyond its error, so a small database is always counted. */
const predictedRecordsMax = 1.25 * clientLimits.redisKeysCountedMax;

/** Whether a scan that has found `recordCount` records in this share of all tokens should stop and extrapolate. */
export function isLargeSample(recordCount: number, share: number): boolean {
  return recordCount >= sampleRecords && recordCount / share > predictedRecordsMax;
}

/** The number of live keys, how many of them have an expiry, and their average TTL. */
export class KeyCounts {
  keys: number;
  expires = 0;
  #ttlSumMs = 0;
  /** Whether this is an estimate of the keys alone, without their expiries. */
  lacksExpiries: boolean;

  constructor(estimatedKeys = 0) {
    this.keys = estimatedKeys;
    this.lacksExpiries = estimatedKeys > 0;
  }

  get averageTtlMs(): number {
    return this.expires === 0 ? 0 : Math.round(this.#ttlSumMs / this.expires);
  }

  /**
   * Counts an entry unless it is deleted or expired. An entry that stands for a large key group adds the
   * group's key count. When sampling, each entry represents `weight` entries.
   */
  add({ fingerprint, groupKeyCount = 1 }: KeyEntry, nowMs: number, weight = 1): void {
    if (readsAsDeleted(fingerprint, nowMs)) return;
    this.keys += groupKeyCount * weight;
    if (fingerprint.expiresAtMs === 0) return;
    this.expires += weight;
    this.#ttlSumMs += (fingerprint.expiresAtMs - nowMs) * weight;
  }

  /** Counts keys whose expiries are unknown. */
  addUnlisted(keyCount: number): void {
    this.keys += keyCount;
    this.lacksExpiries = true;
  }

  merge(other: KeyCounts): void {
    this.keys += other.keys;
    this.expires += other.expires;
    this.#ttlSumMs += other.#ttlSumMs;
    this.lacksExpiries ||= other.lacksExpiries;
  }
}

/**
 * Returns the counter for the database that a stored key belongs to, creating it in `counts` if needed. Returns undefined for an internal
 * key.
 */
export function getDatabaseCounts(
  counts: Map<number, KeyCounts>,
  storedKey: Uint8Array,
): KeyCounts | undefined {
  const database = findDatabase(storedKey);
  if (database === undefined) return undefined;
  const databaseCounts = counts.get(database.index) ?? new KeyCounts();
  counts.set(database.index, databaseCounts);
  return databaseCounts;
}

/**
 * A key group holds keys of any database, so this turns its summary into one for each database. `prefixKeyCounts` must be the counts of
 * `reservedPrefixes`. Any other entry is returned as it is.
 */
export function splitByDatabase(entry: KeyEntry): readonly KeyEntry[] {
  const { groupKeyCount = 0, prefixKeyCounts } = entry;
  if (prefixKeyCounts === undefined) return [entry];
  const parts = reservedPrefixes.map((key, index) => ({
    ...entry,
    key,
    groupKeyCount: prefixKeyCounts[index] ?? 0,
  }));
  // The name of a group has no database prefix, and so stands for database 0.
  const unprefixedCount = prefixKeyCounts.reduce((rest, count) => rest - count, groupKeyCount);
  return [{ ...entry, groupKeyCount: unprefixedCount }, ...parts].filter((part) => part.groupKeyCount > 0);
}
