/**
 * Measures goodput and recovery time when a cluster gets three times as many requests as it can serve.
 *
 * Each round first finds the peak throughput in a closed loop. It then runs an open loop at half the peak, which is the normal load. Next
 * it sends three times the peak, from clients that time out and retry. Finally it returns to the normal load, and checks every second
 * whether p99 is below twice its normal value (or below 20 ms). Goodput is reported as a share of the round's own peak. Nothing is
 * asserted.
 *
 * On a machine with few cores, the driver competes with the nodes for CPU, especially at high rates. So the nodes are pinned to one core
 * and the driver to another (`--node-cores`, `--driver-core`; an empty value disables pinning). Other programs still compete with both, but
 * have the least effect on CPU time per reply. To rule out a slow disk, set TMPDIR=/dev/shm.
 *
 *   node benchmark/overload.ts --rounds 3 --json overload.json
 */

import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';

import { mainPath } from '../src/program/process-flags.ts';
import { ProcessRegistry } from './server-process.ts';
import { fillKeys, halfReads } from './suite/bench.ts';
import { storeHttp } from './suite/contestants.ts';
import type { Pace } from './suite/load-spec.ts';
import { LoaderPool } from './suite/loader-pool.ts';
import { measureRun } from './suite/measure-run.ts';
import type { Run } from './suite/results.ts';
import { round, computeSpread } from './suite/spread.ts';
import { startVersion } from './suite/store-cluster.ts';

const { values } = parseArgs({
  options: {
    // The mini-dynamo entry point to run. Point it at another checkout to compare versions.
    program: { type: 'string', default: mainPath() },
    nodes: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '3' },
    'node-cores': { type: 'string', default: '0' },
    'driver-core': { type: 'string', default: '1' },
    // The connection counts to try. The highest throughput among them is the peak.
    'peak-connections': { type: 'string', default: '64,192,768' },
    times: { type: 'string', default: '3' },
    'overload-seconds': { type: 'string', default: '10' },
    // Sets the total number of client connections: with all of them busy, a reply takes this long at the peak rate.
    'connections-ms': { type: 'string', default: '250' },
    'deadline-ms': { type: 'string', default: '1000' },
    attempts: { type: 'string', default: '3' },
    keys: { type: 'string', default: '20000' },
    'value-bytes': { type: 'string', default: '100' },
    json: { type: 'string' },
  },
});

/** A p99 below this value always counts as normal. It allows for one timer and one fsync. */
const normalMsMin = 20;
const recoverySecondsMax = 10;
const load = { keys: Number(values.keys), valueBytes: Number(values['value-bytes']) };
const answerMs = Number(values['deadline-ms']);
const timeouts = { answerMs, freeMs: answerMs / 4, attemptsMax: Number(values.attempts) };

type Drive = (connections: number, seconds: number, pace?: Pace) => Promise<Run>;

interface Round {
  readonly peak: Run;
  readonly normal: Run;
  readonly overloaded: Run;
  /** Goodput under overload, as a fraction of the peak. */
  readonly share: number;
  /** The one-second runs at half the peak that follow the overload, until p99 is back to normal. */
  readonly after: readonly Run[];
}

async function playRound(drive: Drive): Promise<Round> {
  const peaks: Run[] = [];
  for (const connections of values['peak-connections'].split(',')) {
    peaks.push(await drive(Number(connections), 2));
  }
  const [peak] = peaks.toSorted((left, right) => right.operationsPerSecond - left.operationsPerSecond);
  if (peak === undefined) throw new Error('--peak-connections: at least one number');
  const { operationsPerSecond } = peak;
  const connections = Math.ceil((operationsPerSecond * Number(values['connections-ms'])) / 1_000);
  const half = { kind: 'open', perSecond: operationsPerSecond / 2 } as const;
  const normal = await drive(connections, 3, half);
  const perSecond = operationsPerSecond * Number(values.times);
  const overloaded = await drive(connections, Number(values['overload-seconds']), {
    kind: 'open',
    perSecond,
    timeouts,
  });
  const bound = Math.max(normalMsMin, 2 * normal.latencyMs.p99);
  const after: Run[] = [];
  do after.push(await drive(connections, 1, half));
  while ((after.at(-1)?.latencyMs.p99 ?? 0) > bound && after.length < recoverySecondsMax);
  const share = round(overloaded.operationsPerSecond / operationsPerSecond, 3);
  return { peak, normal, overloaded, share, after };
}

function show({ peak, normal, overloaded, share, after }: Round): void {
  const { latencyMs, problems } = overloaded;
  process.stdout.write(
    `peak ${peak.operationsPerSecond}/s at ${peak.serverCpuMsPer1000 ?? '-'} µs of CPU; ` +
      `at ${values.times} times: ${overloaded.operationsPerSecond}/s = ${share} of the peak ` +
      `at ${overloaded.serverCpuMsPer1000 ?? '-'} µs, p50 ${latencyMs.p50} ms, p99 ${latencyMs.p99} ms\n` +
      `  failed attempts: ${JSON.stringify(problems)}\n` +
      `  p99 at half the peak: ${normal.latencyMs.p99} ms before, ` +
      `${after.map(({ latencyMs: { p99 } }) => p99).join(', ')} ms in the seconds after\n`,
  );
}

function pin(pid: number, cores: string): void {
  if (cores !== '') execFileSync('taskset', ['-acp', cores, String(pid)], { stdio: 'ignore' });
}

const started = new ProcessRegistry();
const rounds: Round[] = [];
try {
  const loaders = await started.start(() => Promise.resolve(new LoaderPool(1)));
  const server = await started.start(() => startVersion(values.program, { nodes: Number(values.nodes) }));
  pin(process.pid, values['driver-core']);
  for (const pid of server.pids) pin(pid, values['node-cores']);
  const contestant = { ...storeHttp, server };
  const drive: Drive = (connections, seconds, pace = { kind: 'closed' }) => {
    const time = { durationMs: seconds * 1_000, warmUpMs: 0, drainMs: 0 };
    const spec = { ...load, ...time, connections, pace, mix: halfReads, pipeline: 1 };
    return measureRun(contestant, spec, { loaders, round: rounds.length });
  };
  await fillKeys({ loaders }, contestant, { to: load.keys, valueBytes: load.valueBytes });
  // Warm up the JIT compiler.
  await drive(192, 6);
  while (rounds.length < Number(values.rounds)) {
    const played = await playRound(drive);
    rounds.push(played);
    show(played);
  }
} finally {
  await started.stop();
}
const { median, min, max } = computeSpread(rounds.map(({ share }) => share)) ?? {};
process.stdout.write(
  `share of the peak: median ${median} (min ${min}, max ${max}, ${rounds.length} rounds)\n`,
);
if (values.json !== undefined) writeFileSync(values.json, `${JSON.stringify(rounds, undefined, 2)}\n`);
