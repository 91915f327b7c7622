/**
 * `/messages`: pub/sub over HTTP, on the same channels as Redis' `PUBLISH` and `SUBSCRIBE`.
 *
 *   POST /messages?channel=news                       publishes the body; returns {"delivered":2}
 *   GET  /messages?channel=news&pattern=chat/*        server-sent events, each with the JSON of one message
 *
 * An event stream starts with an SSE comment line, which is sent once the subscriptions are active.
 */

import { badRequest, StoreError } from '../core/errors.ts';
import type { ChannelMessage } from '../protocol/pubsub-messages.ts';
import type { MasterApi } from '../node/master/master-tracker.ts';
import type { MessagesApi } from '../node/pubsub/message-exchange.ts';
import type { Subscriber } from '../node/pubsub/subscriptions.ts';
import type { Access } from '../serving/access/access.ts';
import type { User } from '../serving/access/users.ts';
import type { ClientReply } from './connection/client-reply.ts';
import type { EventStreams } from './connection/event-streams.ts';
import { encodeBase64, tryDecodeUtf8 } from '../values/json-key.ts';
import { percentDecode } from './kv/key-path.ts';
import { json, route, routeWithBytes, type Route } from './route.ts';

const channelDeniedError = new StoreError('PERMISSION_DENIED', 'this user may not use this channel');

interface PubSubRoutesOptions {
  readonly messages: MessagesApi;
  readonly streams: EventStreams;
  readonly health: Pick<MasterApi, 'isPartitioned'>;
  readonly access: Access;
  readonly valueBytesMax: number;
}

/** The channels and patterns in a query string. Their names may contain arbitrary bytes. */
interface Subscriptions {
  readonly channels: readonly Uint8Array[];
  readonly patterns: readonly Uint8Array[];
}

export function pubsubRoutes(
  streams: PubSubStreams,
  { messages, health, valueBytesMax }: PubSubRoutesOptions,
): readonly Route[] {
  return [
    routeWithBytes('POST /messages', 'user', valueBytesMax, async ({ query, body, exchange: { user } }) => {
      const { channels, patterns } = parseSubscriptions(query);
      const [channel, ...others] = channels;
      if (channel === undefined || others.length > 0 || patterns.length > 0) {
        throw badRequest('specify exactly one channel to publish to, such as ?channel=news');
      }
      if (user?.mayUseChannel(channel) === false) throw channelDeniedError;
      const reply = json({ delivered: await messages.publish({ channel, content: body, isSharded: false }) });
      // A limping node still forwards its messages, so a publisher that left it would overtake them.
      return health.isPartitioned ? { ...reply, headers: ['X-Cut-Off', 'true'] } : reply;
    }),
    route('GET /messages', 'user', ({ query, exchange }) => {
      const subscriptions = parseSubscriptions(query);
      if (subscriptions.channels.length + subscriptions.patterns.length === 0) {
        throw badRequest(
          'specify a channel or pattern to subscribe to, such as ?channel=news or ?pattern=chat/*',
        );
      }
      streams.open(exchange, subscriptions);
      return undefined;
    }),
  ];
}

/** How an event stream formats pub/sub messages. */
export interface StreamFormat {
  /** The first bytes of the stream, sent once its subscriptions are active. */
  readonly preamble: string;
  /** Encodes a message as an event. Streams that use the same function share the encoded bytes. */
  readonly encodeEvent: (message: ChannelMessage, pattern: Uint8Array | undefined) => Uint8Array;
}

const jsonFormat: StreamFormat = { preamble: ': subscribed\n\n', encodeEvent: encodeJsonEvent };

interface EncodedEvent {
  readonly encoder: StreamFormat['encodeEvent'];
  readonly pattern: Uint8Array | undefined;
  readonly bytes: Uint8Array;
}

export class PubSubStreams {
  readonly #options: PubSubRoutesOptions;
  /** Caches the encoded events of messages being delivered, so that each message is encoded once for all its subscribers. */
  readonly #encodedEvents = new WeakMap<ChannelMessage, EncodedEvent[]>();

  constructor(options: PubSubRoutesOptions) {
    this.#options = options;
  }

