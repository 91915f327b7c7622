/**
 * Keeps a publishing peer's copy of this node's pub/sub channel filter up to date, for the duration of one connection.
 *
 * A peer without a filter sends all its messages. It gets a filter when it sends a message that the current filter excludes. From then on,
 * a subscription that the peer's filter excludes is confirmed only after the peer has acknowledged a new filter.
 */

import { hasBit } from './channel-filter.ts';

export interface FilterUpdatesOptions {
  readonly filter: () => Uint8Array;
  /** Resolves to whether the peer has acknowledged the filter. A failure takes some time. */
  readonly send: (filter: Uint8Array) => Promise<boolean>;
}

export class FilterUpdates {
  readonly #options: FilterUpdatesOptions;
  /** The filter that was sent last; undefined while the peer has none. */
  #sent: Uint8Array | undefined;
  /** The callbacks of subscriptions that wait for the next filter; undefined while nothing is being sent. */
  #waiting: (() => void)[] | undefined;
  #isOver = false;

  constructor(options: FilterUpdatesOptions) {
    this.#options = options;
  }

  /** Called when the peer has sent a message that this node's filter excludes. */
  onUnwanted(bit: number): void {
    if (this.#waiting === undefined && (this.#sent === undefined || hasBit(this.#sent, bit)))
      void this.#sendAll([]);
  }

  /** Resolves once the peer's filter includes this bit, or all bits. Undefined if it already does. */
  include(bit: number | 'all'): Promise<void> | undefined {
    const sent = this.#sent;
    if (sent === undefined || this.#isOver) return undefined;
    const isIncluded = bit === 'all' ? sent.length === 0 : hasBit(sent, bit);
    if (isIncluded && this.#waiting === undefined) return undefined;
    return new Promise((resolve) => {
      if (this.#waiting?.push(resolve) === undefined) void this.#sendAll([resolve]);
    });
  }

  /** Called when the connection has closed. The peer discards the filter then. */
  end(): void {
    this.#isOver = true;
  }

  /** One filter is in flight at a time. Subscriptions that come meanwhile share the next one. */
  async #sendAll(first: (() => void)[]): Promise<void> {
    const waiting = (this.#waiting = first);
    let isAcknowledged: boolean;
    do {
      const covered = waiting.length;
      this.#sent = this.#options.filter();
      isAcknowledged = await this.#options.send(this.#sent);
      if (isAcknowledged) for (const resolve of waiting.splice(0, covered)) resolve();
    } while (!this.#isOver && (!isAcknowledged || waiting.length > 0));
    this.#waiting = undefined;
    for (const resolve of waiting) resolve();
  }
}
