/**
 * Ensures that a cluster-mode client receives each keyspace notification only once.
 *
 * In Redis Cluster, a node sends notifications only for its own keys, so a cluster-mode client subscribes on every node. In this store, any
 * node can deliver notifications for all keys, so such a client would get duplicates. Therefore, if one client subscribes to the same
 * channel or pattern on several nodes, those nodes divide the keys among themselves by hash slot.
 *
 * Subscriptions are attributed to the same client if they have the same client name and start at about the same time. The keys are not
 * divided if the client subscribes on only one node, or has never requested the cluster topology.
 */

import { literalStartOf } from '../../../core/keys/glob.ts';
import { slotOf } from '../../../core/ring/partitioner.ts';
import type { ChannelMessage } from '../../../protocol/channel-messages.ts';
import type { NodeApi } from '../../../replica/node-api.ts';
import type { ClusterClients, Connection } from '../cluster/cluster-clients.ts';
import { slotRanges, type ClusterMember } from '../cluster/cluster-slots.ts';

/** A subscription that may receive keyspace notifications. */
interface Listening {
  readonly client: string;
  readonly name: string;
  readonly atMs: number;
  /**
   * The other nodes on which the client has the same subscription. Maps each node id to the node's incarnation number (which changes on
   * restart), or to undefined if the client has since unsubscribed there.
   */
  readonly beside: Map<string, number | undefined>;
}

interface News extends Pick<Listening, 'client' | 'name'> {
  readonly node: string;
  readonly incarnation: number;
  readonly isOver?: boolean;
  /**
   * The id of the node whose announcement this message replies to; absent if it is not a reply. A reply confirms that the client is
   * subscribed on both nodes.
   */
  readonly to?: string;
}

const begin = '__key';
const togetherMs = 2_000;
const channel = Buffer.from('event-listeners');

interface Server {
  readonly node: NodeApi;
  readonly members: readonly ClusterMember[];
  readonly clusterClients: ClusterClients;
  readonly wallNow: () => number;
}

export class EventShares {
  readonly #server: Server;
  readonly #listening = new Map<Connection, Map<string, Listening>>();

  constructor(server: Server) {
    this.#server = server;
    server.node.messages.subscribe('nodes', channel, {
      receive: ({ content }) => this.#hear(JSON.parse(Buffer.from(content).toString()) as News),
    });
  }

  /**
   * Records a new subscription and announces it to the other nodes. Does nothing unless the client is in cluster mode and the subscription
   * could match keyspace notifications.
   */
  add(session: Connection, kind: 'channels' | 'patterns', name: Buffer): void {
    if (!this.#server.clusterClients.knows(session)) return;
    const start = Buffer.from(kind === 'patterns' ? literalStartOf(name) : name).toString('latin1');
    if (!start.startsWith(begin) && !(kind === 'patterns' && begin.startsWith(start))) return;
    const own = this.#listening.get(session) ?? new Map<string, Listening>();
    const text = textOf(kind, name);
    if (own.has(text)) return;
    const { clientName: client } = session;
    this.#listening.set(
      session,
      own.set(text, { client, name: text, atMs: this.#server.wallNow(), beside: new Map() }),
    );
    this.#tell({ client, name: text });
  }

  remove(session: Connection, kind: 'channels' | 'patterns', name: Buffer): void {
    const own = this.#listening.get(session);
    const ended = own?.get(textOf(kind, name));
    if (own === undefined || ended === undefined) return;
    own.delete(ended.name);
    if (own.size === 0) this.#listening.delete(session);
    if (this.#alike(ended).length === 0) this.#tell({ client: ended.client, name: ended.name, isOver: true });
  }

  /**
   * Whether a pub/sub message should be delivered to this connection. The result is false only for a keyspace notification whose hash slot
   * is assigned to another node.
   */
  isFor(session: Connection, message: ChannelMessage, pattern: Uint8Array | undefined): boolean {
    const listening = this.#listening
      .get(session)
      ?.get(textOf(pattern === undefined ? 'channels' : 'patterns', pattern ?? message.channel));
    if (listening === undefined || listening.beside.size === 0) return true;
    const key = keyOf(message);
    if (key === undefined) return true;
    const { node, members } = this.#server;
    const up = node
      .peers()
      .filter((peer) => peer.up && peer.incarnation === (listening.beside.get(peer.id) ?? NaN))
      .map(({ id }): string => id);
    const slot = slotOf(key);
    const shares = slotRanges(members, ({ ids }) => ids.some((id) => id === node.id || up.includes(id)));
    const share = shares.find(({ from, to }) => from <= slot && slot <= to);
    return share === undefined || share.node.ids.includes(node.id);
  }

  #alike({ client, name }: Pick<Listening, 'client' | 'name'>): readonly Listening[] {
    return [...this.#listening.values()].flatMap((own) => {
      const listening = own.get(name);
      return listening?.client === client ? [listening] : [];
    });
  }

  #tell(news: Omit<News, 'node' | 'incarnation'>): void {
    const { id, incarnation, messages } = this.#server.node;
    const content = Buffer.from(JSON.stringify({ ...news, node: id, incarnation }));
    void messages.publish({ channel, content, isSharded: false, isForNodes: true });
  }

  #hear({ client, name, node, incarnation, isOver = false, to }: News): void {
    const { id } = this.#server.node;
    if (node === id || (to !== undefined && to !== id)) return;
    let isShared = false;
    for (const { atMs, beside } of this.#alike({ client, name })) {
      const isTogether = this.#server.wallNow() - atMs < togetherMs;
      // Whether the client is resubscribing on the announcing node, after that node restarted or the connection closed.
      const isBack = beside.has(node) && beside.get(node) !== incarnation;
      if (isOver ? !beside.has(node) : !isTogether && !isBack) continue;
      isShared = true;
      beside.set(node, isOver ? undefined : incarnation);
    }
    // Reply, because the other node may have ignored this node's announcement. That happens if the client had not yet subscribed there.
    if (isShared && !isOver && to === undefined) this.#tell({ client, name, to: node });
  }
}

function textOf(kind: 'channels' | 'patterns', name: Uint8Array): string {
  return `${kind} ${Buffer.from(name).toString('latin1')}`;
}

/** Returns the key that a keyspace notification is about, or undefined for any other message. */
function keyOf({ channel: name, content, isSharded }: ChannelMessage): Uint8Array | undefined {
  const [start, about] = /^__key(space|event)@\d+__:/.exec(Buffer.from(name).toString('latin1')) ?? [];
  if (start === undefined || isSharded) return undefined;
  return about === 'space' ? name.subarray(start.length) : content;
}
