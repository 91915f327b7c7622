/**
 * The cluster of `nodes.json` on this machine, with the nodes that joined it: every node is a background process
 * with its own directory.
 *
 *   <data-dir>/<id>/            the node's data directory
 *   <data-dir>/<id>/node.pid    names the process that serves it (`pid-file.ts`)
 *   <data-dir>/<id>/node.log    the output of that process (`node-log.ts`)
 *
 * A node with workers keeps their folders inside its data directory (`worker-folders.ts`), and one log for all workers. There is
 * no other state: commands ask the operating system and the node whether it runs, so a second terminal, a crash or a reboot cannot
 * mislead them.
 */

import { join, resolve } from 'node:path';

import { nodeOf, startedNodes, workersOfNode, type ClusterSettings } from '../../config/cluster-settings.ts';
import type { ClusterNode } from '../../config/cluster-node.ts';
import { StoreError } from '../../core/errors.ts';
import type { ClusterRecord } from '../../core/ring/cluster-record.ts';
import { UsageFailure } from '../../program/command-failure.ts';
import { printedCommand } from '../../program/printed-command.ts';
import { localMembers } from '../../config/local-members.ts';
import { differenceOf, foundingOf } from '../../config/record-nodes.ts';
import { defaultConfigPath, defaultDataRoot, nodesFilePath } from '../../config/nodes-file-choice.ts';
import { readNodesFile } from '../../config/nodes-file.ts';
import { pidFileName, runningProcess, workersPidFileName, type RunningProcess } from '../pid-file.ts';
import { workerDirectory } from '../worker-folders.ts';

export interface LocalCluster {
  /** The settings with the present members, see `local-members.ts`. */
  readonly settings: ClusterSettings;
  /** The settings of the nodes file alone, without later membership changes. */
  readonly file: ClusterSettings;
  /**
   * The newest cluster record (agreed membership and settings) on this machine; undefined while the nodes file alone defines the
   * members.
   */
  readonly record: ClusterRecord | undefined;
  /** A warning to print if the nodes file differs from the current members. */
  readonly difference: string | undefined;
  /** Absolute, because the nodes outlive the command and its working directory. */
  readonly configPath: string;
  readonly dataRoot: string;
  /** Options that point another command at this cluster from any folder; empty for the default cluster. */
  readonly options: readonly string[];
}

export interface ClusterLocation {
  readonly config: string;
  readonly dataDir: string;
}

/** Reads the nodes file; throws `CONFIG_INVALID`. */
export async function openLocalCluster(location: ClusterLocation): Promise<LocalCluster> {
  const path = nodesFilePath(location.config);
  const [configPath, dataRoot] = [resolve(path), resolve(location.dataDir)];
  const isDefault =
    resolve(location.config) === resolve(defaultConfigPath) && dataRoot === resolve(defaultDataRoot);
  const file = await readNodesFile(path);
  const { nodes, record } = await localMembers(file, dataRoot, foundingOf(file));
  return {
    settings: { ...file, nodes },
    file,
    record,
    difference: record && differenceOf(file, record),
    configPath,
    dataRoot,
    options: isDefault ? [] : ['--config', configPath, '--data-dir', dataRoot],
  };
}

export function dataDirectoryOf(cluster: LocalCluster, node: ClusterNode): string {
  const { worker } = node;
  if (worker === undefined) return join(cluster.dataRoot, node.id);
  return workerDirectory(join(cluster.dataRoot, worker.node), worker.number);
}

/**
 * The nodes with these ids in the given order, or all nodes. Throws `CONFIG_INVALID` for an unknown id, and
 * `UsageFailure` for a single worker, which starts and stops only with its node.
 */
export function chosenNodes(cluster: LocalCluster, ids: readonly string[]): readonly ClusterNode[] {
  if (ids.length === 0) return startedNodes(cluster.settings);
  return [...new Set(ids)].map((id) => {
    const node = localNodeOf(cluster, id);
    const { worker } = node;
    if (worker === undefined || worker.number === 1) return node;
    throw new UsageFailure(`${id} is a worker of ${worker.node}: name ${worker.node} for all its workers.`);
  });
}

/** Finds a member by its id; throws `CONFIG_INVALID`, also for a member that has left. */
export function localNodeOf({ settings, file, dataRoot, options }: LocalCluster, id: string): ClusterNode {
  const isIn = ({ nodes }: ClusterSettings): boolean => nodes.some((node) => node.id === id);
  if (isIn(settings) || !isIn(file)) return nodeOf(settings, id);
  throw new StoreError(
    'CONFIG_INVALID',
    `${id} is no member of the cluster any more. To add it again, move ${join(dataRoot, id)} away, then: ` +
      printedCommand('start', id, '--join', ...options),
  );
}

/** The process to signal to stop a node: its only process, or the supervisor that started its workers. */
export function mainProcessOf(cluster: LocalCluster, node: ClusterNode): Promise<RunningProcess | undefined> {
  return runningProcess(
    dataDirectoryOf(cluster, node),
    node.worker === undefined ? pidFileName : workersPidFileName,
  );
}

/** All running processes of a node: first the one to signal, then its workers. */
export async function processesOf(
  cluster: LocalCluster,
  node: ClusterNode,
): Promise<readonly RunningProcess[]> {
  const main = mainProcessOf(cluster, node);
  const workers = node.worker === undefined ? [] : workersOfNode(cluster.settings, node);
  const found = await Promise.all([main, ...workers.map((worker) => processOf(cluster, worker))]);
  return found.filter((running) => running !== undefined);
}

/** The process that serves a member's data directory now, if any. */
export function processOf(cluster: LocalCluster, node: ClusterNode): Promise<RunningProcess | undefined> {
  return runningProcess(dataDirectoryOf(cluster, node));
}
