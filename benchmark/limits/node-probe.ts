/** Preloaded into the node that a benchmark measures. It samples memory and times the event loop. Asked over IPC, it sends one report. */

import { getHeapStatistics } from 'node:v8';

/** The peaks since the last report. */
export interface ProbeReport {
  /** The longest interval between two timer ticks, in main-thread CPU time. */
  readonly stallCpuMs: number;
  /** The largest resident size and heap use at a timer tick. Both include garbage. */
  readonly peakResidentBytes: number;
  readonly peakHeapBytes: number;
}

const tickMs = 10;
const none: ProbeReport = { stallCpuMs: 0, peakResidentBytes: 0, peakHeapBytes: 0 };
let peaks = none;
let lastCpuMs = readCpuMs();

setInterval(() => {
  const cpuMs = readCpuMs();
  peaks = {
    stallCpuMs: Math.max(peaks.stallCpuMs, cpuMs - lastCpuMs),
    peakResidentBytes: Math.max(peaks.peakResidentBytes, process.memoryUsage.rss()),
    peakHeapBytes: Math.max(peaks.peakHeapBytes, getHeapStatistics().used_heap_size),
  };
  lastCpuMs = cpuMs;
}, tickMs).unref();

process.on('message', () => {
  process.send?.(peaks);
  peaks = none;
});

function readCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}
