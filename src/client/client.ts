/**
 * The client for applications: `import { connect } from 'mini-dynamo'`.
 *
 *   const db = connect(['http://127.0.0.1:9001', 'http://127.0.0.1:9002']);
 *   await db.put('cart/1', { apples: 1 }, { ttlMs: 60_000 });
 *   const cart = await db.get<Cart>('cart/1');   // { value, version } or undefined
 *   await db.merge<string[]>('tags/1', unionOfSets);   // for keys that keep siblings
 *
 * It needs `fetch` and nothing else, so it runs in Node, Deno, Bun, at the edge and in a browser. Any node takes any
 * request: when one does not answer the next is asked (`failover.ts`). A write whose fate is unknown is thrown as a
 * `StoreError` with the `outcome` `unknown`, and the application decides: a silent repetition could overwrite what
 * another client wrote in between.
 */

import { ChangedKeys } from './changed-keys.ts';
import { ExactNumbers } from './exact-numbers.ts';
import { foundIn, isMissing, versionOf, type Found, type Key, type Sum } from './found.ts';
import { Failover, type Sent } from './failover.ts';
import { workUnderLock, type Held, type LockKey, type LockOptions } from './lock.ts';
import { pathOf } from './key-path.ts';
import { conditionsOf, sendForKey, type KeyRequest } from './key-request.ts';
import { eachOnItsOwn, type OutcomeOf } from './many.ts';
import { onceIn, untilKnown } from './once.ts';
import {
  checkOptions,
  type AddOptions,
  type CommandOptions,
  type ConnectOptions,
  type DeleteOptions,
  type LimitOptions,
  type MergeOptions,
  type OnceOptions,
  type ReadOptions,
  type RequestOptions,
  type TransactOptions,
  type UpdateOptions,
  type WatchOptions,
  type WriteOptions,
} from './options.ts';
import { countUse, type LimitCounter, type Limited } from './rate-limit.ts';
import { runCommand, splitOptions, type CommandArgument, type CommandReply } from './redis-command.ts';
import {
  decodeToReplace,
  encodeOver,
  longestLived,
  storedValueOf,
  ttlOf,
  type NewValue,
} from './replaced-value.ts';
import { isolatesRequests } from './runtime.ts';
import { redirected, StoreError } from './store-error.ts';
import { openSubscription, type Message, type SubscribeOptions, type Subscription } from './subscription.ts';
import {
  bytesOfBase64,
  failureAfterNothing,
  isStoredAs,
  storedSiblingsOf,
  writtenAtMsOf,
} from './stored-siblings.ts';
import {
  OpenTransaction,
  type NewValues,
  type ReadKey,
  type Transaction,
  type ValuesOrNone,
} from './transaction.ts';
import { untilUndisturbed } from './undisturbed.ts';
import type { Watched } from './watch-request.ts';
import { statesOf, type WatchTools } from './watching.ts';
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
  LimitOptions,
  MergeOptions,
  OnceOptions,
  ReadOptions,
  RequestOptions,
  TransactOptions,
  UpdateOptions,
  WatchOptions,
  WriteOptions,
} from './options.ts';
export type { Found, Key, Sum } from './found.ts';
export type { Limited } from './rate-limit.ts';
export type { CommandArgument, CommandReply } from './redis-command.ts';
export type { Held, LockOptions } from './lock.ts';
export type { NewValues, SetOptions, Transaction, ValuesOrNone } from './transaction.ts';
export type { Message, SubscribeOptions, Subscription } from './subscription.ts';
export type { Storable } from './value-encoding.ts';

/** The outcome for one key of `getMany`: `result` is what `get` answers. */
export type ReadOutcome<Value> = OutcomeOf<Key, Found<Value> | undefined>;
/** The outcome for one key of `putMany`: `result` is what `put` answers. */
export type WriteOutcome = OutcomeOf<Key, Written>;

export interface Siblings<Value> {
  /** Oldest first; empty for a key without a value. */
  readonly siblings: readonly Sibling<Value>[];
  /** Pass it to a write that replaces all of them. */
  readonly context: string;
}

export interface Sibling<Value> {
  readonly value: Value;
  readonly version: string;
  /** Milliseconds since 1970, by the clock of the node that took the write. */
  readonly writtenAtMs: number;
}

/** A client that repeats a call for longer has forgotten it. */
const onceTtlMs = 24 * 60 * 60 * 1_000;

