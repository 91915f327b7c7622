/** The keys of `restore --merge --keys-from`: the lines of an export that an operator has picked as damaged, with their versions. */

import { StoreError } from '../../core/errors.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { toPropertyName } from '../../values/json-key.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { programLimits } from '../../program/program-limits.ts';
import { splitJsonEntries } from '../json-entries.ts';
import { parseKeyAndVersion } from '../json-line.ts';
import { readLines, type Chunks } from '../line-reader.ts';
import { splitStoredKey } from '../redis-migration/key-scope.ts';

export interface KeyListEntry {
  readonly key: Uint8Array;
  /** The versions of all the key's lines. Without any, the key is restored only if it is missing. */
  readonly versions: Dot[];
  /** The key's name with the prefix of a database in which the backup has it. */
  suggestion?: string;
}

export class KeyList {
  readonly #entries = new Map<string, KeyListEntry>();

  /** Reads the whole input, which `name` names in messages. Throws `CommandFailure` at the first malformed line. */
  static async read(input: Chunks, name: string): Promise<KeyList> {
    const list = new KeyList();
    const bytesMax = programLimits.importLineBytesMax;
    for await (const { number, bytes } of splitJsonEntries(readLines(input, bytesMax, name), bytesMax)) {
      try {
        const { key, dot } = parseKeyAndVersion(bytes);
        list.#add(key, dot);
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
        throw new CommandFailure(
          `${name}, line ${number}: ${error.message}.\nNothing was written. List lines of an export, or a missing key as {"key":"cart/7"}.`,
          { cause: error },
        );
      }
    }
    return list;
  }

  /** The entries that have not been taken. */
  get remaining(): readonly KeyListEntry[] {
    return [...this.#entries.values()];
  }

  has(key: Uint8Array): boolean {
    return this.#entries.has(toPropertyName(key));
  }

  get(key: Uint8Array): KeyListEntry | undefined {
    return this.#entries.get(toPropertyName(key));
  }

  /** Removes and returns the key's entry. A backup can hold a migrating key twice, but the key must be written only once. */
  take(key: Uint8Array): KeyListEntry | undefined {
    const name = toPropertyName(key);
    const entry = this.#entries.get(name);
    this.#entries.delete(name);
    return entry;
  }

  /** Notes whether the list names this key of the backup without its database. */
  noteDatabase(key: Uint8Array): void {
    const split = splitStoredKey(key);
    if (split === undefined || split.database === 0) return;
    const entry = this.#entries.get(toPropertyName(split.key));
    if (entry?.versions.length === 0) entry.suggestion = toPropertyName(key);
  }

  #add(key: Uint8Array, dot: Dot | undefined): void {
    const name = toPropertyName(key);
    // The copy lets go of the buffer pool, which also holds the lines' values.
    const entry: KeyListEntry = this.#entries.get(name) ?? { key: Uint8Array.from(key), versions: [] };
    this.#entries.set(name, entry);
    if (dot !== undefined && entry.versions.every((other) => compareDots(other, dot) !== 0))
      entry.versions.push(dot);
  }
}
