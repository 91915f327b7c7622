/**
 * The keys that one script has accessed, and the patterns that it has listed. An operation may run several scripts, for several clients.
 *
 * A transaction validates keys, and not ranges, so a listing outside a key group misses the keys that concurrent scripts create (phantoms;
 * Eswaran et al. 1976). Scripts that each count the keys of a pattern and add one would all see the same count. Such a script is refused.
 * Deleting the listed keys is allowed, since that is how applications clear a cache.
 */

import { matchesGlob } from '../../core/keys/glob.ts';
import { formatForError } from '../command/command-args.ts';
import type { KeyHandle } from '../command/key-handle.ts';
import { CommandError } from '../protocol/reply.ts';

const allKeysPattern = Buffer.from('*');

export class ScriptAccesses {
  readonly firstHandle: KeyHandle;
  readonly declaredKeys: readonly Buffer[];
  readonly #didFirstExist: boolean;
  /** Whether each of the other keys existed when the script first accessed it; undefined if there are none. */
  #others: Map<KeyHandle, boolean> | undefined;
  /** The patterns of the listings that are not isolated, by their text. */
  #patterns: Map<string, Buffer> | undefined;

  constructor(firstHandle: KeyHandle, declaredKeys: readonly Buffer[]) {
    this.firstHandle = firstHandle;
    this.declaredKeys = declaredKeys;
    this.#didFirstExist = firstHandle.exists;
  }

  get hasOtherKeys(): boolean {
    return this.#others !== undefined;
  }

  has(handle: KeyHandle): boolean {
    return handle === this.firstHandle || this.#others?.has(handle) === true;
  }

  /** Call it before the script changes the key. */
  addKey(handle: KeyHandle): void {
    if (!this.has(handle)) (this.#others ??= new Map()).set(handle, handle.exists);
  }

  addListing(pattern: Buffer = allKeysPattern): void {
    (this.#patterns ??= new Map()).set(pattern.toString('latin1'), Buffer.from(pattern));
  }

  /** Throws `CommandError` if the script leaves a new key that matches one of its listings, whichever of the two came first. */
  refusePhantoms(): void {
    if (this.#patterns === undefined) return;
    const { firstHandle } = this;
    for (const [handle, didExist] of [[firstHandle, this.#didFirstExist] as const, ...(this.#others ?? [])]) {
      if (didExist || !handle.exists || handle.database !== firstHandle.database) continue;
      const pattern = this.#patterns.values().find((listed) => matchesGlob(listed, handle.name));
      if (pattern !== undefined) throw phantomError({ key: handle.name, pattern });
    }
  }
}

function phantomError({ key, pattern }: { readonly key: Buffer; readonly pattern: Buffer }): CommandError {
  return new CommandError(
    `ERR a script may not both list "${formatForError(pattern, 128)}" and create "${formatForError(key, 128)}", because KEYS and SCAN ` +
      'miss the keys that concurrent scripts create; nothing was changed. Keep the names in a set. Or, if the cluster has the ' +
      'key group "{}", begin the pattern and all keys of the script, and of its MULTI, with one {tag}',
  );
}
