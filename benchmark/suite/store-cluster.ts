/** Clusters of this store to measure: started by `up`, and left alone until the nodes know each other; and Redis clients of them. */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

import { Redis, type RedisOptions } from 'ioredis';

import { clusterSchema } from '../../src/frontends/http/openapi/response-schemas.ts';
import type { ClusterNode } from '../../src/config/cluster-node.ts';
import { quorumFor } from '../../src/config/cluster-settings.ts';
import { mainPath } from '../../src/program/program-process.ts';
import { ThrowawayCluster } from '../../src/testing/throwaway-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { textOf, type RunningServer } from '../server-process.ts';
import { clusterPids } from './process-stats.ts';

/** The groups in the nodes file of a new cluster. Keys of the other sections lie outside of them. */
export const groups = ['{}', 'bull:'];
const settledWithinMs = 60_000;

export interface RunningStore extends RunningServer {
  /** The nodes, which a benchmark may stop and start. */
  readonly cluster: ThrowawayCluster;
}

/** Starts so many nodes; N = 3 and quorums of 2 from three nodes on. */
export async function startStore(nodes: number, settings: object = { groups }): Promise<RunningStore> {
  const server = await startVersion(mainPath(), { nodes, settings });
  const areSettled = async (): Promise<boolean> =>
    (await Promise.all(server.urls.map(isSettled))).every(Boolean);
  if (await waitUntil(areSettled, { boundMs: settledWithinMs })) return server;
  await server.stop();
  throw new Error('the nodes of the store did not find each other');
}

/** Starts nodes by the `main.ts` of any checkout. */
export async function startVersion(
  program: string,
  { nodes, settings }: { readonly nodes: number; readonly settings?: object },
): Promise<RunningStore> {
  const cluster = await ThrowawayCluster.create({ nodes, settings: { ...quorumFor(nodes), ...settings } });
  const { dataRoot, options } = cluster.local;
  try {
    await promisify(execFile)(process.execPath, [program, 'up', ...options]);
  } catch (error) {
    await cluster.remove();
    throw error;
  }
  let removed: Promise<void> | undefined;
  return {
    cluster,
    urls: cluster.nodes.map(({ address: { host, port } }) => new URL(`http://${host}:${port}`)),
    pids: clusterPids(dataRoot),
    folder: dataRoot,
    stop: () => (removed ??= cluster.remove()),
  };
}

/**
 * A node is ready before it has found all its peers, before its "not found" counts toward read quorums, and before the members
 * have agreed on the compatibility level, for which requests wait a moment.
 */
async function isSettled(url: URL): Promise<boolean> {
  const { level, members } = clusterSchema.parse(JSON.parse(await textOf(new URL('/cluster', url))));
  const areEqual = members.every(({ speaks, up }) => up && speaks === level);
  return areEqual && (await textOf(new URL('/debug/ae', url))).includes('"complete":true');
}

export function redisClient(
  { address: { host, port } }: ClusterNode,
  options: Omit<RedisOptions, 'replyMapping'>,
): Redis {
  // Requests report their errors themselves. Without a listener an error event would crash the program.
  return new Redis(port, host, options).on('error', () => undefined);
}
