/**
 * Ensures that a cluster-mode client receives each keyspace notification only once.
 *
 * In Redis Cluster, a node sends notifications only for its own keys, so a cluster-mode client subscribes on every node. In this store, any
 * node can deliver notifications for all keys, so such a client would get duplicates. A connection that has declared cluster mode
 * therefore receives only the notifications for this node's slots.
 *
 * So does an undeclared connection, if its client is not in doubt (`cluster-clients.ts`) and has made the same subscription exactly once on
 * every live node, at about the same time, and if one of those connections is recognised as cluster-mode. All other subscribers receive
 * every notification.
 */

import { literalPrefix } from '../../../core/keys/glob.ts';
import { slotOf } from '../../../core/ring/partitioner.ts';
import type { ChannelMessage } from '../../../protocol/pubsub-messages.ts';
import type { NodeApi } from '../../../replica/node-api.ts';
import { InternalChannel } from '../../../replica/pubsub/internal-channel.ts';
import type { ClusterClients, Connection } from '../cluster/cluster-clients.ts';

/** A subscription of an undeclared connection that may receive keyspace notifications. */
interface Identity {
  readonly id: string;
  readonly node: string;
  readonly client: string;
  readonly name: string;
  readonly isRecognised: boolean;
}

interface Subscription {
  readonly identity: Identity;
  readonly subscribedAtMs: number;
  /** The equal subscriptions that the client made at about the same time, by id. They include this one. */
  readonly cohort: Map<string, Identity>;
}

interface Announcement {
  /** A `reply` tells a new subscription about an earlier one of its cohort. */
  readonly kind: 'subscribed' | 'reply' | 'unsubscribed';
  readonly identity: Identity;
}

const keyspacePrefix = '__key';
const sameClientWindowMs = 2_000;
const channel = new InternalChannel<Announcement>('event-subscriptions');

interface Server {
  readonly node: NodeApi;
  readonly clusterClients: ClusterClients;
  readonly wallNow: () => number;
}

export class EventPartitioner {
  readonly #server: Server;
  readonly #subscriptions = new Map<Connection, Map<string, Subscription>>();
  #subscriptionCount = 0;

  constructor(server: Server) {
    this.#server = server;
    channel.subscribe(server.node.messages, (announcement) => this.#onAnnouncement(announcement));
  }

  /**
   * Records a new subscription and announces it to the other nodes. Does nothing unless the connection may be in cluster mode
   * without declaring it, and the subscription could match keyspace notifications.
   */
  add(session: Connection, kind: 'channels' | 'patterns', name: Buffer): void {
    if (!this.#server.clusterClients.isTrusted(session)) return;
    const prefix = Buffer.from(kind === 'patterns' ? literalPrefix(name) : name).toString('latin1');
    if (!prefix.startsWith(keyspacePrefix) && !(kind === 'patterns' && keyspacePrefix.startsWith(prefix)))
      return;
    const sessionSubscriptions = this.#subscriptions.get(session) ?? new Map<string, Subscription>();
    const subscriptionName = toSubscriptionName(kind, name);
    if (sessionSubscriptions.has(subscriptionName)) return;
    const { node, clusterClients, wallNow } = this.#server;
    const identity: Identity = {
      id: `${node.id} ${++this.#subscriptionCount}`,
      node: node.id,
      client: session.applicationId,
      name: subscriptionName,
      isRecognised: clusterClients.isRecognised(session),
    };
    sessionSubscriptions.set(subscriptionName, { identity, subscribedAtMs: wallNow(), cohort: new Map() });
    this.#subscriptions.set(session, sessionSubscriptions);
    void channel.publish(this.#server.node.messages, { kind: 'subscribed', identity });
  }

  remove(session: Connection, kind: 'channels' | 'patterns', name: Buffer): void {
    const sessionSubscriptions = this.#subscriptions.get(session);
    const subscription = sessionSubscriptions?.get(toSubscriptionName(kind, name));
    if (sessionSubscriptions === undefined || subscription === undefined) return;
    sessionSubscriptions.delete(subscription.identity.name);
    if (sessionSubscriptions.size === 0) this.#subscriptions.delete(session);
    void channel.publish(this.#server.node.messages, {
      kind: 'unsubscribed',
      identity: subscription.identity,
    });
  }

  /**
   * Whether a pub/sub message should be delivered to this connection. The result is false only for a keyspace notification whose hash slot
   * is assigned to another node.
   */
  shouldDeliver(session: Connection, message: ChannelMessage, pattern: Uint8Array | undefined): boolean {
    const subscription = this.#subscriptions
      .get(session)
      ?.get(toSubscriptionName(pattern === undefined ? 'channels' : 'patterns', pattern ?? message.channel));
    const isDeclared = session.declaredMode === 'cluster';
    if (!isDeclared && subscription === undefined) return true;
    const key = parseNotifiedKey(message);
    if (key === undefined) return true;
    const { clusterClients } = this.#server;
    const { share, liveMembers } = clusterClients.slotMap.current;
    if (share.has(slotOf(key))) return true;
    if (isDeclared) return false;
    const cohort = [...(subscription?.cohort.values() ?? [])];
    const isDivided =
      cohort.length === liveMembers.length &&
      liveMembers.every(({ ids }) => cohort.some(({ node }) => ids.includes(node))) &&
      cohort.some(({ isRecognised }) => isRecognised);
    return !isDivided || !clusterClients.isTrusted(session);
  }

  #findMatching({ client, name }: Identity): readonly Subscription[] {
    return [...this.#subscriptions.values()].flatMap((sessionSubscriptions) => {
      const subscription = sessionSubscriptions.get(name);
      return subscription?.identity.client === client ? [subscription] : [];
    });
  }

  #onAnnouncement({ kind, identity }: Announcement): void {
    const matching = this.#findMatching(identity);
    if (kind === 'unsubscribed') {
      // The rest of the cohort may belong to different clients, so it is dissolved.
      for (const { cohort } of matching) if (cohort.has(identity.id)) cohort.clear();
      return;
    }
    const nowMs = this.#server.wallNow();
    const recent = matching.filter(({ subscribedAtMs }) => nowMs - subscribedAtMs < sameClientWindowMs);
    for (const { cohort } of recent) cohort.set(identity.id, identity);
    if (kind === 'reply') return;
    // Two subscriptions on one node already prevent the division, so more need not reply.
    for (const earlier of recent.filter((each) => each.identity.id !== identity.id).slice(0, 2))
      void channel.publish(this.#server.node.messages, { kind: 'reply', identity: earlier.identity });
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
