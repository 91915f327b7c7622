/** Starts Redis or Valkey servers as masters, replicas and Redis Cluster nodes. */

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { findFreePorts } from '../../../src/server/local-cluster/free-ports.ts';
import { RedisClient } from '../../../src/tools/redis-migration/redis-client.ts';
import type { RedisReply } from '../../../src/tools/redis-migration/resp.ts';
import { eventually } from '../wait.ts';
import { startRedis } from './redis-process.ts';

const host = '127.0.0.1';
/** A long node timeout prevents failovers on a busy machine. */
const settings = '--repl-diskless-sync-delay 0 --repl-ping-replica-period 1 --cluster-node-timeout 60000';

export interface TestServer {
  readonly port: number;
  readonly client: RedisClient;
  /** Runs a command, given as one line, and throws on an error reply. */
  readonly call: (line: string) => Promise<RedisReply>;
}

export async function connectToServer(stack: AsyncDisposableStack, port: number): Promise<TestServer> {
  const client = stack.use(await RedisClient.connect({ address: { host, port } }));
  return { port, client, call: (line) => client.callOrThrow(...line.split(' ')) };
}

/** Waits until the reply to a command matches. */
export async function waitForReply({ call }: TestServer, line: string, pattern: RegExp): Promise<void> {
  await eventually(async () => assert.match(String(await call(line)), pattern));
}

export function waitForLink(replica: TestServer): Promise<void> {
  return waitForReply(replica, 'INFO replication', /master_link_status:up/);
}

export async function fetchNodeId({ call }: TestServer): Promise<string> {
  return String(await call('CLUSTER MYID'));
}

export class RedisTopology {
  readonly #stack: AsyncDisposableStack;
  readonly #folder: string;

  /** `folder` has the program. The servers stop when `stack` is disposed of. */
  constructor(stack: AsyncDisposableStack, folder: string) {
    [this.#stack, this.#folder] = [stack, folder];
  }

  async startMaster(...options: readonly string[]): Promise<TestServer> {
    const server = await startRedis(join(this.#folder, 'redis-server'), [...settings.split(' '), ...options]);
    this.#stack.defer(() => server.stop());
    return await connectToServer(this.#stack, Number(server.urls[0]?.port));
  }

  /** The replica is no Redis Cluster node, even if its master is one. */
  async startReplica(master: TestServer): Promise<TestServer> {
    const replica = await this.startMaster();
    await replica.call(`REPLICAOF ${host} ${master.port}`);
    await waitForLink(replica);
    return replica;
  }

  /** Starts a Redis Cluster of two shards, of which the first has a replica. */
  async startCluster(): Promise<Readonly<Record<'first' | 'second' | 'replica', TestServer>>> {
    const nodes = [await this.#startNode(), await this.#startNode(), await this.#startNode()] as const;
    const [first, second, replica] = nodes;
    await first.call('CLUSTER ADDSLOTSRANGE 0 8191');
    await second.call('CLUSTER ADDSLOTSRANGE 8192 16383');
    for (const [index, node] of nodes.entries()) await node.call(`CLUSTER SET-CONFIG-EPOCH ${index + 1}`);
    for (const [node, { port, busPort }] of [
      [first, second],
      [first, replica],
      [second, replica],
    ] as const)
      await node.call(`CLUSTER MEET ${host} ${port} ${busPort}`);
    await eventually(async () => replica.call(`CLUSTER REPLICATE ${await fetchNodeId(first)}`));
    await waitForLink(replica);
    for (const node of nodes) {
      await waitForReply(node, 'CLUSTER INFO', /cluster_state:ok/);
      await waitForReply(node, 'CLUSTER NODES', /slave/);
    }
    return { first, second, replica };
  }

  async #startNode(): Promise<TestServer & { readonly busPort: number }> {
    const [busPort = 0] = await findFreePorts(1);
    return {
      ...(await this.startMaster('--cluster-enabled', 'yes', '--cluster-port', String(busPort))),
      busPort,
    };
  }
}
