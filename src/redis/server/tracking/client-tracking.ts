/**
 * Client-side caching (`CLIENT TRACKING`): sends invalidations to clients whose cached values are stale.
 *
 * This node remembers which client has read which key, and is notified of every write in the cluster. Tracking of a key starts before the
 * key is read, so that no later write is missed. If notifications from another node may have been lost, clients are told to flush their
 * whole cache. As in Redis, a client gets one invalidation for a key, and no more until it reads the key again.
 */

import { appendAll } from '../../../core/append.ts';
import { keyBytes, keyToString } from '../../../core/record/key-bytes.ts';
import type { KeyChangeListener } from '../../../node/pubsub/key-notifications.ts';
import type { NodeApi } from '../../../node/node-api.ts';
import { InternalChannel } from '../../../node/pubsub/internal-channel.ts';
import type { Users } from '../../../serving/access/users.ts';
import { nextFieldExpiryMs } from '../../../values/field-expiry.ts';
import { databases, toKeyName } from '../../command/database.ts';
import { replaceEmptyKey } from '../../engine/empty-key.ts';
import type { ExpiryTracker } from '../pubsub/expiry-tracker.ts';
import { KeyDeadlines } from '../pubsub/key-deadlines.ts';
import {
  arrayReply,
  integerReply,
  nullReply,
  textReply,
  type ProtocolVersion,
  type Reply,
} from '../../protocol/reply.ts';

/** The connection of a client. */
export interface TrackedClient {
  readonly id: number;
  readonly protocol: ProtocolVersion;
  readonly subscriptions: { readonly total: number };
  push(reply: Reply): void;
  toStoredKey(key: Uint8Array): Uint8Array;
  resolveUser(users: Users): { mayRead(key: Uint8Array): boolean } | undefined;
}

export interface TrackingSettings {
  /**
   * Which keys are tracked. `read`: all keys that the client reads. `optin`: only keys read right after `CLIENT CACHING YES`. `optout`: all
   * keys read, except right after `CLIENT CACHING NO`. `bcast`: all keys with the given prefixes.
   */
  readonly mode: 'read' | 'optin' | 'optout' | 'bcast';
  readonly prefixes: readonly Buffer[];
  /** Suppresses invalidations for the client's own writes (`NOLOOP`). */
  readonly isNoLoop: boolean;
  /** The id of the connection that receives the invalidations, on any node; 0 for the client's own connection. */
  readonly redirect: number;
}

interface TrackingState extends TrackingSettings {
  /** The setting of `CLIENT CACHING` for the next command. */
  caching: 'yes' | 'no' | undefined;
  isRedirectBroken: boolean;
  /** The commands queued since `MULTI`. */
  queuedCalls: TrackedCall[];
  /** With `NOLOOP`, the keys of the client's writes in flight. */
  readonly writesInFlight: string[];
  /** In `BCAST` mode, the key names to send in the next batched invalidation. */
  pendingNames: Buffer[];
}

interface TrackingContext {
  readonly node: NodeApi;
  readonly sessions: ReadonlySet<TrackedClient>;
  readonly access: { readonly users: Users | undefined };
  readonly expiryTracker: ExpiryTracker;
  readonly after: (delayMs: number, callback: () => void) => () => void;
}

/** A client command, with its key arguments. */
export interface TrackedCall {
  readonly name: string;
  readonly access: 'read' | 'write' | undefined;
  readonly keys: readonly Buffer[];
}

/** An invalidation that is redirected (`REDIRECT`) to a connection on another node. */
interface RedirectedInvalidation {
  readonly to: number;
  /** The key names as latin1 strings; null means all keys. */
  readonly names: readonly string[] | null;
}

const redirectChannel = new InternalChannel<RedirectedInvalidation>('redirected-keys');
/** The maximum number of tracked keys. When it is exceeded, the oldest key is invalidated, as with Redis' `tracking-table-max-keys`. */
const trackedKeysMax = 200_000;

