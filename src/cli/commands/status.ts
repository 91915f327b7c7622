/** `mini-dynamo status`: queries the `/debug` endpoints of each node, and prints one line per node. */

import { formatAddress } from '../../program/address.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { withExamples } from '../options/command-options.ts';
import {
  floorCell,
  inSyncCell,
  emptyCell,
  peerTlsCell,
  authoritativeCell,
  certificateWarnings,
  repairWarnings,
  hintWarnings,
  loadWarnings,
} from '../../frontends/http/monitoring/status-summary.ts';
import { requestWarnings } from '../../frontends/http/monitoring/recent-requests-json.ts';
import { statusAdvice, type MemberState } from '../output/status-advice.ts';
import { formatClusterCommand } from '../options/client-command.ts';
import { chooseNodes, inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import { callRouteOrUndefined } from '../../program/api-client/typed-request.ts';
import {
  checkHealth,
  checkReadiness,
  type InspectedNode,
  type ProbeResult,
} from '../../program/api-client/health-check.ts';
import { fetchSafeToStop } from '../../program/api-client/safe-to-stop.ts';
import { formatBytes, formatTable, printLine } from '../../program/terminal.ts';

export const statusCommand = withExamples(
  inspectCommand('status')
    .description('show statistics and sync state for each node, with any problems and what to do about them')
    .action(status),
  [
    ['status', ''],
    ['status --addr 127.0.0.1:9001', 'one node, without a nodes file'],
  ],
);

const columnTitles = [
  'NODE',
  'ADDRESS',
  'UP',
  'READY',
  'KEYS',
  'LOG',
  'HINTS',
  'PARTITIONS',
  'PEERS',
  'IN-SYNC',
  'FLOOR',
  'VOUCHES',
  'SPARE',
];

async function status(options: InspectOptions): Promise<void> {
  const nodes = await chooseNodes([], options);
  const rows = await Promise.all(nodes.map(fetchRow));
  printLine(formatTable([columnTitles, ...rows.map(({ cells }) => cells)]));
  for (const { warnings } of rows) warnings.forEach(printLine);
  if (new Set(rows.flatMap(({ clusterId }) => clusterId ?? [])).size > 1) {
    const memberships = rows.flatMap(({ cells, clusterId }) =>
      clusterId === undefined ? [] : `${cells[0]} is in ${clusterId}`,
    );
    printLine(
      `these nodes belong to different clusters, and reject each other's connections: ${memberships.join(', ')}`,
    );
  }
  const blockers = new Set(rows.flatMap(({ restartBlockers }) => restartBlockers));
  if (blockers.size > 0) printLine(`no node should be restarted yet: ${[...blockers].join('; ')}`);
  const formatCommand = (...args: readonly string[]): string => formatClusterCommand(options, ...args);
  const advice = statusAdvice(
    rows.map(({ state }) => state),
    formatCommand,
    Date.now(),
  );
  if (advice.length > 0) printLine(['What to do:', ...advice.map((line) => `  - ${line}`)].join('\n'));
  if (rows.every(({ isUp }) => !isUp)) throw new CommandFailure('No node answers.');
}

interface Row {
  readonly isUp: boolean;
  readonly clusterId: string | undefined;
  readonly cells: readonly string[];
  readonly warnings: readonly string[];
  /** The conditions that must be met before the node can be restarted safely. */
  readonly restartBlockers: readonly string[];
  readonly state: MemberState;
}

async function fetchRow(node: InspectedNode): Promise<Row> {
  const [
    health,
    readiness,
    storage,
    hints,
    ring,
    peers,
    antiEntropy,
    floor,
    load,
    requests,
    regions,
    safeToStop,
  ] = await Promise.all([
    checkHealth(node.address),
    checkReadiness(node.address),
    callRouteOrUndefined(node.address, 'GET /debug/persist'),
    callRouteOrUndefined(node.address, 'GET /debug/hints'),
    callRouteOrUndefined(node.address, 'GET /debug/ring'),
    callRouteOrUndefined(node.address, 'GET /debug/peers'),
    callRouteOrUndefined(node.address, 'GET /debug/ae'),
    callRouteOrUndefined(node.address, 'GET /debug/floor'),
    callRouteOrUndefined(node.address, 'GET /debug/load'),
    callRouteOrUndefined(node.address, 'GET /debug/requests', { query: { of: 'node' } }),
    callRouteOrUndefined(node.address, 'GET /cluster/regions'),
    fetchSafeToStop(node.address),
  ]);
  const isUp = health.kind !== 'no-reply';
  const partitionCount = ring?.partitions_per_node[peers?.id ?? node.name];
  return {
    isUp,
    clusterId: ring?.cluster_id ?? undefined,
    cells: [
      peers?.id ?? node.name,
      formatAddress(node.address),
      isUp ? 'yes' : 'no',
      readiness.kind === 'ok' ? 'yes' : 'no',
      String(storage?.keys ?? emptyCell),
      storage === undefined ? emptyCell : formatBytes(storage.wal_bytes),
      String(hints?.count ?? emptyCell),
      String(partitionCount ?? emptyCell),
      peerTlsCell(peers),
      inSyncCell(antiEntropy),
      floorCell(floor, Date.now()),
      authoritativeCell(antiEntropy),
      safeToStop === undefined || safeToStop === 'unknown' ? emptyCell : safeToStop.spare ? 'yes' : 'no',
    ],
    warnings: [
      ...probeWarnings(node, health),
      ...(isUp ? probeWarnings(node, readiness) : []),
      ...loadWarnings(peers?.id ?? node.name, load),
      ...certificateWarnings(peers?.id ?? node.name, peers, Date.now()),
      ...repairWarnings(peers?.id ?? node.name, antiEntropy, floor),
      ...hintWarnings(peers?.id ?? node.name, hints),
      ...requestWarnings(peers?.id ?? node.name, requests),
    ],
    restartBlockers: safeToStop === undefined || safeToStop === 'unknown' ? [] : safeToStop.waiting_for,
    state: {
      id: peers?.id ?? node.name,
      node: node.node ?? peers?.id ?? node.name,
      isUp,
      healthCode: health.kind === 'failed' ? health.code : undefined,
      safeToStop: safeToStop === 'unknown' ? undefined : safeToStop,
      ...{ ring, peers, antiEntropy, floor, hints, load, regions },
    },
  };
}

function probeWarnings(node: InspectedNode, result: ProbeResult): readonly string[] {
  return result.kind === 'ok' ? [] : [`${node.name}: ${result.message}`];
}
