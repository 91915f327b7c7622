/** `mini-dynamo status`: queries the `/debug` endpoints of each node, and prints one line per node, any problems, and their remedies. */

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
  withoutInFlightWrites,
} from '../../frontends/http/monitoring/status-summary.ts';
import { requestWarnings } from '../../frontends/http/monitoring/recent-requests-json.ts';
import type { Finding, TrafficPage } from '../../frontends/http/console/traffic-schemas.ts';
import { formatHotKeys } from '../output/hot-keys-text.ts';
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
import type { RouteReply } from '../../program/api-client/routes.ts';
import { fetchSafeToStop } from '../../program/api-client/safe-to-stop.ts';
import { formatBytes, formatTable, printLine } from '../../program/terminal.ts';

export const statusCommand = withExamples(
  inspectCommand('status')
    .description('show statistics and sync state for each node, with any problems and what to do about them')
    .option('--json', 'print one JSON object, for scripts')
    .action(status),
  [
    ['status', ''],
    ['status --addr 127.0.0.1:9001', 'one node, without a nodes file'],
    ['status --json', ''],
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

/** The output of `status --json`. A field is null if no node reported it. */
export interface StatusReport {
  readonly nodes: readonly ReturnType<typeof toNodeJson>[];
  readonly warnings: readonly string[];
  readonly hot_keys: TrafficPage['hot_keys'] | null;
  readonly findings: readonly Finding[];
  readonly advice: readonly string[];
}

async function status(options: InspectOptions & { readonly json?: boolean }): Promise<void> {
  const nodes = await chooseNodes([], options);
  const rows = await Promise.all(nodes.map(fetchRow));
  const traffic = await fetchTraffic(rows);
  const findings = traffic?.findings ?? [];
  // This command has probed each node itself, so its own advice on an unresponsive node is more exact.
  const causes = findings.filter(({ kind }) => kind !== 'unresponsive-node');
  const isCauseKnown = causes.length > 0 || rows.some(({ isHanging }) => isHanging === true);
  const warnings = [...rows.flatMap((row) => nodeWarnings(row, { isCauseKnown })), ...clusterWarnings(rows)];
  const advice = statusAdvice(rows, (...args) => formatClusterCommand(options, ...args), Date.now(), causes);
  if (options.json === true) {
    const report: StatusReport = {
      nodes: rows.map((row) => toNodeJson(row, traffic)),
      warnings,
      hot_keys: traffic?.hot_keys ?? null,
      findings,
      advice,
    };
    printLine(JSON.stringify(report, undefined, 2));
  } else {
    printLine(formatTable([columnTitles, ...rows.map(toCells)]));
    warnings.forEach(printLine);
    printList('Keys that stood out in the last minute:', traffic === undefined ? [] : formatHotKeys(traffic));
    printList(
      'Why requests are slow:',
      causes.map(({ summary }) => summary),
    );
    printList('What to do:', advice);
  }
  if (rows.every(({ isUp }) => !isUp)) throw new CommandFailure('No node answers.');
}

function printList(title: string, lines: readonly string[]): void {
  if (lines.length > 0) printLine([title, ...lines.map((line) => `  - ${line}`)].join('\n'));
}

interface Row extends MemberState {
  readonly inspected: InspectedNode;
  readonly health: ProbeResult;
  readonly readiness: ProbeResult;
  readonly storage: RouteReply<'GET /debug/persist'> | undefined;
  readonly ring: RouteReply<'GET /debug/ring'> | undefined;
  readonly load: RouteReply<'GET /debug/load'> | undefined;
  readonly requests: RouteReply<'GET /debug/requests'> | undefined;
  /** The state of anti-entropy, including the differences that writes in flight cause. */
  readonly exactSync: MemberState['antiEntropy'];
}

/** Asks the node that reaches the most peers for the diagnosis of the cluster. A node of an earlier release has none, so the next is asked. */
async function fetchTraffic(rows: readonly Row[]): Promise<TrafficPage | undefined> {
  const countPeers = ({ peers }: Row): number => peers?.peers.filter(({ up }) => up).length ?? 0;
  const candidates = rows
    .filter(({ isUp }) => isUp)
    .sort((left, right) => countPeers(right) - countPeers(left));
  for (const { inspected } of candidates) {
    const page = await callRouteOrUndefined(inspected.address, 'GET /debug/traffic');
    if (page !== undefined) return page;
  }
  return undefined;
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
  const id = peers?.id ?? node.name;
  return {
    id,
    node: node.node ?? id,
    inspected: node,
    isUp: health.kind !== 'no-reply',
    isHanging: health.kind === 'no-reply' && health.isConnected,
    healthCode: health.kind === 'failed' ? health.code : undefined,
    safeToStop: safeToStop === 'unknown' ? undefined : safeToStop,
    antiEntropy: antiEntropy && withoutInFlightWrites(antiEntropy),
    exactSync: antiEntropy,
    ...{ health, readiness, storage, ring, peers, floor, hints, load, requests, regions },
  };
}

function toCells(row: Row): readonly string[] {
  const { id, storage, safeToStop } = row;
  return [
    id,
    formatAddress(row.inspected.address),
    row.isUp ? 'yes' : 'no',
    row.readiness.kind === 'ok' ? 'yes' : 'no',
    String(storage?.keys ?? emptyCell),
    storage === undefined ? emptyCell : formatBytes(storage.wal_bytes),
    String(row.hints?.count ?? emptyCell),
    String(row.ring?.partitions_per_node[id] ?? emptyCell),
    peerTlsCell(row.peers),
    inSyncCell(row.exactSync),
    floorCell(row.floor, Date.now()),
    authoritativeCell(row.antiEntropy),
    safeToStop === undefined ? emptyCell : safeToStop.spare ? 'yes' : 'no',
  ];
}

function toNodeJson(row: Row, traffic: TrafficPage | undefined) {
  const { id, storage } = row;
  const floorsMs = row.floor?.partitions.map((partition) => partition.floor_ms) ?? [];
  return {
    id,
    address: formatAddress(row.inspected.address),
    up: row.isUp,
    healthy: row.health.kind === 'ok',
    ready: row.readiness.kind === 'ok',
    keys: storage?.keys ?? null,
    log_bytes: storage?.wal_bytes ?? null,
    hints: row.hints?.count ?? null,
    partitions: row.ring?.partitions_per_node[id] ?? null,
    peer_tls: row.peers === undefined ? null : row.peers.tls !== null,
    in_sync: row.exactSync?.level ?? null,
    floor_ms: floorsMs.length === 0 ? null : Math.min(...floorsMs),
    vouches: row.antiEntropy?.evidence.complete ?? null,
    spare: row.safeToStop?.spare ?? null,
    resources: traffic?.nodes.find((node) => node.id === id)?.resources ?? null,
  };
}

function nodeWarnings(row: Row, diagnosis: { readonly isCauseKnown: boolean }): readonly string[] {
  const { id, inspected } = row;
  return [
    ...probeWarnings(inspected, row.health),
    ...(row.isUp ? probeWarnings(inspected, row.readiness) : []),
    ...loadWarnings(id, row.load),
    ...certificateWarnings(id, row.peers, Date.now()),
    ...repairWarnings(id, row.antiEntropy, row.floor),
    ...hintWarnings(id, row.hints),
    ...requestWarnings(id, row.requests, diagnosis),
  ];
}

function clusterWarnings(rows: readonly Row[]): readonly string[] {
  const warnings: string[] = [];
  if (new Set(rows.flatMap(({ ring }) => ring?.cluster_id ?? [])).size > 1) {
    const memberships = rows.flatMap(({ id, ring }) =>
      ring?.cluster_id ? `${id} is in ${ring.cluster_id}` : [],
    );
    warnings.push(
      `these nodes belong to different clusters, and reject each other's connections: ${memberships.join(', ')}`,
    );
  }
  const blockers = new Set(rows.flatMap(({ safeToStop }) => safeToStop?.waiting_for ?? []));
  if (blockers.size > 0) warnings.push(`no node should be restarted yet: ${[...blockers].join('; ')}`);
  return warnings;
}

function probeWarnings(node: InspectedNode, result: ProbeResult): readonly string[] {
  return result.kind === 'ok' ? [] : [`${node.name}: ${result.message}`];
}
