/**
 * Chooses a node for `put`, `get`, `delete` and `why`, sends the request and reports errors.
 *
 * Any node can coordinate a request, so the command probes the nodes in the nodes file and uses the first one that responds. The probe is
 * needed because a write cannot be retried on another node: a node that did not reply may still have applied the write.
 */

import { Command } from 'commander';

import { clientLimits } from '../../frontends/client-limits.ts';
import { formatAddress, urlOf, type Address } from '../../program/address.ts';
import { clientAddressOf, nodeOf, startedNodes } from '../../config/cluster-settings.ts';
import type { ClusterNode } from '../../config/cluster-node.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { parseInteger, parseNodeAddress } from './command-options.ts';
import { firstAnswering } from '../../program/api-client/node-choice.ts';
import { withLogin } from '../../program/api-client/login.ts';
import { requestNode, type NodeRequest } from '../../program/api-client/node-client.ts';
import { defaultConfigPath, readNodesFileOrDefault } from '../../config/nodes-file-choice.ts';
import { printedCommand } from '../../program/printed-command.ts';
import { checkLogin, describeRefusal } from '../../program/api-client/reply-fields.ts';

export interface ClientOptions {
  readonly config: string;
  readonly node?: string;
  readonly addr?: Address;
  readonly r?: number;
  readonly w?: number;
  readonly regions?: number;
  readonly timeout?: number;
}

/** Longer than the nodes' default request timeout, so that a node's quorum error arrives before the client gives up. */
const defaultTimeoutMs = 10_000;
const timeoutMarginMs = 2_000;

/** Creates a command that contacts a single node, with the options that select the node. */
export function askingCommand(name: string): Command {
  return withLogin(new Command(name))
    .option('-c, --config <file>', 'the nodes file', defaultConfigPath)
    .option('--node <id>', 'contact this node instead of the first node that responds')
    .option('--addr <host:port>', 'contact the node at this address, without a nodes file', parseNodeAddress);
}

/** Creates a command that operates on one key. It also accepts `--timeout`. */
export function clientCommand(name: string): Command {
  return askingCommand(name).option(
    '--timeout <ms>',
    'request timeout',
    parseInteger(1, clientLimits.requestTimeoutMsMax),
  );
}

/** Returns the address of the node to contact. Throws `CommandFailure` if no node responds. */
export async function chooseNode(options: ClientOptions): Promise<Address> {
  if (options.addr !== undefined) return options.addr;
  const settings = await readNodesFileOrDefault(options.config);
  const candidates = options.node === undefined ? startedNodes(settings) : [nodeOf(settings, options.node)];
  // `--node` may name a single worker, so use that worker's own address. Without `--node`, use the client address that a node's workers
  // share.
  const addressOf = (node: ClusterNode): Address =>
    options.node === undefined ? clientAddressOf(node) : node.address;
  const probed = await firstAnswering(candidates.map(addressOf));
  if (probed.kind === 'found') return probed.address;
  const silent = candidates.map(
    (node, at) => `  ${node.id} at ${formatAddress(addressOf(node))}: ${probed.messages[at]}`,
  );
  throw new CommandFailure(
    [`No node of ${settings.path ?? options.config} answers. Is the cluster up?`, ...silent].join('\n'),
  );
}

/** Formats a command line to suggest to the user, with the options that select the same cluster. */
export function sameCluster(
  { config, dataDir, node, addr }: Pick<ClientOptions, 'config' | 'node' | 'addr'> & { dataDir?: string },
  ...words: readonly string[]
): string {
  return printedCommand(
    ...words,
    ...(node === undefined ? [] : ['--node', node]),
    ...(addr === undefined ? [] : ['--addr', addr.tls === undefined ? formatAddress(addr) : urlOf(addr)]),
    ...(config === defaultConfigPath ? [] : ['--config', config]),
    ...(dataDir === undefined ? [] : ['--data-dir', dataDir]),
  );
}

export interface KeyReply {
  readonly status: number;
  readonly body: Uint8Array;
  readonly header: (name: string) => string | undefined;
}

/**
 * Sends a request for a key. Returns the reply if the request succeeded, or if it was a GET for a missing key. Otherwise throws
 * `CommandFailure`.
 */
export async function sendKeyRequest(
  options: ClientOptions,
  request: Omit<NodeRequest, 'timeoutMs'>,
): Promise<KeyReply> {
  const address = await chooseNode(options);
  const query = queryOf(options);
  const reply = await requestNode(address, {
    ...request,
    path: request.path + query,
    headers: { accept: 'application/json', ...request.headers },
    timeoutMs: (options.timeout ?? defaultTimeoutMs) + timeoutMarginMs,
  });
  checkLogin(address, reply);
  const where = formatAddress(address);
  if (reply.kind === 'unreachable') throw new CommandFailure(`${where} cannot be reached: ${reply.message}`);
  if (reply.kind === 'unanswered') {
    const outcome =
      request.method === 'GET' ? '' : ' The outcome is unknown: the write may still be applied.';
    throw new CommandFailure(`${where} did not answer: ${reply.message}.${outcome}`);
  }
  if (reply.status >= 400 && !(reply.status === 404 && request.method === 'GET')) {
    throw new CommandFailure(describeRefusal(reply.status, reply.body));
  }
  return {
    status: reply.status,
    body: reply.body,
    header: (name) => {
      const value = reply.headers[name];
      return Array.isArray(value) ? value.join(', ') : value;
    },
  };
}

function queryOf(options: ClientOptions): string {
  const parameters = new URLSearchParams();
  if (options.r !== undefined) parameters.set('r', String(options.r));
  if (options.w !== undefined) parameters.set('w', String(options.w));
  if (options.regions !== undefined) parameters.set('regions', String(options.regions));
  if (options.timeout !== undefined) parameters.set('timeout', String(options.timeout));
  return parameters.size === 0 ? '' : `?${parameters.toString()}`;
}
