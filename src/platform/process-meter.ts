/**
 * Collects metrics on this process and on the file system of its data directory.
 *
 * Node's event loop monitor reports the maximum delay since its last reset, so resetting it on each scrape would make scrapers interfere
 * with each other. Instead, each second's maximum delay is added to a cumulative histogram.
 */

import { statfs } from 'node:fs/promises';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { LatencyHistogram } from '../core/latency/latency-histogram.ts';
import type { ProcessStats } from '../frontends/http/monitoring/metric-table.ts';
import type { CancelTimer, Clock } from '../ports/clock.ts';

/**
 * Sampling interval of the event loop monitor. The delays that it reports include this interval. A shorter interval would wake an idle node
 * more often.
 */
const sampleIntervalMs = 50;
const windowMs = 1_000;
/** Timeout for `statfs`. If the call takes longer, for example because an NFS server is down, the disk metrics are omitted. */
const statfsTimeoutMs = 1_000;

type DiskStats = ProcessStats['disk'];

export class ProcessMeter {
  readonly #clock: Clock;
  readonly #directory: string;
  readonly #startedWallMs: number;
  readonly #monitor = monitorEventLoopDelay({ resolution: sampleIntervalMs });
  readonly #eventLoopDelays = new LatencyHistogram();
  #cancelWindow: CancelTimer;
  /** The `statfs` call in flight. Only one is allowed at a time, because each call blocks a thread while the disk hangs. */
  #pendingStatfs: Promise<DiskStats> | undefined;

  /** Starts monitoring the event loop, until `stop` is called. */
  constructor(options: { readonly clock: Clock; readonly directory: string }) {
    this.#clock = options.clock;
    this.#directory = options.directory;
    this.#startedWallMs = Math.round(this.#clock.wallNow() - process.uptime() * 1_000);
    this.#monitor.enable();
    this.#cancelWindow = this.#clock.startTimer(windowMs, () => this.#endWindow());
  }

  async read(): Promise<Omit<ProcessStats, 'connections' | 'version'>> {
    const { rss, heapUsed, external } = process.memoryUsage();
    const { user, system } = process.cpuUsage();
    return {
      runtimeVersion: process.versions.node,
      startedWallMs: this.#startedWallMs,
      cpuSeconds: (user + system) / 1e6,
      residentBytes: rss,
      heapBytes: heapUsed,
      externalBytes: external,
      eventLoopDelays: this.#eventLoopDelays,
      disk: await this.#readDiskStats(),
    };
  }

  stop(): void {
    this.#cancelWindow();
    this.#monitor.disable();
  }

  #endWindow(): void {
    // `max` is 0 if no sample was taken in this window.
    this.#eventLoopDelays.add(Math.max(0, this.#monitor.max / 1e6 - sampleIntervalMs));
    this.#monitor.reset();
    this.#cancelWindow = this.#clock.startTimer(windowMs, () => this.#endWindow());
  }

  #readDiskStats(): Promise<DiskStats> {
    this.#pendingStatfs ??= statfs(this.#directory)
      .then(
        ({ bsize, blocks, bavail }) => ({ sizeBytes: blocks * bsize, freeBytes: bavail * bsize }),
        () => undefined,
      )
      .finally(() => (this.#pendingStatfs = undefined));
    const pending = this.#pendingStatfs;
    return new Promise((resolve) => {
      const cancel = this.#clock.startTimer(statfsTimeoutMs, () => resolve(undefined));
      void pending.then((disk) => {
        cancel();
        resolve(disk);
      });
    });
  }
}
