/**
 * Keeps a node from starting if other machines could use it without a login. Users protect the client port, and only `peerTls` protects the
 * peer port: without it, anyone can start a node under the name of a stopped member, and receive that member's data.
 */

import { hostname } from 'node:os';

import type { ClusterNode } from '../config/cluster-node.ts';
import { clientAddressOf } from '../config/cluster-settings.ts';
import { isLoopbackName } from '../http/access/cross-origin-guard.ts';
import { formatAddress, toLocalAddress, type Address } from '../program/address.ts';
import { UsageFailure } from '../program/command-failure.ts';
import { formatCommandLine } from '../program/command-line.ts';

/** A variable, not a flag or a field of the nodes file, because earlier releases ignore it, so that a rollback needs no change. */
export const trustedNetworkVariable = 'MINI_DYNAMO_TRUSTED_NETWORK';

/** The other names for loopback in the hosts files of Debian and Red Hat, and the absolute form of `localhost`. */
const loopbackAliasPattern =
  /^(?:ip6-localhost|ip6-loopback|localhost\.|localhost([46]?)(?:\.localdomain\1)?)$/;

/** The addresses that a process binds. */
export interface ListenAddresses {
  readonly listen: Address;
  /** A separate address for peer connections; undefined if peers connect to `listen`. */
  readonly peerListen: Address | undefined;
  /** The client address that all workers of the node share; undefined for a single-process node. */
  readonly sharedListen: Address | undefined;
}

export interface Protection {
  readonly hasUsers: boolean;
  readonly hasPeerTls: boolean;
  readonly isNetworkTrusted: boolean;
}

/** Only `true` and `1` count, so that `false` or `0` cannot open a node. */
export function isNetworkTrusted(environment: NodeJS.ProcessEnv): boolean {
  return /^(?:true|1)$/i.test(environment[trustedNetworkVariable]?.trim() ?? '');
}

/** Throws `UsageFailure` if the node would be open to other machines. `nodes` are the machines for the suggested `init` command. */
export function checkExposure(
  { listen, peerListen, sharedListen }: ListenAddresses,
  protection: Protection,
  nodes: readonly ClusterNode[],
): void {
  if (protection.isNetworkTrusted) return;
  const isExposed = ({ host }: Address): boolean => !isLoopbackName(host) && !loopbackAliasPattern.test(host);
  const refuse = (address: Address, cause: string): never => {
    throw new UsageFailure(
      [
        `${cause}, so anyone who can reach ${formatAddress(address)} could read, change and delete all data. The node has not started.`,
        'To create a new cluster with users and TLS, run:',
        `  ${formatCommandLine('init', 'cluster')} ${nodes.map(toMachineArgument).join(' ')}`,
        'To add them to an existing cluster, see docs/operations/security.md.',
        "If only trusted machines can reach that address, set this in the node's environment instead:",
        `  export ${trustedNetworkVariable}=true`,
        'A container gets it from --env, or from "environment:" in Compose.',
      ].join('\n'),
    );
  };
  const clientAddress = [sharedListen ?? listen, listen].find(isExposed);
  if (clientAddress !== undefined && !protection.hasUsers) refuse(clientAddress, 'No users are configured');
  const peerAddress = peerListen ?? listen;
  if (isExposed(peerAddress) && !protection.hasPeerTls)
    refuse(peerAddress, 'Without peerTls, a stranger can pose as a node');
}

function toMachineArgument(node: ClusterNode): string {
  const { host, port } = clientAddressOf(node);
  // A standalone node that listens on all addresses has no address of its own.
  const isWildcard = toLocalAddress({ host, port }).host !== host;
  const address = formatAddress({ host: isWildcard ? hostname() : host, port });
  return address.startsWith('[') ? `"${node.id}=${address}"` : `${node.id}=${address}`;
}
