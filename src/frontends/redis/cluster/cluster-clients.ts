/**
 * Decides which slots a reply covers. To list or count keys, a cluster-mode client queries every node and merges the replies, so each node
 * should answer for its share of the slots. Replies to all other clients cover all slots.
 *
 * A connection may declare its mode (`declared-mode.ts`). Otherwise the mode is guessed. A cluster-mode client fetches the slot map from
 * one node, which tells all other nodes. A client is identified by its host and its library. One of its connections gets the share if:
 *
 * - it has fetched the map itself, or has sent keys of several slots that all belong to this node; or
 * - it reports a library, is the client's only working connection to this node, and either was opened soon after a fetch, or lists keys at
 *   the same time as a connection that another node has recognised.
 *
 * In doubt, a node answers for all slots, since a duplicate harms less than an omission. A client is in doubt on all nodes once the map has
 * changed after a fetch, or once a connection has behaved like a standalone client's. A new fetch does not end the doubt, because another
 * process on that host may hold the old map. The doubt ends when the client has closed all its connections.
 *
 * The proxy from `init` leads all connections of a client to one node, so an undeclared connection through it always gets all slots.
 */

import { slotOf } from '../../../core/ring/partitioner.ts';
import type { NodeApi } from '../../../replica/node-api.ts';
import { InternalChannel } from '../../../replica/pubsub/internal-channel.ts';
import type { Database } from '../databases/database.ts';
import type { DeclaredMode } from './declared-mode.ts';
import {
  SlotMapTracker,
  type SlotMap,
  type SlotMapSources,
  type SlotMapSummary,
  type SlotShare,
} from './slot-map.ts';

/** The parts of a connection's session that this module needs. */
export interface Connection {
  /** When the client connected, in wall-clock milliseconds. */
  readonly connectedAtMs: number;
  readonly applicationId: string;
  readonly libraryName: string;
  readonly libraryVersion: string;
  readonly name: string;
  readonly declaredMode: DeclaredMode | undefined;
  readonly isForwarded: boolean;
  readonly isProxied: boolean;
  readonly server: { readonly database: Database };
}

interface Server extends SlotMapSources {
  readonly node: SlotMapSources['node'] & Pick<NodeApi, 'messages'>;
  readonly sessions: ReadonlySet<Connection>;
  readonly after: (delayMs: number, callback: () => void) => void;
  readonly wallNow: () => number;
}

/** A host and library that has fetched the map without declaring its mode. */
interface Client {
  /** The version of the map at the first fetch. */
  readonly version: number;
  /** This node's shares in the latest maps that the client has fetched. */
  shares: readonly SlotShare[];
  /** The wall-clock time of the latest fetch after which the client may open its connections. */
  startedAtMs: number;
  isInDoubt: boolean;
}

/** The evidence for whether a connection is in cluster mode. */
interface ModeSignals {
  hasFetchedMap: boolean;
  /** It was opened soon after a fetch, or has listed keys together with a recognised connection. */
  isExpected: boolean;
  hasListed: boolean;
  /** It has sent a key that no map of its client assigns to this node. */
  hasIgnoredMap: boolean;
  /** The slots of the first keys that it has sent. */
  readonly slots: Set<number>;
}

/** Announces the map that a client is about to receive. An empty `up` means that the client has disconnected. */
interface Fetch extends SlotMapSummary {
  readonly client: string;
  /** The number of connections that the client is expected to open to each node. */
  readonly opens?: number;
  readonly isDeclared?: boolean;
  readonly isInDoubt?: boolean;
}

/** Asks whether the client is sending the same query to another node. */
interface ClientQuery {
  readonly client: string;
  readonly question: string;
  readonly node: string;
}

/** Asks whether the client still has a connection to any node, or reports that the client is in doubt. */
interface ClientNotice {
  readonly client: string;
  readonly isInDoubt?: true;
}

type ClientMessage = Fetch | ClientQuery | ClientNotice;

/** A standalone client is unlikely to use this many slots that all belong to this node. */
const provingSlotCount = 4;
/** Sampling continues up to this many slots, to expose a standalone client whose first keys matched by chance. */
const sampledSlotsMax = 32;
/** A client may fetch several maps as nodes fail and recover. */
const sharesMax = 8;
const clientsMax = 1_000;
/**
 * How long a client is remembered after its last connection closes. The longer period applies if that connection fetched the map, since
 * the client may take a while to open its other connections.
 */
