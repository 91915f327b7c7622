/**
 * Decides whether a node is probed before it gets a write.
 *
 * A write may fail over only if it was certainly not sent. Where `fetch` reports a dead node and a broken connection with
 * the same error, the first write to a dead node would end with an unknown outcome. A probe is a read, so it can always
 * fail over.
 */

import { reportsRefusals } from './runtime.ts';

/** In a series of requests each answer serves as the probe for the next one. */
const answerTrustedMs = 100;

/** The time of each node's last answer to any client of this process, by its address. */
const answersInProcess = new Map<string, number>();

export class NodeLiveness {
  readonly #answers: Map<string, number>;
  readonly #trustedMs: number;
  readonly #isProbing: boolean;

  /**
   * A runtime that reports refusals probes only at the first contact and after a failure, and only if there is another node:
   * a node that is frozen, or behind a wrapped `fetch`, is then skipped too.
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
