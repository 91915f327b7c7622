/**
 * `mini-dynamo/testing`: a real cluster for an application's tests.
 *
 *   import { startCluster } from 'mini-dynamo/testing';
 *
 *   await using cluster = await startCluster();
 *   const db = cluster.client();
 *   await cluster.kill('n3');
 *   await db.put('a', '1');
 *   await cluster.start('n3');
 *   await cluster.untilLevel();
 *
 * The nodes are processes that listen on free loopback ports, with their data in a temporary folder. Closing the cluster removes the
 * processes and the folder. They are also removed when the test runner exits or is killed (`sidecar.ts`). Test files may run their clusters
 * at the same time.
 */

import { isError } from '../core/errors.ts';
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { extname, join } from 'node:path';

import {
  bringUp,
  waitForGroupMigration,
  waitForKeyGroups,
  waitUntilConnected,
  waitUntilReady,
} from '../server/local-cluster/bring-up.ts';
import { findNode, defaultQuorumFor } from '../config/cluster-settings.ts';
import type { ClusterNode } from '../config/cluster-node.ts';
import { killNode, stopNode } from '../server/local-cluster/stop-process.ts';
import { findFreePorts, findFreePortsFrom } from '../server/local-cluster/free-ports.ts';
import { openLocalCluster, findProcesses, type LocalCluster } from '../server/local-cluster/local-cluster.ts';
import { CommandFailure } from '../program/command-failure.ts';
import { waitUntil } from '../program/wait-until.ts';
import { KeyClient } from '../program/api-client/key-client.ts';
import { connect, type Client, type ConnectOptions, type TextKeysOptions } from '../client/client.ts';
import type { ReturnedKey } from '../client/options.ts';
import { waitTimeoutMs, waitUntilSettled } from './cluster-readiness.ts';
import type { SidecarReply, Link, SidecarRequest } from './sidecar.ts';

export interface TestClusterOptions {
  /** Number of nodes, named `n1`, `n2`, …; 3 by default. */
  readonly nodes?: number;
  /** Additional settings for `nodes.json`, such as `{ w: 3 }`. */
  readonly settings?: Readonly<Record<string, unknown>>;
}

/** Options of a test cluster, including those that only `mini-dynamo dev` uses. */
export interface CreateOptions {
  readonly count: number;
  readonly settings: Readonly<Record<string, unknown>>;
  /** A folder to use for the data instead of a temporary one. It is not removed when the cluster closes. */
  readonly keepIn?: string | undefined;
  /** The nodes listen for clients on the first free ports at or above this one. */
  readonly firstPort?: number;
}

export const nodesMax = 9;
/** Maximum attempts to start a cluster. Each uses new ports, because another program may bind a free port before the node does. */
const attemptsMax = 5;

/**
 * Starts a cluster, and resolves once its nodes are ready, connected to each other, in sync, and agreed on the cluster id. If a node fails to
 * start, rejects with the last lines of that node's log.
 */
export async function startCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  const { nodes = 3 } = options;
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > nodesMax) {
    throw new RangeError(`nodes is ${nodes}, but must be a whole number from 1 to ${nodesMax}`);
  }
  for (let attempt = 1; ; attempt++) {
    const cluster = await TestCluster.create({ count: nodes, settings: options.settings ?? {} });
    try {
      await cluster.start(...cluster.nodes);
      return cluster;
    } catch (error) {
      await cluster.close();
      // The node is a separate process, so its system error code appears only in the log lines quoted in the error message.
      const isPortInUse = isError(error) && error.message.includes('EADDRINUSE');
      if (!isPortInUse || attempt === attemptsMax) throw error;
    }
  }
}

export class TestCluster implements AsyncDisposable {
  /** The folder with the nodes' data and logs. */
  readonly folder: string;
  readonly #sidecar: Sidecar;
  /**
   * The cluster as each node sees it. Each node has its own nodes.json, which routes its peer connections through the `Sidecar`'s proxies.
   */
  readonly #clusterByNode: ReadonlyMap<string, LocalCluster>;
  readonly #cleanUp: () => Promise<void>;
  /** True while the data folder is known to be empty. */
  #isNew = false;

  private constructor(
    folder: string,
    sidecar: Sidecar,
    clusterByNode: ReadonlyMap<string, LocalCluster>,
    cleanUp: () => Promise<void>,
  ) {
    this.folder = folder;
    this.#sidecar = sidecar;
    this.#clusterByNode = clusterByNode;
    this.#cleanUp = cleanUp;
  }

