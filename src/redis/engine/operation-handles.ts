/**
 * One run (attempt) of an operation (`operation.ts`). The run holds a handle
 * for each key that it accesses. The changes to all keys take effect together.
 */

import { compareBytes, equalBytes } from '../../core/bytes/bytes.ts';
import { matchesGlob } from '../../core/keys/glob.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import type { HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import type { TimeBounds } from '../../core/clock/time-bounds.ts';
import type { ChannelMessage } from '../../protocol/pubsub-messages.ts';
import type { KeyMutation, UpdateInput } from '../../node/requests/api/update-request.ts';
import type { User } from '../../serving/access/users.ts';
import type { AccessMode } from '../../serving/operations/execute-operation.ts';
import { toBinaryText } from '../../values/text-codec.ts';
import { formatForError } from '../command/command-args.ts';
import { toStoredKey } from '../command/database.ts';
import {
  KeyHandle,
  type OperationKeyGroup,
  type KeyListing,
  type KeyQuery,
  type ReceiverQuery,
  type OperationContext,
} from '../command/key-handle.ts';
import type { DecodedValueCache } from '../command/decoded-value-cache.ts';
import { EmptyKeyHandle, replaceEmptyKey } from './empty-key.ts';
import { overheadBytes, type HeldMemory } from '../memory/held-memory.ts';
import type { OperationMeter } from '../memory/operation-meter.ts';
import type { FinishedTransaction } from '../../serving/recent/prefix-traffic.ts';
import type { ScriptProgress } from '../../serving/recent/traffic.ts';
import type { Script } from '../lua/scripts/script-cache.ts';
import { Outbox } from '../command/outbox.ts';
import { CommandError, crossSlotError, OperationAbortedError } from '../protocol/reply.ts';
import { ScriptAccesses } from './script-accesses.ts';
import { createSeededRandom } from './seeded-random.ts';
import type { DatabaseContext, Session } from '../server/session.ts';
import { findObservedRecord } from './transactions/missing-keys.ts';

/**
 * How the operation accesses the store. A `dry run` uses a plain read: its changes are discarded, and all
 * keys except the first appear to be missing.
 */
export type OperationMode = AccessMode | 'dry run';

/** Aborts a run when it accesses a key that has not been read from the store. The operation may restart with this key added. */
export class UndeclaredKeyError extends Error {
  readonly key: Buffer;

  constructor(key: Buffer) {
    super('the operation needs an undeclared key');
    this.key = Buffer.from(key);
  }
}

/** Aborts a run that needs a key listing (a page of `SCAN` results). The operation restarts once the listing has been read. */
export class MissingListingError extends Error {
  readonly query: KeyQuery | ReceiverQuery;

  constructor(query: KeyQuery | ReceiverQuery) {
    super('the operation needs a listing');
    this.query =
      'channel' in query
        ? { ...query, channel: Buffer.from(query.channel) }
        : { ...query, pattern: query.pattern && Buffer.from(query.pattern) };
  }
}

/** The map key under which `OperationState.listings` stores the result of a query. */
export function toQueryKey(query: KeyQuery | ReceiverQuery): string {
  if ('channel' in query) return `${query.isSharded ? 'shard' : 'channel'} ${toBinaryText(query.channel)}`;
  return `${query.cursor} ${query.count} ${query.pattern?.toString('latin1') ?? '*'}`;
}

/** The map key of the entry of `OperationState.listings` that answers every `ReceiverQuery`. */
export const allChannelsKey = 'all channels';

/** The state that all runs of an operation share. */
export interface OperationState {
  readonly runMode: OperationMode;
  /** Whether the work never modifies a value, so that it may share decoded values with other operations. */
  readonly sharesValues: boolean;
  /** Whether the operation is a merge of pipelined requests, which run singly if it is aborted or refused. */
  readonly isMerge: boolean;
  /** The keys that the operation declared up front. */
  readonly declaredKeys: readonly Buffer[];
  /** The view of the operation's database. */
  readonly server: DatabaseContext;
  /** The first key. `name` is its name in the database, and `key` includes the database prefix. */
  readonly name: Buffer;
  readonly key: Uint8Array;
  /** The clients on whose behalf the operation runs. Each of them needs permission for every key. */
  readonly sessions: readonly Session[];
  /** The random seed. All runs use the same seed, so that the reply matches the stored result. */
  readonly seed: number;
  /** The key listings that earlier runs requested. */
  readonly listings:
    | ReadonlyMap<string, KeyListing & { readonly countReceivers?: (query: ReceiverQuery) => number }>
    | undefined;
  /** See `OperationContext.held`. */
  readonly held: HeldMemory | undefined;
  /** The results of `TIME` so far. A rerun in the same millisecond repeats them, since a script may have named an undeclared key by one. */
  issuedTimes?: { readonly nowMs: number; readonly micros: number[] };
}

