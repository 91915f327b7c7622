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

import { literalPrefix } from '../../../core/keys/glob.ts';
import { slotOf } from '../../../core/ring/partitioner.ts';
import type { ChannelMessage } from '../../../protocol/pubsub-messages.ts';
import type { NodeApi } from '../../../replica/node-api.ts';
import type { ClusterClients, Connection } from '../cluster/cluster-clients.ts';
import { slotRanges, type ClusterMember } from '../cluster/cluster-slots.ts';

/** A subscription that may receive keyspace notifications. */
interface Subscription {
  readonly client: string;
  readonly name: string;
  readonly subscribedAtMs: number;
  /**
   * The other nodes on which the client has the same subscription. Maps each node id to the node's incarnation number,
   * or to undefined if the client has since unsubscribed there.
   */
  readonly peerIncarnations: Map<string, number | undefined>;
}

interface Announcement extends Pick<Subscription, 'client' | 'name'> {
  readonly node: string;
  readonly incarnation: number;
  readonly isOver?: boolean;
  /**
   * The id of the node whose announcement this message replies to; absent if it is not a reply. A reply confirms that the client is
   * subscribed on both nodes.
   */
  readonly to?: string;
}

const keyspacePrefix = '__key';
const sameClientWindowMs = 2_000;
const channel = Buffer.from('event-listeners');

interface Server {
  readonly node: NodeApi;
  readonly members: readonly ClusterMember[];
  readonly clusterClients: ClusterClients;
  readonly wallNow: () => number;
}

export class EventPartitioner {
  readonly #server: Server;
  readonly #subscriptions = new Map<Connection, Map<string, Subscription>>();

  constructor(server: Server) {
    this.#server = server;
    server.node.messages.subscribe('nodes', channel, {
      receive: ({ content }) =>
        this.#onAnnouncement(JSON.parse(Buffer.from(content).toString()) as Announcement),
    });
  }

  /**
   * Records a new subscription and announces it to the other nodes. Does nothing unless the client is in cluster mode and the subscription
   * could match keyspace notifications.
   */
  add(session: Connection, kind: 'channels' | 'patterns', name: Buffer): void {
    if (!this.#server.clusterClients.hasTopology(session)) return;
    const prefix = Buffer.from(kind === 'patterns' ? literalPrefix(name) : name).toString('latin1');
    if (!prefix.startsWith(keyspacePrefix) && !(kind === 'patterns' && keyspacePrefix.startsWith(prefix)))
      return;
    const sessionSubscriptions = this.#subscriptions.get(session) ?? new Map<string, Subscription>();
    const subscriptionName = toSubscriptionName(kind, name);
    if (sessionSubscriptions.has(subscriptionName)) return;
    const { applicationId: client } = session;
    this.#subscriptions.set(
      session,
      sessionSubscriptions.set(subscriptionName, {
        client,
        name: subscriptionName,
        subscribedAtMs: this.#server.wallNow(),
        peerIncarnations: new Map(),
      }),
    );
    this.#announce({ client, name: subscriptionName });
  }

  remove(session: Connection, kind: 'channels' | 'patterns', name: Buffer): void {
    const sessionSubscriptions = this.#subscriptions.get(session);
    const subscription = sessionSubscriptions?.get(toSubscriptionName(kind, name));
    if (sessionSubscriptions === undefined || subscription === undefined) return;
    sessionSubscriptions.delete(subscription.name);
    if (sessionSubscriptions.size === 0) this.#subscriptions.delete(session);
    if (this.#findMatching(subscription).length === 0)
      this.#announce({ client: subscription.client, name: subscription.name, isOver: true });
  }

  /**
   * Whether a pub/sub message should be delivered to this connection. The result is false only for a keyspace notification whose hash slot
   * is assigned to another node.
   */
  shouldDeliver(session: Connection, message: ChannelMessage, pattern: Uint8Array | undefined): boolean {
    const subscription = this.#subscriptions
      .get(session)
      ?.get(toSubscriptionName(pattern === undefined ? 'channels' : 'patterns', pattern ?? message.channel));
    if (subscription === undefined || subscription.peerIncarnations.size === 0) return true;
    const key = parseNotifiedKey(message);
    if (key === undefined) return true;
    const { node, members } = this.#server;
    const liveNodeIds = node
      .peers()
      .filter((peer) => peer.up && peer.incarnation === (subscription.peerIncarnations.get(peer.id) ?? NaN))
      .map(({ id }): string => id);
    const slot = slotOf(key);
    const ranges = slotRanges(members, ({ ids }) =>
      ids.some((id) => id === node.id || liveNodeIds.includes(id)),
    );
    const range = ranges.find(({ from, to }) => from <= slot && slot <= to);
    return range === undefined || range.node.ids.includes(node.id);
  }

  #findMatching({ client, name }: Pick<Subscription, 'client' | 'name'>): readonly Subscription[] {
    return [...this.#subscriptions.values()].flatMap((sessionSubscriptions) => {
      const subscription = sessionSubscriptions.get(name);
      return subscription?.client === client ? [subscription] : [];
    });
  }

  #announce(announcement: Omit<Announcement, 'node' | 'incarnation'>): void {
    const { id, incarnation, messages } = this.#server.node;
    const content = Buffer.from(JSON.stringify({ ...announcement, node: id, incarnation }));
    void messages.publish({ channel, content, isSharded: false, isInternal: true });
  }

  #onAnnouncement({
    client,
    name,
    node,
    incarnation,
    isOver: isUnsubscribed = false,
    to,
  }: Announcement): void {
    const { id } = this.#server.node;
    if (node === id || (to !== undefined && to !== id)) return;
    let isShared = false;
    for (const { subscribedAtMs, peerIncarnations } of this.#findMatching({ client, name })) {
      const isRecent = this.#server.wallNow() - subscribedAtMs < sameClientWindowMs;
      // Whether the client is resubscribing on the announcing node, after that node restarted or the connection closed.
      const isResubscribing = peerIncarnations.has(node) && peerIncarnations.get(node) !== incarnation;
      if (isUnsubscribed ? !peerIncarnations.has(node) : !isRecent && !isResubscribing) continue;
      isShared = true;
      peerIncarnations.set(node, isUnsubscribed ? undefined : incarnation);
    }
    // Reply, because the other node may have ignored this node's announcement. That happens if the client had not yet subscribed there.
    if (isShared && !isUnsubscribed && to === undefined) this.#announce({ client, name, to: node });
  }
}

function toSubscriptionName(kind: 'channels' | 'patterns', name: Uint8Array): string {
  return `${kind} ${Buffer.from(name).toString('latin1')}`;
}

/** Returns the key that a keyspace notification is about, or undefined for any other message. */
function parseNotifiedKey({ channel: name, content, isSharded }: ChannelMessage): Uint8Array | undefined {
  const [prefix, channelKind] = /^__key(space|event)@\d+__:/.exec(Buffer.from(name).toString('latin1')) ?? [];
  if (prefix === undefined || isSharded) return undefined;
  return channelKind === 'space' ? name.subarray(prefix.length) : content;
}
