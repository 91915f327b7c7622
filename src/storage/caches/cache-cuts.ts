/**
 * The eviction cutoff of each cache that a store knows. Versions with timestamps up to the cutoff are evicted
 * (docs/decisions/0044-a-cache-forgets-by-one-time.md).
 *
 * A cutoff never decreases, and is kept even after its cache is removed from the settings, since old disks of other nodes may still hold
 * earlier versions. A key gets the latest cutoff among all of its prefixes. A prefix marked `isApart` ignores the cutoffs of shorter
 * prefixes.
 */

import type { CacheCut } from '../../core/caches/cache-limits.ts';
import { StoreError } from '../../core/errors.ts';
import { beginsWith, type KeyBytes } from '../../core/record/key-bytes.ts';
import { textOfToken, tokenOf } from '../../core/ring/token.ts';
import { isOfStore } from '../../core/transactions/ledger.ts';

interface KnownCache extends CacheCut {
  readonly bytes: Uint8Array;
  /** The name of the prefix in the index. */
  readonly name: string;
}

/** The fields of a version that matter here. */
interface TimestampedVersion extends KeyBytes {
  readonly wallMs: number;
}

const encoder = new TextEncoder();
/** Earlier than all timestamps. */
const never = -1;

export class CacheCuts {
  /** In order of length, the longest prefix first. */
  #known: readonly KnownCache[] = [];
  /** Cutoffs by the names of caches. */
  #cutsMs: ReadonlyMap<string, number> = new Map();
  #latestMs = never;

  get all(): readonly CacheCut[] {
    return this.#known.map(({ prefix, cutMs, isApart }) => ({ prefix, cutMs, ...(isApart && { isApart }) }));
  }

  /** The latest cutoff of any cache: no version with a later timestamp is evicted. */
  get latestMs(): number {
    return this.#latestMs;
  }

  /** The names of all prefixes in the index. */
  get names(): readonly string[] {
    return this.#known.map(({ name }) => name);
  }

  /** The prefixes with these names. */
  prefixesOf(names: readonly string[]): readonly Uint8Array[] {
    return this.#known.flatMap(({ name, bytes }) => (names.includes(name) ? [bytes] : []));
  }

  /** The name of the longest known prefix of a key; empty if there is none. */
  nameOf(key: KeyBytes): string {
    // Internal keys, such as the libraries of Redis clients, are never evicted.
    for (const { bytes, name } of this.#known) if (beginsWith(key, bytes)) return isOfStore(key) ? '' : name;
    return '';
  }

  /** The names of all prefixes that belong to a cache; none for an unknown cache. */
  namesIn(prefix: string): readonly string[] {
    const parts = this.#known.filter((each) => each.prefix.startsWith(prefix) && each.isApart !== true);
    return parts.some((each) => each.prefix === prefix) ? parts.map(({ name }) => name) : [];
  }

  /** The cutoff for keys with this cache name; negative if there is none. */
  cutOf(name: string): number {
    return this.#cutsMs.get(name) ?? never;
  }

  /** The eviction cutoff for a key; 0 if there is none. */
  cutoffFor(key: KeyBytes): number {
    return this.#latestMs === never ? 0 : Math.max(0, this.cutOf(this.nameOf(key)));
  }

  /**
   * Whether a version is evicted. This applies to write intents too: an intent that stayed would outlive the versions that replaced it, and
   * bring back the value from before its transaction.
   */
  isGone(version: TimestampedVersion): boolean {
    const { wallMs } = version;
    return wallMs <= this.#latestMs && wallMs <= this.cutOf(this.nameOf(version));
  }

  /** Throws `STALE_VERSION` for an evicted version, so that it can't come back. */
  check(version: TimestampedVersion): void {
    if (!this.isGone(version)) return;
    const message = `this version counts as evicted: its timestamp ${version.wallMs} is at or before its cache's eviction cutoff`;
    throw new StoreError('STALE_VERSION', message);
  }

  /** Keeps only the cutoffs that would change something. */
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
          name: textOfToken(tokenOf(bytes)),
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
