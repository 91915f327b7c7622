/**
 * Optimistic multi-key transactions. The application's function reads and writes a local buffer. `POST /keys` then commits the
 * writes if all keys still have the versions that were read.
 */

import { ExactNumbers } from './exact-numbers.ts';
import type { Key } from './found.ts';
import { pathOf } from './key-path.ts';
import {
  decodeToReplace,
  encodeOver,
  refuseCollection,
  ttlOf,
  type NewValueOptions,
  type StoredValue,
} from './replaced-value.ts';
import { base64Of } from './stored-siblings.ts';
import type { Reading, Storable } from './value-encoding.ts';

/**
 * The transaction object that `transact` passes to the application. All its writes commit atomically, and only if none of its keys has
 * changed since it was read.
 */
export interface Transaction {
  /** Returns the value of one of the transaction's keys; undefined if the key does not exist. */
  get(key: Key, as: 'text'): string | undefined;
  get(key: Key, as: 'bytes'): Uint8Array | undefined;
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the caller names the type, as for `Client.get`
  get<Value = unknown>(key: Key, as?: Reading): Value | undefined;
  /** Sets the value of one of the transaction's keys. By default, the key keeps its expiry. */
  set<Value>(key: Key, value: Storable<Value>, options?: SetOptions): void;
  delete(key: Key): void;
  /** Whether any key was set or deleted. */
  readonly isChanged: boolean;
}

export interface SetOptions {
  /** The value expires after this many milliseconds; `Infinity` removes the expiry. Default: the old value's expiry. */
  readonly ttlMs?: number | undefined;
  readonly contentType?: string | undefined;
}

/** The values of several keys; undefined for a key that does not exist. */
export type ValuesOrNone<Values extends readonly unknown[]> = {
  -readonly [Index in keyof Values]: Values[Index] | undefined;
};
/** The new values of several keys; undefined deletes a key. */
export type NewValues<Values extends readonly unknown[]> = {
  readonly [Index in keyof Values]: Storable<Exclude<Values[Index], undefined>> | undefined;
};

/** The result of a read for one key. */
export interface ReadKey {
  readonly key: Key;
  /** The stored value and its version; undefined if the key does not exist. */
  readonly found: { readonly stored: StoredValue; readonly version: string } | undefined;
}

type Change =
  | { readonly kind: 'set'; readonly value: unknown; readonly options: NewValueOptions }
  | { readonly kind: 'delete' };

export class OpenTransaction implements Transaction {
  readonly #as: Reading | undefined;
  readonly #read = new Map<string, ReadKey>();
  readonly #changes = new Map<string, Change>();
  readonly #numbers = new ExactNumbers();

  /** `as` is the default decoding for `get`. */
  constructor(read: readonly ReadKey[], as: Reading | undefined) {
    this.#as = as;
    for (const each of read) this.#read.set(pathOf(each.key), each);
  }

  get(key: Key, as: 'text'): string | undefined;
  get(key: Key, as: 'bytes'): Uint8Array | undefined;
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the caller names the type, as for `Client.get`
  get<Value = unknown>(key: Key, as?: Reading): Value | undefined;
  get(key: Key, as = this.#as): unknown {
    const { path, found } = this.#placeOf(key);
    const change = this.#changes.get(path);
    if (change !== undefined) return change.kind === 'set' ? change.value : undefined;
    return found && decodeToReplace(found.stored, as, this.#numbers);
  }

  set<Value>(key: Key, value: Storable<Value>, options: SetOptions = {}): void {
    const { path, found } = this.#placeOf(key);
    if (found !== undefined) refuseCollection(found.stored);
    const whole = { as: this.#as, ...options };
    // Encode the value now only to validate it, so that the error is thrown by `set` rather than at commit.
    encodeOver(value, found?.stored, whole, { numbers: this.#numbers });
    this.#changes.set(path, { kind: 'set', value, options: whole });
  }

  delete(key: Key): void {
    this.#changes.set(this.#placeOf(key).path, { kind: 'delete' });
  }

  /** The value that was read for a key. */
  stored(key: Key): StoredValue | undefined {
    return this.#placeOf(key).found?.stored;
  }

  /** Whether a key was set or deleted. */
  changes(key: Key): boolean {
    return this.#changes.has(pathOf(key));
  }

  get isChanged(): boolean {
    return this.#changes.size > 0;
  }

  /** Whether the commit can be skipped: a read-only transaction on a single key needs no validation. */
  get isSettled(): boolean {
    return !this.isChanged && this.#read.size <= 1;
  }

  /** Whether the commit is safe to retry. A commit that changes an existing key is safe, because that key's version can match only once. */
  get isRepeatable(): boolean {
    return [...this.#changes.keys()].some((path) => this.#read.get(path)?.found !== undefined);
  }

  /** The body of `POST /keys`. */
  get text(): string {
    const changes = [...this.#read].map(([path, { key, found }]) => ({
      ...keyFieldsOf(key),
      ...(found === undefined ? { if_absent: true } : { if_match: `"${found.version}"` }),
      ...contentOf(this.#changes.get(path), found?.stored, this.#numbers),
    }));
    return JSON.stringify({ changes });
  }

  #placeOf(key: Key): { readonly path: string; readonly found: ReadKey['found'] } {
    const path = pathOf(key);
    const read = this.#read.get(path);
    if (read === undefined) throw new TypeError(`${path} is not one of the keys of this transaction`);
    return { path, found: read.found };
  }
}

function contentOf(
  change: Change | undefined,
  replaced: StoredValue | undefined,
  numbers: ExactNumbers,
): object {
  if (change === undefined) return {};
  if (change.kind === 'delete') return replaced === undefined ? {} : { delete: true };
  const { body, contentType, ttlMs, expiresAtMs } = encodeOver(change.value, replaced, change.options, {
    numbers,
  });
  return {
    ...(typeof body === 'string' ? { value: body } : { value_base64: base64Of(body) }),
    content_type: contentType,
    ttl: ttlOf(ttlMs),
    expires_at: expiresAtMs,
  };
}

/** The JSON fields that identify a key in a request. */
export function keyFieldsOf(key: Key): object {
  return typeof key === 'string' ? { key } : { key_base64: base64Of(key) };
}
