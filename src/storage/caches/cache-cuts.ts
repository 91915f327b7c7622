/**
 * The eviction cutoff ("cut") of each cache that a store knows. A cache is a key prefix whose keys may be evicted. A version is evicted if
 * its timestamp is at or before the cutoff (docs/decisions/0044-a-cache-forgets-by-one-time.md).
 *
 * A cutoff never decreases. It is kept even after its cache is removed from the settings, since another node may return with an old disk
 * that still holds evicted versions. If several prefixes match a key, the latest of their cutoffs applies. However, if a prefix is marked
 * `isApart`, the cutoffs of shorter prefixes do not apply to its keys.
 */

import type { CacheCut } from '../../core/caches/cache-limits.ts';
import { StoreError } from '../../core/errors.ts';
import { beginsWith, type KeyBytes } from '../../core/record/key-bytes.ts';
import { murmurHash, textOfToken } from '../../core/ring/token.ts';
import { isInternalKey } from '../../core/transactions/ledger.ts';

interface KnownCache extends CacheCut {
  readonly bytes: Uint8Array;
  /** The label that identifies the prefix in the index: the prefix's hash, as text. */
  readonly name: string;
}

/** The fields of a version that determine whether it is evicted. */
interface TimestampedVersion extends KeyBytes {
  readonly wallMs: number;
}

const encoder = new TextEncoder();
/** A cutoff that is earlier than all timestamps, and so evicts nothing. */
const never = -1;

export class CacheCuts {
  /** The known prefixes, longest first. */
  #known: readonly KnownCache[] = [];
  /** The effective cutoff of each prefix, keyed by `KnownCache.name`. */
  #cutsMs: ReadonlyMap<string, number> = new Map();
  #latestMs = never;

  get all(): readonly CacheCut[] {
    return this.#known.map(({ prefix, cutMs, isApart }) => ({ prefix, cutMs, ...(isApart && { isApart }) }));
  }

  /** The latest cutoff of any cache: no version with a later timestamp is evicted. */
  get latestMs(): number {
    return this.#latestMs;
  }

  /** The names (index labels) of all known prefixes. */
  get names(): readonly string[] {
    return this.#known.map(({ name }) => name);
  }

  /** The prefixes with these names. */
  prefixesOf(names: readonly string[]): readonly Uint8Array[] {
    return this.#known.flatMap(({ name, bytes }) => (names.includes(name) ? [bytes] : []));
  }

  /** The name of the longest known prefix that matches a key; empty if none matches. */
  nameOf(key: KeyBytes): string {
    // Internal keys, such as the key that stores Redis function libraries, are never evicted.
    for (const { bytes, name } of this.#known)
      if (beginsWith(key, bytes)) return isInternalKey(key) ? '' : name;
    return '';
  }

  /**
   * The names of a cache's prefix and of all longer prefixes that start with it, except those marked `isApart`. Empty for an unknown cache.
   */
  namesIn(prefix: string): readonly string[] {
    const parts = this.#known.filter((each) => each.prefix.startsWith(prefix) && each.isApart !== true);
    return parts.some((each) => each.prefix === prefix) ? parts.map(({ name }) => name) : [];
  }

  /** The cutoff for the prefix with this name; negative if there is none. */
  cutOf(name: string): number {
    return this.#cutsMs.get(name) ?? never;
  }

  /** The eviction cutoff for a key; 0 if there is none. */
  cutoffFor(key: KeyBytes): number {
    return this.#latestMs === never ? 0 : Math.max(0, this.cutOf(this.nameOf(key)));
  }

  /**
   * Whether a version is evicted. Write intents (a transaction's provisional writes) are evicted too. Otherwise an intent could outlive the
   * versions that replaced it, and resurrect the value from before its transaction.
   */
  isGone(version: TimestampedVersion): boolean {
    const { wallMs } = version;
    return wallMs <= this.#latestMs && wallMs <= this.cutOf(this.nameOf(version));
  }

  /** Throws `STALE_VERSION` for an evicted version, so that it cannot be stored again. */
  check(version: TimestampedVersion): void {
    if (!this.isGone(version)) return;
    const message = `the version has been evicted: its timestamp ${version.wallMs} is at or before its cache's eviction cutoff`;
    throw new StoreError('STALE_VERSION', message);
  }

  /** Returns the `cuts` that change something: those that add a prefix, raise a cutoff, or newly mark a prefix as `isApart`. */
  higher(cuts: readonly CacheCut[]): readonly CacheCut[] {
    return cuts.filter(({ prefix, cutMs, isApart = false }) => {
      const known = this.#known.find((each) => each.prefix === prefix);
      return known === undefined || cutMs > known.cutMs || (isApart && known.isApart !== true);
    });
  }

  raise(cuts: readonly CacheCut[]): void {
    const all = [...this.#known, ...cuts];
    this.#known = [...new Set(all.map(({ prefix }) => prefix))]
      .map((prefix) => {
        const same = all.filter((each) => each.prefix === prefix);
        const bytes = encoder.encode(prefix);
        return {
          prefix,
          cutMs: Math.max(...same.map(({ cutMs }) => cutMs)),
          isApart: same.some(({ isApart }) => isApart === true),
          bytes,
          name: textOfToken(murmurHash(bytes)),
        };
      })
      .toSorted((left, right) => right.bytes.length - left.bytes.length);
    this.#cutsMs = new Map(this.#known.map((cache) => [cache.name, this.#cutUpon(cache) || never]));
    this.#latestMs = Math.max(0, ...this.#known.map(({ cutMs }) => cutMs)) || never;
  }

  #cutUpon({ prefix, cutMs, isApart }: KnownCache): number {
    if (isApart === true) return cutMs;
    return Math.max(
      ...this.#known.filter((other) => prefix.startsWith(other.prefix)).map((other) => other.cutMs),
    );
  }
}
