/**
 * Detects cluster-mode clients. Such a client assumes that each node owns a share of the hash slots. To list or count keys, it queries
 * every node and merges the replies. A node's reply to such a client must therefore cover only that node's share of the slots. Replies to
 * all other clients cover the whole cluster.
 *
 * A connection does not declare its mode. But a cluster-mode client first requests the topology from one node, perhaps on a short-lived
 * connection, and then routes each key by that topology. The node that was asked tells all other nodes about the client. A client is
 * identified by its host and its client library. Once a client is known, a connection from it is treated as cluster-mode in any of these
 * cases:
 *
 * - The connection itself has requested the topology.
 * - It has sent several keys, all of which belong to this node's share.
 * - It reports a library name, and no other connection of the client has been recognised as cluster-mode on this node.
 * - It reports a library name, and was opened soon after a topology request. This case covers programs with several cluster-mode clients.
 *
 * Any other connection may belong to a standalone-mode client on the same host, such as `redis-cli`, which reports no library name.
 */

import type { NodeApi } from '../../../replica/node-api.ts';
import type { Database } from '../databases/database.ts';
import { slotRanges, type ClusterMember } from './cluster-slots.ts';
import { slotCount, slotOf } from '../../../core/ring/partitioner.ts';

/** Whether a slot belongs to the share of this node. */
export type SlotFilter = (slot: number) => boolean;

/** The evidence for whether a connection is in cluster mode. */
interface ModeSignals {
  hasRequestedTopology: boolean;
  /** The connection has been classified as cluster-mode. */
  isClusterMode: boolean;
  /** The hash slots of the first keys that the connection has sent. */
  readonly slots: number[];
}

/** A message between nodes about a client. */
type ClientMessage =
  /**
   * Announces the list of live nodes (`up`) that the client has received. An empty list means that the client has disconnected. `opens` is
   * the number of connections that the client is expected to open to each node. If the partitions follow the slots, `primaries` has
   * each partition's node as an index into `up`. The receiver cannot derive it, since the client may keep its topology across a rebalance.
   */
  | {
      readonly client: string;
      readonly up: readonly string[];
      readonly opens?: number;
      readonly primaries?: readonly number[] | undefined;
    }
  /** Asks whether the client still has a connection to any node. */
  | { readonly client: string; readonly up?: undefined }
  /** Asks whether the client is sending the same query to another node. */
  | ClientQuery;

/** What this node must know of a topology that a client has received. */
interface Topology {
  /** Equal for topologies that give this node the same share. */
  readonly key: string;
  readonly filter: SlotFilter;
}

interface ClientQuery {
  readonly client: string;
  readonly question: string;
  readonly node: string;
}

/**
 * The number of keys to sample per connection. A standalone-mode client is unlikely to send this many keys that all belong to this node's
 * share of the slots.
 */
const sampledKeyCount = 4;
/** Maximum topologies stored per client. A client may receive several as nodes fail and recover. */
const topologiesMax = 8;
const clientsMax = 1_000;
/**
 * How long a client is remembered after its last connection closes. The longer period applies if that connection requested the topology,
 * since the client may take a while to open its other connections.
 */
const retentionMs = { normal: 500, afterTopology: 10_000 } as const;
/**
 * The number of connections that each client library opens per node; 1 if not listed. Lettuce opens a second connection for some commands,
 * such as `SCAN`.
 */
const connectionsPerNode: Readonly<Record<string, number>> = { Lettuce: 2 };
/** A cluster-mode client that queries all nodes is assumed to reach them all within this time. */
const fanOutWindowMs = 50;
const channel = Buffer.from('cluster-clients');

/** The parts of a connection's session that this module needs. */
export interface Connection {
  /** When the client connected, in wall-clock milliseconds. */
  readonly connectedAtMs: number;
  readonly applicationId: string;
  readonly libraryName: string;
  readonly name: string;
  readonly server: { readonly database: Database };
}

interface Server {
  readonly node: Pick<NodeApi, 'id' | 'messages'>;
  readonly members: readonly ClusterMember[];
  readonly sessions: ReadonlySet<Connection>;
  readonly after: (delayMs: number, callback: () => void) => void;
  readonly wallNow: () => number;
}

/** A connection that a cluster-mode client is expected to open to this node. */
interface ExpectedConnection {
  readonly client: string;
  readonly sinceMs: number;
}

