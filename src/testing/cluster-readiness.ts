/**
 * The one wait between starting test nodes and using them. A node that responds may still refuse requests, and one that is ready may still
 * depend on peers that the test is about to kill.
 *
 * A cluster is **settled** when each running node
 * - is ready, so it reaches its read and write quorums;
 * - sees all other running nodes as up;
 * - is in sync, so its "not found" counts toward a read quorum (node/replica/partition-authority.ts);
 * - has the same cluster id as the others, and has enabled and migrated the key groups of the nodes file. These steps need all members, so
 *   they are left out while one is down.
 *
 * Hints may still be pending. A node on an old or restored disk is in sync no sooner than two request timeouts after its start.
 */

import { formatDuration } from '../core/text/format-duration.ts';
import type { ClusterNode } from '../config/cluster-node.ts';
import { formatNode, type ClusterSettings } from '../config/cluster-settings.ts';
import type { ClusterPage } from '../api/response-schemas.ts';
import { checkReadiness } from '../program/api-client/health-check.ts';
import { tryCallRoute } from '../program/api-client/typed-request.ts';
import { CommandFailure } from '../program/command-failure.ts';
import { waitUntil } from '../program/wait-until.ts';
import { describeUnseenPeers } from '../server/local-cluster/bring-up.ts';

/**
 * The timeout for conditions that normally hold within seconds, such as a start or a stop. A busy machine may need minutes, so the timeout
 * is generous: it detects hangs, and does not test any latency guarantee.
 */
export const waitTimeoutMs = 180_000;

export interface RunningCluster {
  readonly settings: ClusterSettings;
  readonly running: readonly ClusterNode[];
  /** True not to wait for the migration of key groups, which some settings delay beyond the timeout. */
  readonly skipsMigration?: boolean;
}

/** Waits until the cluster is settled. On timeout, throws a `CommandFailure` that says what is missing. Throws `AuthFailure`. */
export async function waitUntilSettled(cluster: RunningCluster, timeoutMs = waitTimeoutMs): Promise<void> {
  let problems: readonly string[] = [];
  const isSettled = async (): Promise<boolean> => (problems = await listProblems(cluster)).length === 0;
  if (await waitUntil(isSettled, { timeoutMs })) return;
  const heading = `The cluster did not settle within ${formatDuration(timeoutMs)}:`;
  throw new CommandFailure([heading, ...problems].join('\n'));
}

/** Stops at the first check that any node fails, so that polling takes little CPU time from nodes that are starting. */
async function listProblems(cluster: RunningCluster): Promise<readonly string[]> {
  const { settings, running } = cluster;
  const checks = [describeUnready, (node: ClusterNode) => describeUnseenPeers(node, running), describeSync];
  for (const check of checks) {
    const problems = (await Promise.all(running.map(check))).filter((problem) => problem !== undefined);
    if (problems.length > 0) return problems;
  }
  return running.length === settings.nodes.length ? await listRecordProblems(cluster) : [];
}

async function describeUnready(node: ClusterNode): Promise<string | undefined> {
  const result = await checkReadiness(node.address);
  return result.kind === 'ok' ? undefined : `${formatNode(node)} is not ready: ${result.message}`;
}

async function describeSync(node: ClusterNode): Promise<string | undefined> {
  const reply = await tryCallRoute(node.address, 'GET /debug/ae');
  if (reply.kind !== 'ok')
    return `${formatNode(node)} did not report whether it is in sync: ${reply.message}`;
  const { complete, cause, incomplete_partitions: count } = reply.value.evidence;
  return complete ? undefined : `${formatNode(node)} is not in sync in ${count} partitions (${cause})`;
}

/** Checks each node's copy of the cluster record. */
async function listRecordProblems(cluster: RunningCluster): Promise<readonly string[]> {
  const clusterIds = new Set<string | null>();
  const problems = await Promise.all(
    cluster.running.map(async (node) => {
      const reply = await tryCallRoute(node.address, 'GET /cluster');
      if (reply.kind !== 'ok') return `${formatNode(node)} did not report its cluster id: ${reply.message}`;
      clusterIds.add(reply.value.cluster_id);
      const problem = describeRecord(reply.value, cluster);
      return problem === undefined ? undefined : `${formatNode(node)} ${problem}`;
    }),
  );
  if (clusterIds.size > 1) problems.push(`The cluster ids differ: ${[...clusterIds].map(String).join(', ')}`);
  return problems.filter((problem) => problem !== undefined);
}

function describeRecord(page: ClusterPage, { settings, skipsMigration }: RunningCluster): string | undefined {
  const { groups = [] } = settings.config;
  if (page.cluster_id === null) return 'has no cluster id';
  if (groups.length > 0 && !page.settings_agreed.includes('groups')) return 'has not enabled its key groups';
  if (skipsMigration === true || page.groups_taking_in.length === 0) return undefined;
  return `is still migrating the key groups ${page.groups_taking_in.join(', ')}`;
}
