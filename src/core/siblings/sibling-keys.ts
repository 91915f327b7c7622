/** Decides which keys keep siblings: the keys under the sibling prefixes in the cluster's settings. */

import { NamedGroups } from '../groups/named-groups.ts';
import { beginsWith, type KeyBytes } from '../record/key-bytes.ts';
import { isLedger } from '../transactions/ledger.ts';

export interface SiblingPrefix {
  readonly prefix: string;
  /** What Redis `GET` returns for a key with several values: an error, or the newest value. */
  readonly redis: 'refuse' | 'newest';
  /**
   * The time (wall ms) at which a command enabled siblings for this prefix in a running cluster. Siblings written since then have
   * timestamps at or after this time.
   */
  readonly sinceMs?: number;
  /** Names of the key groups that existed before this prefix was set. Their keys stay in the groups, and keep no siblings. */
  readonly groups?: readonly string[];
}

/** Sets `sinceMs` for each prefix. Keys that already kept siblings keep their earlier time, even if a different prefix covers them now. */
export function beginningAt(
  nowMs: number,
  prefixes: readonly SiblingPrefix[],
  before: readonly SiblingPrefix[],
  groupsBefore: readonly string[] = [],
): readonly SiblingPrefix[] {
  return prefixes.map(({ prefix, redis }) => {
    const wider = before.find((old) => prefix.startsWith(old.prefix));
    const groups = wider === undefined ? groupsBefore : (wider.groups ?? []);
    const overlapping = before.filter(
      (old) => old.prefix.startsWith(prefix) || prefix.startsWith(old.prefix),
    );
    const sinceMs = Math.min(nowMs, ...overlapping.map((old) => old.sinceMs ?? 0));
    return {
      prefix,
      redis,
      ...(sinceMs === 0 ? {} : { sinceMs }),
      ...(groups.length === 0 ? {} : { groups }),
    };
  });
}

/**
 * The store and the request handlers of a node share one instance. It changes only between configuration epochs, while no request is
 * in flight.
 */
export class SiblingKeys {
  #prefixes: readonly SiblingPrefix[] = [];
  #parts: readonly { readonly bytes: Uint8Array; readonly groups: NamedGroups }[] = [];
  #plainTimes = 0;

  constructor(prefixes: readonly SiblingPrefix[] = []) {
    this.follow(prefixes);
  }

  get prefixes(): readonly SiblingPrefix[] {
    return this.#prefixes;
  }

  /**
   * A counter that grows whenever this node may have made a last-write-wins write to a key that keeps siblings. When it grows, the
   * timestamps that the node remembers of its previous sibling writes are no longer valid.
   */
  get plainTimes(): number {
    return this.#plainTimes;
  }

  /** Notes a plain write that was in flight when its key began to keep siblings. */
  writtenPlainly(): void {
    this.#plainTimes++;
  }

  follow(prefixes: readonly SiblingPrefix[]): void {
    this.#plainTimes++;
    this.#prefixes = prefixes;
    const encoder = new TextEncoder();
    this.#parts = prefixes.map(({ prefix, groups = [] }) => ({
      bytes: encoder.encode(prefix),
      groups: new NamedGroups(groups),
    }));
  }

  has(key: KeyBytes): boolean {
    return this.prefixOf(key) !== undefined;
  }

  /** Wall milliseconds since which a key keeps siblings; 0 if that is unknown, or if it keeps none. */
  sinceMs(key: KeyBytes): number {
    return this.prefixOf(key)?.sinceMs ?? 0;
  }

  /**
   * Siblings with timestamps before this time lose to a later last-write-wins version. Infinity if the key keeps no siblings now: all
   * its siblings then date from before any future time at which siblings are enabled again.
   */
  plainUntilMs(key: KeyBytes): number {
    const prefix = this.prefixOf(key);
    return prefix === undefined ? Infinity : (prefix.sinceMs ?? 0);
  }

  /** The prefix of a key that keeps siblings; undefined for a plain key. */
  prefixOf(key: KeyBytes): SiblingPrefix | undefined {
    // A hot path, and most clusters have no such keys.
    if (this.#parts.length === 0 || isLedger(key)) return undefined;
    const at = this.#parts.findIndex(
      ({ bytes, groups }) => beginsWith(key, bytes) && groups.recordOf(key) === undefined,
    );
    return this.#prefixes[at];
  }
}
