/**
 * Buffers the side effects of a transaction or script until it commits. These are published messages, and commands to report to `MONITOR`
 * clients.
 */

import type { ChannelMessage } from '../../../protocol/pubsub-messages.ts';
import type { MessagesApi } from '../../../replica/pubsub/message-exchange.ts';
import { CommandError } from '../protocol/reply.ts';
import { formatCall, type Monitors, type MonitoredServer } from '../admin/monitors.ts';
import type { DisplayedCall } from '../admin/redact-args.ts';

/** The client that runs the transaction or script. */
interface Publisher {
  mayUseChannel(channel: Uint8Array): boolean;
  readonly node: { readonly messages: Pick<MessagesApi, 'publish' | 'countLocalReceivers'> };
  /** The server, for reporting to `MONITOR` clients. Absent in contexts that cannot run commands, such as loading a function library. */
  readonly server?: MonitoredServer & { readonly monitors: Monitors };
}

/** The maximum number of commands buffered for `MONITOR`, since a script may run any number of commands. */
const callsMax = 1_000;

export class Outbox {
  readonly #session: Publisher;
  readonly #messages: ChannelMessage[] = [];
  readonly #calls: string[] = [];

  constructor(session: Publisher) {
    this.#session = session;
  }

  /**
   * Buffers a pub/sub message, and returns the number of subscribers on this node that would currently receive it. Throws `CommandError` if
   * the client may not use the channel, and `StoreError` if the message is too large.
   */
  add(message: ChannelMessage): number {
    if (!this.#session.mayUseChannel(message.channel))
      throw new CommandError('NOPERM No permissions to access a channel');
    const receiverCount = this.#session.node.messages.countLocalReceivers(message);
    this.#messages.push(message);
    return receiverCount;
  }

  /** Buffers a command that a script has run, for `MONITOR`. */
  recordCall(call: DisplayedCall): void {
    if (this.#calls.length < callsMax) this.#calls.push(formatCall(call));
  }

  /** Sends the buffered output. Returns the number of receivers of each pub/sub message. */
  send(): readonly Promise<number>[] {
    const { server } = this.#session;
    for (const call of this.#calls) server?.monitors.broadcast({ server, address: 'lua' }, call);
    return this.#messages.map((message) => this.#session.node.messages.publish(message));
  }
}
