/**
 * `mini-dynamo/simulation`: test your own code against a simulated cluster with injected faults.
 *
 *   import { simulate } from 'mini-dynamo/simulation';
 *
 *   const { result } = await simulate(7, { nodes: 3 }, async (cluster) => {
 *     const client = cluster.client();
 *     await client.put('cart', 'one apple');
 *     cluster.crash('n1');
 *     return (await client.get('cart')).text;
 *   });
 *
 * The nodes run the production code on simulated clocks, networks and disks. Time is virtual: a simulated hour takes only as long as
 * processing its events. The whole run is one synchronous call, so a seed determines the history, and rerunning a seed reproduces its
 * failure. For the same reason the story (your test function) may await only promises that the cluster returns. Timers, real I/O,
 * `Date.now` and `Math.random` throw inside it (use `cluster.sleep`, `nowMs` and `random`).
 */

import { defaultTiming, type Timing } from '../core/config.ts';
import { isError, StoreError } from '../core/errors.ts';
import { inMacrotask } from './kernel/drain.ts';
import { History } from './clients/history.ts';
import { createDefaultCluster } from './default-cluster.ts';
import { SimClient } from './clients/sim-client.ts';
import type { SimCluster } from './sim-cluster.ts';
import { SimulatedCluster } from './api/simulated-cluster.ts';
import { runWorld, type World } from './kernel/simulation.ts';
import { TraceLog } from './kernel/trace-log.ts';

export type { Timing } from '../core/config.ts';
export type {
  SimulatedClient,
  SimulatedRead,
  SimulatedRequest,
  SimulatedWrite,
} from './api/simulated-client.ts';
export type { SimulatedCluster } from './api/simulated-cluster.ts';

/** The configuration of the simulated cluster. Omitted settings have the same defaults as in `nodes.json`. */
export interface SimulationOptions {
  /** Number of nodes, named `n1`, `n2`, …; 3 by default, at most 9. */
  readonly nodes?: number;
  /** Replicas of each key; by default 3, or the number of nodes if that is less. */
  readonly n?: number;
  /** Replicas that must answer a read; a majority of `n` by default. */
  readonly r?: number;
  /** Replicas that must durably store a write; a majority of `n` by default. */
  readonly w?: number;
  /** With `sloppy`, hints on fallback nodes count toward W; `strict` by default. */
  readonly quorumMode?: 'sloppy' | 'strict';
  /** Overrides of the nodes' timeouts and intervals, in whole milliseconds, each at most one day. */
  readonly timing?: Partial<Timing>;
  /** Receives a JSON line for each event (kernel/trace-log.ts). */
  readonly onTrace?: (line: string) => void;
}

/** The result of a simulation. */
export interface SimulationOutcome<Result> {
  readonly result: Result;
  readonly seed: number;
  /** A hash of all events in the run. It is the same for every run with the same seed, test function and mini-dynamo release. */
  readonly traceHash: string;
  readonly virtualMs: number;
}

const nodesMax = 9;
const dayMs = 86_400_000;
/** Startup timeout. A restarted node may wait a second, until its wall clock is past any timestamp issued before the restart. */
const startTimeoutMicros = 30_000_000;
const connectTimeoutMicros = 30_000_000;

/**
 * Starts a cluster, waits until its nodes are connected, and runs `story`, the test function. Resolves with the function's result. If the
 * function throws, rejects with that error and appends the seed to its message. If the function waits forever, rejects with a `StoreError`.
 */
export async function simulate<Result>(
  seed: number,
  options: SimulationOptions,
  story: (cluster: SimulatedCluster) => Promise<Result>,
): Promise<SimulationOutcome<Result>> {
  const settings = resolveSettings(options);
  const traceLog = options.onTrace === undefined ? undefined : new TraceLog(options.onTrace);
  const body = async (world: World): Promise<Result> => {
    const cluster = await startCluster(world, settings);
    const client = new SimClient({ world, history: new History(), random: world.random.fork('client') });
    return await story(new SimulatedCluster({ world, cluster, client }));
  };
  try {
    const run = await inMacrotask(() => runWorld({ seed, traceLog }, body));
    return {
      result: run.result,
      seed,
      traceHash: run.traceHash,
      virtualMs: run.virtualMicros / 1000,
    };
  } catch (error) {
    if (isError(error)) error.message = `${error.message} (simulation seed ${seed})`;
    throw error;
  }
}

interface Settings {
  readonly nodes: number;
  readonly quorum: { readonly n: number; readonly r: number; readonly w: number };
  readonly quorumMode: 'sloppy' | 'strict';
  readonly timing: Timing;
}

function resolveSettings(options: SimulationOptions): Settings {
  const { nodes = 3, quorumMode = 'strict' } = options;
  const n = options.n ?? Math.min(nodes, 3);
  const majority = Math.floor(n / 2) + 1;
  const { r = majority, w = majority } = options;
  const checkRange = (name: string, value: number, max: number): void => {
    if (Number.isSafeInteger(value) && value >= 1 && value <= max) return;
    throw new StoreError('CONFIG_INVALID', `${name} is ${value}, but must be an integer from 1 to ${max}`);
  };
  checkRange('nodes', nodes, nodesMax);
  checkRange('n', n, nodes);
  checkRange('r', r, n);
  checkRange('w', w, n);
  // An invalid duration would keep virtual time from advancing.
  for (const [name, ms] of Object.entries(options.timing ?? {})) {
    if (!Object.hasOwn(defaultTiming, name))
      throw new StoreError('CONFIG_INVALID', `unknown option timing.${name}`);
    checkRange(`timing.${name}`, ms, dayMs);
  }
  return { nodes, quorum: { n, r, w }, quorumMode, timing: { ...defaultTiming, ...options.timing } };
}

async function startCluster(world: World, settings: Settings): Promise<SimCluster> {
  const { nodes: nodeCount, ...config } = settings;
  const cluster = createDefaultCluster(world, { nodeCount, config });
  const isUp = await cluster.startAll(startTimeoutMicros);
  // Until a new node has synced with the other nodes, it has a `lossReason`: its "not found" does not count toward a read quorum.
  const isReady = (): boolean =>
    cluster.isConnected && cluster.nodes.every(({ store }) => store?.status().lossReason === false);
  if (!isUp || !(await cluster.waitUntil(isReady, connectTimeoutMicros))) {
    throw new StoreError('INTERNAL', `the cluster did not start: ${cluster.failedStarts.join('; ')}`);
  }
  return cluster;
}
