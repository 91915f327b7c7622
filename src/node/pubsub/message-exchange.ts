/**
 * Pub/sub between nodes: delivers a message from a publisher on any node to the subscribers on all nodes.
 *
 * A message goes to every peer that may have subscribers, and each peer delivers it to its local subscribers. A peer is skipped only if it
 * has sent a channel filter (a bitmap of its subscribed channels) that excludes the channel. The peer updates that filter before it
 * confirms a subscription (filter-updates.ts). Messages are never stored or resent, so delivery is at most once. Messages published on the
 * same node are delivered in order. While a node is disconnected, its subscribers miss the messages published on other nodes.
 * The first messages after a start wait until the node has reached every peer, or could take the others for down.
 *
 * Pub/sub involves no keys, so its RPCs are not tied to a placement epoch, and it keeps working during membership changes.
 *
 * A filter that may be stale is not used: after a disconnect, while its peer is down, and just after this node has paused. Replicating the
 * subscriptions instead would send each change to all nodes, and all subscriptions at each reconnect. Messages are numbered per connection,
 * because small frames can overtake large ones.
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
  anyEpoch,
  type ChannelMessage,
  type ChannelReply,
  type ChannelRequest,
  type PublishRequest,
  type SubscriptionKind,
} from '../../protocol/pubsub-messages.ts';
import type { MessageHeader } from '../../protocol/message-frame.ts';
import type { Reply } from '../../protocol/messages.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { RemoteCalls } from '../peers/rpc/remote-calls.ts';
import { channelBit, hasFilterBit } from './channel-filter.ts';
import { FilterUpdates } from './filter-updates.ts';
import { toInternalMessage } from './internal-channel.ts';
import { KeyNotifications } from './key-notifications.ts';
import { ReorderBuffer } from './reorder-buffer.ts';
import { SubscriberCounter } from './subscriber-counter.ts';
import { Subscriptions, type ListenerKind, type Subscriber } from './subscriptions.ts';

/** The frontends' interface to pub/sub. */
export interface MessagesApi {
  /**
   * Sends a message to all subscribers. Resolves to the number of deliveries, not counting nodes that do not reply in time. If the channel
   * name or the message is too long, throws `KEY_TOO_LARGE` or `VALUE_TOO_LARGE` and sends nothing. If `recipients` is given, only those peers and
   * this node receive the message.
   */
  publish(message: ChannelMessage, recipients?: ReadonlySet<string>): Promise<number>;
  /** The number of subscriptions on this node that match a message. Throws the same errors as `publish`. */
  countLocalReceivers(message: ChannelMessage): number;
  /** False if the filters of all peers exclude a channel. */
  mayHaveRemoteReceivers(channel: Uint8Array): boolean;
  /** The peers whose subscribers `PUBLISH` counts: all that are not known to be down or slow. */
  listCountedPeers(): readonly NodeId[];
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
  readonly subscriberCounter: Pick<SubscriberCounter, 'count' | 'countRemoteReceivers'>;
  /** Key change notifications from all nodes. */
  readonly keyNotifications: KeyNotifications;
}

/** A peer that supports pub/sub. */
export interface MessagePeer {
  readonly id: NodeId;
  /** True if the peer is up and is not suspected of being slow. Publishers wait for replies only from such peers. */
  readonly isResponsive: boolean;
  /** True if the peer lags because it is repeatedly kept from running. */
  readonly isThrottled: boolean;
  readonly isUp: boolean;
}

/** The state of one connection to a peer. */
interface OutboundStream {
  readonly incarnation: number;
  /** The stream id, which increases with each connection, and the sequence number of the latest message sent on that stream. Only their low 32 bits are sent. */
  streamId: number;
  sequence: number;
  /** True if the latest request to the peer timed out. Publishers then do not wait for the peer. */
  isSilent: boolean;
  /**
   * True if a request has timed out while the peer was throttled. Such a peer replies quickly between its pauses, which clears `isSilent`
   * and the suspicion. So clients' messages do not wait for it until the throttling ends. Internal ones do, since they need its answer.
   */
  hasTimedOutWhileThrottled: boolean;
  /** A bitmap of the channels for which the peer may have subscribers; undefined until the peer sends one on this connection. */
  filter: { readonly bits: Uint8Array; readonly sequence: number } | undefined;
  readonly filterUpdates: FilterUpdates;
}

/** The internal channel on which a node sends its filter. */
const filterChannel = new TextEncoder().encode('channel-filter');

const contactPollMs = 10;
/** A live peer may be backing off from its attempts to reconnect, so the first contact can take longer than a heartbeat. */
const contactWaitFactor = 2;

