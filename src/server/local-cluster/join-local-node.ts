/** Adds new nodes to the cluster that is running on this machine. A node that is not in the nodes file gets a free port. */

import { isNodeId, type NodeId } from '../../core/config.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { hasData, joinCluster } from '../join-cluster.ts';
import {
  clientAddressOf,
  resolvePeerTls,
  listMainNodes,
  listWorkers,
} from '../../config/cluster-settings.ts';
import type { ClusterNode } from '../../config/cluster-node.ts';
import { findFirstFreePort, findFreePorts } from './free-ports.ts';
import { dataDirectoryOf, type LocalCluster } from './local-cluster.ts';
import { checkHealth } from '../../program/api-client/health-check.ts';

const portMax = 65_535;

export interface JoinOptions {
  readonly zone?: string;
  readonly weight?: number;
  /** The links of `dev` have ephemeral ports, and an outgoing connection could take the next one. So its new nodes get random ports. */
  readonly isDev?: boolean;
}

/** Adds a node to the cluster's membership, without starting it. Throws `CommandFailure` or `UsageFailure`. */
export async function joinLocalNode(cluster: LocalCluster, id: string, options: JoinOptions): Promise<void> {
  if (!isNodeId(id)) throw new UsageFailure(`${JSON.stringify(id)} is not a valid node id.`);
  const workers = await planNewNode(cluster, id, options);
  const [firstWorker] = workers;
  if (firstWorker === undefined) return;
  const dataDirectory = dataDirectoryOf(cluster, firstWorker);
  if (await hasData(dataDirectory)) {
    throw new CommandFailure(
      `${dataDirectory} contains obsolete data from an earlier node named ${id}. Move the directory away, then try again.`,
    );
  }
  const zone = options.zone ?? (firstWorker.zone === '' ? undefined : firstWorker.zone);
  const certificate = resolvePeerTls(firstWorker, cluster.settings.peerTls, {});
  await joinCluster(workers, {
    seed: await findLiveMember(cluster),
    zone,
    dataDirectory,
    certificate,
    fileConfig: cluster.settings.config,
  });
}

/** The workers of the new node: from its entry in the nodes file if it has one, or else a single process on a free port. */
async function planNewNode(
  { fileSettings, settings }: LocalCluster,
  id: NodeId,
  { weight = 1, isDev = false }: JoinOptions,
): Promise<readonly ClusterNode[]> {
  const listedNode = fileSettings.nodes.find((node) => node.id === id);
  if (listedNode !== undefined) return listWorkers(fileSettings, listedNode);
  const usedPorts = [...fileSettings.nodes, ...settings.nodes].flatMap((node) => [
    node.address.port,
    clientAddressOf(node).port,
    node.peerAddress?.port ?? 0,
  ]);
  const port = isDev
    ? (await findFreePorts(usedPorts.length + 1)).find((free) => !usedPorts.includes(free))
    : await findFirstFreePort(Math.max(...usedPorts) + 1, portMax);
  if (port === undefined)
    throw new CommandFailure(`No port above ${Math.max(...usedPorts)} is free for ${id}.`);
  return [
    { id, address: { host: '127.0.0.1', port }, peerAddress: undefined, zone: '', weight, worker: undefined },
  ];
}

async function findLiveMember({ settings }: LocalCluster): Promise<ClusterNode['address']> {
  const nodes = listMainNodes(settings);
  const results = await Promise.all(nodes.map(({ address }) => checkHealth(address)));
  const member = nodes.find((_, index) => results[index]?.kind !== 'no-reply');
  if (member !== undefined) return member.address;
  throw new CommandFailure(
    'No node is responding. A new node can only join a running cluster, so start the other nodes first.',
  );
}
