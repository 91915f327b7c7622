/** The clients of a run. Each sends puts, gets and deletes to any node, in bursts. */

import type { Dot } from '../../core/record/dot.ts';
import { acknowledgedDot, returnedDot, type History, type Operation } from './history.ts';
import { SimClient } from './sim-client.ts';
import { SimBatcher } from './sim-batcher.ts';
import { simulationStartWallMs } from '../kernel/sim-clock.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import type { Workload } from '../plans/swarm-plan.ts';
import { ZipfKeys } from './zipf-keys.ts';

/** A read that tests expiry is sent within this time before or after the value expires. */
const expiryWindowMicros = 20_000;
/** Longest time that a client waits for an expiry. */
const expiryWaitMicrosMax = 1_000_000;

/**
 * The range of client timeouts when the `hasShortTimeouts` option is set. These timeouts are shorter than the longest injected process pauses.
 */
export const shortTimeoutMicrosMin = 100_000;
const shortTimeoutMicrosMax = 1_000_000;

const pipelineDepthMax = 12;

/** The maximum number of requests in flight across all clients. */
export function inFlightRequestsMax({ clients, pipelinePerMillion }: Workload): number {
  return pipelinePerMillion > 0 ? clients * pipelineDepthMax : clients;
}

export function keyName(index: number): string {
  return `key-${index}`;
}

export function keyNames({ keys }: Workload): string[] {
  return Array.from({ length: keys }, (_, index) => keyName(index));
}

/** Runs all clients; resolves once each has completed its operations. */
export async function runWorkload(options: {
  readonly world: World;
  readonly cluster: SimCluster;
  readonly workload: Workload;
  readonly history: History;
  /** Whether clients time out within a second, and then write again through another node. */
  readonly hasShortTimeouts?: boolean;
}): Promise<void> {
  const random = options.world.random.fork('workload');
  const keys = new ZipfKeys(options.workload.keys, options.workload.zipfExponent);
  const clients = Array.from({ length: options.workload.clients }, (_, index) =>
    runClient({ ...options, keys }, random.fork(`client ${index}`)),
  );
  await Promise.all(clients);
}

async function runClient(
  options: {
    readonly world: World;
    readonly cluster: SimCluster;
    readonly workload: Workload;
    readonly history: History;
    readonly keys: ZipfKeys;
    readonly hasShortTimeouts?: boolean;
  },
  random: SimRandom,
): Promise<void> {
  const { world, cluster, workload, history, hasShortTimeouts = false } = options;
  const timeoutMicros = hasShortTimeouts
    ? random.fork('patience').between(shortTimeoutMicrosMin, shortTimeoutMicrosMax)
    : undefined;
  const client = new SimClient({ world, history, random: random.fork('travel'), timeoutMicros });
  const batcher = new SimBatcher(world.scheduler);
  const lastDots = new Map<string, Dot>();
  let burstRemaining = 0;
  for (let sentCount = 0; sentCount < workload.operationsPerClient; sentCount++) {
    if (burstRemaining === 0) {
      burstRemaining = random.between(1, workload.burstMax);
      await world.sleep(random.skewed(0, workload.pauseMicrosMax));
    }
    burstRemaining -= 1;
    // Consumes no random number if the plan has no pipelines, so that saved plans replay unchanged.
    if (workload.pipelinePerMillion > 0 && random.chance(workload.pipelinePerMillion)) {
      sentCount += (await runPipeline({ ...options, client, batcher, random })) - 1;
      continue;
    }
    const node = random.pick(cluster.nodes);
    const key = keyName(options.keys.drawIndex(random));
    const contextDot = random.chance(workload.contextPerMillion) ? lastDots.get(key) : undefined;
    const context = contextDot === undefined ? {} : { context: contextDot };
    const roll = random.below(1_000_000);
    let operation: Operation;
    if (roll < workload.putPerMillion) {
      const valueBytes = random.skewed(workload.valueBytesMin, workload.valueBytesMax);
      const hasExpiry = random.chance(workload.expiryPerMillion);
      const expiresMicros = world.scheduler.nowMicros + 1_000 * random.skewed(1, workload.expiryMsMax);
      const expiresAtMs = hasExpiry ? simulationStartWallMs + Math.floor(expiresMicros / 1_000) : 0;
      operation = await client.put(node, key, valueBytes, { ...context, expiresAtMs });
      if (hasShortTimeouts && operation.end?.outcome.kind === 'lost') {
        const otherNode =
          cluster.nodes.find(({ id, isServing }) => isServing && id !== operation.node) ?? node;
        operation = await client.put(otherNode, key, valueBytes);
      }
      if (hasExpiry) await readAroundExpiry(options, client, { key, expiresMicros, random });
    } else if (roll < workload.putPerMillion + workload.deletePerMillion) {
      operation = await client.delete(node, key, context);
    } else operation = await client.get(node, key);
    const dot = returnedDot(operation) ?? acknowledgedDot(operation);
    if (dot !== undefined) lastDots.set(key, dot);
  }
}

/** Sends a pipeline of puts and gets for distinct keys to one node. Waits for all replies and returns the number of requests. */
async function runPipeline(options: {
  readonly cluster: SimCluster;
  readonly workload: Workload;
  readonly keys: ZipfKeys;
  readonly client: SimClient;
  readonly batcher: SimBatcher;
  readonly random: SimRandom;
}): Promise<number> {
  const { cluster, workload, client, batcher, random } = options;
  const node = random.pick(cluster.nodes);
  const keys = new Set<string>();
  for (let remaining = random.between(1, pipelineDepthMax); remaining > 0; remaining--) {
    keys.add(keyName(options.keys.drawIndex(random)));
  }
  const operations = [...keys].map(async (key) => {
    if (!random.chance(workload.putPerMillion)) return await client.get(node, key, { batcher });
    const valueBytes = random.skewed(workload.valueBytesMin, workload.valueBytesMax);
    return await client.put(node, key, valueBytes, { batcher });
  });
  await Promise.all(operations);
  return operations.length;
}

/** Occasionally reads a value shortly before or after it expires. */
async function readAroundExpiry(
  { world, cluster }: { readonly world: World; readonly cluster: SimCluster },
  client: SimClient,
  target: { readonly key: string; readonly expiresMicros: number; readonly random: SimRandom },
): Promise<void> {
  const { key, expiresMicros, random } = target;
  if (random.below(4) !== 0) return;
  const atMicros = expiresMicros + random.between(-expiryWindowMicros, expiryWindowMicros);
  const waitMicros = atMicros - world.scheduler.nowMicros;
  if (waitMicros < 0 || waitMicros > expiryWaitMicrosMax) return;
  await world.sleep(waitMicros);
  await client.get(random.pick(cluster.nodes), key);
}