  /** Writes the configuration files but starts no node. Throws `CONFIG_INVALID` for invalid settings. */
  static async create(options: CreateOptions): Promise<TestCluster> {
    const { keepIn: persistentFolder } = options;
    const folder = persistentFolder ?? (await mkdtemp(join(tmpdir(), 'mini-dynamo-test-')));
    const sidecar = new Sidecar();
    const cleanUp = async (): Promise<void> => {
      if (persistentFolder === undefined) await rm(folder, { recursive: true, force: true });
      await sidecar.stop();
    };
    try {
      const clusterByNode = await writeConfigs({ ...options, folder, sidecar });
      const cluster = new TestCluster(folder, sidecar, clusterByNode, cleanUp);
      cluster.#isNew = persistentFolder === undefined;
      return cluster;
    } catch (error) {
      await cleanUp();
      throw error;
    }
  }

  /** The names of all nodes. */
  get nodes(): readonly string[] {
    return [...this.#clusterByNode.keys()];
  }

  /** The HTTP URL of a node. */
  url(node: string): string {
    return `http://127.0.0.1:${this.#getNode(node).address.port}`;
  }

  /** The Redis URL of a node. */
  redisUrl(node: string): string {
    return `redis://127.0.0.1:${this.#getNode(node).address.port}`;
  }

  /** Like the overload below, but the client returns every key as a string. */
  client<Form extends string = string>(
    node: string | undefined,
    options: TextKeysOptions & { readonly keysAs: Form },
  ): Client<ReturnedKey<Form>>;
  /** Creates a client for the given node, or by default for all nodes. */
  client(node?: string, options?: ConnectOptions): Client;
  client(node?: string, options: ConnectOptions = {}): Client {
    return connect(node === undefined ? this.nodes.map((name) => this.url(name)) : this.url(node), options);
  }

  /**
   * Starts nodes, and resolves once they are ready and all running nodes are connected to each other. The first start of all nodes also
   * waits until they are in sync and agreed on the cluster id. Both survive a restart.
   */
  async start(...names: readonly string[]): Promise<void> {
    const started = names.map((name) => this.#getNode(name));
    const isWholeCluster = new Set(names).size === this.nodes.length;
    // Only a new cluster is sure to settle. Later, a node may have lost its data while the replicas that could restore it are down.
    const mustSettle = this.#isNew && isWholeCluster;
    this.#isNew = false;
    await Promise.all(
      names.map((name) => bringUp(this.#getCluster(name), [this.#getNode(name)], waitTimeoutMs)),
    );
    const { settings } = this.#getCluster('n1');
    if (mustSettle) await waitUntilSettled({ settings, running: started, skipsMigration: true });
    else await this.#waitUntilServing(started);
    const [first] = started;
    if (first !== undefined && isWholeCluster) await waitForGroupMigration(first, waitTimeoutMs);
  }

  /** Kills nodes with SIGKILL, to simulate a crash. */
  async kill(...names: readonly string[]): Promise<void> {
    await killNode((await Promise.all(names.map((name) => this.#findProcesses(name)))).flat());
  }

  /** Stops nodes cleanly, as a deployment does. */
  async stop(...names: readonly string[]): Promise<void> {
    await Promise.all(
      names.map(async (name) => await stopNode(await this.#findProcesses(name), waitTimeoutMs)),
    );
  }

  /**
   * Blocks all traffic between two groups of nodes. `right` defaults to all nodes that are not in `left`. Clients can still reach every
   * node.
   */
  async partition(left: readonly string[], right?: readonly string[]): Promise<void> {
    for (const name of [...left, ...(right ?? [])]) this.#getNode(name);
    const otherNodes = this.nodes.filter((name) => !left.includes(name));
    await this.#sidecar.request({ kind: 'partition', left, right: right ?? otherNodes });
  }

  /** Removes all network partitions, and resolves once the running nodes have reconnected. */
  async heal(): Promise<void> {
    await this.#sidecar.request({ kind: 'partition', left: [], right: [] });
    await waitUntilConnected(await this.#listRunningNodes(), waitTimeoutMs);
  }

  /** Waits until the running nodes are connected and hinted handoff has finished, so that each node has the writes that it missed. */
  async untilLevel(): Promise<void> {
    const runningNodes = await this.#listRunningNodes();
    const problems = await waitUntilConnected(runningNodes, waitTimeoutMs);
    const isInSync = await waitUntil(
      async () => {
        const hintCounts = await Promise.all(
          runningNodes.map((node) => new KeyClient(node.address).fetchHintCount()),
        );
        return hintCounts.every((count) => count === 0);
      },
      { timeoutMs: waitTimeoutMs },
    );
    if (problems.length > 0 || !isInSync) {
      throw new Error(
        `timed out waiting for the nodes to be in sync: ${problems.join('; ') || 'hints are still pending'}`,
      );
    }
  }

  /** Kills all nodes and removes their data, except in a `keepIn` folder. */
  async close(): Promise<void> {
    await this.kill(...this.nodes);
    await this.#cleanUp();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #waitUntilServing(started: readonly ClusterNode[]): Promise<void> {
    await waitUntilReady(started, waitTimeoutMs);
    const problems = await waitUntilConnected(await this.#listRunningNodes(), waitTimeoutMs);
    if (problems.length > 0) throw new CommandFailure(problems.join('\n'));
    const [first] = started;
    if (first !== undefined) await waitForKeyGroups(this.#getCluster('n1').settings, first, waitTimeoutMs);
  }

  #getCluster(name: string): LocalCluster {
    const cluster = this.#clusterByNode.get(name);
    if (cluster === undefined)
      throw new RangeError(`unknown node ${name}; the nodes are ${this.nodes.join(', ')}`);
    return cluster;
  }

  #getNode(name: string): ClusterNode {
    return findNode(this.#getCluster(name).settings, name);
  }

  async #findProcesses(name: string): ReturnType<typeof findProcesses> {
    return await findProcesses(this.#getCluster(name), this.#getNode(name));
  }

  async #listRunningNodes(): Promise<readonly ClusterNode[]> {
    const processes = await Promise.all(this.nodes.map((name) => this.#findProcesses(name)));
    return this.nodes.filter((_, index) => processes[index]?.length !== 0).map((name) => this.#getNode(name));
  }
}

/** Writes a separate nodes.json for each node. The file routes the node's peer connections through the `Sidecar`'s proxies. */
async function writeConfigs(
  options: CreateOptions & { readonly folder: string; readonly sidecar: Sidecar },
): Promise<ReadonlyMap<string, LocalCluster>> {
  const { folder, sidecar, count, settings, keepIn: persistentFolder, firstPort } = options;
  const ports = await findFreePorts(2 * count);
  const clientPorts = firstPort === undefined ? ports : await findFreePortsFrom(firstPort, count);
  const nodes = Array.from({ length: count }, (_, index) => ({
    id: `n${index + 1}`,
    port: clientPorts[index] ?? 0,
    peerPort: ports[count + index] ?? 0,
  }));
  const links: readonly Link[] = nodes.flatMap((from) =>
    nodes.filter((to) => to !== from).map((to) => ({ from: from.id, to: to.id, port: to.peerPort })),
  );
  const linkPorts = await sidecar.request({ kind: 'connect', links });
  const configs = nodes.map(({ id }) => join(folder, `nodes-${id}.json`));
  const dataDir = join(folder, 'data');
  const clusterByNode = new Map<string, LocalCluster>();
  for (const [index, self] of nodes.entries()) {
    const peerPortOf = (to: (typeof nodes)[number]): number =>
      to === self
        ? self.peerPort
        : (linkPorts[links.findIndex((link) => link.from === self.id && link.to === to.id)] ?? 0);
    const nodesFile = {
      nodes: nodes.map((node) => ({
        id: node.id,
        addr: `127.0.0.1:${node.port}`,
        peerAddr: `127.0.0.1:${peerPortOf(node)}`,
      })),
      n: defaultQuorumFor(count).n,
      ...settings,
    };
    const configPath = configs[index] ?? '';
    await writeFile(configPath, JSON.stringify(nodesFile, undefined, 2));
    clusterByNode.set(self.id, await openLocalCluster({ config: configPath, dataDir }));
  }
  await sidecar.request({
    kind: 'keep',
    folder: persistentFolder === undefined ? folder : undefined,
    dataDir,
    configs,
  });
  return clusterByNode;
}

/**
 * A handle to the sidecar (`sidecar.ts`), the helper process that proxies peer connections and cleans up after the test run. Requests are
 * sent to it one at a time.
 */
class Sidecar {
  readonly #child: ChildProcess;
  #lastRequest: Promise<unknown> = Promise.resolve();

  constructor() {
    const file = join(import.meta.dirname, `sidecar${extname(import.meta.filename)}`);
    this.#child = fork(file, { detached: true, execArgv: [], stdio: 'ignore' });
    // The sidecar must not keep the test run alive.
    this.#setKeepsAlive('unref');
  }

  async request(message: SidecarRequest): Promise<SidecarReply> {
    const previous = this.#lastRequest;
    const reply = (async () => {
      await previous;
      this.#setKeepsAlive('ref');
      this.#child.send(message);
      const [ports] = (await once(this.#child, 'message')) as [SidecarReply];
      this.#setKeepsAlive('unref');
      return ports;
    })();
    this.#lastRequest = reply;
    return await reply;
  }

  async stop(): Promise<void> {
    await this.#lastRequest;
    this.#child.kill('SIGKILL');
  }

  #setKeepsAlive(method: 'ref' | 'unref'): void {
    this.#child[method]();
    // Bun's channel lacks these methods, and follows its process.
    this.#child.channel?.[method]?.();
  }
}
