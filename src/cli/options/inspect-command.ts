/** The options of commands that query each node's state, such as `health`, `status` and `repair`. */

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
export async function findMember({ config, dataDir, addr }: InspectOptions): Promise<AnyMember> {
  if (addr === undefined) return await memberOf(await readNodesFileOrDefault(config, dataDir));
  const { AnyMember } = await import('./any-member.ts');
  return new AnyMember([addr], { nodes: [], tls: undefined });
}

/**
 * Creates the client from a nodes file. The client's modules are imported lazily, because they load slowly and `health` does not need them.
 */
async function memberOf(settings: ClusterSettings): Promise<AnyMember> {
  const { AnyMember } = await import('./any-member.ts');
  const { firstAnswering } = await import('../../program/api-client/node-choice.ts');
  const addresses = settings.nodes.map(({ address }) => address);
  // Probe first, because every request to a dead machine would wait for the full timeout.
  const probed = addresses.length > 1 ? await firstAnswering(addresses) : undefined;
  const first = probed?.kind === 'found' ? [probed.address] : [];
  return new AnyMember([...new Set([...first, ...addresses])], settings);
}

/**
 * Returns the nodes listed in `ids`, or all nodes if `ids` is empty. Throws `CONFIG_INVALID` for an unknown id or an invalid nodes file.
 */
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

/** The current members, as reported by any node listed in the nodes file. If no node replies, returns the listed nodes. */
async function membersNow(settings: ClusterSettings): Promise<readonly ClusterNode[]> {
  try {
    return (await (await memberOf(settings)).cluster()).nodes;
  } catch (error) {
    if (error instanceof CommandFailure) return settings.nodes;
    throw error;
  }
}
