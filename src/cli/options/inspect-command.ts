/** The options of commands that query each node's state, such as `health`, `status` and `repair`. */

import { Command } from 'commander';

import { addUserOption } from '../../program/api-client/credentials.ts';
import type { InspectedNode } from '../../program/api-client/health-check.ts';
import { formatAddress, type Address } from '../../program/address.ts';
import { findNode, listWorkers, type ClusterSettings } from '../../config/cluster-settings.ts';
import type { ClusterNode } from '../../config/cluster-node.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { parseNodeAddress } from './command-options.ts';
import type { ClusterAdminClient } from './cluster-admin-client.ts';
import { defaultConfigPath, readNodesFileOrDefault } from '../../config/default-nodes-file.ts';

export interface InspectOptions {
  readonly config: string;
  readonly dataDir?: string;
  readonly addr?: Address;
  readonly user?: string;
}

export function inspectCommand(name: string): Command {
  return addUserOption(new Command(name))
    .option('-c, --config <file>', 'the nodes file', defaultConfigPath)
    .option(
      '-d, --data-dir <folder>',
      'the data directory of the local nodes; used to find nodes that are not in the nodes file',
    )
    .option(
      '--addr <host:port>',
      'contact only the node at this address, without a nodes file',
      parseNodeAddress,
    );
}

/** Returns a client that sends requests to any reachable member. Throws `CONFIG_INVALID` if the nodes file is invalid. */
export async function createAdminClient({
  config,
  dataDir,
  addr,
}: InspectOptions): Promise<ClusterAdminClient> {
  if (addr === undefined) return await createClientFromFile(await readNodesFileOrDefault(config, dataDir));
  const { ClusterAdminClient } = await import('./cluster-admin-client.ts');
  return new ClusterAdminClient([addr], { nodes: [], tls: undefined });
}

/**
 * Creates the client from a nodes file. The client's modules are imported lazily, because they load slowly and `health` does not need them.
 */
async function createClientFromFile(settings: ClusterSettings): Promise<ClusterAdminClient> {
  const { ClusterAdminClient } = await import('./cluster-admin-client.ts');
  const { chooseNode } = await import('../../program/api-client/choose-node.ts');
  const addresses = settings.nodes.map(({ address }) => address);
  // Probe first, because every request to a dead machine would wait for the full timeout.
  const probeResult = addresses.length > 1 ? await chooseNode(addresses) : undefined;
  const first = probeResult?.kind === 'found' ? [probeResult.address] : [];
  return new ClusterAdminClient([...new Set([...first, ...addresses])], settings);
}

/**
 * Returns the nodes listed in `ids`, each with all its workers, or all nodes if `ids` is empty.
 * Throws `CONFIG_INVALID` for an unknown id or an invalid nodes file.
 */
export async function chooseNodes(
  ids: readonly string[],
  options: InspectOptions,
): Promise<readonly InspectedNode[]> {
  if (options.addr !== undefined) return [{ name: formatAddress(options.addr), address: options.addr }];
  const settings = await readNodesFileOrDefault(options.config, options.dataDir);
  const current = { ...settings, nodes: await fetchCurrentMembers(settings) };
  const named = ids
    .map((id) => findNode(current, id))
    .flatMap((node) => (node.worker?.number === 1 ? listWorkers(current, node) : [node]));
  const nodes = ids.length === 0 ? current.nodes : [...new Set(named)];
  return nodes.map(({ id, address, worker }) => ({ name: id, address, node: worker?.node }));
}

/** The current members, as reported by any node listed in the nodes file. If no node replies, returns the listed nodes. */
async function fetchCurrentMembers(settings: ClusterSettings): Promise<readonly ClusterNode[]> {
  try {
    return (await (await createClientFromFile(settings)).fetchCluster()).nodes;
  } catch (error) {
    if (error instanceof CommandFailure) return settings.nodes;
    throw error;
  }
}
