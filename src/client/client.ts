/**
 * The TypeScript client: `import { connect } from 'mini-dynamo'`.
 *
 *   const db = connect(['http://127.0.0.1:9001', 'http://127.0.0.1:9002']);
 *   await db.put('cart/1', { apples: 1 }, { ttlMs: 60_000 });
 *   const cart = await db.get<Cart>('cart/1');   // { value, version } or undefined
 *   await db.merge<string[]>('tags/1', unionOfSets);   // for keys that keep siblings
 *
 * The client needs only `fetch`, so it runs in Node, Deno, Bun, edge runtimes and browsers. Any node serves any request. The client fails
 * over when a node does not reply (`failover.ts`). If a write may have been applied and is not safe to retry, the call rejects with a
 * `StoreError` whose `outcome` is `unknown`. The application must decide what to do, because a blind retry could overwrite another client's
 * later write.
 */

import { runBlockingCommand } from './blocking-command.ts';
import { ChangeFeed } from './change-feed.ts';
import { ExactNumbers } from './exact-numbers.ts';
import {
  parseReadResponse,
  parseVersion,
  toReadOutcome,
  type Found,
  type Key,
  type ReadOutcome,
  type Sum,
} from './read-result.ts';
import { ClientSession, type ClientResponse } from './failover.ts';
import { withLock, type Held, type LockOptions } from './lock.ts';
import { createLockKeyAccess } from './lock-key.ts';
import { listEntries, listPage, scanKeys, type ListEntry, type ListPage } from './listing.ts';
import { chooseKeyDecoder, decodeKeyAsText, decodeOutcomeKey, type KeyDecoder } from './key-decoding.ts';
import { encodeKey } from './key-path.ts';
import { createConditionHeaders, sendKeyRequest, type KeyRequest } from './key-request.ts';
import { BulkCall, listReads, listWrites, unbatched } from './bulk-call.ts';
import type { KeyOutcome } from './bulk.ts';
import { runOnce, retryWhileUnknown } from './once.ts';
import {
  checkOptions,
  type AddOptions,
  type CommandOptions,
  type ConnectOptions,
  type DeleteOptions,
  type EntriesOptions,
  type LimitOptions,
  type ListOptions,
  type MergeOptions,
  type OnceOptions,
  type ReadOptions,
  type RequestOptions,
  type ReturnedKey,
  type TextKeysOptions,
  type TransactOptions,
  type UpdateOptions,
  type WatchManyOptions,
  type WatchOptions,
  type WriteOptions,
} from './options.ts';
import { checkRateLimit, type LimitCounter, type Limited } from './rate-limit.ts';
import { runCommand, splitOptions, type CommandArgument, type CommandReply } from './redis-command.ts';
import {
  decodeForUpdate,
  encodeReplacement,
  findLastToExpire,
  toTtlParameter,
  type NewValue,
} from './stored-value.ts';
import { isolatesRequests } from './runtime.ts';
import { parseWriteResponse, type Siblings, type Written } from './results.ts';
import { namingKey, StoreError } from './store-error.ts';
import {
  openSubscription,
  publishMessage,
  type DisposableSubscription,
  type Message,
  type SubscribeOptions,
} from './subscription.ts';
import {
  diagnoseMergeFailure,
  equalsStored,
  parseSiblings,
  parseVersionTimestampMs,
} from './stored-siblings.ts';
import type { NewValues, Transaction, ValuesOrNone } from './transaction.ts';
import { readForUpdate, retryOnConflict } from './optimistic-retry.ts';
import { runTransaction, type TransactionCall } from './run-transaction.ts';
import type { WatchTarget } from './watch-request.ts';
import { watchKeys, type WatchDependencies } from './watch.ts';
import { decodeValue, encodeValue, type Storable } from './value-encoding.ts';

