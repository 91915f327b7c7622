/**
 * Pub/sub between nodes: delivers a message from a publisher on any node to the subscribers on all nodes.
 *
 * A message goes to every peer that may have subscribers, and each peer delivers it to its local subscribers. A peer is skipped only if it
 * has sent a channel filter (a bitmap of its subscribed channels) that excludes the channel. The peer updates that filter before it
 * confirms a subscription (filter-updates.ts). Messages are never stored or resent, so delivery is at most once. Messages published on the
 * same node are delivered in order. While a node is disconnected, its subscribers miss the messages published on other nodes.
 *
 * Pub/sub involves no keys, so its RPCs are not tied to a placement epoch, and it keeps working during membership changes.
 */

import { equalBytes } from '../../core/bytes/bytes.ts';
import type { NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import type { HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import { limits } from '../../core/limits.ts';
import { sleep, type CancelTimer, type Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PeerIdentity, Transport } from '../../ports/transport.ts';
import {
  everyEpoch,
  type ChannelMessage,
  type ChannelReply,
  type ChannelRequest,
  type PublishRequest,
  type SubscriptionKind,
} from '../../protocol/channel-messages.ts';
import type { MessageHeader } from '../../protocol/message-frame.ts';
import type { Reply } from '../../protocol/messages.ts';
import { replicaLimits } from '../replica-limits.ts';
import { RemoteCalls } from '../peers/rpc/remote-calls.ts';
import { bitOf, hasBit } from './channel-filter.ts';
import { FilterUpdates } from './filter-updates.ts';
import { KeyNews } from './key-notifications.ts';
import { MessageOrder } from './message-order.ts';
import { SubscriberCensus } from './subscriber-census.ts';
import { Subscriptions, type ListenerKind, type Subscriber } from './subscriptions.ts';

/** The frontends' interface to pub/sub. */
export interface MessagesApi {
  /**
   * Sends a message to all subscribers. Resolves to the number of deliveries, not counting nodes that do not reply in time. If the channel
   * name or the message is too long, throws `KEY_TOO_LARGE` or `VALUE_TOO_LARGE` and sends nothing. If `to` is given, only those peers and
   * this node receive the message.
   */
  publish(message: ChannelMessage, to?: ReadonlySet<string>): Promise<number>;
  /** The number of subscriptions on this node that match a message. Throws the same errors as `publish`. */
  reachHere(message: ChannelMessage): number;
  /** Adds a subscription. Throws `KEY_TOO_LARGE` if the channel name or pattern is too long. */
  subscribe(kind: ListenerKind, name: Uint8Array, subscriber: Subscriber): void;
  /**
   * Resolves once all subscriptions added so far are in effect on all live nodes, so that they can be confirmed to the client. Returns
   * undefined if they are already in effect.
   */
  whenSubscribed(): Promise<void> | undefined;
  unsubscribe(kind: ListenerKind, name: Uint8Array, subscriber: Subscriber): void;
  /** How many channels or patterns have subscribers at this node. */
  count(kind: SubscriptionKind): number;
  /** Counts the subscribers at all nodes. */
  readonly census: Pick<SubscriberCensus, 'take'>;
  /** Key change notifications from all nodes. */
  readonly keyNews: KeyNews;
}

/** A peer that supports pub/sub. */
export interface MessagePeer {
  readonly id: NodeId;
  /** True if the peer is up and is not suspected of being slow. Publishers wait for replies only from such peers. */
  readonly isPrompt: boolean;
  readonly isUp: boolean;
}

/** The state of one connection to a peer. */
interface Sent {
  readonly incarnation: number;
  /** The stream id, which increases with each connection, and the sequence number of the latest message sent on that stream. Only their low 32 bits are sent. */
  stream: number;
  number: number;
  /** True if the latest request to the peer timed out. Publishers then do not wait for the peer. */
  isSilent: boolean;
  /** A bitmap of the channels for which the peer may have subscribers; undefined until the peer sends one on this connection. */
  filter: { readonly bits: Uint8Array; readonly number: number } | undefined;
  readonly updates: FilterUpdates;
}

/** The internal channel on which a node sends its filter. Earlier releases ignore this channel, and send no filter. */
const filterChannel = new TextEncoder().encode('channel-filter');

/** The state that restores the order of the messages from one incarnation (process lifetime) of a peer. */
interface Arrivals {
  readonly incarnation: number;
  readonly order: MessageOrder<() => void>;
  /** Cancels the timeout for a missing message. Defined only while later messages are queued behind the missing message. */
  cancelTimer: CancelTimer | undefined;
}

export class MessageExchange implements MessagesApi {
  readonly census: SubscriberCensus;
  readonly keyNews: KeyNews;
  readonly #valueBytesMax: number;
  readonly #serialStart: number;
  readonly #clock: Clock;
  readonly #observer: Observer;
  readonly #peers: () => readonly MessagePeer[];
  readonly #wasStalled: () => boolean;
  readonly #confirmMsMax: number;
  /** The filter updates in flight. New subscriptions are confirmed only after these finish. */
  readonly #updating = new Set<Promise<void>>();
  readonly #calls: RemoteCalls;
  readonly #subscriptions = new Subscriptions();
  readonly #sent = new Map<NodeId, Sent>();
  readonly #arrivals = new Map<NodeId, Arrivals>();

  constructor(options: {
    readonly id: NodeId;
    readonly incarnation: number;
    readonly valueBytesMax: number;
    /** See `NodeOptions.serialStart`. */
    readonly serialStart?: number;
    /** Returns the lowest tombstone GC watermark of all partitions. */
    readonly floorMs: () => number;
    readonly transport: Transport;
    readonly clock: Clock;
    readonly clockReading: () => HlcTime;
    readonly observer: Observer;
    readonly peerIncarnation: (peer: NodeId) => number | undefined;
    readonly peers: () => readonly MessagePeer[];
    /**
     * Whether this node has recently stalled. If so, its copies of the peers' filters may be missing subscriptions that were confirmed
     * during the stall.
     */
    readonly wasStalled: () => boolean;
    /** How long a new subscription waits for an unresponsive peer. After this time, the peer is considered down. */
    readonly confirmMsMax: number;
  }) {
    this.#serialStart = options.serialStart ?? 0;
    this.#wasStalled = options.wasStalled;
    this.#confirmMsMax = options.confirmMsMax;
    this.#valueBytesMax = options.valueBytesMax;
    this.#clock = options.clock;
    this.#observer = options.observer;
    this.#peers = options.peers;
    this.#calls = new RemoteCalls({ ...options, epoch: everyEpoch });
    this.census = new SubscriberCensus({
      ...options,
      calls: this.#calls,
      subscriptions: this.#subscriptions,
    });
    this.keyNews = new KeyNews({ ...options, messages: this });
  }

  publish(message: ChannelMessage, to?: ReadonlySet<string>): Promise<number> {
    this.#check(message);
    if (message.isForNodes !== true) this.#observer.count('messages.published');
    return new Promise((resolve) => {
      let deliveries = this.#deliver(message);
      let awaited = 1;
      const onAnswer = (): void => {
        if (--awaited === 0) resolve(deliveries);
      };
      const bit = message.isForNodes === true || this.#wasStalled() ? undefined : bitOf(message.channel);
      for (const { id, isPrompt, isUp } of this.#peers()) {
        const sent = this.#sent.get(id);
        if (sent === undefined || to?.has(id) === false) continue;
        // Ignore the filter of a peer that is down, since it may be out of date.
        if (bit !== undefined && isUp && sent.filter !== undefined && !hasBit(sent.filter.bits, bit))
          continue;
        const isAwaited = isPrompt && !sent.isSilent;
        if (isAwaited) awaited++;
        this.#send(id, sent, message, (count = 0) => {
          deliveries += count;
          if (isAwaited) onAnswer();
        });
      }
      onAnswer();
    });
  }

  reachHere(message: ChannelMessage): number {
    this.#check(message);
    return this.#subscriptions.receiversOf(message).length;
  }

  #check({ channel, content }: ChannelMessage): void {
    checkName(channel);
    if (content.length <= this.#valueBytesMax) return;
    const text = `the message has ${content.length} bytes; at most ${this.#valueBytesMax} are allowed`;
    throw new StoreError('VALUE_TOO_LARGE', text);
  }

  subscribe(kind: ListenerKind, name: Uint8Array, subscriber: Subscriber): void {
    checkName(name);
    this.#subscriptions.add(kind, name, subscriber);
    if (kind === 'nodes') return;
    const bit = kind === 'patterns' ? 'all' : bitOf(name);
    const up = new Set(this.#peers().flatMap(({ id, isUp }) => (isUp ? [id] : [])));
    const awaited = [...this.#sent].flatMap(([id, { updates }]) => {
      const included = updates.include(bit);
      return included !== undefined && up.has(id) ? [included] : [];
    });
    if (awaited.length === 0) return;
    const updating = new Promise<void>((resolve) => {
      const cancel = this.#clock.startTimer(this.#confirmMsMax, resolve);
      void Promise.all(awaited).then(() => resolve(cancel()));
    }).then(() => void this.#updating.delete(updating));
    this.#updating.add(updating);
  }

  whenSubscribed(): Promise<void> | undefined {
    return this.#updating.size === 0 ? undefined : Promise.all(this.#updating).then(() => undefined);
  }

  unsubscribe(kind: ListenerKind, name: Uint8Array, subscriber: Subscriber): void {
    this.#subscriptions.remove(kind, name, subscriber);
  }

  count(kind: SubscriptionKind): number {
    return this.#subscriptions.count(kind);
  }

  /** Handles a pub/sub request from a peer. */
  answer(from: PeerIdentity, request: ChannelRequest): ChannelReply | Promise<ChannelReply> {
    if (request.kind === 'subscriptions') return this.census.answer(request);
    return new Promise((resolve) => this.#onMessage(from, request, resolve));
  }

  onReply(from: PeerIdentity, header: MessageHeader, reply: Reply): void {
    this.#calls.onReply(from, header, reply);
  }

  onConnected(peer: PeerIdentity): void {
    const before = this.#sent.get(peer.id);
    before?.updates.end();
    const send = async (content: Uint8Array): Promise<boolean> => {
      const message = { channel: filterChannel, content, isSharded: false, isForNodes: true };
      const answer = await new Promise((resolve) => this.#send(peer.id, sent, message, resolve));
      if (answer === undefined) await sleep(this.#clock, replicaLimits.publishTimeoutMs);
      return answer !== undefined;
    };
    const updates = new FilterUpdates({ filter: () => this.#subscriptions.toFilter(), send });
    const stream = (before?.stream ?? this.#serialStart) + 1;
    const sent: Sent = {
      incarnation: peer.incarnation,
      stream,
      number: this.#serialStart,
      isSilent: false,
      filter: undefined,
      updates,
    };
    this.#sent.set(peer.id, sent);
  }

  onDisconnected(peer: PeerIdentity): void {
    const sent = this.#sent.get(peer.id);
    if (sent?.incarnation === peer.incarnation) sent.updates.end();
    this.#calls.onDisconnected(peer);
  }

  /** Sends a message to one peer. Calls `onEnd` once, with the peer's number of deliveries, or with undefined if the request failed. */
  #send(
    peer: NodeId,
    sent: Sent,
    message: ChannelMessage,
    onEnd: (deliveries: number | undefined) => void,
  ): void {
    const request = { kind: 'publish', stream: sent.stream, number: sent.number + 1, message } as const;
    let hasLeft = true;
    this.#calls.ask([peer], request, replicaLimits.publishTimeoutMs, (_, result) => {
      if (result.kind === 'unreachable') hasLeft = false;
      else sent.isSilent = result.kind === 'timeout';
      onEnd(result.kind === 'published' ? result.deliveries : undefined);
    });
    // Only a message that was actually sent consumes a sequence number. Otherwise the peer would wait for a message that never comes.
    if (hasLeft) sent.number++;
  }

  #onMessage(
    from: PeerIdentity,
    { message, ...place }: PublishRequest,
    onEnd: (reply: ChannelReply) => void,
  ): void {
    const arrivals = this.#arrivalsFrom(from);
    const isFilter = this.#noteFilter(from.id, message, arrivals.order.numberOf(place));
    const deliver = (): void => onEnd({ kind: 'published', deliveries: this.#deliver(message) });
    // Acknowledge a filter immediately, without waiting for earlier messages. The sender cannot confirm a subscription until then.
    if (isFilter) deliver();
    for (const next of arrivals.order.take(place, isFilter ? () => undefined : deliver)) next();
    if (arrivals.order.waiting > replicaLimits.messagesBufferedMax) this.#giveUp(arrivals);
    else if (arrivals.order.waiting === 0) this.#stopTimer(arrivals);
    else {
      arrivals.cancelTimer ??= this.#clock.startTimer(replicaLimits.messageGapMsMax, () =>
        this.#giveUp(arrivals),
      );
    }
  }

  /** If the message is a peer's filter, stores it and returns true. Otherwise sends this node's filter if the peer needs it. */
  #noteFilter(peer: NodeId, { channel, content, isForNodes }: ChannelMessage, number: number): boolean {
    const sent = this.#sent.get(peer);
    if (sent === undefined) return false;
    if (isForNodes !== true) {
      const bit = bitOf(channel);
      if (!this.#subscriptions.mayHave(bit)) sent.updates.onUnwanted(bit);
      return false;
    }
    if (!equalBytes(channel, filterChannel)) return false;
    if (number > (sent.filter?.number ?? 0)) sent.filter = { bits: Uint8Array.from(content), number };
    return true;
  }

  #arrivalsFrom({ id, incarnation }: PeerIdentity): Arrivals {
    const known = this.#arrivals.get(id);
    if (known?.incarnation === incarnation) return known;
    if (known !== undefined) this.#giveUp(known);
    const arrivals: Arrivals = {
      incarnation,
      order: new MessageOrder(this.#serialStart),
      cancelTimer: undefined,
    };
    this.#arrivals.set(id, arrivals);
    return arrivals;
  }

  /** Stops waiting for a missing message, and delivers the messages queued behind it. */
  #giveUp(arrivals: Arrivals): void {
    this.#stopTimer(arrivals);
    for (const next of arrivals.order.giveUp()) next();
  }

  #stopTimer(arrivals: Arrivals): void {
    arrivals.cancelTimer?.();
    arrivals.cancelTimer = undefined;
  }

  #deliver(message: ChannelMessage): number {
    const deliveries = this.#subscriptions.deliver(message);
    if (deliveries > 0 && message.isForNodes !== true) {
      this.#observer.count('messages.delivered', deliveries);
    }
    return deliveries;
  }
}

function checkName(name: Uint8Array): void {
  if (name.length <= limits.keyBytesMax) return;
  const message = `the channel name has ${name.length} bytes; at most ${limits.keyBytesMax} are allowed`;
  throw new StoreError('KEY_TOO_LARGE', message);
}
