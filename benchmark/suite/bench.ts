/** Helpers shared by all sections of the benchmark suite, including the main loop, which measures the servers alternately in rounds. */

import type { RunningServer } from '../../test/support/servers/server-process.ts';
import type { Contestant, RunningContestant } from './contestants.ts';
import type { LoaderPool } from './loader-pool.ts';
import { measureRun, type RunSpec } from './measure-run.ts';
import type { Mix } from './mix.ts';
import type { Profile } from './profile.ts';
import type { Point, Run } from './results.ts';
import { computeSpread } from '../../test/support/figures/spread.ts';

export interface Bench {
  readonly profile: Profile;
  /** The running servers under test. A section that needs a different cluster size starts its own servers. */
  readonly contestants: readonly RunningContestant[];
  readonly loaders: LoaderPool;
  /** Whether a section may start this contestant: it must be selected for the run, and its program must be installed. */
  readonly canRun: (contestant: Contestant) => boolean;
  /** Starts a server. The suite stops it at the end, unless the section has stopped it earlier. */
  readonly start: (start: () => Promise<RunningServer>) => Promise<RunningServer>;
  readonly say: (line: string) => void;
}

/** Waits for servers that are starting concurrently. Throws only after every start has settled, so that all servers can be stopped. */
export async function awaitAllStarts<Server>(starting: readonly Promise<Server>[]): Promise<Server[]> {
  await Promise.allSettled(starting);
  return await Promise.all(starting);
}

/** A data point to measure: one server under one load. */
export interface PointPlan {
  readonly contestant: RunningContestant;
  readonly operation: string;
  readonly at: number;
  readonly spec: RunSpec;
}

/** The default value size. Most benchmarks use values this small. */
export const smallValueBytes = 100;

/** The load that most sections use: small values in a closed loop, with the profile's connection count, key count and durations. */
export function defaultLoad({ profile }: Bench): Omit<RunSpec, 'mix'> {
  const { usualConnections: connections, keys, warmUpMs, runMs: durationMs } = profile;
  const pace = { kind: 'closed' } as const;
  return { connections, keys, warmUpMs, durationMs, pace, pipeline: 1, valueBytes: smallValueBytes };
}

/** Describes the default load for the report. */
export function usualSettings({ profile }: Bench): Record<string, string> {
  return {
    keys: String(profile.keys),
    'value bytes': String(smallValueBytes),
    connections: String(profile.usualConnections),
  };
}

/** A run is repeated if other programs used at least this many cores during it. */
const disturbedCores = 0.25;

/** Half reads and half updates, on uniformly distributed keys. */
export const halfReads: Mix = { distribution: 'uniform', shares: { read: 0.5, update: 0.5 } };
const warmUpKeys = 1_000;

/** Warms a server up without measuring it. */
export async function warmUp(bench: Bench, contestant: RunningContestant): Promise<void> {
  const durationMs = bench.profile.serverWarmUpMs;
  if (durationMs === 0) return;
  await fillKeys(bench, contestant, { to: warmUpKeys, valueBytes: smallValueBytes });
  const spec = { ...defaultLoad(bench), keys: warmUpKeys, durationMs, mix: halfReads };
  await measureRun(contestant, spec, { loaders: bench.loaders, round: 0 });
}

/** Measures the plans alternately, running each plan's `spec` once per round. */
export async function measureAlternately(
  bench: Bench,
  plans: readonly PointPlan[],
  rounds: number,
): Promise<Point[]> {
  const { peerBytesEvery } = bench.profile;
  const run = ({ contestant, spec }: PointPlan, round: number): Promise<Run> =>
    measureRun(contestant, spec, { loaders: bench.loaders, round, peerBytesEvery });
  return await runInterleaved(bench, plans, { rounds, run });
}

/**
 * Measures data points alternately. Each round runs every point once, and the starting point rotates, so that background load on the
 * machine affects all points about equally.
 */
export async function runInterleaved<Plan extends Omit<PointPlan, 'spec'>>(
  bench: Bench,
  plans: readonly Plan[],
  { rounds, run }: { readonly rounds: number; readonly run: (plan: Plan, round: number) => Promise<Run> },
): Promise<Point[]> {
  const runs = plans.map((): Run[] => []);
  for (let round = 0; round < rounds; round++) {
    for (let turn = 0; turn < plans.length; turn++) {
      const index = (turn + round) % plans.length;
      const plan = plans[index];
      if (plan === undefined) continue;
      runs[index]?.push(await measureCalmly(bench, () => run(plan, round)));
    }
  }
  const points = plans.map(({ contestant, operation, at }, index) => ({
    server: contestant.id,
    operation,
    at,
    runs: runs[index] ?? [],
  }));
  for (const point of points) bench.say(describePoint(point));
  return points;
}