export class ClientTracking implements KeyChangeListener {
  readonly #server: TrackingContext;
  readonly #clients = new Map<TrackedClient, TrackingState>();
  /**
   * The tracking table, oldest key first. For each stored key, it lists the clients that have read the key, and the key name that each
   * client used.
   */
  readonly #readers = new Map<string, Map<TrackedClient, string>>();
  /** For each key in the tracking table, the time at which the key or one of its hash fields expires. */
  readonly #expiries: KeyDeadlines;
  /** This node's subscription to change notifications; undefined if it is not subscribed. Resolves when the subscription is active. */
  #subscription: Promise<void> | undefined;

  /** The number of tracking clients. */
  size = 0;

  constructor(server: TrackingContext) {
    this.#server = server;
    this.#expiries = new KeyDeadlines({
      wallNow: () => server.node.wallNow(),
      after: (delayMs, callback) => server.after(delayMs, callback),
      onDue: (key) => this.#invalidate(key),
    });
    redirectChannel.subscribe(server.node.messages, ({ to, names }) => {
      const keys = names?.map((name) => Buffer.from(name, 'latin1'));
      return this.#deliverLocally(to, keys);
    });
  }

  /** Whether any client is in `BCAST` mode. */
  get isBroadcasting(): boolean {
    return [...this.#clients.values()].some(({ mode }) => mode === 'bcast');
  }

  getState(client: TrackedClient): Readonly<TrackingState> | undefined {
    return this.#clients.get(client);
  }

  async enable(client: TrackedClient, settings: TrackingSettings): Promise<void> {
    this.#clients.set(client, {
      ...settings,
      caching: undefined,
      isRedirectBroken: false,
      queuedCalls: [],
      writesInFlight: [],
      pendingNames: [],
    });
    this.size = this.#clients.size;
    if (settings.mode !== 'bcast') return;
    this.#server.expiryTracker.updateTracking();
    await this.#subscribe();
  }

  disable(client: TrackedClient): void {
    if (!this.#clients.delete(client)) return;
    this.size = this.#clients.size;
    this.#server.expiryTracker.updateTracking();
    for (const [key, readers] of this.#readers) {
      if (readers.delete(client) && readers.size === 0) this.#untrack(key);
    }
    if (this.size > 0) return;
    this.#server.node.messages.keyNotifications.end(this);
    this.#subscription = undefined;
  }

  setCaching(client: TrackedClient, caching: 'yes' | 'no'): void {
    const state = this.#clients.get(client);
    if (state !== undefined) state.caching = caching;
  }

  /** Records a call that is queued for `EXEC`. */
  recordQueued(client: TrackedClient, call: TrackedCall): void {
    this.#clients.get(client)?.queuedCalls.push(call);
  }

  /** Runs a client's command, and tracks the keys that it reads. */
  run(client: TrackedClient, call: TrackedCall, run: () => Reply | Promise<Reply>): Reply | Promise<Reply> {
    const state = this.#clients.get(client);
    if (state === undefined) return run();
    const { name } = call;
    const calls = name === 'exec' ? state.queuedCalls : [call];
    const { readKeys, writeKeys } = selectKeys(state, calls);
    // `CLIENT CACHING` applies to a whole transaction.
    if (!/^(?:client|multi)$/.test(name)) state.caching = undefined;
    if (/^(?:multi|exec|discard)$/.test(name)) state.queuedCalls = [];
    if (readKeys.length + writeKeys.length === 0) return run();
    return this.#runTracked(client, { readKeys, writeKeys }, run);
  }

  /** Runs a merge of a client's requests (pipeline/scheduler.ts). None of them directly follows `CLIENT CACHING`. */
  runMerge<Result>(
    client: TrackedClient,
    listCalls: () => readonly TrackedCall[],
    run: () => Promise<Result>,
  ): Promise<Result> {
    const state = this.#clients.get(client);
    return state === undefined ? run() : this.#runTracked(client, selectKeys(state, listCalls()), run);
  }

  async #runTracked<Result>(
    client: TrackedClient,
    { readKeys, writeKeys }: TrackedKeys,
    run: () => Result | Promise<Result>,
  ): Promise<Result> {
    const writesInFlight = this.#clients.get(client)?.writesInFlight ?? [];
    const storedWriteKeys = writeKeys.map((key) => toMapKey(client.toStoredKey(key)));
    if (readKeys.length > 0) await this.#subscribe();
    for (const key of readKeys) this.#trackRead(client, key);
    for (const key of storedWriteKeys) this.#readers.get(key)?.delete(client);
    appendAll(writesInFlight, storedWriteKeys);
    const startedAtMs = this.#server.node.wallNow();
    try {
      return await run();
    } finally {
      for (const key of storedWriteKeys) writesInFlight.splice(writesInFlight.indexOf(key), 1);
      for (const key of readKeys) void this.#scheduleExpiry(client.toStoredKey(key), startedAtMs);
    }
  }

  #trackRead(client: TrackedClient, key: Buffer): void {
    const storedKey = toMapKey(client.toStoredKey(key));
    const readers = this.#readers.get(storedKey) ?? new Map<TrackedClient, string>();
    // The key is a view into the request buffer. It is copied as a string, since a small `Buffer` would keep its whole 8 KiB pool alive.
    this.#readers.set(storedKey, readers.set(client, key.toString('latin1')));
    const [oldest = ''] = this.#readers.keys();
    if (this.#readers.size > trackedKeysMax) this.#invalidate(oldest);
  }

  /** Schedules invalidations for the key's expiry and, if it is a hash, for the first field expiry after `readAtMs`. */
  async #scheduleExpiry(key: Uint8Array, readAtMs: number): Promise<void> {
    const read = await this.#server.node.get({ key: replaceEmptyKey(key) });
    // The key may have expired since the client read it.
    const version =
      read.kind === 'found' ? read.version : read.kind === 'missing' ? read.fingerprint : undefined;
    const expiresAtMs = version?.expiresAtMs ?? 0;
    if (read.kind === 'unavailable') this.#invalidateAt(toMapKey(key), readAtMs);
    else if (expiresAtMs > readAtMs) this.#invalidateAt(toMapKey(key), expiresAtMs);
    const fieldExpiryMs = await nextFieldExpiryMs(this.#server.node, read, readAtMs);
    if (fieldExpiryMs !== 0) this.#invalidateAt(toMapKey(key), fieldExpiryMs);
  }

  #invalidateAt(key: string, atMs: number): void {
    if (this.#readers.has(key) && atMs < (this.#expiries.get(key) ?? Infinity)) this.#expiries.set(key, atMs);
  }

  async #subscribe(): Promise<void> {
    await (this.#subscription ??= this.#server.node.messages.keyNotifications.listen(this));
  }

  onChange(key: Uint8Array): void {
    this.#invalidate(toMapKey(key));
    for (const [client, state] of this.#clients) {
      if (state.mode !== 'bcast' || state.writesInFlight.includes(toMapKey(key))) continue;
      // As in Redis, a broadcast covers all databases.
      const name = databases
        .map((database) => toKeyName(database, key))
        .find((keyName) => keyName !== undefined);
      const matchesPrefix =
        state.prefixes.length === 0 || state.prefixes.some((prefix) => startsWith(name, prefix));
      if (name === undefined || !matchesPrefix) continue;
      if (!this.#mayRead(client, key)) continue;
      state.pendingNames.push(Buffer.from(name));
      if (state.pendingNames.length === 1) this.#server.after(0, () => this.#sendPending(client, state));
    }
  }

  onGap(): void {
    this.#readers.clear();
    this.#expiries.clear();
    const { users } = this.#server.access;
    for (const [client, state] of this.#clients) {
      if (users === undefined || client.resolveUser(users) !== undefined)
        this.#send(client, state, undefined);
    }
  }

  /** Whether the client may still read the key. Its permissions may have changed since it last read the key. */
  #mayRead(client: TrackedClient, key: Uint8Array): boolean {
    const { users } = this.#server.access;
    return users === undefined || client.resolveUser(users)?.mayRead(key) === true;
  }

  #untrack(key: string): void {
    this.#readers.delete(key);
    this.#expiries.delete(key);
  }

  #invalidate(key: string): void {
    const readers = this.#readers.get(key);
    this.#untrack(key);
    for (const [client, name] of readers ?? []) {
      const state = this.#clients.get(client);
      const shouldNotify = state !== undefined && this.#mayRead(client, Buffer.from(key, 'latin1'));
      if (shouldNotify) this.#send(client, state, [Buffer.from(name, 'latin1')]);
    }
  }

  #sendPending(client: TrackedClient, state: TrackingState): void {
    const names = state.pendingNames;
    state.pendingNames = [];
    if (this.#clients.get(client) === state) this.#send(client, state, names);
  }

  /** Sends an invalidation for `names`, or for all keys if undefined. */
  #send(client: TrackedClient, state: TrackingState, names: readonly Buffer[] | undefined): void {
    const { redirect } = state;
    if (redirect === 0) {
      if (client.protocol === 3) client.push(invalidationReply(names));
      return;
    }
    if (this.#deliverLocally(redirect, names)) return;
    const delivery = redirectChannel.publish(this.#server.node.messages, {
      to: redirect,
      names: names?.map((name) => name.toString('latin1')) ?? null,
    });
    void delivery.then((receiverCount) => {
      if (receiverCount > 0) return;
      state.isRedirectBroken = true;
      const items = [textReply('tracking-redir-broken'), integerReply(redirect)];
      if (client.protocol === 3) client.push({ kind: 'push', items });
    });
  }

  /** Delivers an invalidation to the connection with id `clientId`. Returns false if that connection is not on this node. */
  #deliverLocally(clientId: number, names: readonly Buffer[] | undefined): boolean {
    const target = [...this.#server.sessions].find(({ id }) => id === clientId);
    if (target?.protocol === 3) target.push(invalidationReply(names));
    // RESP2 has no push type, so the invalidation is sent as a pub/sub message, and only to a subscribed connection.
    else if (target !== undefined && target.subscriptions.total > 0) {
      const items = [textReply('message'), textReply('__redis__:invalidate'), keysReply(names)];
      target.push({ kind: 'push', items });
    }
    return target !== undefined;
  }
}

