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
export type Share = (slot: number) => boolean;

/** The evidence for whether a connection is in cluster mode. */
interface Seen {
  hasAsked: boolean;
  /** The connection has been classified as cluster-mode. */
  isIn: boolean;
  /** The hash slots of the first keys that the connection has sent. */
  readonly slots: number[];
}

/** A message between nodes about a client. */
type News =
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
  | Question;

/** What this node must know of a topology that a client has received. */
interface Topology {
  /** Equal for topologies that give this node the same share. */
  readonly key: string;
  readonly share: Share;
}

interface Question {
  readonly client: string;
  readonly question: string;
  readonly node: string;
}

/**
 * The number of keys to sample per connection. A standalone-mode client is unlikely to send this many keys that all belong to this node's
 * share of the slots.
 */
const keysSeen = 4;
/** Maximum topologies stored per client. A client may receive several as nodes fail and recover. */
const listsKept = 8;
const clientsKept = 1_000;
/**
 * How long a client is remembered after its last connection closes. The longer period applies if that connection requested the topology,
 * since the client may take a while to open its other connections.
 */
const graceMs = { usual: 500, asked: 10_000 } as const;
/**
 * The number of connections that each client library opens per node; 1 if not listed. Lettuce opens a second connection for some commands,
 * such as `SCAN`.
 */
const connectionsAtNode: Readonly<Record<string, number>> = { Lettuce: 2 };
/** A cluster-mode client that queries all nodes is assumed to reach them all within this time. */
const sameQuestionMs = 50;
const channel = Buffer.from('cluster-clients');

/** The parts of a connection's session that this module needs. */
export interface Connection {
  /** When the client connected, in wall-clock milliseconds. */
  readonly connectedAtMs: number;
  readonly clientName: string;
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
interface Expected {
  readonly client: string;
  readonly sinceMs: number;
}

export class ClusterClients {
  readonly #server: Server;
  /** The topologies that each client has received, by client name; the latest is last. */
  readonly #told = new Map<string, readonly Topology[]>();
  readonly #seen = new WeakMap<Connection, Seen>();
  /** The queries that clients have just sent to this node. */
  readonly #questions = new Set<Question>();
  readonly #expected = new Set<Expected>();

  constructor(server: Server) {
    this.#server = server;
    server.node.messages.subscribe('nodes', channel, {
      receive: ({ content }) => this.#hear(JSON.parse(Buffer.from(content).toString()) as News),
    });
  }

