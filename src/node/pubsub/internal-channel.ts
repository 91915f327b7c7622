/**
 * Typed channels on which the nodes notify each other. Clients can neither publish nor subscribe to them.
 *
 * A message reaches all nodes, including the sender, at most once and in order. A node without a subscriber ignores it. Add one message of
 * each new channel to `test/simulation/internal-channels.test.ts`, because other releases rely on its name and field names.
 */

import type { ChannelMessage } from '../../protocol/pubsub-messages.ts';
import type { Subscriber } from './subscriptions.ts';

/** The part of `MessagesApi` that carries internal messages. */
export interface MessageBus {
  publish(message: ChannelMessage, recipients?: ReadonlySet<string>): Promise<number>;
  subscribe(kind: 'nodes', name: Uint8Array, subscriber: Subscriber): void;
  unsubscribe(kind: 'nodes', name: Uint8Array, subscriber: Subscriber): void;
}

interface TextFormat<Message> {
  stringify(message: Message): string;
  parse(text: string): Message;
}

const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

/** A channel's name and text format. Nodes of other releases rely on both. */
export class InternalChannel<Message> {
  readonly #name: Uint8Array;
  readonly #format: TextFormat<Message>;

  constructor(name: string, format: TextFormat<Message> = JSON) {
    this.#name = encoder.encode(name);
    this.#format = format;
  }

  /** Like `MessagesApi.publish`: this node receives the message too. Resolves to the number of receivers that did not return false. */
  publish(bus: MessageBus, message: Message, recipients?: ReadonlySet<string>): Promise<number> {
    const content = encoder.encode(this.#format.stringify(message));
    return bus.publish(toInternalMessage(this.#name, content), recipients);
  }

  /** Returns a function that unsubscribes. */
  subscribe(bus: MessageBus, receive: (message: Message) => unknown): () => void {
    const subscriber: Subscriber = {
      receive: ({ content }) => receive(this.#format.parse(decoder.decode(content))),
    };
    bus.subscribe('nodes', this.#name, subscriber);
    return () => bus.unsubscribe('nodes', this.#name, subscriber);
  }
}

export function toInternalMessage(channel: Uint8Array, content: Uint8Array): ChannelMessage {
  return { channel, content, isSharded: false, isInternal: true };
}