const retentionMs = { normal: 500, afterFetch: 10_000 } as const;
/**
 * The number of connections that each client library opens per node; 1 if not listed. Lettuce opens a second connection for some commands,
 * such as `SCAN`.
 */
const connectionsPerNode: Readonly<Record<string, number>> = { Lettuce: 2 };
/** A cluster-mode client that queries all nodes is assumed to reach them all within this time. */
const fanOutWindowMs = 50;
/** Whether the client is listing or counting keys, and whether it has a working connection. */
const questions = { listing: 'listing', working: 'working' } as const;
/** The versions of redis-py up to 5.0.7, or none. Before 5.0, it reports no library at all. */
const probingVersionPattern = /^(?:$|5\.0\.[0-7](?!\d))/;
const channel = new InternalChannel<ClientMessage>('cluster-clients');

export class ClusterClients {
  readonly slotMap: SlotMapTracker;
  readonly #server: Server;
  readonly #clients = new Map<string, Client>();
  readonly #signals = new WeakMap<Connection, ModeSignals>();
  /** The queries that clients have just sent to this node. */
  readonly #queries = new Set<ClientQuery>();

  constructor(server: Server) {
    this.#server = server;
    this.slotMap = new SlotMapTracker(server);
    channel.subscribe(server.node.messages, (message) => this.#onMessage(message));
  }

  /** The ids of all workers of this node. */
  get workerIds(): readonly string[] {
    const { members, node } = this.#server;
    return members.find(({ ids }) => ids.includes(node.id))?.ids ?? [node.id];
  }

  /** Resolves to the map for a client, once all nodes know that the client is about to receive it. */
  async fetchMap(session: Connection): Promise<SlotMap> {
    const map = this.slotMap.current;
    const { applicationId: client, declaredMode, libraryName } = session;
    if (declaredMode === 'standalone') return map;
    const opens = this.#isProven(session) ? 0 : (connectionsPerNode[libraryName] ?? 1);
    this.#getSignals(session).hasFetchedMap = true;
    const isDeclared = declaredMode === 'cluster';
    await this.#publish({ client, ...map.summary, opens, isDeclared, isInDoubt: this.#isInDoubt(client) });
    return map;
  }

  /** Records the slot of a key that a connection has sent. Returns whether more keys should be sampled. */
  sampleKey(session: Connection, key: Uint8Array): boolean {
    const signals = this.#getSignals(session);
    const slot = slotOf(key);
    if (signals.slots.has(slot)) return true;
    signals.slots.add(slot);
    if (session.declaredMode !== undefined) return false;
    const client = this.#clients.get(session.applicationId);
    // Redis Cluster supports only database 0.
    if (session.server.database.index === 0 && client?.shares.some((share) => share.has(slot)) === true)
      return signals.slots.size < sampledSlotsMax;
    signals.hasIgnoredMap = true;
    if (client?.isInDoubt === false) this.#reportDoubt(session.applicationId);
    return false;
  }

  /**
   * Whether a connection that sends `INFO` may be about to enter cluster mode. redis-py up to 5.0.7 sends `INFO` before any other command,
   * and continues only if `INFO` reports a cluster. As in Redis, a single node is not a cluster.
   */
  isProbingWithInfo(session: Connection): boolean {
    const { libraryName, libraryVersion, name, declaredMode, server } = session;
    if (this.#server.members.length === 1 || declaredMode !== undefined) return false;
    const mayBeOldRedisPy =
      libraryName === '' || (libraryName === 'redis-py' && probingVersionPattern.test(libraryVersion));
    return (
      mayBeOldRedisPy &&
      server.database.index === 0 &&
      name === '' &&
      this.#getSignals(session).slots.size === 0
    );
  }

  /** The mode that `INFO` and `HELLO` report. Doubt does not affect it, since some clients refuse a node that reports no cluster. */
  isClusterMode(session: Connection): boolean {
    if (session.declaredMode !== undefined) return session.declaredMode === 'cluster';
    return this.#isCandidate(session) && (this.#isProven(session) || this.#countVacancies(session) > 0);
  }

  /** Whether an undeclared connection may belong to a cluster-mode client that reaches every node, and is not in doubt. */
  isTrusted(session: Connection): boolean {
    if (session.isProxied) return false;
    const { declaredMode, applicationId } = session;
    return declaredMode === undefined && this.#clients.has(applicationId) && !this.#isInDoubt(applicationId);
  }

  /** Whether an undeclared connection itself shows a sign of cluster mode. */
  isRecognised(session: Connection): boolean {
    return this.#isProven(session) || this.#isExpected(session);
  }

  /** Whether a connection is known to merge the replies of all nodes. Asks no other node. */
  mergesReplies(session: Connection): boolean {
    if (session.declaredMode !== undefined) return session.declaredMode === 'cluster';
    return this.isTrusted(session) && this.isRecognised(session) && this.isClusterMode(session);
  }

  /** The slots that a listing or a count of keys covers; undefined for all slots. */
  async chooseShare(session: Connection, purpose: 'listing' | 'count'): Promise<SlotShare | undefined> {
    // A client in another region does not query the nodes of this one.
    if (session.isForwarded) return undefined;
    const isPartial =
      session.declaredMode === 'cluster'
        ? purpose === 'count' || this.slotMap.isSettled
        : await this.#guessClusterMode(session);
    return isPartial ? this.slotMap.current.share : undefined;
  }

  /**
   * Whether the client is currently sending this query to every node, in order to merge the replies. This needs no map, so it also works
   * for many clients that share a host and a library, send no keys, and only query subscriber counts.
   */
  async isQueryingAllNodes(session: Connection, question: string): Promise<boolean> {
    if (session.declaredMode !== undefined) return session.declaredMode === 'cluster';
    if (session.isProxied || !this.#clients.has(session.applicationId)) return false;
    const query = this.#createQuery(session, question);
    this.#rememberQuery(query);
    if ((await this.#publish(query)) > 0) return true;
    await this.#waitForFanOut();
    return (await this.#publish(query)) > 0;
  }

  /** Called when a connection closes. After a grace period, forgets the client if it is no longer connected to any node. */
  onClosed(session: Connection): void {
    const { applicationId: client } = session;
    if (!this.#clients.has(client)) return;
    const { hasFetchedMap } = this.#getSignals(session);
    this.#server.after(hasFetchedMap ? retentionMs.afterFetch : retentionMs.normal, () => {
      if (this.#listUndeclared(client).length > 0) return;
      void this.#publish({ client }).then((nodeCount) => {
        if (nodeCount === 0) void this.#publish({ client, up: [] });
      });
    });
  }

  async #guessClusterMode(session: Connection): Promise<boolean> {
    const signals = this.#getSignals(session);
    const query = this.#createQuery(session, questions.listing);
    const isFirstListing = !signals.hasListed;
    signals.hasListed = true;
    if (!this.isTrusted(session) || !this.#isCandidate(session)) return false;
    if (!this.#isProven(session)) {
      const working = this.#createQuery(session, questions.working);
      const otherWorkerCount = await this.#publish(working, new Set(this.workerIds));
      if (this.#countVacancies(session) <= otherWorkerCount) {
        this.#reportDoubt(session.applicationId);
        return false;
      }
      if (this.#isExpected(session)) this.#rememberQuery(query);
      // If the client lists keys at other nodes too, they may be about to recognise it, or to report a doubt.
      if (isFirstListing) await this.#waitForFanOut();
      signals.isExpected ||= (await this.#publish(query)) > 0;
      if (!signals.isExpected) return false;
    }
    this.#rememberQuery(query);
    return this.isTrusted(session);
  }

  /** `redis-cli` and similar tools report no library, so such a connection needs proof. */
  #isCandidate(session: Connection): boolean {
    const { applicationId, libraryName, server } = session;
    if (!this.#clients.has(applicationId) || server.database.index !== 0) return false;
    return !this.#getSignals(session).hasIgnoredMap && (libraryName !== '' || this.#isProven(session));
  }

  #isProven(session: Connection): boolean {
    const { hasFetchedMap, slots } = this.#getSignals(session);
    return hasFetchedMap || slots.size >= provingSlotCount;
  }

  /** Remembers a positive result, since the next fetch moves `startedAtMs`. */
  #isExpected(session: Connection): boolean {
    const delayMs =
      session.connectedAtMs - (this.#clients.get(session.applicationId)?.startedAtMs ?? -Infinity);
    return (this.#getSignals(session).isExpected ||= delayMs >= 0 && delayMs <= retentionMs.afterFetch);
  }

  #isInDoubt(id: string): boolean {
    const client = this.#clients.get(id);
    return client !== undefined && (client.isInDoubt || client.version !== this.slotMap.version);
  }

  #reportDoubt(client: string): void {
    void this.#publish({ client, isInDoubt: true });
  }

  /** How many more working connections a single cluster-mode client could have here, if this one is left out. */
  #countVacancies(session: Connection): number {
    const others = this.#listWorking(session.applicationId).filter((other) => other !== session);
    return (connectionsPerNode[session.libraryName] ?? 1) - others.length;
  }

  /** The client's connections that have sent or listed keys, unlike those that only subscribe or fetch the map. */
  #listWorking(client: string): readonly Connection[] {
    return this.#listUndeclared(client).filter((session) => {
      const { hasListed, slots } = this.#getSignals(session);
      return hasListed || slots.size > 0;
    });
  }

