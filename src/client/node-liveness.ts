/**
 * Decides whether a node is probed before it gets a write.
 *
 * A write may fail over only if it was certainly not sent. In some runtimes `fetch` gives the same error for a dead node and for a broken
 * connection. There, the first write to a dead node would fail with an unknown outcome. A probe is a read, so it can always fail over.
 */

import { reportsRefusals } from './runtime.ts';

/** How long a response proves that a node is up. In a series of requests, each response serves as the probe for the next request. */
const answerTrustedMs = 100;

/** The time of each node's last response to any client of this process, by address. */
const answersInProcess = new Map<string, number>();

export class NodeLiveness {
  readonly #answers: Map<string, number>;
  readonly #trustedMs: number;
  readonly #isProbing: boolean;

  /**
   * If the runtime reports refused connections, a node is probed only at first contact and after a failure, and only if
   * there is another node. The probe then detects a frozen node, or a dead node behind a wrapped `fetch`.
   */
  constructor(client: { readonly nodeCount: number; readonly usesPlatformFetch: boolean }) {
    this.#isProbing = !reportsRefusals || (client.usesPlatformFetch && client.nodeCount > 1);
    this.#answers = reportsRefusals && this.#isProbing ? answersInProcess : new Map<string, number>();
    this.#trustedMs = reportsRefusals ? Infinity : answerTrustedMs;
  }

  needsProbe(address: string, nowMs: number): boolean {
    const answeredAtMs = this.#answers.get(address);
    return this.#isProbing && (answeredAtMs === undefined || nowMs - answeredAtMs > this.#trustedMs);
  }

  noteAnswer(address: string, nowMs: number): void {
    this.#answers.set(address, nowMs);
  }

  noteFailure(address: string): void {
    this.#answers.delete(address);
  }
}
