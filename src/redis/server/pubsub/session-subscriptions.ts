/** The pub/sub subscriptions of one connection, and the delivery of messages to them. */

import { keyBytes, keyToString } from '../../../core/record/key-bytes.ts';
import type { ChannelMessage, SubscriptionKind } from '../../../protocol/pubsub-messages.ts';
import type { MessagesApi } from '../../../node/pubsub/message-exchange.ts';
import type { Subscriber } from '../../../node/pubsub/subscriptions.ts';
import { textReply, type Reply } from '../../protocol/reply.ts';
import type { ClusterClients, Connection } from '../cluster/cluster-clients.ts';
import { isSentinelChannel } from '../sentinel/sentinel-channels.ts';
import { isForOtherNode } from './event-partitioner.ts';
import type { User } from '../../../serving/access/users.ts';

/** The connection that owns the subscriptions. */
interface SubscriberSession extends Connection {
  readonly node: { readonly messages: Pick<MessagesApi, 'subscribe' | 'unsubscribe'> };
  readonly server: { readonly clusterClients: ClusterClients };
  push(reply: Reply): void;
  hangUp(reason: string): void;
  isPermitted(check: (user: User) => boolean): boolean;
}

export class SessionSubscriptions implements Subscriber {
  readonly #session: SubscriberSession;
  /** The subscribed channels and patterns of each kind, keyed by their name as a latin1 string. */
  readonly #names: Readonly<Record<SubscriptionKind, Map<string, Buffer>>> = {
    channels: new Map(),
    patterns: new Map(),
    shards: new Map(),
  };

  /** The number of subscriptions of all kinds. */
  total = 0;

  constructor(session: SubscriberSession) {
    this.#session = session;
  }

  count(kind: SubscriptionKind): number {
    return this.#names[kind].size;
  }

  listNames(kind: SubscriptionKind): Buffer[] {
    return [...this.#names[kind].values()];
  }

  isAllowed(kind: SubscriptionKind, name: Uint8Array): boolean {
    return this.#hasPermission(kind, name) || isSentinelChannel(kind, name);
  }

  #hasPermission(kind: SubscriptionKind, name: Uint8Array): boolean {
    return this.#session.isPermitted((user) =>
      kind === 'patterns' ? user.mayUsePattern(name) : user.mayUseChannel(name),
    );
  }

  /** Adds a subscription. Throws `KEY_TOO_LARGE` if the name is too long. */
  add(kind: SubscriptionKind, name: Buffer): void {
    this.#session.node.messages.subscribe(kind, name, this);
    // Copy the name: it is a view into a larger request, which would otherwise stay in memory.
    const names = this.#names[kind];
    this.total -= names.size;
    names.set(keyToString(keyBytes(name)), Buffer.from(name));
    this.total += names.size;
  }

  remove(kind: SubscriptionKind, name: Buffer): void {
    if (!this.#names[kind].delete(keyToString(keyBytes(name)))) return;
    this.total--;
    this.#session.node.messages.unsubscribe(kind, name, this);
  }

  clear(): void {
    for (const kind of ['channels', 'patterns', 'shards'] as const) {
      for (const name of this.listNames(kind)) this.remove(kind, name);
    }
  }

  receive(message: ChannelMessage, pattern: Uint8Array | undefined): void {
    const { channel, content, isSharded } = message;
    // The user's permission may have been revoked since the subscription began. Check it on delivery, as a subscriber may never send
    // another request.
    if (!this.#hasPermission(pattern === undefined ? 'channels' : 'patterns', pattern ?? channel)) {
      if (isSentinelChannel(isSharded ? 'shards' : 'channels', pattern ?? channel)) return;
      return this.#session.hangUp('not_allowed');
    }
    if (pattern !== undefined && !this.#session.isPermitted((user) => !user.isForeignEvent(channel))) return;
    const { mergesReplies, server } = this.#session;
    if (mergesReplies && isForOtherNode(message, server.clusterClients.slotMap)) return;
    const kind = pattern === undefined ? (isSharded ? 'smessage' : 'message') : 'pmessage';
    const parts = pattern === undefined ? [channel, content] : [pattern, channel, content];
    const items = [textReply(kind), ...parts.map((value): Reply => ({ kind: 'bulk', value }))];
    this.#session.push({ kind: 'push', items });
  }
}
