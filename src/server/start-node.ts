/**
 * `mini-dynamo/node`: a node embedded in an application.
 *
 *   import { startNode } from 'mini-dynamo/node';
 *
 *   const node = await startNode({ join: ['app-1:9001', 'app-2:9001', 'app-3:9001'], data: './data' });
 *   const db = node.client();
 *
 * The node runs `mini-dynamo serve` in a child process, so the node and the application do not block each other. The node exits when the
 * application does. If the node exits first, it is restarted.
 *
 * All instances pass the same `join` list, which replaces the nodes file: its first address is n1, its second n2 and so on. These initial
 * members may start in any order, since all derive the same cluster configuration from the list. An instance that is not in the
 * list joins the cluster as a new member.
 */

import { lookup } from 'node:dns/promises';
import { hostname, networkInterfaces } from 'node:os';
import { join as joinPath, resolve } from 'node:path';

import { connect, type Client, type ConnectOptions, type TextKeysOptions } from '../client/client.ts';
import type { ReturnedKey } from '../client/options.ts';
import { isBun, isDeno } from '../client/runtime.ts';
import { warnOnce } from '../client/warnings.ts';
import { StoreError } from '../core/errors.ts';
import { FileDisk } from '../platform/disk/file-disk.ts';
import { SystemClock } from '../platform/system-clock.ts';
import { loadNodeState } from '../storage/node-files/node-state.ts';
import { writeAtomically } from '../storage/node-files/atomic-write.ts';
import {
  formatAddress,
  toLocalAddress,
  parseAddress,
  parseListenAddress,
  formatUrl,
} from '../program/address.ts';
import type { Address, ParsedAddress } from '../program/address.ts';
import { credentialsVariable } from '../program/api-client/credentials.ts';
import { chooseNode } from '../program/api-client/choose-node.ts';
import { defaultQuorumFor, type ClusterSettings } from '../config/cluster-settings.ts';
import { parseNodesFile, readNodesFile } from '../config/nodes-file.ts';
import { findRunningProcess } from './pid-file.ts';
import { redactAddress } from '../program/redact-credentials.ts';
import { waitUntil } from '../program/wait-until.ts';
import { createLogObserver, createLineWriter } from './log-observer.ts';
import { launchWorker } from './worker-channel.ts';
import { describeExit, WorkerSupervisor } from './worker-supervisor.ts';

export interface NodeOptions {
  /** The `host:port` addresses of the initial members, in the same order on all instances. The list must never change. */
  readonly join: readonly string[];
  /** The folder for the data of this instance. */
  readonly data: string;
  /** The address at which other nodes reach this instance. Defaults to this machine's address in `join`. */
  readonly addr?: string;
  /** The address to bind, such as `0.0.0.0:9001`; `addr` by default. */
  readonly listen?: string;
  /** Additional `nodes.json` settings, such as `{ siblings: ['cart/'] }`. They must be the same on all instances. */
  readonly settings?: Readonly<Record<string, unknown>>;
  /** Called with each line of the node's log. By default, the log goes to standard error. */
  readonly log?: (line: string) => void;
}

/** A running node that is embedded in the application. */
export interface ApplicationNode extends AsyncDisposable {
  /** The node's base URL. Its `/ready` endpoint reports whether the node can serve reads and writes. */
  readonly url: string;
  /** Like the overload below, but the client returns every key as a string. */
  client<Form extends string = string>(
    options: TextKeysOptions & { readonly keysAs: Form },
  ): Client<ReturnedKey<Form>>;
  /** Creates a client that sends requests to this node. If this node does not respond, the client fails over to the other nodes. */
  client(options?: ConnectOptions): Client;
  /** Finishes the requests in flight, closes the store and stops the node's process. */
  stop(): Promise<void>;
}

const nodesFileName = 'nodes.json';
/** How long to wait for the node of the application's previous run to exit. A node takes at most 15 s to stop. */
const previousExitWaitMs = 17_000;
const stopTimeoutMs = 17_000;

