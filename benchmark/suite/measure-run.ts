/**
 * Measures one run against one server: the results of the load, and its cost in server CPU, load generator CPU and disk writes.
 *
 * Everything shares one machine, so throughput is limited to the number of cores divided by the combined CPU time per operation of servers
 * and generators. Each run also records how much CPU other programs used. On a busy machine, only CPU time per operation and ratios between
 * consecutive runs are meaningful.
 */

import { createLatencyHistogram, computePercentiles } from '../latencies.ts';
import type { RunningContestant } from './contestants.ts';
import type { LoadSpec } from './load-spec.ts';
import type { LoaderPool, PooledLoad } from './loader-pool.ts';
import { peerBytesBetween, measurePeerBytes, type PeerBytes } from './peer-bytes.ts';
import { readCpuSeconds, machineCpuSeconds, readWrittenBytes } from './process-stats.ts';
import type { Run } from './results.ts';
import { round } from '../../test/support/figures/spread.ts';

/** A `LoadSpec` without the protocol, the addresses and the key range for inserts. `measureRun` supplies those fields. */
export type RunSpec = Omit<LoadSpec, 'dialog' | 'urls' | 'firstInserted'>;

/** The first key number for inserts. Each run gets its own range, starting from here. */
const firstInsertedKey = 1_000_000_000;
const insertsOfRun = 1_000_000_000;
let runs = 0;

export async function measureRun(
  contestant: RunningContestant,
  spec: RunSpec,
  options: {
    readonly loaders: LoaderPool;
    readonly round: number;
    /** Measure traffic between nodes only once in this many runs. */
    readonly peerBytesEvery?: number;
  },
): Promise<Run> {
  const { server, dialog } = contestant;
  const { peerBytesEvery = 1 } = options;
  const countsPeers = runs % peerBytesEvery === 0;
  const reading = (): Reading => ({
    peers: countsPeers ? measurePeerBytes(server.pids) : undefined,
    ...readingOf(server.pids),
  });
  const before = reading();
  const load = await options.loaders.load({
    ...spec,
    dialog,
    urls: server.urls.map((url) => url.href),
    firstInserted: firstInsertedKey + runs++ * insertsOfRun,
  });
  const after = reading();
  return { round: options.round, ...ofLoad(load, spec), ...costsOf(load, { before, after }) };
}

type CostField =
  | 'serverCpuMsPer1000'
  | 'loaderCpuMsPer1000'
  | 'neighbourCores'
  | 'clientBytesPerOperation'
  | 'peerBytesPerOperation'
  | 'diskBytesPerOperation';

/** A snapshot of the operating system's counters for the machine and the server processes. */
interface Reading {
  readonly atMs: number;
  readonly machineCpu: number;
  readonly serverCpu: number | undefined;
  readonly written: number | undefined;
  readonly peers: PeerBytes | undefined;
}

function readingOf(pids: readonly number[]): Omit<Reading, 'peers'> {
  return {
    atMs: performance.now(),
    machineCpu: machineCpuSeconds(),
    serverCpu: readCpuSeconds(pids),
    written: readWrittenBytes(pids),
  };
}

function ofLoad(load: PooledLoad, spec: RunSpec): Omit<Run, 'round' | CostField> {
  const all = createLatencyHistogram();
  for (const histogram of load.latencies.values()) all.add(histogram);
  const byKind = Object.fromEntries(
    Array.from(load.latencies, ([kind, each]) => [kind, computePercentiles(each)]),
  );
  const scans = load.latencies.get('scan')?.count ?? 0;
  return {
    durationMs: Math.round(load.durationMs),
    operations: load.operations,
    operationsPerSecond: round((load.operations * 1_000) / load.durationMs, 1),
    latencyMs: computePercentiles(all),
    ...(load.latencies.size > 1 ? { latencyMsByKind: byKind } : {}),
    problems: load.problems,
    ...(load.conflicts > 0 ? { conflicts: load.conflicts } : {}),
    ...(scans > 0 ? { entriesPerScan: round(load.scannedEntries / scans, 1) } : {}),
    ...(spec.pace.kind === 'open' ? { offeredPerSecond: round(spec.pace.perSecond, 1) } : {}),
    ...(load.lateness === undefined ? {} : { latenessMs: computePercentiles(load.lateness) }),
    ...(spec.pace.kind === 'open' ? { backlogMax: load.backlogMax } : {}),
  };
}

/** Computes the costs per operation. The readings include the warm-up, so the divisor includes warm-up operations too. */
function costsOf(
  load: PooledLoad,
  readings: { readonly before: Reading; readonly after: Reading },
): Pick<Run, CostField> {
  const { before, after } = readings;
  const operations = Math.max(1, load.allOperations);
  const difference = (of: (reading: Reading) => number | undefined): number | undefined => {
    const [start, end] = [of(before), of(after)];
    return start === undefined || end === undefined ? undefined : end - start;
  };
  const each = (whole: number | undefined, digits: number): number | null =>
    whole === undefined ? null : round(whole / operations, digits);
  const serverCpu = difference(({ serverCpu }) => serverCpu);
  const machineCpu = after.machineCpu - before.machineCpu;
  const seconds = (after.atMs - before.atMs) / 1_000;
  const neighbours = serverCpu === undefined ? null : (machineCpu - serverCpu - load.cpuSeconds) / seconds;
  const peers =
    before.peers === undefined || after.peers === undefined
      ? undefined
      : peerBytesBetween(before.peers, after.peers);
  return {
    loaderCpuMsPer1000: round((load.cpuSeconds * 1e6) / operations, 2),
    clientBytesPerOperation: round((load.sentBytes + load.receivedBytes) / operations, 1),
    serverCpuMsPer1000: each(serverCpu === undefined ? undefined : serverCpu * 1e6, 2),
    neighbourCores: neighbours === null ? null : round(Math.max(0, neighbours), 2),
    peerBytesPerOperation: each(peers, 1),
    diskBytesPerOperation: each(
      difference(({ written }) => written),
      1,
    ),
  };
}
