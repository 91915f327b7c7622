/** Counts the keys that a scope leaves on the server, by prefix. An application often has a prefix that its operator does not know of. */

import { toPropertyName } from '../../../values/json-key.ts';
import type { KeyScope } from '../key-scope.ts';
import type { RedisKey } from '../store-keys.ts';

/** Further prefixes are counted together: keys may start with an id. */
const trackedPrefixesMax = 1_000;
const listedPrefixesMax = 20;
/** Only this many bytes after the scope's own prefix are searched for a separator. */
const prefixBytesMax = 100;

export interface LeftKeys {
  /** The server's number. */
  readonly database: number;
  /** Empty for a whole database, and undefined for the keys that no other row of the database counts. */
  readonly prefix: string | undefined;
  readonly count: number;
}

export class LeftBehindCounter {
  readonly #scope: KeyScope;
  /** By the server's database, and then by prefix. */
  readonly #counts = new Map<number, Map<string | undefined, number>>();

  constructor(scope: KeyScope) {
    this.#scope = scope;
  }

  /** Counts a key of the server whose database is in the scope, but whose prefix is not. */
  add({ database, key }: RedisKey): void {
    const counts = this.#counts.get(database) ?? new Map<string | undefined, number>();
    this.#counts.set(database, counts);
    const found = this.#findPrefix(Buffer.from(key));
    const prefix = counts.has(found) || counts.size < trackedPrefixesMax ? found : undefined;
    counts.set(prefix, (counts.get(prefix) ?? 0) + 1);
  }

  /** The most frequent prefixes of each database, and then the databases of `keyCounts` that are outside the scope. */
  list(keyCounts: ReadonlyMap<number, number>): readonly LeftKeys[] {
    const prefixRows = [...this.#counts].flatMap(([database, counts]) => {
      const rows = Array.from(counts, ([prefix, count]) => ({ database, prefix, count }));
      const listed = rows
        .filter(({ prefix }) => prefix !== undefined)
        .toSorted((left, right) => right.count - left.count)
        .slice(0, listedPrefixesMax);
      const count = rows.reduce((sum, row) => sum + (listed.includes(row) ? 0 : row.count), 0);
      return count === 0 ? listed : [...listed, { database, prefix: undefined, count }];
    });
    const databaseRows = [...keyCounts]
      .filter(([database]) => this.#scope.toClusterDatabase(database) === undefined)
      .map(([database, count]) => ({ database, prefix: '', count }));
    return [...prefixRows, ...databaseRows];
  }

  /** The key up to the first separator at which it has left the scope's prefixes, such as `shop:carts:` beside `shop:jobs:`. */
  #findPrefix(key: Buffer): string | undefined {
    const start = Math.max(
      0,
      ...this.#scope.prefixes.map((prefix) => prefix.findIndex((byte, index) => key[index] !== byte)),
    );
    const rest = key.toString('latin1', start, start + prefixBytesMax);
    // A short name without a separator, such as `celery`, is its own prefix.
    const [head] = /^[^:/]*[:/]/.exec(rest) ?? /^[^._]*[._]/.exec(rest) ?? /^[a-z-]{0,20}$/i.exec(rest) ?? [];
    return head === undefined ? undefined : toPropertyName(key.subarray(0, start + head.length)) || undefined;
  }
}
