/**
 * Returns the memory of a burst to the system. Without its memory reducer (semi-space.ts), V8 keeps that memory while the process is quiet.
 *
 * A full collection pauses the process and discards optimised code, so it runs only after more growth than everyday load causes.
 */

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const checkIntervalMs = 60_000;
/** Twice the largest young generation. */
const growthBytesMax = 192 * 2 ** 20;
const quietUtilizationMax = 0.1;

export class HeapTrimmer {
  /** The least resident memory since the last collection. Growth that survives it, such as that of the index, causes no second one. */
  #baselineBytes: number;

  constructor(residentBytes: number) {
    this.#baselineBytes = residentBytes;
  }

  /** Whether to collect now. `utilization` is that of the event loop since the previous call. */
  check(residentBytes: number, utilization: number): boolean {
    const isDue = utilization <= quietUtilizationMax && residentBytes - this.#baselineBytes > growthBytesMax;
    if (isDue || residentBytes < this.#baselineBytes) this.#baselineBytes = residentBytes;
    return isDue;
  }
}

export function trimHeapAfterBursts(): void {
  if (!process.execArgv.includes('--no-memory-reducer')) return;
  const trimmer = new HeapTrimmer(process.memoryUsage.rss());
  let previous = performance.eventLoopUtilization();
  setInterval(() => {
    const { utilization } = performance.eventLoopUtilization(previous);
    previous = performance.eventLoopUtilization();
    if (!trimmer.check(process.memoryUsage.rss(), utilization)) return;
    setFlagsFromString('--expose-gc');
    // An ordinary collection keeps some of the freed pages.
    runInNewContext("globalThis.gc?.({ type: 'major', flavor: 'last-resort' })");
  }, checkIntervalMs).unref();
}
