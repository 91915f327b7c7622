/**
 * Measures how long this machine has been suspended. On Linux, the monotonic clock misses a suspend, while the uptime and the wall clock
 * count it. Peers cannot reveal it if they have slept too, as on a laptop (B7 in docs/internals/clocks-and-rebuilds.md).
 */

import { uptime } from 'node:os';
import { performance } from 'node:perf_hooks';

/** Reading the uptime costs a system call, so it is done only after the wall clock has gained this much on the monotonic clock. */
export const suspendMsMin = 200;

export class SuspendedTime {
  totalMs = 0;
  readonly #readUptimeLeadMs: () => number;
  #uptimeLeadMs: number;

  /** `readUptimeLeadMs` returns how far the uptime is ahead of the monotonic clock. */
  constructor(readUptimeLeadMs = readSystemUptimeLeadMs) {
    this.#readUptimeLeadMs = readUptimeLeadMs;
    this.#uptimeLeadMs = readUptimeLeadMs();
  }

  /** Counts the part of a jump of the wall clock that the uptime confirms as a suspend. */
  onWallJump(jumpMs: number): void {
    const missedMs = this.#readUptimeLeadMs() - this.#uptimeLeadMs;
    if (missedMs < suspendMsMin) return;
    this.#uptimeLeadMs += missedMs;
    // The uptime alone can jump, as when a container is restored on another host. Without /proc/uptime, it counts whole seconds.
    this.totalMs += Math.min(missedMs, jumpMs);
  }
}

function readSystemUptimeLeadMs(): number {
  return process.platform === 'linux' ? uptime() * 1_000 - performance.now() : 0;
}
