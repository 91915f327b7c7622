/**
 * Runs unmodified Redis Cluster client libraries against a real cluster. They must spread their load over all nodes, and fail over
 * automatically when a node is killed, with no lost or phantom increments.
 */

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { createCluster, ErrorReply } from '@redis/client';
import { Cluster, Redis } from 'ioredis';

import type { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { numberedKeys } from './load.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

const host = '127.0.0.1';
/** The pause between increments of a counter. Without it, the clients would starve the nodes of CPU. */
const pauseMs = 20;

interface Client {
  readonly increment: (key: string) => Promise<number>;
  readonly close: () => void;
}

/** The results of one client's increments of one counter. */
interface Work {
  readonly key: string;
  acknowledged: number;
  /** The errors of failed increments. Each of these increments may still have been applied. */
  readonly errors: unknown[];
}

async function connectIoredis(ports: readonly number[]): Promise<Client> {
  const client = new Cluster(
    ports.map((port) => ({ host, port })),
    { slotsRefreshTimeout: waitTimeoutMs, redisOptions: { connectionName: 'cluster-mode' } },
  );
  await client.ping();
  return { increment: (key) => client.incr(key), close: () => client.disconnect() };
}

async function connectNodeRedis(ports: readonly number[]): Promise<Client> {
  const client = createCluster({
    defaults: { name: 'cluster-mode' },
    rootNodes: ports.map((port) => ({ url: `redis://${host}:${port}` })),
  });
  client.on('error', () => {});
  await client.connect();
  return { increment: (key) => client.incr(key), close: () => client.destroy() };
}

/** The client libraries under test. `victim` is the node to kill while the client runs. */
export const clusterClients = [
  // ioredis resends requests that were in flight to a dead node, so one increment of each counter may be applied twice.
  { name: 'ioredis', connect: connectIoredis, victim: 'n1', resends: 1 },
  { name: 'node-redis', connect: connectNodeRedis, victim: 'n2', resends: 0 },
] as const;

/** Increments counters through a client while its `victim` node is killed, checks the totals, and restarts the node. */
export async function incrementAcrossCrash(
  cluster: TemporaryCluster,
  { name, connect, victim, resends }: (typeof clusterClients)[number],
): Promise<void> {
  const ports = cluster.nodes.map(({ address }) => address.port);
  const commandsBefore = await Promise.all(ports.map(commandsAt));
  const client = await connect(ports);
  const works = numberedKeys(name, 12).map((key): Work => ({ key, acknowledged: 0, errors: [] }));
  const hasGoneOn = (): Promise<boolean> => {
    const reached = works.map(({ acknowledged }) => acknowledged + 10);
    return waitUntil(async () => works.every((work, index) => work.acknowledged >= (reached[index] ?? 0)), {
      timeoutMs: waitTimeoutMs,
    });
  };
  let isOver = false;
  const working = works.map(async (work) => {
    while (!isOver) {
      try {
        await client.increment(work.key);
        work.acknowledged++;
      } catch (error) {
        work.errors.push(error);
      }
      await sleep(pauseMs);
    }
  });
  try {
    assert.ok(await hasGoneOn(), 'nothing is counted');
    for (const [index, port] of ports.entries()) {
      const commands = (await commandsAt(port)) - (commandsBefore[index] ?? 0);
      assert.ok(commands > 10, `${port} has nothing to do`);
    }
    await cluster.kill(victim);
    assert.ok(await hasGoneOn(), 'a counter stands still');
    isOver = true;
    await Promise.all(working);
    const survivor = new Redis({ host, port: cluster.node('n3').address.port });
    for (const { key, acknowledged, errors } of works) {
      const value = Number(await survivor.get(key));
      const most = acknowledged + errors.length + resends;
      assert.ok(value >= acknowledged && value <= most, `${key} is ${value}, not ${acknowledged} to ${most}`);
      for (const error of errors) assert.ok(resends === 0 && !(error instanceof ErrorReply), String(error));
    }
    survivor.disconnect();
  } finally {
    isOver = true;
    client.close();
    await cluster.start(victim);
  }
}

async function commandsAt(port: number): Promise<number> {
  const client = new Redis({ host, port });
  const info = await client.info('stats');
  client.disconnect();
  return Number(/total_commands_processed:(\d+)/.exec(info)?.[1]);
}