  /** Opens an event stream subscribed to the given channels and patterns. Throws `PERMISSION_DENIED` or `OVERLOADED`. */
  open(
    exchange: ClientReply,
    names: Subscriptions,
    { preamble, encodeEvent: encoder }: StreamFormat = jsonFormat,
  ): void {
    if (!this.#isPermitted(exchange, names)) throw channelDeniedError;
    const { messages, streams } = this.#options;
    const { channels, patterns } = names;
    const subscriber: Subscriber = {
      receive: (message, pattern) => {
        if (!this.#isPermitted(exchange, names)) exchange.destroy();
        else if (this.#findUser(exchange)?.isForeignEvent(message.channel) !== true)
          streams.send(exchange, this.#encodeCached(encoder, message, pattern));
      },
    };
    const unsubscribe = (): void => {
      for (const channel of channels) messages.unsubscribe('channels', channel, subscriber);
      for (const pattern of patterns) messages.unsubscribe('patterns', pattern, subscriber);
    };
    streams.open(exchange, { names: channels, patterns }, preamble, () => {
      try {
        for (const channel of channels) messages.subscribe('channels', channel, subscriber);
        for (const pattern of patterns) messages.subscribe('patterns', pattern, subscriber);
      } catch (error) {
        unsubscribe();
        throw error;
      }
      // Clients treat the response headers as confirmation, so delay the headers until the subscriptions are active.
      const subscribed = messages.whenSubscribed();
      if (subscribed !== undefined) exchange.req.socket.cork();
      void subscribed?.then(() => exchange.req.socket.uncork());
      return unsubscribe;
    });
  }

  #encodeCached(
    encoder: StreamFormat['encodeEvent'],
    message: ChannelMessage,
    pattern: Uint8Array | undefined,
  ): Uint8Array {
    // All subscribers of one pattern receive the message before those of the next, so cache only the current pattern's events.
    const events = this.#encodedEvents.get(message)?.filter((event) => event.pattern === pattern) ?? [];
    const cached = events.find((event) => event.encoder === encoder);
    const bytes = cached?.bytes ?? encoder(message, pattern);
    if (cached === undefined) this.#encodedEvents.set(message, [...events, { encoder, pattern, bytes }]);
    return bytes;
  }

  /** Whether the client's current permissions allow it to subscribe to these channels and patterns. */
  #isPermitted(exchange: ClientReply, { channels, patterns }: Subscriptions): boolean {
    if (this.#options.access.isAuthDisabled) return true;
    const user = this.#findUser(exchange);
    return (
      user !== undefined &&
      channels.every((channel) => user.mayUseChannel(channel)) &&
      patterns.every((pattern) => user.mayUsePattern(pattern))
    );
  }

  #findUser({ user }: ClientReply): User | undefined {
    return user && this.#options.access.users?.findCurrent(user);
  }
}

function encodeJsonEvent({ channel, content }: ChannelMessage, pattern: Uint8Array | undefined): Uint8Array {
  const fields = {
    ...bytesField('channel', channel),
    ...(pattern === undefined ? {} : bytesField('pattern', pattern)),
    ...bytesField('message', content),
  };
  return Buffer.from(`data: ${JSON.stringify(fields)}\n\n`);
}

/** Returns the JSON field `name` with the bytes as text, or `<name>_base64` if they are not valid UTF-8. */
function bytesField(name: string, bytes: Uint8Array): Record<string, string> {
  const text = tryDecodeUtf8(bytes);
  return text === undefined ? { [`${name}_base64`]: encodeBase64(bytes) } : { [name]: text };
}

/** Parses the `channel` and `pattern` parameters of a query string. Throws `BAD_REQUEST`. */
function parseSubscriptions(query: string): Subscriptions {
  const channels: Uint8Array[] = [];
  const patterns: Uint8Array[] = [];
  for (const part of query.split('&')) {
    const equalsIndex = part.indexOf('=');
    const [name, value] = [part.slice(0, Math.max(equalsIndex, 0)), part.slice(equalsIndex + 1)];
    // HTML forms and most libraries encode a space as `+`.
    const bytes = percentDecode(value.replaceAll('+', ' '));
    if (name === 'channel') channels.push(bytes);
    else if (name === 'pattern') patterns.push(bytes);
    else if (part !== '') {
      const text = `invalid query parameter "${part.slice(0, 64)}"; expected channel or pattern`;
      throw badRequest(text);
    }
  }
  return { channels, patterns };
}
