/** Decides which keys keep siblings: the keys under the sibling prefixes in the cluster's settings. */

import { NamedGroups } from '../groups/named-groups.ts';
import { startsWith, type KeyBytes } from '../record/key-bytes.ts';
import { isLedgerKey } from '../transactions/ledger.ts';

export interface SiblingPrefix {
  readonly prefix: string;
  /** What Redis `GET` returns for a key with several values: an error, or the newest value. */
  readonly redis: 'refuse' | 'newest';
  /**
   * The time (wall ms) at which an operator enabled siblings for this prefix in a running cluster. Siblings written since then have
   * timestamps at or after this time.
   */
  readonly sinceMs?: number;
  /**
   * The key groups that existed before siblings were enabled for this prefix. Their keys stay in the
   * groups, and keep no siblings.
   */
  readonly groups?: readonly string[];
}

/**
 * Returns `prefixes` with `sinceMs` filled in. Keys that already kept siblings retain their original `sinceMs`, even if a different prefix
 * covers them now.
 */
export function withStartTimes(
  nowMs: number,
  prefixes: readonly SiblingPrefix[],
  previous: readonly SiblingPrefix[],
  previousGroups: readonly string[] = [],
): readonly SiblingPrefix[] {
  return prefixes.map(({ prefix, redis }) => {
    const covering = previous.find((existing) => prefix.startsWith(existing.prefix));
    const groups = covering === undefined ? previousGroups : (covering.groups ?? []);
    const overlapping = previous.filter(
      (existing) => existing.prefix.startsWith(prefix) || prefix.startsWith(existing.prefix),
    );
    const sinceMs = Math.min(nowMs, ...overlapping.map((existing) => existing.sinceMs ?? 0));
    return {
      prefix,
      redis,
      ...(sinceMs === 0 ? {} : { sinceMs }),
      ...(groups.length === 0 ? {} : { groups }),
    };
  });
}

/**
 * The set of keys that keep siblings. A node's store and request handlers share one instance. The set changes only between configuration
 * epochs, while no request is in flight.
 */
export class SiblingKeys {
  #prefixes: readonly SiblingPrefix[] = [];
  #matchers: readonly { readonly bytes: Uint8Array; readonly groups: NamedGroups }[] = [];
  #lwwGeneration = 0;

  constructor(prefixes: readonly SiblingPrefix[] = []) {
    this.follow(prefixes);
  }

  get prefixes(): readonly SiblingPrefix[] {
    return this.#prefixes;
  }

  /**
   * A counter that is incremented whenever this node may have written a last-write-wins version of a key that keeps siblings. The node
   * caches the timestamp of its previous write to such keys, and an increment invalidates that cache.
   */
  get lwwGeneration(): number {
    return this.#lwwGeneration;
  }

  /** Records that a last-write-wins write was in flight when siblings were enabled for its key. */
  recordLwwWrite(): void {
    this.#lwwGeneration++;
  }

  follow(prefixes: readonly SiblingPrefix[]): void {
    this.#lwwGeneration++;
    this.#prefixes = prefixes;
    const encoder = new TextEncoder();
    this.#matchers = prefixes.map(({ prefix, groups = [] }) => ({
      bytes: encoder.encode(prefix),
      groups: new NamedGroups(groups),
    }));
  }

  has(key: KeyBytes): boolean {
    return this.findPrefix(key) !== undefined;
  }

  /** The time (wall ms) at which siblings were enabled for the key; 0 if the time is unknown, or if the key keeps no siblings. */
  sinceMs(key: KeyBytes): number {
    return this.findPrefix(key)?.sinceMs ?? 0;
  }

  /**
   * Returns a cutoff time. A sibling written before the cutoff is superseded by any last-write-wins version that is newer than the sibling.
   * The cutoff is the time at which siblings were enabled for the key, or Infinity if they are currently disabled.
   */
  lwwCutoffMs(key: KeyBytes): number {
    const prefix = this.findPrefix(key);
    return prefix === undefined ? Infinity : (prefix.sinceMs ?? 0);
  }

  /** Returns the sibling prefix that covers the key; undefined for a last-write-wins key. */
  findPrefix(key: KeyBytes): SiblingPrefix | undefined {
    // Return early: this is a hot path, and most clusters have no sibling prefixes.
    if (this.#matchers.length === 0 || isLedgerKey(key)) return undefined;
    const index = this.#matchers.findIndex(
      ({ bytes, groups }) => startsWith(key, bytes) && groups.recordKeyOf(key) === undefined,
    );
    return this.#prefixes[index];
  }
}