export {
  countersByActor,
  lastWriter,
  mapsByField,
  stamp,
  unionOfSets,
  type Merge,
  type Stamped,
} from './merge-functions.ts';
export { StoreError, type StoreErrorOutcome } from './store-error.ts';
export type { ClientEnvironment } from './failover.ts';
export type {
  AddOptions,
  CommandOptions,
  ConnectOptions,
  DeleteOptions,
  EntriesOptions,
  LimitOptions,
  ListOptions,
  MergeOptions,
  OnceOptions,
  ReadOptions,
  RequestOptions,
  ReturnedKey,
  TextKeysOptions,
  TransactOptions,
  UpdateOptions,
  WatchManyOptions,
  WatchOptions,
  WriteOptions,
} from './options.ts';
export type { Found, Key, ReadOutcome, Sum } from './read-result.ts';
export type { ListEntry, ListPage } from './listing.ts';
export type { Limited } from './rate-limit.ts';
export type { CommandArgument, CommandReply } from './redis-command.ts';
export type { Sibling, Siblings, Written } from './results.ts';
export type { Held, LockOptions } from './lock.ts';
export type {
  NewValues,
  SetOptions,
  Transaction,
  TransactionAddOptions,
  ValuesOrNone,
} from './transaction.ts';
export type { DisposableSubscription, Message, SubscribeOptions, Subscription } from './subscription.ts';
export type { KeyOutcome } from './bulk.ts';
export type { Decoding, IsUnserializable, Storable, Unserializable } from './value-encoding.ts';

/** The outcome for one key of `putMany`: either `result`, as `put` returns it, or `error`. */
export type WriteOutcome<K extends Key = Key> = KeyOutcome<K, Written>;

/** The default TTL of the result that `once` stores. */
const onceTtlMs = 24 * 60 * 60 * 1_000;

/** Creates a client that returns every key as a string. A key that is not UTF-8 is the error `KEY_NOT_TEXT`. */
export function connect<Form extends string = string>(
  nodes: string | readonly string[],
  options: TextKeysOptions & { readonly keysAs: Form },
): Client<ReturnedKey<Form>>;
/** Creates a client for the cluster of the given nodes. One address is enough; with several, the client fails over when a node is down. */
export function connect(nodes: string | readonly string[], options?: ConnectOptions): Client;
export function connect(nodes: string | readonly string[], options: ConnectOptions = {}): Client {
  return new Client([nodes].flat(), options);
}

/** A client of one cluster; create it with `connect`. `K` is the type of the keys that it returns. Failed requests reject with a `StoreError`. */
export class Client<K extends Key = Key> {
  readonly #session: ClientSession;
  readonly #changeFeed: ChangeFeed;
  readonly #decodeKey: KeyDecoder<K>;

  constructor(nodes: readonly string[], options: ConnectOptions) {
    checkOptions('connect', options);
    this.#decodeKey = chooseKeyDecoder(options.keysAs) as KeyDecoder<K>;
    this.#session = new ClientSession(nodes, options);
    this.#changeFeed = new ChangeFeed(this.#session);
  }

  /**
   * Reads a key. Returns undefined if a read quorum reports that it does not exist. Rejects with
   * `SIBLINGS` if the key has several concurrent values.
   */
  get(key: Key, options: ReadOptions & { readonly as: 'text' }): Promise<Found<string> | undefined>;
  get(key: Key, options: ReadOptions & { readonly as: 'bytes' }): Promise<Found<Uint8Array> | undefined>;
  get<Value = unknown>(key: Key, options?: ReadOptions): Promise<Found<Value> | undefined>;
  async get(key: Key, options: ReadOptions = {}): Promise<Found<unknown> | undefined> {
    checkOptions('get', options);
    const { r, as } = options;
    const response = await this.#request({ method: 'GET', key, options, query: { r } });
    return namingKey(key, () => parseReadResponse(response, as));
  }

  /**
   * Yields the current result of `get`, and then a new result whenever the key changes. Stops when the caller's loop exits or the signal
   * aborts. The key is read at most once per `everyMs`, so rapid changes are coalesced. After its first result, the watch survives node
   * failures.
   */
  async *watch<Value = unknown>(
    key: Key,
    options: WatchOptions = {},
  ): AsyncGenerator<Found<Value> | undefined, void> {
    checkOptions('watch', options);
    for await (const { result, error } of this.#watch<Value>({ keys: [key] }, options)) {
      if (error !== undefined) throw error;
      yield result;
    }
  }