  #listUndeclared(client: string): readonly Connection[] {
    return [...this.#server.sessions].filter(
      (session) => session.declaredMode === undefined && session.applicationId === client,
    );
  }

  #createQuery({ applicationId }: Connection, question: string): ClientQuery {
    return { client: applicationId, question, node: this.#server.node.id };
  }

  #rememberQuery(query: ClientQuery): void {
    const entry = { ...query };
    this.#queries.add(entry);
    this.#server.after(3 * fanOutWindowMs, () => this.#queries.delete(entry));
  }

  #waitForFanOut(): Promise<void> {
    return new Promise((resolve) => this.#server.after(fanOutWindowMs, resolve));
  }

  /** Resolves to the number of nodes, including this one, whose `#onMessage` returned true. */
  #publish(message: ClientMessage, recipients?: ReadonlySet<string>): Promise<number> {
    return channel.publish(this.#server.node.messages, message, recipients);
  }

  #onMessage(message: ClientMessage): boolean {
    const { client } = message;
    if ('question' in message) return this.#answer(message);
    if ('up' in message && message.up.length > 0) this.#onFetch(message);
    else if (message.isInDoubt === true) this.#touchClient(client).isInDoubt = true;
    else if (this.#listUndeclared(client).length > 0) return true;
    else if ('up' in message) this.#clients.delete(client);
    return false;
  }

  #answer({ client, question, node }: ClientQuery): boolean {
    if (node === this.#server.node.id) return false;
    if (question === questions.working) return this.#listWorking(client).length > 0;
    return [...this.#queries].some((query) => query.client === client && query.question === question);
  }

  #onFetch(fetch: Fetch): void {
    const { client: id, opens = 0, isDeclared = false, isInDoubt = false } = fetch;
    // Create the client first, so that a map that differs from this node's puts it in doubt.
    const client = isDeclared ? undefined : this.#touchClient(id);
    this.slotMap.onFetched(fetch);
    if (client === undefined) return;
    const { share } = this.slotMap.current;
    client.shares = [...client.shares.filter((other) => other.id !== share.id), share].slice(-sharesMax);
    if (isInDoubt) client.isInDoubt = true;
    // A node that has restarted or joined learns of the doubt this way.
    else if (this.#isInDoubt(id)) this.#reportDoubt(id);
    else if (opens > 0) {
      for (const session of this.#listUndeclared(id)) this.#isExpected(session);
      client.startedAtMs = this.#server.wallNow();
    }
  }

  /** Finds or adds a client, and makes it the last to be evicted. */
  #touchClient(id: string): Client {
    const client = this.#clients.get(id) ?? {
      version: this.slotMap.version,
      shares: [],
      startedAtMs: -Infinity,
      // A connection that is already working is in standalone mode, or follows a map that this node does not know.
      isInDoubt: this.#listWorking(id).length > 0,
    };
    this.#clients.delete(id);
    this.#clients.set(id, client);
    const [oldest = ''] = this.#clients.keys();
    if (this.#clients.size > clientsMax) this.#clients.delete(oldest);
    return client;
  }

  #getSignals(session: Connection): ModeSignals {
    const known = this.#signals.get(session);
    if (known !== undefined) return known;
    const signals = {
      hasFetchedMap: false,
      isExpected: false,
      hasListed: false,
      hasIgnoredMap: false,
      slots: new Set<number>(),
    };
    this.#signals.set(session, signals);
    return signals;
  }
}
