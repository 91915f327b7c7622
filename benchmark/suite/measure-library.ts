/** Measures a load that a client library generates in this process, instead of the suite's load generators. */

import { computePercentiles, type createLatencyHistogram } from '../latencies.ts';
import type { RunningServer } from '../../test/support/servers/server-process.ts';
import { machineCpuSeconds, readCpuSeconds } from './process-stats.ts';
import type { Run } from './results.ts';
import { round as rounded } from '../../test/support/figures/spread.ts';

export interface LibraryLoad {
  readonly round: number;
  /** The histogram that `run` fills. */
  readonly latencies: ReturnType<typeof createLatencyHistogram>;
  /** Generates the load, and resolves to the number of operations. */
  run(): Promise<number>;
}

/** Runs the load once, and reports its rate and its cost in CPU time. */
export async function measureLibrary(server: RunningServer, load: LibraryLoad): Promise<Run> {
  const before = readClocks(server);
  const operations = await load.run();
  const after = readClocks(server);
  const durationMs = after.atMs - before.atMs;
  const [serverCpu, loaderCpu] = [after.server - before.server, after.loader - before.loader];
  const neighbourCpu = after.machine - before.machine - serverCpu - loaderCpu;
  return {
    round: load.round,
    durationMs: Math.round(durationMs),
    operations,
    operationsPerSecond: rounded((operations * 1_000) / durationMs, 1),
    latencyMs: computePercentiles(load.latencies),
    problems: {},
    serverCpuMsPer1000: rounded((serverCpu * 1e6) / operations, 2),
    loaderCpuMsPer1000: rounded((loaderCpu * 1e6) / operations, 2),
    neighbourCores: rounded(Math.max(0, (neighbourCpu * 1_000) / durationMs), 2),
    clientBytesPerOperation: 0,
    peerBytesPerOperation: null,
    diskBytesPerOperation: null,
  };
}

/** The monotonic time, and the CPU seconds used so far. */
function readClocks({ pids }: RunningServer): Record<'atMs' | 'machine' | 'server' | 'loader', number> {
  const { user, system } = process.cpuUsage();
  return {
    atMs: performance.now(),
    machine: machineCpuSeconds(),
    server: readCpuSeconds(pids) ?? 0,
    loader: (user + system) / 1e6,
  };
}
