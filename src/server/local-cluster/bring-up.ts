/**
 * Starts nodes of the local cluster and waits for them, for `up`, `start`, `demo` and the tests.
 *
 * A second call is harmless: running nodes are left alone. All addresses are checked before the first process
 * starts, so that an occupied port does not leave half a cluster.
 */

import { errorMessageOf, StoreError } from '../../core/errors.ts';
import { foundingVersion } from '../../core/ring/cluster-record.ts';
import { hasData, keepJoined, readJoined } from '../joined-node.ts';
import { nameOf, nodeConfigOf, workersOfNode, type ClusterSettings } from '../../config/cluster-settings.ts';
import type { ClusterNode } from '../../config/cluster-node.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { clusterSchema } from '../../frontends/http/openapi/response-schemas.ts';
import { hasStatus, KeyClient } from '../../program/api-client/key-client.ts';
import { healthOf, readinessOf } from '../../program/api-client/health-check.ts';
import { LoginFailure } from '../../program/api-client/reply-fields.ts';
import { foreignDataProblem } from '../foreign-data.ts';
import { launchNode, portProblem, type Launch } from './launch-node.ts';
import { dataDirectoryOf, mainProcessOf, type LocalCluster } from './local-cluster.ts';
import { prepareLog } from './node-log.ts';
import { printedCommand } from '../../program/printed-command.ts';
import { waitUntil } from '../../program/wait-until.ts';

export const defaultStartWaitMs = 60_000;
const groupsWaitMs = 10_000;

export interface BroughtUp {
  readonly started: readonly Launch[];
  readonly alreadyRunning: readonly ClusterNode[];
}

/** Starts the nodes. Throws `CommandFailure` naming each that failed; the others keep running. */
export async function bringUp(
  cluster: LocalCluster,
  nodes: readonly ClusterNode[],
  waitMs: number,
): Promise<BroughtUp> {
  await refuseForeignData(cluster, nodes);
  const alreadyRunning: ClusterNode[] = [];
  const toStart: ClusterNode[] = [];
  for (const node of nodes) {
    ((await mainProcessOf(cluster, node)) === undefined ? toStart : alreadyRunning).push(node);
  }
  const portProblems = (await Promise.all(toStart.map((node) => portProblem(cluster, node)))).filter(
    (problem) => problem !== undefined,
  );
  if (portProblems.length > 0) throw new CommandFailure(`${portProblems.join('\n')}\nNothing was started.`);

  // The logs are opened before any process starts, so that an unwritable log does not leave half a cluster.
  const logStarts = new Map<ClusterNode, number>();
  for (const node of toStart) {
    await giveRecord(cluster, node);
    logStarts.set(node, await prepareLog(dataDirectoryOf(cluster, node)));
  }
  const started = toStart.map((node) => launchNode(cluster, node, logStarts.get(node) ?? 0));
  const outcomes = await Promise.all([
    ...started.map((launch) => launch.waitForAnswer(waitMs)),
    ...alreadyRunning.map((node) => waitForRunning(cluster, node, waitMs)),
  ]);
  const failures = outcomes.flatMap((outcome) => (outcome.ok ? [] : [outcome.message]));
  if (failures.length > 0) throw new CommandFailure(failures.join('\n'));
  return { started, alreadyRunning };
}

/**
 * Gives a member that has lost its disk the cluster record (current membership) of the other nodes on this machine. The nodes file
 * lists only the initial members: with that file alone, the member might look for members that have left, or bootstrap a new cluster.
 */
async function giveRecord(cluster: LocalCluster, node: ClusterNode): Promise<void> {
  const { record } = cluster;
  const isMember = record?.members.some(({ id }) => id === node.id) === true;
  if (record === undefined || !isMember || record.version === foundingVersion) return;
  const dataDirectory = dataDirectoryOf(cluster, node);
  if ((await hasData(dataDirectory)) || (await readJoined(dataDirectory)) !== undefined) return;
  await keepJoined(dataDirectory, { settings: {}, record, needsNodesFile: true });
}

