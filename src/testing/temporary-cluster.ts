/**
 * A cluster of real processes for `demo` and the end-to-end tests. It uses a temporary folder and random ports. It never touches `./data`
 * or the cluster of `./nodes.json`.
 *
 * All nodes share one nodes.json, so every CLI command works on this cluster. `test-cluster.ts` gives each node its own file instead, so
 * that tests can block traffic between nodes.
 */

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import type { NodeId } from '../core/config.ts';
import { bringUp, waitUntilConnected } from '../server/local-cluster/bring-up.ts';
import { findNode, listMainNodes } from '../config/cluster-settings.ts';
import type { ClusterNode } from '../config/cluster-node.ts';
import { CommandFailure } from '../program/command-failure.ts';
import { killNode, stopNode, type StopOutcome } from '../server/local-cluster/stop-process.ts';
import { findFreePorts } from '../server/local-cluster/free-ports.ts';
import { KeyClient } from '../program/api-client/key-client.ts';
import {
  dataDirectoryOf,
  openLocalCluster,
  findMainProcess,
  findProcesses,
  type LocalCluster,
} from '../server/local-cluster/local-cluster.ts';
import { waitTimeoutMs, waitUntilSettled } from './cluster-readiness.ts';

export interface TemporaryClusterOptions {
  readonly nodes: number;
  /** Additional settings for nodes.json. */
  readonly settings?: Readonly<Record<string, unknown>>;
  /** A folder to use for the data instead of a temporary one, for example on a small file system. */
  readonly dataRoot?: string;
}

export class TemporaryCluster {
  #localCluster: LocalCluster;
  /** The folder with nodes.json and, by default, the data. */
  readonly folder: string;

  protected constructor(local: LocalCluster, folder: string) {
    this.#localCluster = local;
    this.folder = folder;
  }

  /** Writes nodes.json but starts no node. The nodes are named n1, n2, … */
  static async create(options: TemporaryClusterOptions): Promise<TemporaryCluster> {
    const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-'));
    const ports = await findFreePorts(options.nodes);
    const configPath = join(folder, 'nodes.json');
    const nodesFile = {
      nodes: ports.map((port, index) => ({ id: `n${index + 1}`, addr: `127.0.0.1:${port}` })),
      vnodes: 64,
      n: 3,
      r: 2,
      w: 2,
      ...options.settings,
    };
    await writeFile(configPath, `${JSON.stringify(nodesFile, undefined, 2)}\n`);
    const local = await openLocalCluster({
      config: configPath,
      dataDir: options.dataRoot ?? join(folder, 'data'),
    });
    return new TemporaryCluster(local, folder);
  }

  get local(): LocalCluster {
    return this.#localCluster;
  }

  /** Reloads the membership, since nodes may have joined or left. */
  async reloadMembers(): Promise<void> {
    const { configPath, dataRoot } = this.#localCluster;
    this.#localCluster = await openLocalCluster({ config: configPath, dataDir: dataRoot });
  }

  get nodes(): readonly ClusterNode[] {
    return this.local.settings.nodes;
  }

  get ids(): readonly NodeId[] {
    return this.nodes.map((node) => node.id);
  }

  node(id: string): ClusterNode {
    return findNode(this.local.settings, id);
  }

  client(id: string): KeyClient {
    return new KeyClient(this.node(id).address, undefined, waitTimeoutMs);
  }

  dataDirectory(id: string): string {
    return dataDirectoryOf(this.local, this.node(id));
  }

  /** Starts the given nodes (default: all), and waits until the running nodes are settled (`cluster-readiness.ts`). */
  async start(...ids: readonly string[]): Promise<void> {
    await this.launch(...ids);
    const processes = await Promise.all(this.nodes.map((node) => findMainProcess(this.local, node)));
    // A node that has exited since its launch must fail the wait.
    const running = this.nodes.filter(
      ({ id }, index) => ids.length === 0 || ids.includes(id) || processes[index] !== undefined,
    );
    await waitUntilSettled({ settings: this.local.settings, running });
  }

  /**
   * Starts the given nodes (default: all), and waits only until they respond. For a cluster that cannot settle, for example without a
   * quorum or a login, and for tests of what happens before it has settled.
   */
  async launch(...ids: readonly string[]): Promise<void> {
    const nodes = ids.length === 0 ? listMainNodes(this.local.settings) : ids.map((id) => this.node(id));
    await bringUp(this.local, nodes, waitTimeoutMs);
  }

  /** Waits until all nodes run and are settled. For nodes that were started by a command, such as `up` or `serve`. */
  async waitUntilSettled(): Promise<void> {
    await waitUntilSettled({ settings: this.local.settings, running: this.nodes });
  }

  /** Waits only until every node sees all others as up, for tests of a node that is not in sync yet. Throws on timeout. */
  async waitForPeers(): Promise<void> {
    const problems = await waitUntilConnected(this.nodes, waitTimeoutMs);
    if (problems.length > 0) throw new CommandFailure(problems.join('\n'));
  }

  /** Sends SIGKILL to these nodes at the same time. */
  async kill(...ids: readonly string[]): Promise<void> {
    const processes = await Promise.all(ids.map((id) => findProcesses(this.local, this.node(id))));
    await killNode(processes.flat());
  }

  /** Sends SIGTERM, then SIGKILL if the node does not exit. */
  async stop(id: string): Promise<StopOutcome> {
    return stopNode(await findProcesses(this.local, this.node(id)), waitTimeoutMs);
  }

  /** Kills all nodes and deletes their files. */
  async remove(): Promise<void> {
    await this.kill(...this.ids);
    await this.reloadMembers();
    await this.kill(...this.ids);
    await rm(this.local.dataRoot, { recursive: true, force: true });
    await rm(this.folder, { recursive: true, force: true });
  }
}