/** The state that restores the order of the messages from one incarnation of a peer. */
interface InboundStream {
  readonly incarnation: number;
  readonly reorderBuffer: ReorderBuffer<() => void>;
  /** Cancels the timeout for a missing message. Defined only while later messages are queued behind the missing message. */
  cancelTimer: CancelTimer | undefined;
}

export class MessageExchange implements MessagesApi {
  readonly subscriberCounter: SubscriberCounter;
  readonly keyNotifications: KeyNotifications;
  readonly #valueBytesMax: number;
  readonly #serialStart: number;
  readonly #clock: Clock;
  readonly #observer: Observer;
  readonly #peers: () => readonly MessagePeer[];
  readonly #wasPaused: () => boolean;
  readonly #confirmMsMax: number;
  /** The filter updates in flight. New subscriptions are confirmed only after these finish. */
  readonly #pendingFilterUpdates = new Set<Promise<void>>();
  readonly #hasReachedPeers: () => boolean;
  /** Each function publishes a message that waits for the first contact with the peers. Undefined after that contact. */
  #heldMessages: (() => void)[] | undefined = [];
  readonly #rpc: RemoteCalls;
  readonly #subscriptions = new Subscriptions();
  readonly #outboundStreams = new Map<NodeId, OutboundStream>();
  readonly #inboundStreams = new Map<NodeId, InboundStream>();

  constructor(options: {
    readonly id: NodeId;
    readonly incarnation: number;
    readonly valueBytesMax: number;
    /** See `NodeOptions.serialStart`. */
    readonly serialStart?: number;
    /** Returns the lowest floor of all partitions. */
    readonly floorMs: () => number;
    readonly transport: Transport;
    readonly clock: Clock;
    readonly clockReading: () => HlcTime;
    readonly observer: Observer;
    readonly peerIncarnation: (peer: NodeId) => number | undefined;
    readonly peers: () => readonly MessagePeer[];
    /**
     * Whether this node has recently paused. If so, its copies of the peers' filters may be missing subscriptions that were confirmed
     * during the pause.
     */
    readonly wasPaused: () => boolean;
    /** How long a new subscription waits for an unresponsive peer. After this time, the peer is considered down. */
    readonly confirmMsMax: number;
    /** Whether every other member has sent a heartbeat, and so is among `peers`. */
    readonly hasReachedPeers: () => boolean;
  }) {
    this.#hasReachedPeers = options.hasReachedPeers;
    this.#serialStart = options.serialStart ?? 0;
    this.#wasPaused = options.wasPaused;
    this.#confirmMsMax = options.confirmMsMax;
    this.#valueBytesMax = options.valueBytesMax;
    this.#clock = options.clock;
    this.#observer = options.observer;
    this.#peers = options.peers;
    this.#rpc = new RemoteCalls({ ...options, epoch: anyEpoch });
    this.subscriberCounter = new SubscriberCounter({
      ...options,
      rpc: this.#rpc,
      subscriptions: this.#subscriptions,
    });
    this.keyNotifications = new KeyNotifications({ ...options, messages: this });
  }

  publish(message: ChannelMessage, recipients?: ReadonlySet<string>): Promise<number> {
    this.#validate(message);
    if (message.isInternal === true) return this.#publishNow(message, recipients);
    this.#observer.count('messages.published');
    if (this.#heldMessages?.length === 0)
      this.#releaseOnContact(this.#clock.monotonicNow() + contactWaitFactor * this.#confirmMsMax);
    const held = this.#heldMessages;
    if (held === undefined) return this.#publishNow(message, recipients);
    const copy = {
      ...message,
      channel: new Uint8Array(message.channel),
      content: new Uint8Array(message.content),
    };
    return new Promise((resolve) => held.push(() => resolve(this.#publishNow(copy, recipients))));
  }

  #releaseOnContact(deadlineMs: number): void {
    if (!this.#hasReachedPeers() && this.#clock.monotonicNow() < deadlineMs) {
      this.#clock.startTimer(contactPollMs, () => this.#releaseOnContact(deadlineMs));
      return;
    }
    const held = this.#heldMessages ?? [];
    this.#heldMessages = undefined;
    for (const publish of held) publish();
  }

  #publishNow(message: ChannelMessage, recipients: ReadonlySet<string> | undefined): Promise<number> {
    return new Promise((resolve) => {
      let deliveryCount = this.#deliver(message);
      let pendingCount = 1;
      const onReply = (): void => {
        if (--pendingCount === 0) resolve(deliveryCount);
      };
      const bit = message.isInternal === true || this.#wasPaused() ? undefined : channelBit(message.channel);
      for (const peer of this.#peers()) {
        const { id, isThrottled, isUp } = peer;
        const outbound = this.#outboundStreams.get(id);
        if (outbound === undefined || recipients?.has(id) === false) continue;
        // Ignore the filter of a peer that is down, since it may be out of date.
        if (
          bit !== undefined &&
          isUp &&
          outbound.filter !== undefined &&
          !hasFilterBit(outbound.filter.bits, bit)
        )
          continue;
        outbound.hasTimedOutWhileThrottled &&= isThrottled;
        const isAwaited = isWorthAwaiting(peer, outbound, message);
        if (isAwaited) pendingCount++;
        this.#send(id, outbound, message, (count = 0) => {
          if (isThrottled && outbound.isSilent) outbound.hasTimedOutWhileThrottled = true;
          deliveryCount += count;
          if (isAwaited) onReply();
        });
      }
      onReply();
    });
  }

