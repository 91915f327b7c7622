/**
 * Keeps a client's pub/sub messages on one node. Messages are ordered only if they pass through the same node, and a slow node may still be
 * forwarding a message that it has acknowledged. So a publisher leaves its node only after a failure, if the node is partitioned, or after a
 * pause in publishing.
 */

import type { RoutedNode as Node } from './replica-routing.ts';

/** After this time, a node has forwarded a message or has lost its connection to the peer. */
const forwardMsMax = 10_000;

export class PublisherAffinity {
  readonly #now: () => number;
  #node: Node | undefined;
  #inFlightCount = 0;
  #lastReplyMs = -Infinity;

  constructor(now: () => number) {
    this.#now = now;
  }

  /** The node that the next message must go to; undefined if any will do. */
  get node(): Node | undefined {
    return this.#inFlightCount > 0 || this.#now() - this.#lastReplyMs < forwardMsMax ? this.#node : undefined;
  }

  onSent(node: Node): void {
    this.#node = node;
    this.#inFlightCount++;
  }

  onSettled(): void {
    this.#inFlightCount--;
    this.#lastReplyMs = this.#now();
  }

  onFailure({ baseUrl }: Node): void {
    if (this.#node?.baseUrl === baseUrl) this.#node = undefined;
  }
}
