/** The keys of a backup that a merge is limited to: a scope (key-scope.ts), and single keys. It remembers which of its options the backup has keys for. */

import { databases, toStoredKey } from '../../redis/command/database.ts';
import { toPropertyName } from '../../values/json-key.ts';
import { parseListedKey } from '../listed-key.ts';
import { KeyScope, splitStoredKey } from '../redis-migration/key-scope.ts';

interface Selector {
  readonly option: 'db' | 'prefix' | 'key';
  readonly text: string;
  readonly matches: (storedKey: Uint8Array) => boolean;
  /** The keys that a `--key` can mean. */
  readonly storedKeys?: readonly Uint8Array[];
}

export class KeySelection {
  readonly #selectors: readonly Selector[];
  readonly #hasDatabaseOption: boolean;
  readonly #found = new Set<Selector>();
  /** The texts with which a selector would match in other databases. */
  readonly #suggestions = new Map<Selector, Set<string>>();

  /** Like prefixes, `keys` are names in the databases of `--db`, and narrow those. Without keys and a scope, all keys are selected. */
  constructor({
    keys = [],
    scope = KeyScope.whole,
  }: { readonly keys?: readonly string[] | undefined; readonly scope?: KeyScope } = {}) {
    const { db, prefix } = scope.options;
    const databaseScope = KeyScope.parse({ db });
    const selectors = [
      ...keys.map((text) => selectKey(text, databaseScope)),
      ...prefix.map((text) => selectScope('prefix', text, KeyScope.parse({ db, prefix: [text] }))),
    ];
    const selectDatabase = (text: string): Selector =>
      selectScope('db', text, KeyScope.parse({ db: [text] }));
    this.#selectors =
      selectors.length > 0
        ? selectors
        : [...(scope.databases?.values() ?? [])].map(String).map(selectDatabase);
    this.#hasDatabaseOption = db.length > 0;
  }

  /** The stored keys that `keys` can mean. */
  get storedKeys(): readonly Uint8Array[] {
    return this.#selectors.flatMap(({ storedKeys = [] }) => storedKeys);
  }

  has(key: Uint8Array): boolean {
    return this.#selectors.length === 0 || this.#match(key).length > 0;
  }

  /** Records that the backup has a value for this key. */
  markFound(key: Uint8Array): void {
    for (const selector of this.#match(key)) this.#found.add(selector);
  }

  /** The options for which the backup has no value, as on the command line. */
  listUnmatched(): readonly string[] {
    return this.#selectors
      .filter((selector) => !this.#found.has(selector))
      .map(({ option, text }) => `--${option} ${option === 'db' ? text : JSON.stringify(text)}`);
  }

  /** Notes the selectors that name this key of the backup without its database, as the application does. */
  noteDatabase(storedKey: Uint8Array): void {
    if (this.#hasDatabaseOption || this.#found.size === this.#selectors.length) return;
    const split = splitStoredKey(storedKey);
    if (split === undefined || split.database === 0) return;
    for (const selector of this.#match(split.key)) {
      const text =
        selector.option === 'key'
          ? toPropertyName(storedKey)
          : String(databases[split.database]?.prefix) + selector.text;
      this.#suggestions.set(selector, (this.#suggestions.get(selector) ?? new Set<string>()).add(text));
    }
  }

  /** The options that would find the unmatched keys and prefixes in other databases. */
  listSuggestions(): readonly string[] {
    return [...this.#suggestions]
      .filter(([selector]) => !this.#found.has(selector))
      .flatMap(([{ option }, texts]) => Array.from(texts, (text) => `--${option} ${JSON.stringify(text)}`))
      .toSorted();
  }

  #match(storedKey: Uint8Array): readonly Selector[] {
    return this.#selectors.filter(({ matches }) => matches(storedKey));
  }
}

function selectScope(option: Selector['option'], text: string, scope: KeyScope): Selector {
  return { option, text, matches: (storedKey) => scope.hasStoredKey(storedKey) };
}

function selectKey(text: string, databaseScope: KeyScope): Selector {
  // `base64:logo` is both the name of one key and the listed form of another.
  const names = [Buffer.from(text), parseListedKey(text)];
  const scopeDatabases = databases.filter(({ index }) =>
    databaseScope.parts.some(({ database }) => database === index),
  );
  const storedKeys = [
    ...names,
    ...scopeDatabases.flatMap((database) => names.map((name) => toStoredKey(database, name))),
  ].filter((storedKey) => databaseScope.hasStoredKey(storedKey));
  return {
    option: 'key',
    text,
    storedKeys,
    matches: (storedKey) => storedKeys.some((other) => other.equals(storedKey)),
  };
}
