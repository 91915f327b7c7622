/** A pool of load generator threads. It splits each job among them, and merges their reports. */

import { once } from 'node:events';
import type { RecordableHistogram } from 'node:perf_hooks';
import { Worker } from 'node:worker_threads';

import { createLatencyHistogram } from '../latencies.ts';
import type { FillReport, FillSpec, LoadReport, LoadSpec } from './load-spec.ts';
import type { LoaderJob } from './loader.ts';
import type { OperationKind } from './mix.ts';

/** The size of the key range that is reserved for each generator's inserts. */
const insertsMax = 100_000_000;

/** The merged reports of all generators. */
export interface PooledLoad extends LoadReport {
  /** The CPU time that this process used during the run, all of which goes to generating load. */
  readonly cpuSeconds: number;
}

export class LoaderPool {
  readonly #workers: readonly Worker[];

  constructor(count: number) {
    const script = new URL('loader.ts', import.meta.url);
    this.#workers = Array.from({ length: count }, () => new Worker(script));
  }

  get count(): number {
    return this.#workers.length;
  }

  /** Runs a load, dividing its connections, rate and insert keys among the generators. Uses at most one generator per connection. */
  async load(spec: LoadSpec): Promise<PooledLoad> {
    const count = Math.min(this.count, spec.connections);
    const { pace } = spec;
    const before = process.cpuUsage();
    const reports = await this.#all<LoadReport>(count, (index) => ({
      load: {
        ...spec,
        // Rotate the addresses, so that each generator starts with a different node.
        urls: spec.urls.map((_, at) => spec.urls[(at + index) % spec.urls.length] ?? ''),
        connections: Math.floor((spec.connections + index) / count),
        firstInserted: spec.firstInserted + index * insertsMax,
        pace: pace.kind === 'open' ? { ...pace, perSecond: pace.perSecond / count } : pace,
      },
    }));
    const { user, system } = process.cpuUsage(before);
    return { ...pooled(reports), cpuSeconds: (user + system) / 1e6 };
  }

  /** Writes a range of keys. Resolves to the number of failed writes, by reason. */
  async putKeys(spec: FillSpec): Promise<Readonly<Record<string, number>>> {
    const share = Math.ceil((spec.to - spec.from) / this.count);
    const reports = await this.#all<FillReport>(this.count, (index) => ({
      fill: {
        ...spec,
        from: Math.min(spec.to, spec.from + index * share),
        to: Math.min(spec.to, spec.from + (index + 1) * share),
      },
    }));
    return sumOf(reports.map(({ problems }) => problems));
  }

  async stop(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.terminate()));
  }

  async #all<Report>(count: number, jobOf: (index: number) => LoaderJob): Promise<readonly Report[]> {
    const replies = this.#workers.slice(0, count).map(async (worker, index) => {
      // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a thread is no window
      worker.postMessage(jobOf(index));
      const [report] = (await once(worker, 'message')) as [Report];
      return report;
    });
    return await Promise.all(replies);
  }
}

function pooled(reports: readonly LoadReport[]): LoadReport {
  const byKind = new Map<OperationKind, RecordableHistogram>();
  const lateness = createLatencyHistogram();
  for (const report of reports) {
    for (const [kind, histogram] of report.latencies) {
      const sum = byKind.get(kind) ?? createLatencyHistogram();
      sum.add(histogram);
      byKind.set(kind, sum);
    }
    if (report.lateness !== undefined) lateness.add(report.lateness);
  }
  const sum = (of: (report: LoadReport) => number): number =>
    reports.reduce((total, report) => total + of(report), 0);
  return {
    durationMs: Math.max(...reports.map(({ durationMs }) => durationMs)),
    operations: sum(({ operations }) => operations),
    allOperations: sum(({ allOperations }) => allOperations),
    latencies: byKind,
    problems: sumOf(reports.map(({ problems }) => problems)),
    conflicts: sum(({ conflicts }) => conflicts),
    scannedEntries: sum(({ scannedEntries }) => scannedEntries),
    sentBytes: sum(({ sentBytes }) => sentBytes),
    receivedBytes: sum(({ receivedBytes }) => receivedBytes),
    lateness: lateness.count === 0 ? undefined : lateness,
    backlogMax: sum(({ backlogMax }) => backlogMax),
  };
}

function sumOf(counts: readonly Readonly<Record<string, number>>[]): Record<string, number> {
  const sums: Record<string, number> = {};
  for (const [name, count] of counts.flatMap((each) => Object.entries(each)))
    sums[name] = (sums[name] ?? 0) + count;
  return sums;
}
