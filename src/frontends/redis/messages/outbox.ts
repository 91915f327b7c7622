/**
 * Holds a transaction's or script's output until its change has taken effect: the messages that it publishes,
 * and its commands for clients that watch with `MONITOR`.
 */

import type { ChannelMessage } from '../../../protocol/channel-messages.ts';
import type { MessagesApi } from '../../../replica/messages/message-exchange.ts';
import { CommandError } from '../reply.ts';
import { callText, type Monitors, type WatchedServer } from '../server/monitors.ts';
import type { ShownCall } from '../server/shown-words.ts';

/** The client that runs the transaction or script. */
interface Publisher {
  mayUseChannel(channel: Uint8Array): boolean;
  readonly node: { readonly messages: Pick<MessagesApi, 'publish' | 'reachHere'> };
  /** Absent where no command can run. */
  readonly server?: WatchedServer & { readonly monitors: Monitors };
}

/** A script may send any number of commands. */
const callsMax = 1_000;

export class Outbox {
  readonly #session: Publisher;
  readonly #waiting: ChannelMessage[] = [];
  readonly #calls: string[] = [];

  constructor(session: Publisher) {
    this.#session = session;
  }

  /**
   * Keeps a message; returns how many subscribers it would reach at this node now. Throws `CommandError` if
   * the client may not send it, and `StoreError` if it is too long.
   */
  add(message: ChannelMessage): number {
    if (!this.#session.mayUseChannel(message.channel))
      throw new CommandError('NOPERM No permissions to access a channel');
    const reach = this.#session.node.messages.reachHere(message);
    this.#waiting.push(message);
    return reach;
  }

  /** Keeps the command of a script, for `MONITOR`. */
  noteCall(call: ShownCall): void {
    if (this.#calls.length < callsMax) this.#calls.push(callText(call));
  }

  /** Returns for each message the number of subscribers that it reaches. */
  send(): readonly Promise<number>[] {
    const { server } = this.#session;
    for (const call of this.#calls) server?.monitors.tell({ server, address: 'lua' }, call);
    return this.#waiting.map((message) => this.#session.node.messages.publish(message));
  }
}
