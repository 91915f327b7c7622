/** Tells which keys change together: the keys of one group (named-groups.ts). A key that keeps siblings is in no group. */

import type { KeyFilter } from '../key-branch.ts';
import { keyBytes, type KeyBytes } from '../record/key-bytes.ts';
import type { SiblingKeys } from '../siblings/sibling-keys.ts';
import { NamedGroups } from './named-groups.ts';

/** The groups of a node. They change between two tenures (replica/tenure.ts), while no request is under way. */
export class GroupKeys {
  readonly #siblings: Pick<SiblingKeys, 'has'>;
  #groups = new NamedGroups([]);
  /** Whether all keys lie in their groups. A key that is older than its group lies outside until the group takes it in. */
  isWhole = true;
  /** Whether a new cluster has still to begin: its groups are known, but clients have no access to their keys yet. */
  areAwaited = false;

  constructor(siblings: Pick<SiblingKeys, 'has'>, names: readonly string[] = []) {
    this.#siblings = siblings;
    this.follow(names);
  }

  /** `whole` names the groups that have taken in all of their keys. */
  follow(names: readonly string[], whole = names, areAwaited = false): void {
    this.areAwaited = areAwaited;
    this.isWhole = names.every((name) => whole.includes(name));
    this.#groups = new NamedGroups(names);
  }

  get isAny(): boolean {
    return this.#groups.isAny;
  }

  get hasTags(): boolean {
    return this.#groups.hasTags;
  }

  /** See `NamedGroups.namedRecords`. */
  get namedRecords(): readonly Uint8Array[] {
    return this.#groups.namedRecords.filter((record) => this.has(keyBytes(record)));
  }

  /** See `NamedGroups.filterFor`. */
  filterFor(prefix: Uint8Array): KeyFilter {
    return this.#groups.filterFor(prefix);
  }

  has(key: KeyBytes): boolean {
    return this.isAny && this.groupOf(key) !== undefined;
  }

  /** The key of the record that holds the group of a key; undefined for a key outside of all groups. */
  groupOf(key: KeyBytes): Uint8Array | undefined {
    const group = this.#groups.recordOf(key);
    if (group === undefined || this.#siblings.has(key) || this.#siblings.has(keyBytes(group)))
      return undefined;
    return group;
  }
}
