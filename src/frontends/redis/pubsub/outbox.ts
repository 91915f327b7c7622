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
const monitorLinesMax = 1_000;

export class Outbox {
  readonly #publisher: Publisher;
  readonly #messages: ChannelMessage[] = [];
  readonly #monitorLines: string[] = [];

  constructor(publisher: Publisher) {
    this.#publisher = publisher;
  }

  /**
   * Buffers a pub/sub message, and returns the number of subscribers on this node that would currently receive it. Throws `CommandError` if
   * the client may not use the channel, and `StoreError` if the message is too large.
   */
  add(message: ChannelMessage): number {
    if (!this.#publisher.mayUseChannel(message.channel))
      throw new CommandError('NOPERM No permissions to access a channel');
    const receiverCount = this.#publisher.node.messages.countLocalReceivers(message);
    this.#messages.push(message);
    return receiverCount;
  }

  /** Buffers a command that a script has run, for `MONITOR`. */
  addMonitorLine(call: DisplayedCall): void {
    if (this.#monitorLines.length < monitorLinesMax) this.#monitorLines.push(formatCall(call));
  }

  /** Sends the buffered output. Returns the number of receivers of each pub/sub message. */
  send(): readonly Promise<number>[] {
    const { server } = this.#publisher;
    for (const line of this.#monitorLines) server?.monitors.broadcast({ server, address: 'lua' }, line);
    return this.#messages.map((message) => this.#publisher.node.messages.publish(message));
  }
}