/**
 * Starts this instance's node, and resolves once it accepts requests. The node becomes ready as soon as enough other nodes are up. If it
 * fails to start, rejects with a `StoreError` that gives the reason. Under Deno, rejects with `NOT_SUPPORTED`. Under Bun, warns.
 */
export async function startNode(options: NodeOptions): Promise<ApplicationNode> {
  checkRuntime();
  const { log } = options;
  const initialMembers = options.join.map((text, index) =>
    requireAddress(`join[${index}]`, text, parseAddress(text)),
  );
  const localAddress =
    options.addr === undefined
      ? await findLocalAddress(initialMembers)
      : requireAddress('addr', options.addr, parseAddress(options.addr));
  const listen =
    options.listen === undefined
      ? localAddress
      : requireAddress('listen', options.listen, parseListenAddress(options.listen));
  const dataDirectory = resolve(options.data);
  // If the previous run of the application was killed, its node exits a moment later. Wait for it to exit.
  await waitUntil(async () => (await findRunningProcess(dataDirectory)) === undefined, {
    timeoutMs: previousExitWaitMs,
  });
  const settings = await writeNodesFile(dataDirectory, initialMembers, options.settings ?? {});
  const commandLine = [
    ...['serve', '--worker', '1', '--data-dir', dataDirectory, '--listen', formatAddress(listen)],
    ...['--config', joinPath(dataDirectory, nodesFileName)],
    ...(await buildIdentityArgs(dataDirectory, initialMembers, localAddress)),
  ];

  const credentials = process.env[credentialsVariable];
  const supervisor = new WorkerSupervisor({
    workerCount: 1,
    launch: (_, events) =>
      launchWorker(commandLine, events, {
        env: credentials === undefined ? {} : { [credentialsVariable]: credentials },
        detached: true,
        onLine: log,
      }),
    clock: new SystemClock(),
    observer: createLogObserver({
      format: 'text',
      level: 'info',
      nowMs: Date.now,
      write: log === undefined ? createLineWriter(process.stderr) : (line) => log(line.trimEnd()),
    }),
  });
  const startOutcome = await supervisor.start();
  if (startOutcome.kind !== 'serving') {
    const [exit] = startOutcome.kind === 'failed' ? [startOutcome.exit] : await supervisor.exited;
    const reason = exit?.reason ?? `the node ${exit === undefined ? 'did not start' : describeExit(exit)}`;
    throw new StoreError('NOT_READY', reason);
  }

  const tls = settings.nodes[0]?.address.tls;
  const withTls = (address: Address): Address => (tls === undefined ? address : { ...address, tls });
  const url = formatUrl(withTls(toLocalAddress(listen)));
  const peerUrls = initialMembers
    .filter((member) => !isSameAddress(member, localAddress))
    .map((other) => formatUrl(withTls(other)));
  const stop = async (): Promise<void> => {
    const killTimer = setTimeout(() => supervisor.kill(), stopTimeoutMs);
    await supervisor.stop();
    clearTimeout(killTimer);
  };
  return {
    url,
    client: (clientOptions?: ConnectOptions) => connect([url, ...peerUrls], clientOptions),
    stop,
    [Symbol.asyncDispose]: stop,
  };
}

/** The node runs in the application's runtime. It crashes in Deno, and its durability is tested only in Node. */
function checkRuntime(): void {
  const advice = 'Run the application with Node.js, or run "mini-dynamo serve" beside it and use connect()';
  if (isDeno) throw new StoreError('NOT_SUPPORTED', `startNode needs Node.js, but this is Deno. ${advice}`);
  if (isBun) warnOnce('startNode under Bun is not tested for real data', advice);
}

