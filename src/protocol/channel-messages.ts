/**
 * The pub/sub RPCs: forwarding published messages, and counting subscribers. They are valid in every configuration epoch, so their
 * header has epoch 0. They are sent only to nodes that report `takesMessages` in their heartbeat replies.
 *
 *   32 publish        u32 stream · u32 number · u8 1 if sharded, 3 for nodes · u16 length of the channel · channel · content
 *   33 subscriptions  u32 timeout ms · JSON: {"of":"channels","names":["news"]}
 *  160 published      u32 deliveries
 *  161 subscriptions  JSON: {"counts":[["news",2]]}
 *
 * In the JSON, each character of a channel name represents one byte.
 */

import { limits } from '../core/limits.ts';
import { formsOf, jsonIn, type MessageForm } from './message-form.ts';
import { beginFrame, bodyReader, invalidFrame } from './message-frame.ts';
import { uint32 } from '../core/fields.ts';

/** A pub/sub message as its publisher sent it. */
export interface ChannelMessage {
  readonly channel: Uint8Array;
  readonly content: Uint8Array;
  /** True if the message is only for subscribers of `SSUBSCRIBE`. */
  readonly isSharded: boolean;
  /**
   * True for a message from the frontend of one node to the frontends of all nodes. Only nodes send and get
   * such messages.
   */
  readonly isForNodes?: boolean;
}

/** The kind of a subscription: one channel, all channels whose names match a pattern, or one sharded channel. */
export type SubscriptionKind = 'channels' | 'patterns' | 'shards';

/** compat(0.1.0): earlier releases treat both flags as "sharded", and find no subscribers for messages to nodes. */
const flagOf = { sharded: 1, forNodes: 2 } as const;

export interface PublishRequest {
  readonly kind: 'publish';
  /**
   * The position among the sender's messages to this receiver. `number` counts from 1 in each stream, and each connection begins
   * a new stream.
   */
  readonly stream: number;
  readonly number: number;
  readonly message: ChannelMessage;
}

export interface SubscriptionsRequest {
  readonly kind: 'subscriptions';
  readonly timeoutMs: number;
  readonly of: SubscriptionKind;
  /** The names whose subscribers to count, including names that have none. Default: all names with subscribers. */
  readonly names?: readonly string[] | undefined;
  /** A pattern that the names must match. */
  readonly matching?: string | undefined;
}

export type ChannelRequest = PublishRequest | SubscriptionsRequest;

export interface SubscriptionsReply {
  readonly kind: 'subscriptions';
  /** Names with their numbers of subscribers. */
  readonly counts: readonly (readonly [name: string, subscribers: number])[];
}

interface PublishReply {
  readonly kind: 'published';
  readonly deliveries: number;
}

export type ChannelReply = PublishReply | SubscriptionsReply;

/** The epoch in the headers of these messages. */
export const everyEpoch = 0;

const kinds = { publish: 32, ask: 33, subscriptions: 161 } as const;
const encoder = new TextEncoder();

/** The content of a large pub/sub message. The frame omits it, and the transport sends it after the frame. */
export function longContentOf({ content }: ChannelMessage): Uint8Array | undefined {
  return content.length > limits.peerPieceBytes ? content : undefined;
}

export const publishRequest: MessageForm<PublishRequest> = {
  kind: 'publish',
  number: kinds.publish,
  encode: (header, { stream, number, message }) => {
    const { channel, isSharded, isForNodes = false } = message;
    const flags = isForNodes ? flagOf.sharded | flagOf.forNodes : isSharded ? flagOf.sharded : 0;
    const content = longContentOf(message) === undefined ? message.content : new Uint8Array(0);
    const bytes = 11 + channel.length + content.length;
    const writer = beginFrame(header, kinds.publish, bytes).uint32(stream).uint32(number);
    return writer.uint8(flags).uint16(channel.length).bytes(channel).bytes(content).frame;
  },
  decode: (frame) => {
    const reader = bodyReader(frame);
    const [stream, number] = [reader.uint32(), reader.uint32()];
    const flags = reader.uint8();
    const isForNodes = (flags & flagOf.forNodes) !== 0;
    const isSharded = !isForNodes && (flags & flagOf.sharded) !== 0;
    const channel = reader.bytes(reader.uint16());
    const content = reader.bytes(reader.restBytes);
    const message = { channel, content, isSharded, ...(isForNodes ? { isForNodes } : {}) };
    return { kind: 'publish', stream, number, message };
  },
};

export const publishReplies = formsOf<PublishReply>({ published: [160, { deliveries: uint32 }] });

export const subscriptionsRequest: MessageForm<SubscriptionsRequest> = {
  kind: 'subscriptions',
  number: kinds.ask,
  encode: (header, request) => {
    const { kind: _, timeoutMs, ...question } = request;
    const text = encoder.encode(JSON.stringify(question));
    return beginFrame(header, kinds.ask, 4 + text.length)
      .uint32(timeoutMs)
      .bytes(text).frame;
  },
  decode: (frame) => {
    const reader = bodyReader(frame);
    const timeoutMs = reader.uint32();
    const { of, names, matching } = jsonIn(reader);
    if (of !== 'channels' && of !== 'patterns' && of !== 'shards') {
      throw invalidFrame('a subscriptions request of an unknown kind');
    }
    return {
      kind: 'subscriptions',
      timeoutMs,
      of,
      names: Array.isArray(names) ? names.filter((name: unknown) => typeof name === 'string') : undefined,
      matching: typeof matching === 'string' ? matching : undefined,
    };
  },
};

export const subscriptionsReply: MessageForm<SubscriptionsReply> = {
  kind: 'subscriptions',
  number: kinds.subscriptions,
  encode: (header, reply) => {
    const { kind: _, ...answer } = reply;
    const text = encoder.encode(JSON.stringify(answer));
    return beginFrame(header, kinds.subscriptions, text.length).bytes(text).frame;
  },
  decode: (frame) => {
    const { counts } = jsonIn(bodyReader(frame));
    if (!Array.isArray(counts) || !counts.every(isCount)) throw invalidFrame('subscriptions without counts');
    return { kind: 'subscriptions', counts };
  },
};

function isCount(value: unknown): value is [string, number] {
  return (
    Array.isArray(value) &&
    typeof value[0] === 'string' &&
    typeof value[1] === 'number' &&
    Number.isSafeInteger(value[1])
  );
}