  /**
   * Announces to all nodes that a client is about to receive this topology. Resolves once the announcement has been delivered.
   */
  async tell(
    session: Connection,
    up: readonly ClusterMember[],
    primaries?: readonly ClusterMember[],
  ): Promise<void> {
    const seen = this.#seenOf(session);
    const opens = seen.hasAsked || seen.isIn ? 0 : (connectionsAtNode[session.libraryName] ?? 1);
    seen.hasAsked = true;
    await this.#publish({
      client: session.clientName,
      up: up.map(nameOf),
      opens,
      primaries: primaries?.map((node) => up.indexOf(node)),
    });
  }

  /** Records the slot of a key that a connection has sent. Returns whether more keys should be sampled. */
  noteKey(session: Connection, key: Uint8Array): boolean {
    return this.#seenOf(session).slots.push(slotOf(key)) < keysSeen;
  }

  /**
   * Whether a connection that sends `INFO` may be about to enter cluster mode. redis-py up to 5.0.7 sends `INFO` before any other command,
   * and continues only if `INFO` reports a cluster. As in Redis, a single node is not a cluster.
   */
  asksFirst(session: Connection): boolean {
    const { libraryName, name } = session;
    if (this.#server.members.length === 1) return false;
    return /^(?:redis-py)?$/.test(libraryName) && name === '' && this.#seenOf(session).slots.length === 0;
  }

  /** Whether the connection's client has requested the topology. */
  knows({ clientName }: Connection): boolean {
    return this.#told.has(clientName);
  }

  /**
   * The share of slots that this node reports to a connection; undefined for a standalone-mode client, whose replies cover the whole
   * cluster.
   */
  shareOf(session: Connection): Share | undefined {
    const told = this.#told.get(session.clientName);
    // Redis Cluster supports only database 0.
    if (told === undefined || session.server.database.index !== 0) return undefined;
    const seen = this.#seenOf(session);
    const isOwn = told.map(({ share }) => share);
    const isRight = ({ slots }: Seen): boolean => slots.every((slot) => isOwn.some((share) => share(slot)));
    const isProven = (of: Seen): boolean => (of.isIn || of.slots.length >= keysSeen) && isRight(of);
    const { libraryName, clientName, connectedAtMs } = session;
    const expected = [...this.#expected].find(
      ({ client, sinceMs }) => client === clientName && sinceMs <= connectedAtMs,
    );
    const isFirst = (): boolean =>
      libraryName !== '' &&
      [...this.#server.sessions].filter(
        (other) => other.clientName === clientName && isProven(this.#seenOf(other)),
      ).length < (connectionsAtNode[libraryName] ?? 1);
    const isExpected = libraryName !== '' && expected !== undefined;
    if (!isRight(seen) || !(seen.hasAsked || isProven(seen) || isExpected || isFirst())) return undefined;
    if (!seen.isIn && expected !== undefined) this.#expected.delete(expected);
    seen.isIn = true;
    return isOwn.at(-1);
  }

  /**
   * Whether the client is currently sending this query to every node, in order to merge the replies. This check covers a case that
   * `shareOf` misses: many clients share a host and a library, send no keys, and only query subscriber counts.
   */
  async isAskingAll(session: Connection, question: string): Promise<boolean> {
    if (!this.knows(session)) return false;
    const asked: Question = { client: session.clientName, question, node: this.#server.node.id };
    this.#questions.add(asked);
    this.#server.after(3 * sameQuestionMs, () => this.#questions.delete(asked));
    if ((await this.#publish(asked)) > 0) return true;
    await new Promise<void>((resolve) => this.#server.after(sameQuestionMs, resolve));
    return (await this.#publish(asked)) > 0;
  }

  /** Called when a connection closes. After a grace period, forgets the client if it is no longer connected to any node. */
  onClosed(session: Connection): void {
    const { clientName: client } = session;
    if (!this.#told.has(client)) return;
    const { hasAsked } = this.#seenOf(session);
    this.#server.after(hasAsked ? graceMs.asked : graceMs.usual, () => {
      if (this.#isHere(client)) return;
      void this.#publish({ client }).then((nodes) => {
        if (nodes === 0) void this.#publish({ client, up: [] });
      });
    });
  }

  #publish(news: News): Promise<number> {
    const content = Buffer.from(JSON.stringify(news));
    return this.#server.node.messages.publish({ channel, content, isSharded: false, isInternal: true });
  }

  #hear(news: News): boolean {
    if ('question' in news) return this.#isAskedHere(news);
    const { client, up } = news;
    if (up !== undefined && news.opens !== undefined) this.#expect(client, news.opens);
    if (up === undefined || (up.length === 0 && this.#isHere(client))) return this.#isHere(client);
    const told = this.#told.get(client) ?? [];
    this.#told.delete(client);
    if (up.length > 0) {
      const topology =
        news.primaries === undefined ? this.#equalShares(up) : this.#partitionShares(up, news.primaries);
      const others = told.filter(({ key }) => key !== topology.key);
      this.#told.set(client, [...others.slice(1 - listsKept), topology]);
    }
    const [oldest = ''] = this.#told.keys();
    if (this.#told.size > clientsKept) this.#told.delete(oldest);
    return true;
  }

  #expect(client: string, connections: number): void {
    for (let left = connections; left > 0; left--) {
      const expected = { client, sinceMs: this.#server.wallNow() };
      this.#expected.add(expected);
      this.#server.after(graceMs.asked, () => this.#expected.delete(expected));
    }
  }

  #isAskedHere({ client, question, node }: Question): boolean {
    if (node === this.#server.node.id) return false;
    return [...this.#questions].some((asked) => asked.client === client && asked.question === question);
  }

  #isHere(client: string): boolean {
    return [...this.#server.sessions].some(({ clientName }) => clientName === client);
  }

  #seenOf(session: Connection): Seen {
    const seen = this.#seen.get(session) ?? { hasAsked: false, isIn: false, slots: [] };
    this.#seen.set(session, seen);
    return seen;
  }

  #equalShares(up: readonly string[]): Topology {
    const { members, node } = this.#server;
    const ranges = slotRanges(members, (member) => up.includes(nameOf(member))).filter((range) =>
      range.node.ids.includes(node.id),
    );
    return { key: up.join(), share: (slot) => ranges.some(({ from, to }) => from <= slot && slot <= to) };
  }

  #partitionShares(up: readonly string[], primaries: readonly number[]): Topology {
    const { members, node } = this.#server;
    const self = members.find(({ ids }) => ids.includes(node.id));
    const ownIndex = self === undefined ? -1 : up.indexOf(nameOf(self));
    const isLocal = primaries.map((index) => Number(index === ownIndex)).join('');
    const slotsPerPartition = slotCount / isLocal.length;
    return { key: isLocal, share: (slot) => isLocal[Math.floor(slot / slotsPerPartition)] === '1' };
  }
}

function nameOf({ ids }: ClusterMember): string {
  return ids[0] ?? '';
}