/** The `serve` options that identify this node, either as an initial member or as a new member that joins the cluster. */
async function buildIdentityArgs(
  dataDirectory: string,
  initialMembers: readonly Address[],
  localAddress: Address,
): Promise<readonly string[]> {
  const memberIndex = initialMembers.findIndex((member) => isSameAddress(member, localAddress));
  if (memberIndex >= 0) return ['--id', initialMemberId(memberIndex)];
  const state = await loadNodeState(new FileDisk({ root: dataDirectory }));
  const storedIndex = initialMembers.findIndex((_, index) => initialMemberId(index) === state?.nodeId);
  if (storedIndex >= 0) {
    throw configError(
      `${dataDirectory} belongs to ${initialMemberId(storedIndex)}, whose address is join[${storedIndex}], but this instance is at ` +
        `${formatAddress(localAddress)}. Set join[${storedIndex}] to ${formatAddress(localAddress)} on all instances`,
    );
  }
  const probeResult = await chooseNode(initialMembers);
  const seed = probeResult.kind === 'found' ? probeResult.address : (initialMembers[0] ?? localAddress);
  const id =
    state?.nodeId ??
    formatAddress(localAddress)
      .replaceAll(/[^A-Za-z0-9]+/g, '-')
      .replace(/^-/, '')
      .slice(-64);
  return ['--id', id, '--addr', formatAddress(localAddress), '--join', formatAddress(seed)];
}

/**
 * Writes a nodes file that lists the initial members. Throws `CONFIG_INVALID` if the file would be invalid, or if the number of initial members has
 * changed.
 */
async function writeNodesFile(
  dataDirectory: string,
  initialMembers: readonly Address[],
  settings: Readonly<Record<string, unknown>>,
): Promise<ClusterSettings> {
  const path = joinPath(dataDirectory, nodesFileName);
  const disk = new FileDisk({ root: dataDirectory });
  if ((await loadNodeState(disk)) !== undefined) {
    const { nodes } = await readNodesFile(path);
    if (nodes.length !== initialMembers.length) {
      throw configError(
        `join has ${initialMembers.length} addresses, but this cluster was created with ${nodes.length}. Restore the original ` +
          'list: an instance that is not in the list joins automatically',
      );
    }
  }
  const nodes = initialMembers.map((member, index) => ({
    id: initialMemberId(index),
    addr: formatAddress(member),
  }));
  const text = JSON.stringify({ nodes, n: defaultQuorumFor(nodes.length).n, ...settings }, undefined, 2);
  const checkedSettings = parseNodesFile(text, path);
  await disk.makeDirectory('');
  await writeAtomically(disk, nodesFileName, (file) => file.write([Buffer.from(`${text}\n`)], 0));
  return checkedSettings;
}

function initialMemberId(index: number): string {
  return `n${index + 1}`;
}

/** Returns the initial member's address that belongs to this machine. Throws `CONFIG_INVALID` unless there is exactly one. */
async function findLocalAddress(initialMembers: readonly Address[]): Promise<Address> {
  const interfaceAddresses = new Set(
    Object.values(networkInterfaces()).flatMap((list) => (list ?? []).map((entry) => entry.address)),
  );
  const isLocal = async ({ host }: Address): Promise<boolean> => {
    // Compare with the host name first, because the DNS name of a Kubernetes pod may not resolve until the pod is ready.
    if (host.split('.')[0] === hostname().toLowerCase()) return true;
    const resolved = await lookup(host, { all: true }).catch(() => []);
    return resolved.some(({ address }) => interfaceAddresses.has(address));
  };
  const areLocal = await Promise.all(initialMembers.map(isLocal));
  const [localAddress, ...rest] = initialMembers.filter((_, index) => areLocal[index]);
  if (localAddress !== undefined && rest.length === 0) return localAddress;
  throw configError(
    `${localAddress === undefined ? 'no address' : 'more than one address'} in join belongs to this machine: set addr to the address at which ` +
      'other nodes reach this instance',
  );
}

function isSameAddress(left: Address, right: Address): boolean {
  const hostOf = ({ host }: Address): string => (host === 'localhost' ? '127.0.0.1' : host);
  return left.port === right.port && hostOf(left) === hostOf(right);
}

function requireAddress(name: string, text: string, parsed: ParsedAddress): Address {
  if (parsed.ok) return parsed.address;
  throw configError(`${name} is ${JSON.stringify(redactAddress(text))}, but must be ${parsed.expected}`);
}

function configError(message: string): StoreError {
  return new StoreError('CONFIG_INVALID', message);
}