  /**
   * Watches several keys, or all keys with a `prefix`. Yields a `ReadOutcome` for each key, and then one for each change of a key. All
   * watches of a client share one connection.
   */
  async *watchMany<Value = unknown>(
    keys: Iterable<Key> | { readonly prefix: string },
    options: WatchManyOptions = {},
  ): AsyncGenerator<ReadOutcome<Value, K>, void> {
    checkOptions('watchMany', options);
    const target = 'prefix' in keys ? keys : { keys: Array.from(keys, this.#decodeKey) };
    for await (const outcome of this.#watch<Value>(target, options, options.onReady))
      yield decodeOutcomeKey(outcome, this.#decodeKey, 'prefix' in target ? target.prefix : '');
  }

  async *#watch<Value>(
    target: WatchTarget,
    options: WatchOptions,
    onReady?: () => void,
  ): AsyncGenerator<ReadOutcome<Value>, void> {
    const { r, as, signal, everyMs = 1_000 } = options;
    if (!(everyMs >= 1)) throw new RangeError('everyMs must be at least 1 ms');
    const dependencies: WatchDependencies = {
      session: this.#session,
      changeFeed: isolatesRequests ? new ChangeFeed(this.#session) : this.#changeFeed,
      read: (key, etag) => {
        const headers: Record<string, string> = etag === undefined ? {} : { 'If-None-Match': etag };
        return this.#request({ method: 'GET', key, options, headers, query: { r } });
      },
      listKeys: (prefix) => {
        const scan = { prefix, ...(signal === undefined ? {} : { signal }) };
        // `keys` would throw at a key that is not text, and that one key must not end the watch.
        return this.#decodeKey === decodeKeyAsText ? scanKeys(this.#session, scan) : this.keys(scan);
      },
    };
    try {
      const outcomes = watchKeys(dependencies, target, { everyMs, signal, onReady });
      for await (const { key, result: response, error } of outcomes)
        yield error === undefined ? toReadOutcome<Value>(key, response, as) : { key, error };
    } catch (error) {
      if (signal?.aborted !== true) throw error;
    }
  }

  /** Reads all siblings of a key. Also returns the `context` that a write or delete needs in order to replace them. */
  async siblings<Value = unknown>(key: Key, options: ReadOptions = {}): Promise<Siblings<Value>> {
    checkOptions('siblings', options);
    const { r, as } = options;
    const response = await this.#request({ method: 'GET', key, options, query: { r } });
    const stored = namingKey(key, () => parseSiblings(response));
    const siblings = stored.siblings.map((sibling) => {
      const { version } = sibling;
      return {
        value: namingKey(key, () => decodeValue(sibling, as)) as Value,
        version,
        writtenAtMs: parseVersionTimestampMs(version),
      };
    });
    return { siblings, context: stored.context };
  }

  /** Returns whether a key exists, without transferring its value. */
  async has(key: Key, options: ReadOptions = {}): Promise<boolean> {
    checkOptions('has', options);
    // `*` matches any value, so the node replies without the value. HEAD would do that too, but would also omit the body of an error.
    const headers = { 'If-None-Match': '*' };
    const response = await this.#request({ method: 'GET', key, options, headers, query: { r: options.r } });
    return response.status !== 404;
  }

  /**
   * Writes a value: a string as text, a `Uint8Array` as bytes, anything else as JSON. Unless the key keeps siblings, the last write wins.
   * Pass `ifVersion` or `ifAbsent` for a compare-and-set.
   */
  async put<Value>(key: Key, value: Storable<Value>, options: WriteOptions = {}): Promise<Written> {
    checkOptions('put', options);
    const { body, contentType } = encodeValue(value);
    const { ttlMs } = options;
    return await this.#write(key, { body, contentType: options.contentType ?? contentType, ttlMs }, options);
  }

  async #write(
    key: Key,
    { body, contentType, ttlMs, expiresAtMs }: NewValue,
    options: Omit<WriteOptions, 'ttlMs' | 'contentType'>,
  ): Promise<Written> {
    const headers = {
      'Content-Type': contentType,
      ...createConditionHeaders(options),
      ...(options.ifAbsent === true ? { 'If-None-Match': '*' } : {}),
    };
    const query = {
      w: options.w,
      regions: options.regions,
      ttl: toTtlParameter(ttlMs),
      expires_at: expiresAtMs,
    };
    return parseWriteResponse(await this.#request({ method: 'PUT', key, options, headers, body, query }));
  }

  /** Reads many keys in batches, and returns their outcomes in the same order. Each key has its own `result` or `error`, and its own timeout. */
  async getMany<Value = unknown>(
    keys: Iterable<Key>,
    options: ReadOptions = {},
  ): Promise<ReadOutcome<Value, K>[]> {
    checkOptions('getMany', options);
    const items = listReads(keys, this.#decodeKey);
    const call = this.get === builtIn.get.value ? new BulkCall(this.#session, 'GET', options) : unbatched;
    return await call.map(items, ({ key }) => this.get<Value>(key, options));
  }

  /**
   * Writes many keys in batches, and returns outcomes like `getMany`. It is not atomic: some writes may
   * fail while others succeed. Rejects with a `TypeError`, before any write, if a key appears twice.
   */
  async putMany(
    entries: Iterable<readonly [key: Key, value: unknown]>,
    options: Omit<WriteOptions, 'after' | 'context' | 'ifVersion'> = {},
  ): Promise<WriteOutcome<K>[]> {
    checkOptions('putMany', options);
    const items = listWrites(entries, this.#decodeKey);
    const call = this.put === builtIn.put.value ? new BulkCall(this.#session, 'PUT', options) : unbatched;
    return await call.map(items, ({ key, value }) => this.put(key, value, options));
  }

  /** Deletes a key. Succeeds even if the key does not exist. */
  async delete(key: Key, options: DeleteOptions = {}): Promise<Written> {
    checkOptions('delete', options);
    return await this.#delete(key, options);
  }

  async #delete(key: Key, options: DeleteOptions): Promise<Written> {
    const headers = createConditionHeaders(options);
    return parseWriteResponse(
      await this.#request({
        method: 'DELETE',
        key,
        options,
        headers,
        query: { w: options.w, regions: options.regions },
      }),
    );
  }

  /**
   * Atomically adds to a 64-bit integer, and returns the new value. A missing key counts as 0. Pass a
   * `bigint` if the value may exceed 2^53.
   */
  add(key: Key, by?: number, options?: AddOptions): Promise<Sum<number>>;
  add(key: Key, by: bigint, options?: AddOptions): Promise<Sum<bigint>>;
  async add(key: Key, by: number | bigint = 1, options: AddOptions = {}): Promise<Sum<number | bigint>> {
    checkOptions('add', options);
    const query = { add: by, least: options.least, most: options.most, ttl: toTtlParameter(options.ttlMs) };
    const response = await this.#request({ method: 'POST', key, options, query });
    const text = new TextDecoder().decode(response.body);
    const value = typeof by === 'bigint' ? BigInt(text) : Number(text);
    // A missing header means that this request was a retry of an addition that had already been applied. The node then returns the current
    // value without adding again.
    const isDeduplicated = !response.headers.has('x-replicas-answered');
    return { value, ...parseVersion(response), ...(isDeduplicated ? { mayBeLater: true } : {}) };
  }

  /**
   * Atomic read-modify-write: replaces a value with the result of `change`, and returns the new value. If another client writes the key
   * first, `change` runs again on the newer value. For a key that hundreds of clients update concurrently, use `add` or a Lua script.
   */
  async update<Value = unknown>(
    key: Key,
    change: (value: Value | undefined) => Storable<Value> | Promise<Storable<Value>>,
    options: UpdateOptions = {},
  ): Promise<Found<Value>> {
    checkOptions('update', options);
    const target = { keys: [key], access: 'write' } as const;
    return await retryOnConflict(this.#session, target, options, async (remainingOptions) => {
      const current = await readForUpdate(this.#session, key, remainingOptions());
      const numbers = new ExactNumbers();
      const previous = current && namingKey(key, () => decodeForUpdate(current.stored, options.as, numbers));
      const value: Value = await change(previous as Value | undefined);
      const encodedValue = namingKey(key, () =>
        encodeReplacement(value, current?.stored, options, { numbers }),
      );
      const condition = current === undefined ? { ifAbsent: true } : { ifVersion: current.version };
      const commit = async (): Promise<Found<Value>> => {
        const { version } = await this.#write(key, encodedValue, { ...condition, ...remainingOptions() });
        return { value, version };
      };
      return { writtenKeys: [key], commit };
    });
  }

  /**
   * Updates several keys in one transaction, and returns their new values. `change` receives and returns the values in the order of `keys`;
   * `undefined` means that a key does not exist, or is to be deleted. `change` runs again if another client writes one of the keys first.
   */
  async updateTogether<Values extends readonly unknown[] = unknown[]>(
    keys: { readonly [Index in keyof Values]: Key },
    change: (values: ValuesOrNone<Values>) => NewValues<Values> | Promise<NewValues<Values>>,
    options: Omit<UpdateOptions, 'contentType'> = {},
  ): Promise<ValuesOrNone<Values>> {
    checkOptions('updateTogether', options);
    const { ttlMs, ...rest } = options;
    const keyList = Array.from<Key>(keys);
    if (new Set(keyList.map(encodeKey)).size < keyList.length)
      throw new TypeError('updateTogether was given the same key twice');
    return await this.transact(
      keyList,
      async (transaction) => {
        const currentValues = keyList.map((key) => transaction.get(key));
        const values = await change(currentValues as unknown as ValuesOrNone<Values>);
        if (values.length !== keyList.length)
          throw new TypeError(
            `the update function returned ${values.length} values for ${keyList.length} keys`,
          );
        for (const [index, key] of keyList.entries()) {
          if (values[index] === undefined) transaction.delete(key);
          else transaction.set(key, values[index], { ttlMs });
        }
        return values;
      },
      rest,
    );
  }

  /**
   * Runs an optimistic multi-key transaction, and returns the result of `change`. `change` reads the given keys, and writes any keys,
   * through its `Transaction` argument. It runs again if another client writes one of the keys first. If `change` throws, nothing is written.
   */
  async transact<Result>(
    keys: Iterable<Key>,
    change: (transaction: Transaction) => Result | Promise<Result>,
    options: TransactOptions = {},
  ): Promise<Result> {
    checkOptions('transact', options);
    return await runTransaction(this.#session, keys, change, options);
  }

  /**
   * Like `transact`, but idempotent. The transaction also stores the result of `change` under the key `id`. A later call with the same `id`
   * returns the stored result instead of running `change`. If `change` writes nothing, no result is stored. Rejects if the key `id` holds a
   * value that `once` did not write.
   */
  async once<Result>(
    id: Key,
    keys: Iterable<Key>,
    change: (transaction: Transaction) => Result | Promise<Result>,
    options: OnceOptions = {},
  ): Promise<Result> {
    checkOptions('once', options);
    const { ttlMs = onceTtlMs, ...rest } = options;
    const allKeys = [id, ...keys];
    const call: TransactionCall = {};
    return await retryWhileUnknown(this.#session, options, (remainingMs) =>
      runTransaction(
        this.#session,
        allKeys,
        (transaction) => runOnce(transaction, { id, ttlMs }, change),
        {
          ...rest,
          timeoutMs: remainingMs,
        },
        call,
      ),
    );
  }

  /**
   * Runs `work` while holding a distributed lock on `key`, and returns its result or rethrows its error. The lock is renewed while `work`
   * runs, and released afterwards. Rejects with `LOCKED` if another client still holds the lock after `waitMs`.
   */
  async lock<Result>(
    key: Key,
    work: (held: Held) => Result | Promise<Result>,
    options: LockOptions = {},
  ): Promise<Result> {
    checkOptions('lock', options);
    return await withLock(
      { access: createLockKeyAccess(this.#session, key), session: this.#session },
      work,
      options,
    );
  }

  /** Like `lock`, but does not wait: returns undefined if another client holds the lock. */
  async tryLock<Result>(
    key: Key,
    work: (lockContext: Held) => Result | Promise<Result>,
    options: Omit<LockOptions, 'waitMs'> = {},
  ): Promise<{ readonly result: Result } | undefined> {
    checkOptions('tryLock', options);
    let isHeld = false;
    const trackedWork = (lockContext: Held): Result | Promise<Result> => {
      isHeld = true;
      return work(lockContext);
    };
    try {
      return { result: await this.lock(key, trackedWork, { ...options, waitMs: 0 }) };
    } catch (error) {
      // A `LOCKED` error from inside `work` is about a different lock, and must reach the caller.
      if (!isHeld && error instanceof StoreError && error.code === 'LOCKED') return undefined;
      throw error;
    }
  }

  /**
   * A fixed-window rate limiter. Each call counts `cost` uses, by default one, and reports whether they are allowed. A window starts with
   * its first use, lasts `perMs` milliseconds and allows `count` uses. A refused call consumes nothing.
   */
  async limit(key: Key, options: LimitOptions): Promise<Limited> {
    checkOptions('limit', options);
    const { signal, timeoutMs } = options;
    const deadline = this.#session.deadlineAfter(timeoutMs);
    const remainingOptions = (): RequestOptions => ({
      timeoutMs: Math.max(1, this.#session.remainingMs(deadline)),
      ...(signal === undefined ? {} : { signal }),
    });
    const counter: LimitCounter = {
      decrement: async (amount, bounds) =>
        (await this.add(key, -amount, { ...remainingOptions(), ...bounds })).value,
      read: () => this.get(key, { ...remainingOptions(), as: 'text' }),
      expireAt: ({ value: body, version: ifVersion }, expiresAtMs) =>
        this.#write(
          key,
          { body, contentType: 'application/json', expiresAtMs },
          { ...remainingOptions(), ifVersion },
        ),
      remove: ({ version: ifVersion }) => this.#delete(key, { ...remainingOptions(), ifVersion }),
    };
    return await checkRateLimit(counter, this.#session, options);
  }

  /**
   * Runs a Redis command, such as `command('ZINCRBY', 'board', 1, 'ada')`, and returns its reply. Options go
   * last. An error reply rejects with a `StoreError` whose `code` is the reply's first word. A blocking command waits only with `block`.
   */
  command<Reply = CommandReply>(name: string, ...args: readonly CommandArgument[]): Promise<Reply>;
  command<Reply = CommandReply>(
    name: string,
    ...args: readonly [...CommandArgument[], CommandOptions]
  ): Promise<Reply>;
  async command(name: string, ...args: readonly unknown[]): Promise<CommandReply> {
    const [command, options] = splitOptions([name, ...args]);
    checkOptions('command', options);
    return await (options.block === true ? runBlockingCommand : runCommand)(this.#session, command, options);
  }

  /**
   * Merges the siblings of a key into one value, writes it, and returns it.
   *
   * The `merge` function receives the values oldest first, or an empty list if the key does not exist. It may return `undefined` to delete
   * the values. The write replaces only the values that were read, so a concurrent write remains as a sibling until the next merge. Clients
   * therefore never have to wait for each other, or to retry after a concurrent write. Nothing is written if there is one value and `merge`
   * leaves it unchanged.
   */
  merge<Value = unknown>(
    key: Key,
    merge: (values: readonly Value[]) => NoInfer<Value | Promise<Value>>,
    options?: MergeOptions,
  ): Promise<Found<Value>>;
  merge<Value = unknown>(
    key: Key,
    merge: (values: readonly Value[]) => NoInfer<Value | undefined | Promise<Value | undefined>>,
    options?: MergeOptions,
  ): Promise<Found<Value> | undefined>;
  async merge<Value>(
    key: Key,
    merge: (values: readonly Value[]) => Value | undefined | Promise<Value | undefined>,
    options: MergeOptions = {},
  ): Promise<Found<Value> | undefined> {
    checkOptions('merge', options);
    const { r, as, ttlMs, contentType } = options;
    const deadline = this.#session.deadlineAfter(options.timeoutMs);
    const response = await this.#request({ method: 'GET', key, options, query: { r } });
    const { siblings, context } = namingKey(key, () => parseSiblings(response));
    const numbers = new ExactNumbers();
    const value = await merge(
      namingKey(key, () => siblings.map((sibling) => decodeForUpdate(sibling, as, numbers) as Value)),
    );
    const writeOptions = {
      ...options,
      context,
      timeoutMs: Math.max(1, this.#session.remainingMs(deadline)),
    };
    if (value === undefined) {
      if (siblings.length > 0) await this.#delete(key, writeOptions);
      return undefined;
    }
    const [firstSibling, ...otherSiblings] = siblings;
    const hasExplicitOptions = ttlMs !== undefined || contentType !== undefined;
    const encodedValue = namingKey(key, () =>
      encodeReplacement(value, findLastToExpire(siblings), options, {
        numbers,
        isMerged: otherSiblings.length > 0,
      }),
    );
    if (
      firstSibling !== undefined &&
      otherSiblings.length === 0 &&
      !hasExplicitOptions &&
      equalsStored(encodedValue, firstSibling)
    ) {
      return { value, version: firstSibling.version, context };
    }
    try {
      const { acknowledged: _, ...version } = await this.#write(key, encodedValue, writeOptions);
      return { value, ...version };
    } catch (error) {
      // A conflict means that the siblings have expired since they were read.
      const isExpired = error instanceof StoreError && error.outcome === 'conflict';
      if (isExpired && this.#session.remainingMs(deadline) > 0) return await this.merge(key, merge, options);
      if (firstSibling !== undefined) throw error;
      const probe = {
        method: 'GET',
        key,
        options: writeOptions,
        headers: { 'X-Causal-Context': '' },
        query: {},
      } as const;
      throw await diagnoseMergeFailure(error, () => this.#request(probe));
    }
  }

  /**
   * Lists all keys, or the keys with a `prefix`, in no particular order. A key that exists during the whole scan appears exactly once; a
   * key that is written or deleted meanwhile may or may not appear. A key that is not UTF-8 is returned as bytes; with `keysAs: 'text'`,
   * it ends the scan with `KEY_NOT_TEXT`.
   */
  async *keys(options: RequestOptions & { readonly prefix?: Key } = {}): AsyncGenerator<K, void> {
    checkOptions('keys', options);
    for await (const key of scanKeys(this.#session, options)) yield this.#decodeKey(key);
  }

  /**
   * Lists one page of the keys of a key group in byte order, with their values and versions. A page is a snapshot, and its cost does not
   * depend on the size of the group. Rejects with `BAD_REQUEST` unless all keys with the prefix are in one group.
   */
  list<Value = unknown>(options: ListOptions): Promise<ListPage<Value, K>>;
  async list<Value>(options: ListOptions, ignored?: unknown): Promise<ListPage<Value, K>> {
    if (typeof ignored === 'object')
      throw new TypeError('list has no second argument: pass all options beside prefix');
    checkOptions('list', options);
    return await listPage<Value, K>(this.#session, options, this.#decodeKey);
  }

  /** Like `list`, but yields the entries of all pages. Each page is a snapshot, and has its own timeout. */
  async *entries<Value = unknown>(options: EntriesOptions): AsyncGenerator<ListEntry<Value, K>, void> {
    checkOptions('entries', options);
    yield* listEntries<Value, K>(this.#session, options, this.#decodeKey);
  }

  /**
   * Publishes a pub/sub message to the subscribers of a channel on all nodes, and returns the number of subscribers that received it.
   * Strings and bytes are sent unchanged, anything else as JSON.
   */
  async publish(
    channel: Key,
    message: unknown,
    options: Pick<RequestOptions, 'signal' | 'timeoutMs'> = {},
  ): Promise<number> {
    checkOptions('publish', options);
    return await publishMessage(this.#session, channel, message, options);
  }

  /**
   * Subscribes to pub/sub channels, and calls `listener` for each message published from now on. Delivery is at most
   * once, and in order per publisher. The subscription moves to another node if its node fails.
   */
  async subscribe(
    channels: Key | readonly Key[],
    listener: (message: Message) => void,
    options: SubscribeOptions = {},
  ): Promise<DisposableSubscription> {
    checkOptions('subscribe', options);
    return await openSubscription(this.#session, channels, listener, options);
  }

  #request(request: KeyRequest): Promise<ClientResponse> {
    return sendKeyRequest(this.#session, request);
  }
}

const builtIn = Object.getOwnPropertyDescriptors(Client.prototype);
