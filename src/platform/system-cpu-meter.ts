/** The CPU use of this process. A timer that fires late reveals that the event loop was blocked. */

import { performance } from 'node:perf_hooks';
import type { CpuMeter, CpuReading } from '../ports/cpu-meter.ts';

/** A shorter interval would wake an idle node more often. */
const sampleIntervalMs = 100;
/** A block of 200 ms makes a gap of at least that length between two samples. */
const blockedGapMs = 180;

export class SystemCpuMeter implements CpuMeter {
  readonly #timer = setInterval(() => this.#sample(), sampleIntervalMs).unref();
  #sampledAtMs = performance.now();
  #blockedMs = 0;

  read(): CpuReading {
    this.#sample();
    const { user, system } = process.cpuUsage();
    const activeMs = performance.eventLoopUtilization().active;
    return { cpuMs: (user + system) / 1_000, activeMs, blockedMs: this.#blockedMs };
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  #sample(): void {
    const gapMs = performance.now() - this.#sampledAtMs;
    this.#sampledAtMs += gapMs;
    if (gapMs >= blockedGapMs) this.#blockedMs += gapMs;
  }
}