/**
 * Measures data points for the manual. Every server first runs the same number of unmeasured rounds of the same load, which create the keys
 * and compile the code. These rounds alternate too, because V8 may discard the compiled code of a process that idles for long.
 */
export async function runPublished<Plan extends Omit<PointPlan, 'spec'>>(
  bench: Bench,
  plans: readonly Plan[],
  run: (plan: Plan, round: number) => Promise<Run>,
): Promise<Point[]> {
  const { warmUpRounds, rounds } = bench.profile.published;
  for (let round = 0; round < warmUpRounds; round++) for (const plan of plans) await run(plan, round);
  return await runInterleaved(bench, plans, { rounds, run });
}

/**
 * Repeats a run if other programs disturbed it, and returns the least disturbed run. The choice depends only on their CPU use, never on the
 * measured result.
 */
async function measureCalmly(bench: Bench, measure: () => Promise<Run>): Promise<Run> {
  let calmest = await measure();
  for (let attempt = 1; attempt <= bench.profile.repeats && isDisturbed(calmest); attempt++) {
    const run = await measure();
    if ((run.neighbourCores ?? 0) < (calmest.neighbourCores ?? 0)) calmest = run;
  }
  return calmest;
}

/** Whether other programs used more CPU during the run than an idle desktop does. */
function isDisturbed({ neighbourCores }: Run): boolean {
  return (neighbourCores ?? 0) > disturbedCores;
}

/** Operations per second in the median run of a data point. */
export function medianThroughput(point: Point): number {
  return computeSpread(point.runs.map(({ operationsPerSecond }) => operationsPerSecond))?.median ?? 0;
}

/** Writes the keys from `from` up to, but excluding, `to`. Throws if any write fails. */
export async function fillKeys(
  bench: Pick<Bench, 'loaders'>,
  contestant: RunningContestant,
  options: { readonly from?: number; readonly to: number; readonly valueBytes: number },
): Promise<void> {
  const small = options.valueBytes <= 4_096;
  const problems = await bench.loaders.putKeys({
    dialog: contestant.dialog,
    urls: contestant.server.urls.map((url) => url.href),
    connections: small ? 64 : 8,
    // Only the Redis protocol is known to process pipelined requests concurrently.
    pipeline: contestant.dialog.kind === 'redis' && small ? 16 : 1,
    valueBytes: options.valueBytes,
    from: options.from ?? 0,
    to: options.to,
  });
  if (Object.keys(problems).length > 0) {
    throw new Error(`${contestant.name} did not take all keys: ${JSON.stringify(problems)}`);
  }
}

/** Writes the keys to every server. A server that several contestants share is filled only once. */
export async function fillAll(
  bench: Bench,
  options: { readonly to: number; readonly valueBytes: number },
): Promise<void> {
  const byServer = new Map(bench.contestants.map((contestant) => [contestant.server, contestant]));
  for (const contestant of byServer.values()) await fillKeys(bench, contestant, options);
}

/** One line of progress output. */
export function describePoint(point: Point): string {
  const figures = (of: (run: Run) => number | null): string => {
    const spread = computeSpread(point.runs.map(of));
    return spread === undefined ? '-' : String(Number(spread.median.toPrecision(4)));
  };
  const problems = point.runs.flatMap((run) =>
    Object.entries(run.problems).map(([name, count]) => `${count} × ${name}`),
  );
  return [
    `  ${point.operation.padEnd(4)} ${String(point.at).padStart(8)}  ${point.server.padEnd(14)}`,
    `${figures(({ operationsPerSecond }) => operationsPerSecond).padStart(8)}/s`,
    `p50 ${figures(({ latencyMs }) => latencyMs.p50)} ms, p99 ${figures(({ latencyMs }) => latencyMs.p99)} ms,`,
    `CPU ${figures(({ serverCpuMsPer1000 }) => serverCpuMsPer1000)} ms per 1,000`,
    problems.length === 0 ? '' : `PROBLEMS: ${problems.join(', ')}`,
  ].join(' ');
}
