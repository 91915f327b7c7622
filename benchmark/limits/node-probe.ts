/**
 * Preloaded into the node that a benchmark measures. It counts disk reads and writes, and times the event loop. On SIGUSR2 it writes one
 * line of JSON to file descriptor 3.
 */

import { writeSync } from 'node:fs';
import { getHeapStatistics } from 'node:v8';

import { FileDisk } from '../../src/platform/disk/file-disk.ts';
import type { DiskFile } from '../../src/ports/disk.ts';

export interface ProbeReport {
  readonly reads: number;
  readonly cpuMs: number;
  readonly residentBytes: number;
  /** Total bytes appended to the log: so far, and at the start of the last checkpoint. */
  readonly logBytes: number;
  readonly logBytesAtCheckpoint: number;
  readonly checkpointBytes: number;
  readonly isCheckpointing: boolean;
  /** The longest interval between two timer ticks since the last report, in main-thread CPU time and in wall time. */
  readonly stallCpuMs: number;
  readonly stallWallMs: number;
  /** The largest resident size and heap use at a timer tick since the last report. Both include garbage. */
  readonly peakResidentBytes: number;
  readonly peakHeapBytes: number;
}

const tickMs = 10;
const counts = { reads: 0, logBytes: 0, logBytesAtCheckpoint: 0, checkpointBytes: 0, isCheckpointing: false };
let peaks = { stallCpuMs: 0, stallWallMs: 0, peakResidentBytes: 0, peakHeapBytes: 0 };

function msOf({ user, system }: NodeJS.CpuUsage): number {
  return (user + system) / 1_000;
}

function count(file: DiskFile, path: string): void {
  const [read, readSync] = [file.read.bind(file), file.readSync.bind(file)];
  const [write, close] = [file.write.bind(file), file.close.bind(file)];
  const isCheckpoint = path.endsWith('.ckpt.tmp');
  let end = 0;
  if (isCheckpoint) Object.assign(counts, { isCheckpointing: true, logBytesAtCheckpoint: counts.logBytes });
  const counting: Pick<DiskFile, 'read' | 'readSync' | 'write' | 'close'> = {
    read: (...place) => (counts.reads++, read(...place)),
    readSync: (...place) => (counts.reads++, readSync(...place)),
    write: (chunks, position) => {
      // Count only file growth. The log is preallocated with zeros and then overwritten, so its bytes would otherwise count twice.
      const until = chunks.reduce((sum, { length }) => sum + length, position);
      const grown = Math.max(0, until - Math.max(end, position));
      end = Math.max(end, until);
      if (isCheckpoint) counts.checkpointBytes += grown;
      else if (path.endsWith('.seg')) counts.logBytes += grown;
      return write(chunks, position);
    },
    close: () => {
      if (isCheckpoint) counts.isCheckpointing = false;
      return close();
    },
  };
  Object.assign(file, counting);
}

const open = Reflect.get(FileDisk.prototype, 'open');
FileDisk.prototype.open = async function (this: FileDisk, path, mode) {
  const file = await open.call(this, path, mode);
  count(file, path);
  return file;
};

let last = { cpuMs: msOf(process.threadCpuUsage()), wallMs: performance.now() };
setInterval(() => {
  const now = { cpuMs: msOf(process.threadCpuUsage()), wallMs: performance.now() };
  peaks.stallCpuMs = Math.max(peaks.stallCpuMs, now.cpuMs - last.cpuMs);
  peaks.stallWallMs = Math.max(peaks.stallWallMs, now.wallMs - last.wallMs);
  peaks.peakResidentBytes = Math.max(peaks.peakResidentBytes, process.memoryUsage.rss());
  peaks.peakHeapBytes = Math.max(peaks.peakHeapBytes, getHeapStatistics().used_heap_size);
  last = now;
}, tickMs).unref();

process.on('SIGUSR2', () => {
  const used = { cpuMs: msOf(process.cpuUsage()), residentBytes: process.memoryUsage.rss() };
  writeSync(3, `${JSON.stringify({ ...counts, ...peaks, ...used } satisfies ProbeReport)}\n`);
  peaks = { stallCpuMs: 0, stallWallMs: 0, peakResidentBytes: 0, peakHeapBytes: 0 };
});
