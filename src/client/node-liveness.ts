/**
 * Decides whether the client must probe a node before sending it a write.
 *
 * A write that is not idempotent may fail over only if it was certainly not sent. In some runtimes, `fetch` gives the same error for a
 * refused connection and for one that broke mid-request. Without a probe, the first write to a dead node would then fail with an unknown
 * outcome. A probe is a read, so it can always fail over.
 */

import { reportsConnectionRefused } from './runtime.ts';

/** How long a node is assumed to be up after a response. Back-to-back requests therefore need no probes. */
const assumedUpMs = 100;

/** The time of each node's last response to any client of this process, by address. */
const sharedResponseTimes = new Map<string, number>();

export class NodeLiveness {
  readonly #responseTimes: Map<string, number>;
  readonly #assumedUpMs: number;
  readonly #usesProbes: boolean;

  /**
   * If the runtime reports refused connections, a node is probed only at first contact and after a failure. Such probes are sent only if
   * the client has another node to fail over to. They are still useful because they detect a frozen node. They also detect a dead node when
   * a wrapper around `fetch` hides the cause of errors.
   */
  constructor(client: { readonly nodeCount: number; readonly usesPlatformFetch: boolean }) {
    this.#usesProbes = !reportsConnectionRefused || (client.usesPlatformFetch && client.nodeCount > 1);
    this.#responseTimes =
      reportsConnectionRefused && this.#usesProbes ? sharedResponseTimes : new Map<string, number>();
    this.#assumedUpMs = reportsConnectionRefused ? Infinity : assumedUpMs;
  }

  needsProbe(address: string, nowMs: number): boolean {
    const respondedAtMs = this.#responseTimes.get(address);
    return this.#usesProbes && (respondedAtMs === undefined || nowMs - respondedAtMs > this.#assumedUpMs);
  }

  recordResponse(address: string, nowMs: number): void {
    this.#responseTimes.set(address, nowMs);
  }

  recordFailure(address: string): void {
    this.#responseTimes.delete(address);
  }
}