export class ClusterClients {
  readonly #server: Server;
  /** The topologies that each client has received, by client name; the latest is last. */
  readonly #topologies = new Map<string, readonly Topology[]>();
  readonly #signals = new WeakMap<Connection, ModeSignals>();
  /** The queries that clients have just sent to this node. */
  readonly #queries = new Set<ClientQuery>();
  readonly #expectedConnections = new Set<ExpectedConnection>();

  constructor(server: Server) {
    this.#server = server;
    server.node.messages.subscribe('nodes', channel, {
      receive: ({ content }) => this.#onMessage(JSON.parse(Buffer.from(content).toString()) as ClientMessage),
    });
  }

  /**
   * Announces to all nodes that a client is about to receive this topology. Resolves once the announcement has been delivered.
   */
  async announceTopology(
    session: Connection,
    liveMembers: readonly ClusterMember[],
    primaries?: readonly ClusterMember[],
  ): Promise<void> {
    const signals = this.#getSignals(session);
    const connectionCount =
      signals.hasRequestedTopology || signals.isClusterMode
        ? 0
        : (connectionsPerNode[session.libraryName] ?? 1);
    signals.hasRequestedTopology = true;
    await this.#publish({
      client: session.applicationId,
      up: liveMembers.map(firstWorkerId),
      opens: connectionCount,
      primaries: primaries?.map((node) => liveMembers.indexOf(node)),
    });
  }

  /** Records the slot of a key that a connection has sent. Returns whether more keys should be sampled. */
  sampleKey(session: Connection, key: Uint8Array): boolean {
    return this.#getSignals(session).slots.push(slotOf(key)) < sampledKeyCount;
  }

  /**
   * Whether a connection that sends `INFO` may be about to enter cluster mode. redis-py up to 5.0.7 sends `INFO` before any other command,
   * and continues only if `INFO` reports a cluster. As in Redis, a single node is not a cluster.
   */
  isProbingWithInfo(session: Connection): boolean {
    const { libraryName, name } = session;
    if (this.#server.members.length === 1) return false;
    return /^(?:redis-py)?$/.test(libraryName) && name === '' && this.#getSignals(session).slots.length === 0;
  }

  /** Whether the connection's client has requested the topology. */
  hasTopology({ applicationId }: Connection): boolean {
    return this.#topologies.has(applicationId);
  }

  /**
   * The share of slots that this node reports to a connection; undefined for a standalone-mode client, whose replies cover the whole
   * cluster.
   */
  getSlotFilter(session: Connection): SlotFilter | undefined {
    const topologies = this.#topologies.get(session.applicationId);
    // Redis Cluster supports only database 0.
    if (topologies === undefined || session.server.database.index !== 0) return undefined;
    const signals = this.#getSignals(session);
    const slotFilters = topologies.map(({ filter }) => filter);
    const matchesTopology = ({ slots }: ModeSignals): boolean =>
      slots.every((slot) => slotFilters.some((filter) => filter(slot)));
    const isConfirmed = (candidate: ModeSignals): boolean =>
      (candidate.isClusterMode || candidate.slots.length >= sampledKeyCount) && matchesTopology(candidate);
    const { libraryName, applicationId, connectedAtMs } = session;
    const expectedConnection = [...this.#expectedConnections].find(
      ({ client, sinceMs }) => client === applicationId && sinceMs <= connectedAtMs,
    );
    const hasTooFewConfirmed = (): boolean =>
      libraryName !== '' &&
      [...this.#server.sessions].filter(
        (other) => other.applicationId === applicationId && isConfirmed(this.#getSignals(other)),
      ).length < (connectionsPerNode[libraryName] ?? 1);
    const isExpected = libraryName !== '' && expectedConnection !== undefined;
    if (
      !matchesTopology(signals) ||
      !(signals.hasRequestedTopology || isConfirmed(signals) || isExpected || hasTooFewConfirmed())
    )
      return undefined;
    if (!signals.isClusterMode && expectedConnection !== undefined)
      this.#expectedConnections.delete(expectedConnection);
    signals.isClusterMode = true;
    return slotFilters.at(-1);
  }

  /**
   * Whether the client is currently sending this query to every node, in order to merge the replies. This check covers a case that
   * `getSlotFilter` misses: many clients share a host and a library, send no keys, and only query subscriber counts.
   */
  async isQueryingAllNodes(session: Connection, queryText: string): Promise<boolean> {
    if (!this.hasTopology(session)) return false;
    const query: ClientQuery = {
      client: session.applicationId,
      question: queryText,
      node: this.#server.node.id,
    };
    this.#queries.add(query);
    this.#server.after(3 * fanOutWindowMs, () => this.#queries.delete(query));
    if ((await this.#publish(query)) > 0) return true;
    await new Promise<void>((resolve) => this.#server.after(fanOutWindowMs, resolve));
    return (await this.#publish(query)) > 0;
  }

  /** Called when a connection closes. After a grace period, forgets the client if it is no longer connected to any node. */
  onClosed(session: Connection): void {
    const { applicationId: client } = session;
    if (!this.#topologies.has(client)) return;
    const { hasRequestedTopology } = this.#getSignals(session);
    this.#server.after(hasRequestedTopology ? retentionMs.afterTopology : retentionMs.normal, () => {
      if (this.#isConnected(client)) return;
      void this.#publish({ client }).then((nodeCount) => {
        if (nodeCount === 0) void this.#publish({ client, up: [] });
      });
    });
  }

  #publish(message: ClientMessage): Promise<number> {
    const content = Buffer.from(JSON.stringify(message));
    return this.#server.node.messages.publish({ channel, content, isSharded: false, isInternal: true });
  }

  #onMessage(message: ClientMessage): boolean {
    if ('question' in message) return this.#hasSameQuery(message);
    const { client, up } = message;
    if (up !== undefined && message.opens !== undefined) this.#expectConnections(client, message.opens);
    if (up === undefined || (up.length === 0 && this.#isConnected(client))) return this.#isConnected(client);
    const topologies = this.#topologies.get(client) ?? [];
    this.#topologies.delete(client);
    if (up.length > 0) {
      const topology =
        message.primaries === undefined
          ? this.#createEvenTopology(up)
          : this.#createPartitionTopology(up, message.primaries);
      const otherTopologies = topologies.filter(({ key }) => key !== topology.key);
      this.#topologies.set(client, [...otherTopologies.slice(1 - topologiesMax), topology]);
    }
    const [oldest = ''] = this.#topologies.keys();
    if (this.#topologies.size > clientsMax) this.#topologies.delete(oldest);
    return true;
  }

  #expectConnections(client: string, connectionCount: number): void {
    for (let remaining = connectionCount; remaining > 0; remaining--) {
      const expectedConnection = { client, sinceMs: this.#server.wallNow() };
      this.#expectedConnections.add(expectedConnection);
      this.#server.after(retentionMs.afterTopology, () =>
        this.#expectedConnections.delete(expectedConnection),
      );
    }
  }

  #hasSameQuery({ client, question, node }: ClientQuery): boolean {
    if (node === this.#server.node.id) return false;
    return [...this.#queries].some((query) => query.client === client && query.question === question);
  }

  #isConnected(client: string): boolean {
    return [...this.#server.sessions].some(({ applicationId }) => applicationId === client);
  }

  #getSignals(session: Connection): ModeSignals {
    const signals = this.#signals.get(session) ?? {
      hasRequestedTopology: false,
      isClusterMode: false,
      slots: [],
    };
    this.#signals.set(session, signals);
    return signals;
  }

  #createEvenTopology(up: readonly string[]): Topology {
    const { members, node } = this.#server;
    const ranges = slotRanges(members, (member) => up.includes(firstWorkerId(member))).filter((range) =>
      range.node.ids.includes(node.id),
    );
    return { key: up.join(), filter: (slot) => ranges.some(({ from, to }) => from <= slot && slot <= to) };
  }

  #createPartitionTopology(up: readonly string[], primaries: readonly number[]): Topology {
    const { members, node } = this.#server;
    const self = members.find(({ ids }) => ids.includes(node.id));
    const ownIndex = self === undefined ? -1 : up.indexOf(firstWorkerId(self));
    const localBits = primaries.map((index) => Number(index === ownIndex)).join('');
    const slotsPerPartition = slotCount / localBits.length;
    return { key: localBits, filter: (slot) => localBits[Math.floor(slot / slotsPerPartition)] === '1' };
  }
}

function firstWorkerId({ ids }: ClusterMember): string {
  return ids[0] ?? '';
}