export interface Written {
  readonly version: string;
  /** Replicas that had the write on disk when the answer left; the others get it all the same. */
  readonly acknowledged: number;
  /** The context of a key that keeps siblings; pass it to the next write that is to replace this one. */
  readonly context?: string;
}

/**
 * A client of the cluster that these nodes belong to. One node is enough, but with more a dead one goes
 * unnoticed.
 */
export function connect(nodes: string | readonly string[], options: ConnectOptions = {}): Client {
  return new Client([nodes].flat(), options);
}

export class Client {
  readonly #failover: Failover;
  readonly #changed: ChangedKeys;

  constructor(nodes: readonly string[], options: ConnectOptions) {
    checkOptions('connect', options);
    this.#failover = new Failover(nodes, options);
    this.#changed = new ChangedKeys(this.#failover);
  }

  /**
   * The value of a key; undefined when enough replicas say that there is none. Throws `SIBLINGS` for a key that has
   * several.
   */
  get(key: Key, options: ReadOptions & { readonly as: 'text' }): Promise<Found<string> | undefined>;
  get(key: Key, options: ReadOptions & { readonly as: 'bytes' }): Promise<Found<Uint8Array> | undefined>;
  get<Value = unknown>(key: Key, options?: ReadOptions): Promise<Found<Value> | undefined>;
  async get(key: Key, options: ReadOptions = {}): Promise<Found<unknown> | undefined> {
    checkOptions('get', options);
    const { r, as } = options;
    return foundIn(await this.#ask({ method: 'GET', key, options, query: { r } }), as);
  }

  /**
   * Yields the answer of `get` at once, and again whenever it changes, until the loop is left or the signal fires. It
   * looks at most every `everyMs`, so of quick changes only the last one comes. Once it has begun, it goes on while
   * nodes fail.
   */
  async *watch<Value = unknown>(
    key: Key,
    options: WatchOptions = {},
  ): AsyncGenerator<Found<Value> | undefined, void> {
    checkOptions('watch', options);
    for await (const { result, error } of this.#watched<Value>({ keys: [key] }, options)) {
      if (error !== undefined) throw error;
      yield result;
    }
  }

  /**
   * Watches many keys, or all that begin with `prefix`: gives the state of each as `getMany` does, and each change. Any number of
   * watches share one connection.
   */
  async *watchMany<Value = unknown>(
    keys: Iterable<Key> | { readonly prefix: string },
    options: WatchOptions = {},
  ): AsyncGenerator<ReadOutcome<Value>, void> {
    checkOptions('watchMany', options);
    yield* this.#watched<Value>('prefix' in keys ? keys : { keys: [...keys] }, options);
  }

  async *#watched<Value>(watched: Watched, options: WatchOptions): AsyncGenerator<ReadOutcome<Value>, void> {
    const { r, as, signal, everyMs = 1_000 } = options;
    if (!(everyMs >= 1)) throw new RangeError('everyMs must be a time of 1 ms or more');
    const tools: WatchTools = {
      failover: this.#failover,
      changed: isolatesRequests ? new ChangedKeys(this.#failover) : this.#changed,
      look: (key, known) => {
        const headers: Record<string, string> = known === undefined ? {} : { 'If-None-Match': known };
        return this.#ask({ method: 'GET', key, options, headers, query: { r } });
      },
      list: (prefix) => this.keys({ prefix, ...(signal === undefined ? {} : { signal }) }),
    };
    try {
      for await (const { key, result: answer, error } of statesOf(tools, watched, { everyMs, signal })) {
        yield error === undefined ? readOutcomeOf<Value>(key, answer, as) : { key, error };
      }
    } catch (error) {
      if (signal?.aborted !== true) throw error;
    }
  }

  /** All values of a key that keeps siblings, for a write or delete that replaces them by their `context`. */
  async siblings<Value = unknown>(key: Key, options: ReadOptions = {}): Promise<Siblings<Value>> {
    checkOptions('siblings', options);
    const { r, as } = options;
    const stored = storedSiblingsOf(await this.#ask({ method: 'GET', key, options, query: { r } }));
    const siblings = stored.siblings.map((sibling) => {
      const { version } = sibling;
      return {
        value: decodeValue(sibling, as) as Value,
        version,
        writtenAtMs: writtenAtMsOf(version),
      };
    });
    return { siblings, context: stored.context };
  }

  /** Whether a key has a value. */
  async has(key: Key, options: ReadOptions = {}): Promise<boolean> {
    checkOptions('has', options);
    // Any value is known, so only a refusal has a body, which says more than its status.
    const headers = { 'If-None-Match': '*' };
    const answer = await this.#ask({ method: 'GET', key, options, headers, query: { r: options.r } });
    return answer.status !== 404;
  }

  /** Stores text, bytes, or anything else as JSON. */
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
      ...conditionsOf(options),
      ...(options.ifAbsent === true ? { 'If-None-Match': '*' } : {}),
    };
    const query = { w: options.w, regions: options.regions, ttl: ttlOf(ttlMs), expires_at: expiresAtMs };
    return writtenOf(await this.#ask({ method: 'PUT', key, options, headers, body, query }));
  }

  /**
   * Reads many keys, some at a time, and answers in their order. Each has an outcome of its own, a `result` or an
   * `error`, and the whole time of a call.
   */
  async getMany<Value = unknown>(
    keys: Iterable<Key>,
    options: ReadOptions = {},
  ): Promise<ReadOutcome<Value>[]> {
    checkOptions('getMany', options);
    const items = Array.from(keys, (key) => ({ key }));
    return await eachOnItsOwn(items, ({ key }) => this.get<Value>(key, options));
  }

  /**
   * Writes many keys, some at a time, and answers like `getMany`. Each write stands alone: some may fail while others
   * are stored. Throws a `TypeError` before it writes if a key is there twice.
   */
  async putMany(
    entries: Iterable<readonly [key: Key, value: unknown]>,
    options: Omit<WriteOptions, 'after' | 'context' | 'ifVersion'> = {},
  ): Promise<WriteOutcome[]> {
    checkOptions('putMany', options);
    const items = Array.from(entries, ([key, value]) => ({ key, value }));
    const paths = new Set(items.map(({ key }) => pathOf(key)));
    if (paths.size < items.length)
      throw new TypeError('putMany has a key twice, and only one value can stay');
    return await eachOnItsOwn(items, ({ key, value }) => this.put(key, value, options));
  }

  /** Deletes a key; also one that never was. */
  async delete(key: Key, options: DeleteOptions = {}): Promise<Written> {
    checkOptions('delete', options);
    return await this.#delete(key, options);
  }

  async #delete(key: Key, options: DeleteOptions): Promise<Written> {
    const headers = conditionsOf(options);
    return writtenOf(
      await this.#ask({
        method: 'DELETE',
        key,
        options,
        headers,
        query: { w: options.w, regions: options.regions },
      }),
    );
  }

  /**
   * Adds to a whole number of 64 bits, and answers what it is then; a missing key counts as 0. Pass a
   * `bigint` where the number may exceed 2^53.
   */
  add(key: Key, by?: number, options?: AddOptions): Promise<Sum<number>>;
  add(key: Key, by: bigint, options?: AddOptions): Promise<Sum<bigint>>;
  async add(key: Key, by: number | bigint = 1, options: AddOptions = {}): Promise<Sum<number | bigint>> {
    checkOptions('add', options);
    const query = { add: by, least: options.least, ttl: ttlOf(options.ttlMs) };
    const answer = await this.#ask({ method: 'POST', key, options, query });
    const text = new TextDecoder().decode(answer.body);
    const value = typeof by === 'bigint' ? BigInt(text) : Number(text);
    // Nothing was written for this answer.
    const isRead = !answer.headers.has('x-replicas-answered');
    return { value, ...versionOf(answer), ...(isRead ? { mayBeLater: true } : {}) };
  }

  /**
   * Replaces a value by what `change` makes of it, and answers the new one. If another client is quicker `change` runs
   * again, on the value that is there then. Where hundreds change one key at once, use `add`, or a script of a Redis
   * client.
   */
  async update<Value = unknown>(
    key: Key,
    change: (value: Value | undefined) => Storable<Value> | Promise<Storable<Value>>,
    options: UpdateOptions = {},
  ): Promise<Found<Value>> {
    checkOptions('update', options);
    return await untilUndisturbed(this.#failover, [key], options, async (inTime) => {
      const found = await this.#readToReplace(key, inTime());
      const numbers = new ExactNumbers();
      const former = found && decodeToReplace(found.stored, options.as, numbers);
      const value: Value = await change(former as Value | undefined);
      const written = encodeOver(value, found?.stored, options, { numbers });
      const condition = found === undefined ? { ifAbsent: true } : { ifVersion: found.version };
      return async () => {
        const { version } = await this.#write(key, written, { ...condition, ...inTime() });
        return { value, version };
      };
    });
  }

  /**
   * Replaces the values of several keys in one step, and answers the new ones. `change` gets the values in the order of
   * the keys, and returns them so; `undefined` stands for no value. It runs again if another client is quicker.
   */
  async updateTogether<Values extends readonly unknown[] = unknown[]>(
    keys: { readonly [Index in keyof Values]: Key },
    change: (values: ValuesOrNone<Values>) => NewValues<Values> | Promise<NewValues<Values>>,
    options: Omit<UpdateOptions, 'contentType'> = {},
  ): Promise<ValuesOrNone<Values>> {
    checkOptions('updateTogether', options);
    const { ttlMs, ...others } = options;
    const names = Array.from<Key>(keys);
    if (new Set(names.map(pathOf)).size < names.length) throw new TypeError('updateTogether has a key twice');
    return await this.transact(
      names,
      async (transaction) => {
        const found = names.map((key) => transaction.get(key));
        const values = await change(found as unknown as ValuesOrNone<Values>);
        if (values.length !== names.length)
          throw new TypeError(`there are ${names.length} keys, and ${values.length} new values`);
        for (const [index, key] of names.entries()) {
          if (values[index] === undefined) transaction.delete(key);
          else transaction.set(key, values[index], { ttlMs });
        }
        return values;
      },
      others,
    );
  }

  /**
   * Changes several keys in one step, and answers what `change` returns. It reads and sets the keys in the transaction
   * that it is given, and runs again if another client is quicker. An error that it throws leaves all keys as they
   * were.
   */
  async transact<Result>(
    keys: Iterable<Key>,
    change: (transaction: Transaction) => Result | Promise<Result>,
    options: TransactOptions = {},
  ): Promise<Result> {
    checkOptions('transact', options);
    return await this.#transact(keys, change, options);
  }

  async #transact<Result>(
    keys: Iterable<Key>,
    change: (transaction: OpenTransaction) => Result | Promise<Result>,
    options: TransactOptions,
  ): Promise<Result> {
    const names = [...new Map(Array.from(keys, (key) => [pathOf(key), key])).values()];
    return await untilUndisturbed(this.#failover, names, options, async (inTime) => {
      // Each may be of another moment: the change is made only if all are still there.
      const read = names.map(async (key) => ({ key, found: await this.#readToReplace(key, inTime()) }));
      const transaction = new OpenTransaction(await Promise.all(read), options.as);
      const result = await change(transaction);
      return async () => {
        if (transaction.isSettled) return result;
        const { text: body, isRepeatable } = transaction;
        const headers = { 'Content-Type': 'application/json' };
        const request = { method: 'POST', path: '/keys', key: names[0], headers, body, isRepeatable };
        const { status } = await this.#failover.send({ ...request, ...inTime() });
        if (status !== 204) throw redirected(status);
        return result;
      };
    });
  }

  /**
   * Makes a change like `transact`, but only once, however often it is sent: `id` is a key that keeps the result in the
   * same step, and a repetition answers that. A call without changes keeps no result. Rejects if `id` is a key with data.
   */
  async once<Result>(
    id: Key,
    keys: Iterable<Key>,
    change: (transaction: Transaction) => Result | Promise<Result>,
    options: OnceOptions = {},
  ): Promise<Result> {
    checkOptions('once', options);
    const { ttlMs = onceTtlMs, ...others } = options;
    const names = [id, ...keys];
    return await untilKnown(this.#failover, options, (leftMs) =>
      this.#transact(names, (open) => onceIn(open, { id, ttlMs }, change), { ...others, timeoutMs: leftMs }),
    );
  }

  async #readToReplace(key: Key, options: RequestOptions): Promise<ReadKey['found']> {
    const answer = await this.#ask({ method: 'GET', key, options, query: {} });
    return isMissing(answer)
      ? undefined
      : { stored: storedValueOf(answer), version: versionOf(answer).version };
  }

  /**
   * Runs `work` while no other client has the lock of this key, and settles as it does. The lock is renewed meanwhile,
   * and released at the end. Rejects with the code `LOCKED` if another keeps it for too long.
   */
  async lock<Result>(
    key: Key,
    work: (held: Held) => Result | Promise<Result>,
    options: LockOptions = {},
  ): Promise<Result> {
    checkOptions('lock', options);
    return await workUnderLock({ key: this.#lockKey(key), failover: this.#failover }, work, options);
  }

  /** Like `lock`, but without waiting: undefined if another has the lock. */
  async tryLock<Result>(
    key: Key,
    work: (held: Held) => Result | Promise<Result>,
    options: Omit<LockOptions, 'waitMs'> = {},
  ): Promise<{ readonly result: Result } | undefined> {
    checkOptions('tryLock', options);
    let isHeld = false;
    const begin = (held: Held): Result | Promise<Result> => {
      isHeld = true;
      return work(held);
    };
    try {
      return { result: await this.lock(key, begin, { ...options, waitMs: 0 }) };
    } catch (error) {
      // The work itself may need another lock.
      if (!isHeld && error instanceof StoreError && error.code === 'LOCKED') return undefined;
      throw error;
    }
  }

  /**
   * Counts a use of something, such as a request of one visitor, and tells whether it is within the limit: at most `count`
   * in `perMs` milliseconds from the first one. What is refused is not counted.
   */
  async limit(key: Key, options: LimitOptions): Promise<Limited> {
    checkOptions('limit', options);
    const { count, perMs, signal, timeoutMs } = options;
    const deadline = this.#failover.deadlineAfter(timeoutMs);
    const inTime = (): RequestOptions => ({
      timeoutMs: Math.max(1, this.#failover.remainingMs(deadline)),
      ...(signal === undefined ? {} : { signal }),
    });
    const counter: LimitCounter = {
      decrement: async (least, ttlMs) => (await this.add(key, -1, { ...inTime(), least, ttlMs })).value,
      read: () => this.get(key, { ...inTime(), as: 'text' }),
      expireAt: ({ value: body, version: ifVersion }, expiresAtMs) =>
        this.#write(key, { body, contentType: 'application/json', expiresAtMs }, { ...inTime(), ifVersion }),
      remove: ({ version: ifVersion }) => this.#delete(key, { ...inTime(), ifVersion }),
    };
    return await countUse(counter, this.#failover, { count, perMs });
  }

  /**
   * Runs a Redis command, such as `command('ZINCRBY', 'board', 1, 'ada')`, and answers its reply. Options come last. An
   * error reply rejects with a `StoreError` that has its first word as `code`.
   */
  command<Reply = CommandReply>(name: string, ...words: readonly CommandArgument[]): Promise<Reply>;
  command<Reply = CommandReply>(
    name: string,
    ...words: readonly [...CommandArgument[], CommandOptions]
  ): Promise<Reply>;
  async command(name: string, ...words: readonly unknown[]): Promise<CommandReply> {
    const [command, options] = splitOptions([name, ...words]);
    checkOptions('command', options);
    return await runCommand(this.#failover, command, options);
  }

  #lockKey(key: Key): LockKey {
    return {
      read: async (patience) => {
        const found = await this.get(key, { ...patience, as: 'bytes' });
        return found && { name: new TextDecoder().decode(found.value), version: found.version };
      },
      write: async (name, { over, ttlMs, ...patience }) => {
        const condition = over === undefined ? { 'If-None-Match': '*' } : { 'If-Match': `"${over}"` };
        const headers = { 'Content-Type': 'text/plain; charset=utf-8', ...condition };
        const answer = await this.#ask({
          method: 'PUT',
          key,
          options: patience,
          headers,
          body: name,
          query: { ttl: ttlMs },
          isRepeatable: true,
        });
        return versionOf(answer).version;
      },
      remove: (version, patience) => this.delete(key, { ...patience, ifVersion: version }),
    };
  }

  /**
   * Merges the values of a key with siblings into one, and answers it. It replaces just the values that `merge` was
   * given, oldest first: what others write at the same time stays beside it, for the next merge. So clients never wait
   * for each other, and `merge` runs once. It gets an empty list for a key without a value, and deletes by `undefined`.
   * A lone value that stays the same is left alone.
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
    const deadline = this.#failover.deadlineAfter(options.timeoutMs);
    const answer = await this.#ask({ method: 'GET', key, options, query: { r } });
    const { siblings, context } = storedSiblingsOf(answer);
    const numbers = new ExactNumbers();
    const value = await merge(siblings.map((sibling) => decodeToReplace(sibling, as, numbers) as Value));
    const write = { ...options, context, timeoutMs: Math.max(1, this.#failover.remainingMs(deadline)) };
    if (value === undefined) {
      if (siblings.length > 0) await this.#delete(key, write);
      return undefined;
    }
    const [only, ...more] = siblings;
    const isAsked = ttlMs !== undefined || contentType !== undefined;
    const written = encodeOver(value, longestLived(siblings), options, {
      numbers,
      isOneOfSeveral: more.length > 0,
    });
    if (only !== undefined && more.length === 0 && !isAsked && isStoredAs(written, only)) {
      return { value, version: only.version, context };
    }
    try {
      const { acknowledged: _, ...version } = await this.#write(key, written, write);
      return { value, ...version };
    } catch (error) {
      // The values that were read have expired since.
      const isOver = error instanceof StoreError && error.outcome === 'conflict';
      if (isOver && this.#failover.remainingMs(deadline) > 0) return await this.merge(key, merge, options);
      if (only !== undefined) throw error;
      const probe = {
        method: 'GET',
        key,
        options: write,
        headers: { 'X-Causal-Context': '' },
        query: {},
      } as const;
      throw await failureAfterNothing(error, () => this.#ask(probe));
    }
  }

  /**
   * All keys, or those that begin with `prefix`, in no useful order. A key that is there throughout comes
   * once; what is written or deleted meanwhile may come or not. Keys that are no text come as bytes.
   */
  async *keys(options: RequestOptions & { readonly prefix?: Key } = {}): AsyncGenerator<Key, void> {
    checkOptions('keys', options);
    const { prefix, signal, timeoutMs } = options;
    const narrowed = prefix === undefined ? '' : `prefix=${pathOf(prefix)}`;
    let cursor: string | null = '0000000000000000';
    while (cursor !== null) {
      const path = `/keys?cursor=${cursor}&${narrowed}`;
      const answer = await this.#failover.send({ method: 'GET', path, signal, timeoutMs });
      const page = decodeValue(answer, 'json') as KeysPage;
      for (const { key, key_base64: encoded = '' } of page.keys) yield key ?? bytesOfBase64(encoded);
      cursor = page.cursor;
    }
  }

  /**
   * Sends a message to all who subscribe to a channel, at any node, and answers how many it reached. Text and bytes go
   * as they are, and anything else as JSON.
   */
  async publish(
    channel: Key,
    message: unknown,
    options: Pick<RequestOptions, 'signal' | 'timeoutMs'> = {},
  ): Promise<number> {
    checkOptions('publish', options);
    const { signal, timeoutMs } = options;
    const path = `/messages?channel=${pathOf(channel)}`;
    const { body } = encodeValue(message);
    const answer = await this.#failover.send({ method: 'POST', path, body, signal, timeoutMs });
    return (decodeValue(answer, 'json') as { readonly delivered: number }).delivered;
  }

  /**
   * Calls `listener` for each message of these channels that is published from now on, at most once and in the order of
   * its publisher. Goes on at another node when one fails.
   */
  async subscribe(
    channels: Key | readonly Key[],
    listener: (message: Message) => void,
    options: SubscribeOptions = {},
  ): Promise<Subscription> {
    checkOptions('subscribe', options);
    const names = typeof channels === 'string' || channels instanceof Uint8Array ? [channels] : channels;
    const wanted = [
      ...names.map((name) => `channel=${pathOf(name)}`),
      ...(options.patterns ?? []).map((pattern) => `pattern=${pathOf(pattern)}`),
    ];
    return await openSubscription(this.#failover, `/messages?${wanted.join('&')}`, listener, options);
  }

  #ask(request: KeyRequest): Promise<Sent> {
    return sendForKey(this.#failover, request);
  }
}

/** A value that can't be decoded is the error of its key alone. */
function readOutcomeOf<Value>(key: Key, answer: Sent, as: ReadOptions['as']): ReadOutcome<Value> {
  try {
    return { key, result: foundIn(answer, as) as Found<Value> | undefined };
  } catch (error) {
    if (error instanceof StoreError) return { key, error };
    throw error;
  }
}

/** An answer to `GET /keys`. */
interface KeysPage {
  readonly keys: readonly { readonly key?: string; readonly key_base64?: string }[];
  readonly cursor: string | null;
}

function writtenOf(answer: Sent): Written {
  const acknowledged = Number(answer.headers.get('x-replicas-answered') ?? 0);
  return { ...versionOf(answer), acknowledged };
}
