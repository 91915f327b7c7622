/** `mini-dynamo ps`: lists the nodes with their processes, health and readiness. */

import { addressesOf } from '../../config/cluster-settings.ts';
import type { ClusterNode } from '../../config/cluster-node.ts';
import { clusterCommand, withExamples } from '../options/command-options.ts';
import {
  openLocalCluster,
  processOf,
  type ClusterLocation,
  type LocalCluster,
} from '../../server/local-cluster/local-cluster.ts';
import { healthOf, readinessOf } from '../../program/api-client/health-check.ts';
import { formatDuration } from '../../core/text/format-duration.ts';
import { formatTable, say } from '../../program/terminal.ts';

export const psCommand = withExamples(
  clusterCommand('ps').description('list the nodes, their processes and whether they are ready').action(ps),
  [['ps', '']],
);

async function ps(options: ClusterLocation): Promise<void> {
  const cluster = await openLocalCluster(options);
  const rows = await Promise.all(cluster.settings.nodes.map((node) => rowOf(cluster, node)));
  say(formatTable([['NODE', 'ADDRESS', 'PID', 'UPTIME', 'STATE'], ...rows]));
}

async function rowOf(cluster: LocalCluster, node: ClusterNode): Promise<readonly string[]> {
  const [running, state] = await Promise.all([processOf(cluster, node), stateOf(node)]);
  const uptime = running === undefined ? '-' : formatDuration(Date.now() - running.startedAtMs);
  const described = running === undefined ? strangerOr(state) : state.text;
  return [node.id, addressesOf(node), String(running?.pid ?? '-'), uptime, described];
}

interface State {
  readonly answers: boolean;
  readonly text: string;
}

async function stateOf(node: ClusterNode): Promise<State> {
  const [health, readiness] = await Promise.all([healthOf(node.address), readinessOf(node.address)]);
  if (health.kind === 'silent') return { answers: false, text: `does not answer: ${health.message}` };
  if (health.kind === 'no') return { answers: true, text: `unhealthy: ${health.message}` };
  if (readiness.kind === 'yes') return { answers: true, text: 'ready' };
  return { answers: true, text: `not ready: ${readiness.message}` };
}

/** Describes a node that has no local process. Another program may be listening on the node's address. */
function strangerOr(state: State): string {
  return state.answers ? 'not running here, but another process responds at its address' : 'not running';
}