/** Checks the data of all nodes, because the nodes to start must be compatible with the others. Throws `CONFIG_INVALID`. */
async function refuseForeignData(cluster: LocalCluster, nodes: readonly ClusterNode[]): Promise<void> {
  const asked = new Set(nodes.flatMap((node) => workersOfNode(cluster.settings, node)));
  const problems: string[] = [];
  for (const node of cluster.settings.nodes) {
    const { id, ...shared } = nodeConfigOf(cluster.settings, node.id);
    // Check the node id in a folder only if that node is about to start.
    const config = asked.has(node) ? { ...shared, id } : shared;
    const problem = await foreignDataProblem(dataDirectoryOf(cluster, node), config);
    if (problem !== undefined) problems.push(problem);
  }
  if (problems.length === 0) return;
  throw new StoreError('CONFIG_INVALID', `${problems.join('\n')}\nNothing was started.`);
}

/**
 * Waits until every node can meet both quorums; throws `CommandFailure` with the reasons of the nodes that
 * can't.
 */
export async function waitUntilReady(nodes: readonly ClusterNode[], waitMs: number): Promise<void> {
  let waiting = new Map<ClusterNode, string>();
  const ready = await waitUntil(
    async () => {
      const answers = await Promise.all(
        nodes.map(async (node) => ({ node, answer: await readinessOf(node.address) })),
      );
      waiting = new Map(
        answers.flatMap(({ node, answer }) =>
          answer.kind === 'yes' ? [] : [[node, answer.message] as const],
        ),
      );
      return waiting.size === 0;
    },
    { boundMs: waitMs },
  );
  if (ready) return;
  const lines = [...waiting].map(([node, message]) => `${nameOf(node)} is not ready: ${message}`);
  throw new CommandFailure(`${lines.join('\n')}\nGave up waiting after ${Math.round(waitMs / 1000)} s.`);
}

/**
 * Waits until every node counts every other as up. Before that, a write may be stored as a hint although its replica is already
 * running. Returns a sentence for each node that still does not see all other nodes at the timeout. Throws `LoginFailure`.
 */
export async function waitUntilConnected(
  nodes: readonly ClusterNode[],
  waitMs: number,
): Promise<readonly string[]> {
  let amiss: readonly string[] = [];
  await waitUntil(
    async () => {
      amiss = (await Promise.all(nodes.map((node) => unseenBy(node, nodes)))).filter(
        (sentence) => sentence !== undefined,
      );
      return amiss.length === 0;
    },
    { boundMs: waitMs },
  );
  return amiss;
}

/**
 * Waits until the key groups of the nodes file are active, some seconds after the first start of a cluster, so that the next
 * client can use them. The timeout is short, because key groups may have to wait for members to be upgraded.
 */
export async function waitUntilGrouped(
  { config: { groups = [], upgrade } }: ClusterSettings,
  node: ClusterNode,
): Promise<void> {
  if (groups.length === 0 || upgrade === 'manual') return;
  const haveBegun = async (): Promise<boolean> => {
    const reply = await new KeyClient(node.address).request('GET', '/cluster');
    // The user may lack the right to see this page.
    if (!hasStatus(reply, 200)) return true;
    return clusterSchema.parse(JSON.parse(reply.body.toString())).settings_agreed.includes('groups');
  };
  await waitUntil(haveBegun, { boundMs: groupsWaitMs });
}

/** A sentence naming the nodes that `node` does not count as up; undefined when it sees them all. */
async function unseenBy(node: ClusterNode, nodes: readonly ClusterNode[]): Promise<string | undefined> {
  let seen: readonly string[];
  try {
    seen = await new KeyClient(node.address).peersUp();
  } catch (error) {
    if (error instanceof LoginFailure) throw error;
    return `${nameOf(node)} does not say which nodes it sees: ${errorMessageOf(error)}`;
  }
  const unseen = nodes.filter(({ id }) => id !== node.id && !seen.includes(id)).map(({ id }) => id);
  if (unseen.length === 0) return undefined;
  return `${nameOf(node)} does not see ${unseen.join(', ')} yet`;
}

async function waitForRunning(
  cluster: LocalCluster,
  node: ClusterNode,
  waitMs: number,
): Promise<{ readonly ok: true } | { readonly ok: false; readonly message: string }> {
  const answers = await waitUntil(async () => (await healthOf(node.address)).kind !== 'silent', {
    boundMs: waitMs,
  });
  if (answers) return { ok: true };
  const logs = printedCommand('logs', node.id, ...cluster.options);
  return { ok: false, message: `${nameOf(node)} runs but does not answer. Read its log: ${logs}` };
}