export interface HandleMutation extends KeyMutation {
  readonly handle: KeyHandle;
}

interface HandleEntry {
  /** The stored name of the key. */
  readonly storedKey: Uint8Array;
  readonly handle: KeyHandle;
}

export const noMutations: readonly HandleMutation[] = [];

const readOnlyModes: ReadonlySet<OperationMode> = new Set(['read', 'plain read', 'dry run', 'no key']);

export class OperationHandles implements OperationContext {
  readonly time: TimeBounds;
  readonly valueBytesMax: number;
  readonly treeThresholdBytes: number;
  readonly isMonitored: boolean;
  readonly isDryRun: boolean;
  readonly dropsEvents: boolean;
  readonly held: HeldMemory | undefined;
  readonly valueCache: DecodedValueCache | undefined;
  /** The handle of the first key. */
  readonly firstHandle: KeyHandle;
  /** The pub/sub messages to send; undefined until a command first uses `outbox`. */
  messages: Outbox | undefined;
  meter: OperationMeter | undefined = undefined;
  returnedMessages: ChannelMessage[] | undefined = undefined;
  onForbiddenCall: OperationContext['onForbiddenCall'] = undefined;
  eventCount = 0;
  isInLongCommand = false;
  grownHandles: Set<KeyHandle> | undefined = undefined;
  copiedHandles: Set<KeyHandle> | undefined = undefined;
  readonly #operation: OperationState;
  /** Whether the access path can handle several keys atomically. */
  readonly #isAtomic: boolean;
  readonly #getStored: UpdateInput;
  readonly #firstEntry: HandleEntry;
  /** The other handles, by stored key as text. Not allocated for a single-key operation. */
  #otherEntries: Map<string, HandleEntry> | undefined;
  /** The handles of the keys that a client watches as missing, including handles that the run does not keep. Undefined if no client does. */
  readonly #watchedEntries: HandleEntry[] | undefined;
  #random: (() => number) | undefined;
  #runningScript: ScriptAccesses | undefined;
  #multiKeyScripts: ScriptAccesses[] | undefined;
  #seedCount = 0;
  #timeCount = 0;

  /** Throws `CommandError` if the operation may not access its first key. */
  constructor(operation: OperationState, getStored: UpdateInput, time: TimeBounds) {
    const { server, runMode } = operation;
    this.#operation = operation;
    this.#isAtomic = runMode === 'update' || runMode === 'read';
    this.#getStored = getStored;
    this.time = time;
    this.valueBytesMax = server.valueBytesMax;
    this.treeThresholdBytes = server.node.treeThresholdBytes;
    this.isMonitored = server.monitors.size > 0;
    this.isDryRun = runMode === 'dry run';
    this.dropsEvents = !server.keyspaceEvents.isEnabled;
    this.held = operation.held;
    this.held?.reset();
    this.valueCache = operation.sharesValues ? server.valueCache : undefined;
    for (const { missingKeys } of operation.sessions)
      if (missingKeys !== undefined) this.#watchedEntries = [];
    this.#firstEntry = this.#createEntry(operation.key, operation.name, server.database.index);
    this.firstHandle = this.#firstEntry.handle;
    this.firstHandle.held = this.held;
  }

