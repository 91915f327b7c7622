/** The options of commands that ask each node about itself, such as `health`, `status` and `repair`. */

import { Command } from 'commander';

import { withLogin } from '../../program/api-client/login.ts';
import type { InspectedNode } from '../../program/api-client/health-check.ts';
import { formatAddress, type Address } from '../../program/address.ts';
import { nodeOf, type ClusterSettings } from '../../config/cluster-settings.ts';
import type { ClusterNode } from '../../config/cluster-node.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { parseNodeAddress } from './command-options.ts';
import type { AnyMember } from './any-member.ts';
import { defaultConfigPath, readNodesFileOrDefault } from '../../config/nodes-file-choice.ts';

export interface InspectOptions {
  readonly config: string;
  readonly dataDir?: string;
  readonly addr?: Address;
}

export function inspectCommand(name: string): Command {
  return withLogin(new Command(name))
    .option('-c, --config <file>', 'the nodes of the cluster', defaultConfigPath)
    .option(
      '-d, --data-dir <folder>',
      'where nodes of this machine keep their data, to find nodes that joined later',
    )
    .option('--addr <host:port>', 'only the node at this address, without a nodes file', parseNodeAddress);
}

/**
 * Finds the members of the cluster, any of which may answer. Throws `CONFIG_INVALID` for a wrong nodes file.
 */
export async function findMember({ config, dataDir, addr }: InspectOptions): Promise<AnyMember> {
  if (addr === undefined) return await memberOf(await readNodesFileOrDefault(config, dataDir));
  const { AnyMember } = await import('./any-member.ts');
  return new AnyMember([addr], { nodes: [], tls: undefined });
}

/** Imports its modules late: they take a while to load, and a health check does not need them. */
async function memberOf(settings: ClusterSettings): Promise<AnyMember> {
  const { AnyMember } = await import('./any-member.ts');
  const { firstAnswering } = await import('../../program/api-client/node-choice.ts');
  const addresses = settings.nodes.map(({ address }) => address);
  // Probe first, because every request to a dead machine would wait for the full timeout.
  const probed = addresses.length > 1 ? await firstAnswering(addresses) : undefined;
  const first = probed?.kind === 'found' ? [probed.address] : [];
  return new AnyMember([...new Set([...first, ...addresses])], settings);
}

/** The nodes with these ids, or all; throws `CONFIG_INVALID`. */
export async function chooseNodes(
  ids: readonly string[],
  options: InspectOptions,
): Promise<readonly InspectedNode[]> {
  if (options.addr !== undefined) return [{ name: formatAddress(options.addr), address: options.addr }];
  const settings = await readNodesFileOrDefault(options.config, options.dataDir);
  const present = { ...settings, nodes: await membersNow(settings) };
  const nodes = ids.length === 0 ? present.nodes : ids.map((id) => nodeOf(present, id));
  return nodes.map(({ id, address, worker }) => ({ name: id, address, node: worker?.node }));
}

/** The current members, as reported by any node of the nodes file. Falls back to the file's nodes if none replies. */
async function membersNow(settings: ClusterSettings): Promise<readonly ClusterNode[]> {
  try {
    return (await (await memberOf(settings)).cluster()).nodes;
  } catch (error) {
    if (error instanceof CommandFailure) return settings.nodes;
    throw error;
  }
}
