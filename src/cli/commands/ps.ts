/** `mini-dynamo ps`: lists the nodes with their processes, health and readiness. */

import type { Command } from 'commander';

import { formatAddresses } from '../../config/cluster-settings.ts';
import type { ClusterNode } from '../../config/cluster-node.ts';
import { chooseCluster } from '../dev/choose-cluster.ts';
import { clusterCommand, withExamples } from '../options/command-options.ts';
import { findProcess, type LocalCluster } from '../../server/local-cluster/local-cluster.ts';
import { checkHealth, checkReadiness } from '../../program/api-client/health-check.ts';
import { formatDuration } from '../../core/text/format-duration.ts';
import { jsonOption, printJson, printText, type JsonOptions } from '../options/json-option.ts';
import { formatTable } from '../../program/terminal.ts';

export const psCommand = withExamples(
  clusterCommand('ps')
    .description('list the nodes, their processes and whether they are ready')
    .addOption(jsonOption())
    .action(ps),
  [['ps', '']],
);

async function ps(options: JsonOptions, command: Command): Promise<void> {
  const cluster = await chooseCluster(command);
  const nodes = await Promise.all(cluster.settings.nodes.map((node) => inspectNode(cluster, node)));
  const rows = nodes.map(({ id, address, pid, uptime_ms: uptimeMs, message }) => [
    id,
    address,
    String(pid ?? '-'),
    uptimeMs === null ? '-' : formatDuration(uptimeMs),
    message,
  ]);
  printText(options, formatTable([['NODE', 'ADDRESS', 'PID', 'UPTIME', 'STATE'], ...rows]));
  printJson(options, { nodes });
}

interface NodeJson {
  readonly id: string;
  readonly address: string;
  readonly pid: number | null;
  readonly uptime_ms: number | null;
  readonly state: NodeState['kind'] | 'not-running';
  readonly message: string;
}

async function inspectNode(cluster: LocalCluster, node: ClusterNode): Promise<NodeJson> {
  const [nodeProcess, state] = await Promise.all([findProcess(cluster, node), probeState(node)]);
  const identity = { id: node.id, address: formatAddresses(node) };
  if (nodeProcess === undefined)
    return {
      ...identity,
      pid: null,
      uptime_ms: null,
      state: 'not-running',
      message: describeNotRunning(state),
    };
  const { pid, startedAtMs } = nodeProcess;
  return {
    ...identity,
    pid,
    uptime_ms: Math.round(Date.now() - startedAtMs),
    state: state.kind,
    message: state.text,
  };
}

interface NodeState {
  readonly kind: 'ready' | 'not-ready' | 'unhealthy' | 'no-reply';
  readonly text: string;
}

async function probeState(node: ClusterNode): Promise<NodeState> {
  const [health, readiness] = await Promise.all([checkHealth(node.address), checkReadiness(node.address)]);
  if (health.kind === 'no-reply') return { kind: 'no-reply', text: `does not answer: ${health.message}` };
  if (health.kind === 'failed') return { kind: 'unhealthy', text: `unhealthy: ${health.message}` };
  if (readiness.kind === 'ok') return { kind: 'ready', text: 'ready' };
  return { kind: 'not-ready', text: `not ready: ${readiness.message}` };
}

/** Describes a node that has no local process. Another program may be listening on the node's address. */
function describeNotRunning(state: NodeState): string {
  return state.kind === 'no-reply'
    ? 'not running'
    : 'not running here, but another process responds at its address';
}
