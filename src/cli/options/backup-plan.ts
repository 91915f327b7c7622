/** Finds the members from which `backup` and `restore --as-of` take copies, and their addresses. */

import { isNodeId } from '../../core/config.ts';
import { parseClusterRecord } from '../../core/cluster/cluster-record-json.ts';
import { countCopies, type ClusterRecord } from '../../core/cluster/cluster-record.ts';
import { countWriteCopies } from '../../core/cluster/replication-factor.ts';
import { readNodesFileOrDefault } from '../../config/default-nodes-file.ts';
import { listReachableNodes } from './reachable-nodes.ts';
import { callRoute } from '../../program/api-client/typed-request.ts';
import type { InspectedNode } from '../../program/api-client/health-check.ts';
import type { RouteReply } from '../../program/api-client/routes.ts';
import type { HostResolver } from '../../platform/network/host-resolver.ts';
import { formatAddress, type Address } from '../../program/address.ts';
import { requestNode } from '../../program/api-client/node-client.ts';
import { printDiagnostic } from '../../program/terminal.ts';
import { PermanentFailure, TooFewCopies } from '../../tools/backup/copy-failure.ts';
import { chooseTarget, type ClientOptions } from './client-command.ts';
import { parseNodeAddress } from './command-options.ts';

interface PlanOptions extends ClientOptions {
  /** Whether to copy every node, although `node` names one. */
  readonly all?: boolean;
}

/** How long a backup waits for others. A copy by hard links takes seconds, and a node gives up that of a killed command after a minute. */
export const waitMinutesMax = 10;
const probeTimeoutMs = 5_000;

/** The nodes of one attempt. */
export interface BackupPlan {
  /** The number of members that hold each acknowledged write. */
  readonly writeQuorum: number;
  /** The node that was contacted, whichever of its workers replied. */
  readonly nodeId: string;
  readonly isSingleNode: boolean;
  readonly nodes: readonly InspectedNode[];
  /** Whether the backup can do without these members, in addition to those that are down. */
  readonly canSpare: (ids: readonly string[]) => boolean;
}

/**
 * Chooses the members that are up and not skipped. Every acknowledged write is on W nodes, so if fewer than W nodes are left out, the others
 * together have all acknowledged writes. Throws `TooFewCopies` otherwise.
 */
export async function planBackup(
  options: PlanOptions,
  { skippedIds, resolver }: { readonly skippedIds: readonly string[]; readonly resolver: HostResolver },
): Promise<BackupPlan> {
  const address = await chooseTarget(options);
  const seed = { name: options.node ?? formatAddress(address), address };
  const cluster = await callRoute(seed, 'GET /debug/cluster');
  const isSingleNode = options.node !== undefined && options.all !== true;
  const record = cluster.members.length === 1 ? undefined : await fetchRecord(seed);
  const writeQuorum = record === undefined ? cluster.quorum.w : countWriteCopies(record, cluster.quorum);
  const seedOnly = {
    writeQuorum,
    nodeId: cluster.id,
    isSingleNode,
    nodes: [seed],
    canSpare: (ids: readonly string[]) => ids.length === 0,
  };
  if (record === undefined) return seedOnly;
  const seedMember = record.members.find(({ id }) => id === cluster.id);
  const nodeId = seedMember?.node ?? cluster.id;
  if (isSingleNode) {
    const workers = cluster.members.filter(({ id }) =>
      record.members.some((member) => member.id === id && member.node === nodeId),
    );
    // The first worker has the node's id. The id of any other worker means that worker alone.
    const namedWorker = workers.find(({ id }) => id === options.node && id !== nodeId);
    // On the port that the workers share, the next connection may reach another worker.
    const isSharedPort = seedMember?.clients.endsWith(`:${address.port}`) === true;
    if (workers.length <= 1 || (namedWorker?.id === cluster.id && !isSharedPort)) return seedOnly;
    const located = await locateMembers(
      seed,
      { ...cluster, members: namedWorker === undefined ? workers : [namedWorker] },
      { ...options, record, resolver },
    );
    return { ...seedOnly, nodeId, nodes: located.map(requireAddress) };
  }
  const members = await locateMembers(seed, cluster, { ...options, record, resolver });
  const downIds = members.filter(({ isDown }) => isDown).map(({ id }) => id);
  const canSpare = (ids: readonly string[]): boolean =>
    countCopies(record, [...new Set([...downIds, ...ids])].filter(isNodeId), cluster.quorum.n) < writeQuorum;
  if (!canSpare([])) {
    throw new TooFewCopies(
      `${downIds.join(' and ')} ${downIds.length === 1 ? 'is' : 'are'} down, and may hold the only copies of acknowledged writes. Start ${downIds.length === 1 ? 'it' : 'them'} before taking a backup.`,
    );
  }
  if (!canSpare(skippedIds)) {
    throw new TooFewCopies(
      `The backup could lack acknowledged writes: it can do without ${skippedIds.join(' and ')} only while these nodes are up: ${downIds.join(', ')}.`,
    );
  }
  if (downIds.length > 0) printDiagnostic(`Skipping nodes that are down: ${downIds.join(', ')}.`);
  const nodes = members.filter(({ id, isDown }) => !isDown && !skippedIds.includes(id)).map(requireAddress);
  return { writeQuorum, nodeId, isSingleNode, nodes, canSpare };
}

interface LocatedMember {
  readonly id: string;
  readonly address: Address | undefined;
  readonly isDown: boolean;
}

function requireAddress({ id, address }: LocatedMember): InspectedNode {
  if (address !== undefined) return { name: id, address };
  throw new PermanentFailure(
    `The address of ${id} is unknown. Use --config to specify a nodes file that lists it.`,
  );
}

/** Finds the address of each member, and whether it is down. */
async function locateMembers(
  seed: InspectedNode,
  { id: seedId, members }: RouteReply<'GET /debug/cluster'>,
  options: PlanOptions & { readonly record: ClusterRecord; readonly resolver: HostResolver },
): Promise<readonly LocatedMember[]> {
  const addresses = new Map<string, Address>();
  if (options.addr === undefined) {
    // Resolve addresses through the nodes file, so that they use its TLS certificates. The certificates also apply to members that joined
    // after the file was written.
    const file = await readNodesFileOrDefault(options.config);
    for (const { id, address } of listReachableNodes(options.record.members, file, seed.address))
      addresses.set(id, address);
  }
  return await Promise.all(
    members.map(async ({ id, url, state }) => {
      const advertised = url === null ? undefined : parseNodeAddress(url);
      const address = addresses.get(id) ?? advertised ?? (id === seedId ? seed.address : undefined);
      // A busy node can miss heartbeats but still serve requests, so probe it before treating it as down.
      const isDown =
        state === 'down' && (address === undefined || !(await isAnswering(address, options.resolver)));
      return { id, address, isDown };
    }),
  );
}

/** The workers of a node share a host name. If it gets no answer, a look-up for each would hold up the requests to all other nodes. */
async function isAnswering(address: Address, resolver: HostResolver): Promise<boolean> {
  const probe = {
    method: 'GET',
    path: '/health',
    timeoutMs: probeTimeoutMs,
    agent: resolver.createAgent(address),
  };
  return (await requestNode(address, probe)).kind === 'answered';
}

async function fetchRecord(seed: InspectedNode): Promise<ClusterRecord> {
  const { record, level } = await callRoute(seed, 'GET /cluster');
  return { ...parseClusterRecord(JSON.stringify(record)), level };
}