function invalidationReply(names: readonly Buffer[] | undefined): Reply {
  return { kind: 'push', items: [textReply('invalidate'), keysReply(names)] };
}

function keysReply(names: readonly Buffer[] | undefined): Reply {
  return names === undefined ? nullReply : arrayReply(names.map((value) => ({ kind: 'bulk', value })));
}

function toMapKey(key: Uint8Array): string {
  return keyToString(keyBytes(key));
}

function startsWith(bytes: Uint8Array | undefined, prefix: Uint8Array): boolean {
  return bytes !== undefined && Buffer.from(bytes.subarray(0, prefix.length)).equals(prefix);
}

interface TrackedKeys {
  readonly readKeys: readonly Buffer[];
  /** The keys whose invalidation `NOLOOP` suppresses. */
  readonly writeKeys: readonly Buffer[];
}

/** A key that the calls both write and read stays tracked, since the read may come last. */
function selectKeys({ mode, caching, isNoLoop }: TrackingState, calls: readonly TrackedCall[]): TrackedKeys {
  const shouldTrack =
    mode === 'read' || (mode === 'optin' && caching === 'yes') || (mode === 'optout' && caching !== 'no');
  const keysByAccess = (access: TrackedCall['access']): readonly Buffer[] =>
    calls.flatMap((call) => (call.access === access ? call.keys : []));
  const readKeys = shouldTrack ? keysByAccess('read') : [];
  if (!isNoLoop) return { readKeys, writeKeys: [] };
  const readNames = new Set(readKeys.map(toMapKey));
  return { readKeys, writeKeys: keysByAccess('write').filter((key) => !readNames.has(toMapKey(key))) };
}
