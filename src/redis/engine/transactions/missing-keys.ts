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
  /** The groups of the keys, as binary text, and whether the connection has written to each. */
  readonly #isWrittenByGroup = new Map<string, boolean>();

  constructor(names: readonly string[] = []) {
    this.names = new Set(names);
  }

  /** `group` is the key's group, if it is in any. */
  add(storedKey: Uint8Array, group: Uint8Array | undefined): void {
    this.names.add(toBinaryText(storedKey));
    if (group !== undefined && !this.hasWritten(group))
      this.#isWrittenByGroup.set(toBinaryText(group), false);
  }

  has(storedKey: Uint8Array): boolean {
    return this.names.has(toBinaryText(storedKey));
  }

  /** Notes a write of the connection to a key in this group, if it is in any. */
  markWritten(group: Uint8Array | undefined): void {
    const name = group && toBinaryText(group);
    if (name !== undefined && this.#isWrittenByGroup.has(name)) this.#isWrittenByGroup.set(name, true);
  }

  /** Whether the connection has itself written to this group since `WATCH`. If that aborted `EXEC`, every retry would abort too. */
  hasWritten(group: Uint8Array | undefined): boolean {
    return group !== undefined && this.#isWrittenByGroup.get(toBinaryText(group)) === true;
  }

  /** Notes that the client has read, listed or written a value of this key. */
  markSeen(storedKey: Uint8Array): void {
    this.names.delete(toBinaryText(storedKey));
  }
}
