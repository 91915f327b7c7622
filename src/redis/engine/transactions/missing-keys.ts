/**
 * The watched keys that were missing at `WATCH`, and that the connection has not seen exist since.
 *
 * A missing key has no version to compare, so `EXEC` compares the time at which its record was last modified. That can miss a key that came
 * and went: tombstones are purged, and a group by prefix is not observed. The transaction can depend on such a key only if its client has
 * seen it, so every path that shows a key to a client reports it here.
 */

import { featureLevels } from '../../../core/cluster/cluster-level.ts';
import { findHashTag } from '../../../core/groups/named-groups.ts';
import { keyBytes } from '../../../core/record/key-bytes.ts';
import type { FrontendNodeApi } from '../../../node/node-api.ts';
import { toBinaryText } from '../../../values/text-codec.ts';

/**
 * The key of the record whose modification counts as a change of a missing key. A key group keeps no tombstones, so that is the whole group
 * of a hash tag. Returns undefined in a group by prefix, where the writes of a busy queue would starve the watcher.
 */
export function findObservedRecord(node: FrontendNodeApi, storedKey: Uint8Array): Uint8Array | undefined {
  const group = node.groupOf(storedKey);
  if (group === undefined) return storedKey;
  const isTag = findHashTag(keyBytes(group))?.length === group.length;
  return isTag && node.members.record.level >= featureLevels.modifiedTimes ? group : undefined;
}

export class MissingKeys {
  /** The stored keys, as binary text. */
  readonly names: Set<string>;
  /** The groups of the keys, as binary text, and whether `EXEC` ignores the modification of each. */
  readonly #isIgnoredByGroup = new Map<string, boolean>();

  constructor(names: readonly string[] = []) {
    this.names = new Set(names);
  }

  /** `group` is the key's group, if it is in any. */
  add(storedKey: Uint8Array, group: Uint8Array | undefined): void {
    this.names.add(toBinaryText(storedKey));
    if (group !== undefined && !this.ignoresGroup(group))
      this.#isIgnoredByGroup.set(toBinaryText(group), false);
  }

  has(storedKey: Uint8Array): boolean {
    return this.names.has(toBinaryText(storedKey));
  }

  /**
   * Stops observing a group whose writes might abort every retry too: because the connection has itself written to it since `WATCH`, or
   * because its previous `EXEC` was aborted while it watched the same missing key.
   */
  ignoreGroup(group: Uint8Array | undefined): void {
    const name = group && toBinaryText(group);
    if (name !== undefined && this.#isIgnoredByGroup.has(name)) this.#isIgnoredByGroup.set(name, true);
  }

  ignoresGroup(group: Uint8Array | undefined): boolean {
    return group !== undefined && this.#isIgnoredByGroup.get(toBinaryText(group)) === true;
  }

  /** Notes that the client has read, listed or written a value of this key. */
  markSeen(storedKey: Uint8Array): void {
    this.names.delete(toBinaryText(storedKey));
  }
}