  get random(): () => number {
    return (this.#random ??= createSeededRandom(this.#operation.seed));
  }

  nextSeed(): number {
    // Step by the 32-bit golden ratio constant, which spreads the seeds evenly.
    return (this.#operation.seed + Math.imul(this.#seedCount++, 0x9e37_79b9)) | 0;
  }

  nextTimeMicros(): number {
    const operation = this.#operation;
    const { nowMs } = this.time;
    if (operation.issuedTimes?.nowMs !== nowMs) operation.issuedTimes = { nowMs, micros: [] };
    const { micros } = operation.issuedTimes;
    return (micros[this.#timeCount++] ??= operation.server.microsecondClock.next(nowMs, micros.at(-1)));
  }

  beginScript(firstHandle: KeyHandle, declaredKeys: readonly Buffer[]): void {
    if (this.#operation.runMode === 'update')
      this.#runningScript = new ScriptAccesses(firstHandle, declaredKeys);
  }

  validateScript(): void {
    this.#runningScript?.refusePhantoms();
  }

  endScript(): void {
    const script = this.#runningScript;
    if (script?.hasOtherKeys === true) (this.#multiKeyScripts ??= []).push(script);
    this.#runningScript = undefined;
  }

  /** A random one of the run's multi-key scripts, and their `count`; undefined if it had none. */
  sampleScript(): (Omit<FinishedTransaction, 'startedAtMs'> & { readonly count: number }) | undefined {
    const scripts = this.#multiKeyScripts;
    const script = scripts?.[this.#operation.seed % scripts.length];
    if (scripts === undefined || script === undefined) return undefined;
    const { database } = this.#operation.server;
    const reads = this.#entries.filter(({ handle }) => script.has(handle)).map(toRead);
    const listKeys = (): readonly Uint8Array[] => [
      ...script.declaredKeys.map((key) => toStoredKey(database, key)),
      ...reads.map(({ key }) => key),
    ];
    return { reads, listKeys, count: scripts.length };
  }

  recordLongScript({ sha, source, kind }: Script, progress: ScriptProgress, key: Buffer | undefined): void {
    const { history, database } = this.#operation.server;
    // The source of a function is generated, so it would tell an operator nothing.
    history.traffic.recordScript(sha, progress, {
      source: kind === 'function' ? undefined : source,
      key: key && toStoredKey(database, key),
    });
  }

  /** Collects pub/sub messages. Every client of the operation needs permission for the channel. */
  get outbox(): Outbox {
    const { server, sessions } = this.#operation;
    return (this.messages ??= new Outbox({
      server,
      node: server.node,
      mayUseChannel: (channel) => sessions.every((session) => session.mayUseChannel(channel)),
      operation: this,
    }));
  }

  get group(): OperationKeyGroup | undefined {
    const { server, isMerge } = this.#operation;
    // A script lists the group of its own first key, but the first key of a merge may be that of another member.
    if (isMerge) {
      const { name } = this.#runningScript?.firstHandle ?? this.firstHandle;
      if (server.node.groupOf(toStoredKey(server.database, name)) === undefined) return undefined;
      throw new OperationAbortedError(new CommandError('ERR a script that lists keys must run on its own'));
    }
    const name = this.#isAtomic ? server.node.groupOf(this.#firstEntry.storedKey) : undefined;
    return name && { server, name, keysAfter: (after, limit) => this.#keysAfter(after, limit) };
  }

  /** Returns the handle of the key `name` in `database`. Throws `CommandError` if the key can't be added to this operation. */
  forKey(name: Buffer, database: number, use?: 'once'): KeyHandle {
    const handle = this.#openHandle(name, database, use);
    this.#runningScript?.addKey(handle);
    return handle;
  }

  #openHandle(name: Buffer, database: number, use: 'once' | undefined): KeyHandle {
    const { server, runMode, declaredKeys } = this.#operation;
    // A handle cannot recognize the empty key as its own, because the handle of an operation without keys has an empty name too.
    if (name.length === 0 && declaredKeys[0]?.length === 0 && database === server.database.index)
      return this.firstHandle;
    if (runMode === 'dry run') return new KeyHandle(undefined, this, { name, database });
    // An operation that does not use Paxos can access only its declared keys. If it declared just one, `name` has not been read from the
    // store.
    if (!this.#isAtomic && declaredKeys.length < 2) throw new UndeclaredKeyError(name);
    const context = database === server.database.index ? server : server.databases.at(database);
    if (context === undefined) throw new CommandError('ERR DB index is out of range');
    const storedKey = replaceEmptyKey(toStoredKey(context.database, name));
    // Read-only handles need not be cached.
    if (runMode === 'plain read') return this.#createEntry(storedKey, name, database).handle;
    if (equalBytes(storedKey, this.#firstEntry.storedKey)) return this.firstHandle;
    const mapKey = toBinaryText(storedKey);
    const existing = this.#otherEntries?.get(mapKey);
    if (existing !== undefined) return existing.handle;
    const entry = this.#createEntry(storedKey, name, database);
    if (use === 'once' && runMode === 'read') return entry.handle;
    entry.handle.held = this.held;
    this.held?.charge(overheadBytes.openedKey + 2 * storedKey.length);
    (this.#otherEntries ??= new Map()).set(mapKey, entry);
    return entry.handle;
  }

  /** Throws `MissingListingError` if another node may have a subscriber, and has not been asked yet. */
  countRemoteReceivers(query: ReceiverQuery): number {
    const { listings, server } = this.#operation;
    const count = (listings?.get(allChannelsKey) ?? listings?.get(toQueryKey(query)))?.countReceivers?.(
      query,
    );
    if (count === undefined && server.node.messages.mayHaveRemoteReceivers(query.channel))
      throw new MissingListingError(query);
    return count ?? 0;
  }

  /** Returns a page of keys, adjusted for the operation's own changes. Throws `MissingListingError` if the page has not been fetched yet. */
  listKeys(query: KeyQuery): KeyListing {
    const { listings, server, runMode } = this.#operation;
    const listing = listings?.get(toQueryKey(query));
    if (listing === undefined) throw new MissingListingError(query);
    const { cursor, pattern } = query;
    this.#runningScript?.addListing(pattern);
    // The first page includes the keys that the operation itself has created.
    const createdEntries = (cursor === '0' && runMode !== 'no key' ? this.#entries : []).filter(
      ({ storedKey, handle: { name, database } }) =>
        database === server.database.index &&
        (pattern === undefined || matchesGlob(pattern, name)) &&
        this.#getStored(storedKey) === undefined &&
        this.#isVisibleToAll(storedKey),
    );
    const keysByName = new Map(
      [...listing.keys, ...createdEntries.map(({ handle }) => handle.name)].map((key) => [
        toBinaryText(key),
        key,
      ]),
    );
    const exists = (key: Uint8Array): boolean =>
      this.#findEntry(replaceEmptyKey(toStoredKey(server.database, key)))?.handle.exists ?? true;
    // The keys were listed on behalf of only one client of a batch.
    for (const { missingKeys } of this.#operation.sessions)
      if (missingKeys !== undefined)
        for (const key of listing.keys) missingKeys.markSeen(toStoredKey(server.database, key));
    return { keys: [...keysByName.values()].filter(exists), cursor: listing.cursor };
  }

  hasOpened(name: Buffer): boolean {
    return this.#findEntry(replaceEmptyKey(toStoredKey(this.#operation.server.database, name))) !== undefined;
  }

  #findEntry(storedKey: Uint8Array): HandleEntry | undefined {
    return equalBytes(storedKey, this.#firstEntry.storedKey)
      ? this.#firstEntry
      : this.#otherEntries?.get(toBinaryText(storedKey));
  }

  #createEntry(storedKey: Uint8Array, name: Buffer, database: number): HandleEntry {
    const { server, runMode } = this.#operation;
    if (this.#isAtomic && server.node.siblings.keys.has(keyBytes(storedKey)))
      throw new CommandError(
        `ERR "${formatForError(Buffer.from(storedKey), 128)}" keeps siblings (concurrent versions), so it cannot be updated or read atomically`,
      );
    const isEmptyKey = name.length === 0 && database === 0 && runMode !== 'no key';
    if (!server.access.isAuthDisabled && runMode !== 'no key')
      this.#checkAccess(isEmptyKey ? name : storedKey);
    const stored = this.#getStored(storedKey);
    const handle = isEmptyKey
      ? new EmptyKeyHandle(undefined, this)
      : new KeyHandle(stored, this, { name, database });
    const entry = { storedKey, handle };
    if (this.#watchedEntries !== undefined && this.#isWatchedAsMissing(storedKey))
      this.#watchedEntries.push(entry);
    return entry;
  }

  #isWatchedAsMissing(storedKey: Uint8Array): boolean {
    return this.#operation.sessions.some(({ missingKeys }) => missingKeys?.has(storedKey) === true);
  }

  /** Reports the watched keys that the run has seen exist. Call it only for the run that answers: a discarded one may have read stale copies. */
  reportSeenKeys(): void {
    if (this.#watchedEntries === undefined) return;
    for (const { storedKey, handle } of this.#watchedEntries) {
      if (handle.hasExisted)
        for (const { missingKeys } of this.#operation.sessions) missingKeys?.markSeen(storedKey);
    }
  }

  findModifiedTime(name: Buffer): HlcTime | undefined {
    const { database, node } = this.#operation.server;
    const recordKey = findObservedRecord(node, replaceEmptyKey(toStoredKey(database, name)));
    return recordKey && this.#getStored.writeTimesOf?.(recordKey)?.modified;
  }

  get #entries(): readonly HandleEntry[] {
    return this.#otherEntries === undefined
      ? [this.#firstEntry]
      : [this.#firstEntry, ...this.#otherEntries.values()];
  }

  /** The number of keys that the run holds handles for. */
  get keyCount(): number {
    return 1 + (this.#otherEntries?.size ?? 0);
  }

  /** The stored names of the keys that the run has accessed so far. */
  get storedKeys(): readonly Uint8Array[] {
    return this.#entries.map(({ storedKey }) => storedKey);
  }

  /** The values that the run started from; undefined if it has accessed only one key. */
  get transactionReads(): FinishedTransaction['reads'] | undefined {
    return this.#otherEntries && this.#entries.map(toRead);
  }

  /** The changes that the store must apply. Throws `CommandError` if a client may not write one of the keys. */
  get mutations(): readonly HandleMutation[] {
    if (readOnlyModes.has(this.#operation.runMode)) return noMutations;
    const firstHandle = this.#mutationOf(this.#firstEntry);
    const mutations = firstHandle === undefined ? [] : [firstHandle];
    if (this.#otherEntries === undefined) return mutations;
    for (const other of this.#otherEntries.values()) {
      const keyMutation = this.#mutationOf(other);
      if (keyMutation !== undefined) mutations.push(keyMutation);
    }
    return mutations;
  }

  #mutationOf({ storedKey: key, handle }: HandleEntry): HandleMutation | undefined {
    const { mutation } = handle;
    if (mutation.kind === 'keep') return undefined;
    if (!this.#operation.server.access.isAuthDisabled) this.#checkWrite(key);
    return { key, mutation, handle };
  }

  /** A page of the key group's keys, including the operation's changes so far. */
  #keysAfter(after: Uint8Array | undefined, limit: number): ReturnType<OperationKeyGroup['keysAfter']> {
    const getStored = this.#getStored;
    const storedKeys = getStored.keysAfter?.(after, limit) ?? [];
    const last = storedKeys.length < limit ? undefined : storedKeys.at(-1);
    const isInPage = (key: Uint8Array): boolean =>
      (after === undefined || compareBytes(key, after) > 0) &&
      (last === undefined || compareBytes(key, last) <= 0);
    const createdEntries = this.#entries.filter(
      ({ storedKey }) => isInPage(storedKey) && getStored(storedKey) === undefined,
    );
    // The stored keys include expired ones, which the operation may have created again.
    const liveKeys = storedKeys.filter((key) => getStored(key) !== undefined);
    const keys = [...liveKeys, ...createdEntries.map(({ storedKey }) => storedKey)]
      .filter((key) => this.#isVisibleToAll(key) && this.#findEntry(key)?.handle.exists !== false)
      .toSorted(compareBytes);
    for (const storedKey of keys) {
      if (this.#watchedEntries !== undefined && this.#isWatchedAsMissing(storedKey))
        this.#watchedEntries.push({ storedKey, handle: new KeyHandle(getStored(storedKey), this) });
    }
    return { keys, last };
  }

  /** Whether every client of the operation may see this key in a listing. */
  #isVisibleToAll(key: Uint8Array): boolean {
    return this.#operation.sessions.every((session) => session.isPermitted((user) => user.mayRead(key)));
  }

  #checkAccess(key: Uint8Array): void {
    const mayChange = !readOnlyModes.has(this.#operation.runMode);
    this.#checkPermission((user) => user.mayRead(key) || (mayChange && user.mayWrite(key)));
  }

  #checkWrite(key: Uint8Array): void {
    this.#checkPermission((user) => user.mayWrite(key));
  }

  /** Throws `CommandError` unless the user of every client passes `isAllowed`. */
  #checkPermission(isAllowed: (user: User) => boolean): void {
    const deniedSession = this.#operation.sessions.find((session) => !session.isPermitted(isAllowed));
    if (deniedSession === undefined) return;
    const reason = 'access to a key without permission';
    this.#operation.server.access.recordRefusal({
      user: deniedSession.user?.name,
      address: deniedSession.host,
      reason,
    });
    throw new CommandError('NOPERM No permissions to access a key');
  }
}

function toRead({ storedKey: key, handle }: HandleEntry): FinishedTransaction['reads'][number] {
  return { key, value: handle.stored };
}

/** Publishes the keyspace events of changes that have taken effect, in the order of their commands. */
export function emitEvents({ keyspaceEvents }: DatabaseContext, mutations: readonly HandleMutation[]): void {
  const raised = mutations.flatMap(({ handle }) => handle.events.map((event) => ({ handle, event })));
  raised.sort((left, right) => left.event.order - right.event.order);
  for (const { handle, event } of raised) keyspaceEvents.emit(handle.name, [event.name], handle.database);
}

/** The error for keys that can't be updated atomically together. */
export function crossGroupError(keys: readonly Uint8Array[]): CommandError {
  const [first, second] = [keys[0], keys.at(-1)].map((key) => formatForError(Buffer.from(key ?? []), 128));
  return crossSlotError(
    `"${first}" and "${second}" share no key group. Give them the same {tag}, and make sure that the "groups" ` +
      'setting includes "{}"',
  );
}