  countLocalReceivers(message: ChannelMessage): number {
    this.#validate(message);
    return this.#subscriptions.findReceivers(message).length;
  }

  mayHaveRemoteReceivers(channel: Uint8Array): boolean {
    return this.#peers().some(({ id, isUp }) => {
      const filter = this.#outboundStreams.get(id)?.filter;
      return (
        isUp && (filter === undefined || this.#wasPaused() || hasFilterBit(filter.bits, channelBit(channel)))
      );
    });
  }

  listCountedPeers(): readonly NodeId[] {
    return this.#peers().flatMap((peer) => {
      const outbound = this.#outboundStreams.get(peer.id);
      return outbound !== undefined && isWorthAwaiting(peer, outbound) ? [peer.id] : [];
    });
  }

  #validate({ channel, content }: ChannelMessage): void {
    checkChannelName(channel);
    if (content.length <= this.#valueBytesMax) return;
    const errorText = `the message has ${content.length} bytes; at most ${this.#valueBytesMax} are allowed`;
    throw new StoreError('VALUE_TOO_LARGE', errorText);
  }

  subscribe(kind: ListenerKind, name: Uint8Array, subscriber: Subscriber): void {
    checkChannelName(name);
    this.#subscriptions.add(kind, name, subscriber);
    if (kind === 'nodes') return;
    const bit = kind === 'patterns' ? 'all' : channelBit(name);
    const livePeers = new Set(this.#peers().flatMap(({ id, isUp }) => (isUp ? [id] : [])));
    const acknowledgements = [...this.#outboundStreams].flatMap(([id, { filterUpdates }]) => {
      const acknowledgement = filterUpdates.whenIncluded(bit);
      return acknowledgement !== undefined && livePeers.has(id) ? [acknowledgement] : [];
    });
    if (acknowledgements.length === 0) return;
    const filterUpdate = new Promise<void>((resolve) => {
      const cancel = this.#clock.startTimer(this.#confirmMsMax, resolve);
      void Promise.all(acknowledgements).then(() => resolve(cancel()));
    }).then(() => void this.#pendingFilterUpdates.delete(filterUpdate));
    this.#pendingFilterUpdates.add(filterUpdate);
  }

  whenSubscribed(): Promise<void> | undefined {
    return this.#pendingFilterUpdates.size === 0
      ? undefined
      : Promise.all(this.#pendingFilterUpdates).then(() => undefined);
  }

  unsubscribe(kind: ListenerKind, name: Uint8Array, subscriber: Subscriber): void {
    this.#subscriptions.remove(kind, name, subscriber);
  }

  count(kind: SubscriptionKind): number {
    return this.#subscriptions.count(kind);
  }

  /** Handles a pub/sub request from a peer. */
  handle(from: PeerIdentity, request: ChannelRequest): ChannelReply | Promise<ChannelReply> {
    if (request.kind === 'subscriptions') return this.subscriberCounter.countLocal(request);
    return new Promise((resolve) => this.#onMessage(from, request, resolve));
  }

  onReply(from: PeerIdentity, header: MessageHeader, reply: Reply): void {
    this.#rpc.onReply(from, header, reply);
  }

  onConnected(peer: PeerIdentity): void {
    const previous = this.#outboundStreams.get(peer.id);
    previous?.filterUpdates.close();
    const send = async (content: Uint8Array): Promise<boolean> => {
      const message = toInternalMessage(filterChannel, content);
      const deliveries = await new Promise((resolve) => this.#send(peer.id, outbound, message, resolve));
      if (deliveries === undefined) await sleep(this.#clock, replicaLimits.publishTimeoutMs);
      return deliveries !== undefined;
    };
    const filterUpdates = new FilterUpdates({ getFilter: () => this.#subscriptions.toFilter(), send });
    const streamId = (previous?.streamId ?? this.#serialStart) + 1;
    const outbound: OutboundStream = {
      incarnation: peer.incarnation,
      streamId,
      sequence: this.#serialStart,
      isSilent: false,
      hasTimedOutWhileThrottled: false,
      filter: undefined,
      filterUpdates,
    };
    this.#outboundStreams.set(peer.id, outbound);
  }

  onDisconnected(peer: PeerIdentity): void {
    const outbound = this.#outboundStreams.get(peer.id);
    if (outbound?.incarnation === peer.incarnation) outbound.filterUpdates.close();
    this.#rpc.onDisconnected(peer);
  }

  /** Sends a message to one peer. Calls `onDone` once, with the peer's number of deliveries, or with undefined if the request failed. */
  #send(
    peer: NodeId,
    outbound: OutboundStream,
    message: ChannelMessage,
    onDone: (deliveries: number | undefined) => void,
  ): void {
    const request = {
      kind: 'publish',
      stream: outbound.streamId,
      number: outbound.sequence + 1,
      message,
    } as const;
    let wasSent = true;
    this.#rpc.call([peer], request, replicaLimits.publishTimeoutMs, (_, result) => {
      if (result.kind === 'unreachable') wasSent = false;
      else outbound.isSilent = result.kind === 'timeout';
      onDone(result.kind === 'published' ? result.deliveries : undefined);
    });
    // Only a message that was actually sent consumes a sequence number. Otherwise the peer would wait for a message that never comes.
    if (wasSent) outbound.sequence++;
  }

  #onMessage(
    from: PeerIdentity,
    { message, ...position }: PublishRequest,
    onDone: (reply: ChannelReply) => void,
  ): void {
    const inbound = this.#getInbound(from);
    const isFilter = this.#handleFilter(from.id, message, inbound.reorderBuffer.unwrapSequence(position));
    const deliver = (): void => onDone({ kind: 'published', deliveries: this.#deliver(message) });
    // Acknowledge a filter immediately, without waiting for earlier messages. The sender cannot confirm a subscription until then.
    if (isFilter) deliver();
    for (const deliverNext of inbound.reorderBuffer.accept(position, isFilter ? () => undefined : deliver))
      deliverNext();
    if (inbound.reorderBuffer.bufferedCount > replicaLimits.messagesBufferedMax) this.#skipGap(inbound);
    else if (inbound.reorderBuffer.bufferedCount === 0) this.#stopGapTimer(inbound);
    else {
      inbound.cancelTimer ??= this.#clock.startTimer(replicaLimits.messageGapMsMax, () =>
        this.#skipGap(inbound),
      );
    }
  }

  /** If the message is a peer's filter, stores it and returns true. Otherwise sends this node's filter if the peer needs it. */
  #handleFilter(peer: NodeId, { channel, content, isInternal }: ChannelMessage, sequence: number): boolean {
    const outbound = this.#outboundStreams.get(peer);
    if (outbound === undefined) return false;
    if (isInternal !== true) {
      const bit = channelBit(channel);
      if (!this.#subscriptions.hasFilterBit(bit)) outbound.filterUpdates.onUnmatchedMessage(bit);
      return false;
    }
    if (!equalBytes(channel, filterChannel)) return false;
    if (sequence > (outbound.filter?.sequence ?? 0))
      outbound.filter = { bits: Uint8Array.from(content), sequence };
    return true;
  }

  #getInbound({ id, incarnation }: PeerIdentity): InboundStream {
    const existing = this.#inboundStreams.get(id);
    if (existing?.incarnation === incarnation) return existing;
    if (existing !== undefined) this.#skipGap(existing);
    const inbound: InboundStream = {
      incarnation,
      reorderBuffer: new ReorderBuffer(this.#serialStart),
      cancelTimer: undefined,
    };
    this.#inboundStreams.set(id, inbound);
    return inbound;
  }

  /** Stops waiting for a missing message, and delivers the messages queued behind it. */
  #skipGap(inbound: InboundStream): void {
    this.#stopGapTimer(inbound);
    for (const deliverNext of inbound.reorderBuffer.skipGaps()) deliverNext();
  }

  #stopGapTimer(inbound: InboundStream): void {
    inbound.cancelTimer?.();
    inbound.cancelTimer = undefined;
  }

  #deliver(message: ChannelMessage): number {
    const deliveryCount = this.#subscriptions.deliver(message);
    if (deliveryCount > 0 && message.isInternal !== true) {
      this.#observer.count('messages.delivered', deliveryCount);
    }
    return deliveryCount;
  }
}

function checkChannelName(name: Uint8Array): void {
  if (name.length <= limits.keyBytesMax) return;
  const message = `the channel name has ${name.length} bytes; at most ${limits.keyBytesMax} are allowed`;
  throw new StoreError('KEY_TOO_LARGE', message);
}

/** Whether a publisher waits for a peer's count of receivers. */
function isWorthAwaiting(peer: MessagePeer, outbound: OutboundStream, message?: ChannelMessage): boolean {
  const isTooSlow = peer.isThrottled && outbound.hasTimedOutWhileThrottled && message?.isInternal !== true;
  return peer.isResponsive && !outbound.isSilent && !isTooSlow;
}
