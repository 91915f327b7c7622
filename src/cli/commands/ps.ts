/** `mini-dynamo ps`: lists the nodes with their processes, health and readiness. */

import { formatAddresses } from '../../config/cluster-settings.ts';
import type { ClusterNode } from '../../config/cluster-node.ts';
import { clusterCommand, withExamples } from '../options/command-options.ts';
import {
  openLocalCluster,
  findProcess,
  type ClusterLocation,
  type LocalCluster,
} from '../../server/local-cluster/local-cluster.ts';
import { checkHealth, checkReadiness } from '../../program/api-client/health-check.ts';
import { formatDuration } from '../../core/text/format-duration.ts';
import { formatTable, printLine } from '../../program/terminal.ts';

export const psCommand = withExamples(
  clusterCommand('ps').description('list the nodes, their processes and whether they are ready').action(ps),
  [['ps', '']],
);

async function ps(options: ClusterLocation): Promise<void> {
  const cluster = await openLocalCluster(options);
  const rows = await Promise.all(cluster.settings.nodes.map((node) => buildRow(cluster, node)));
  printLine(formatTable([['NODE', 'ADDRESS', 'PID', 'UPTIME', 'STATE'], ...rows]));
}

async function buildRow(cluster: LocalCluster, node: ClusterNode): Promise<readonly string[]> {
  const [nodeProcess, state] = await Promise.all([findProcess(cluster, node), probeState(node)]);
  const uptime = nodeProcess === undefined ? '-' : formatDuration(Date.now() - nodeProcess.startedAtMs);
  const stateText = nodeProcess === undefined ? describeNotRunning(state) : state.text;
  return [node.id, formatAddresses(node), String(nodeProcess?.pid ?? '-'), uptime, stateText];
}

interface NodeState {
  readonly isResponding: boolean;
  readonly text: string;
}

async function probeState(node: ClusterNode): Promise<NodeState> {
  const [health, readiness] = await Promise.all([checkHealth(node.address), checkReadiness(node.address)]);
  if (health.kind === 'no-reply') return { isResponding: false, text: `does not answer: ${health.message}` };
  if (health.kind === 'failed') return { isResponding: true, text: `unhealthy: ${health.message}` };
  if (readiness.kind === 'ok') return { isResponding: true, text: 'ready' };
  return { isResponding: true, text: `not ready: ${readiness.message}` };
}

/** Describes a node that has no local process. Another program may be listening on the node's address. */
function describeNotRunning(state: NodeState): string {
  return state.isResponding ? 'not running here, but another process responds at its address' : 'not running';
}
