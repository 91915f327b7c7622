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
import { isLoopbackName } from '../../frontends/http/access/cross-origin-guard.ts';
import { isFault } from '../../frontends/http/console/finding-kinds.ts';
import type { Finding, TrafficPage } from '../../frontends/http/console/traffic-schemas.ts';
import { formatHotKeys } from '../output/hot-keys-text.ts';
import { judgeLiveness, statusAdvice, type Liveness, type MemberState } from '../output/status-advice.ts';
import { formatClusterCommand } from '../options/client-command.ts';
import { inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import { redisFileWarnings } from '../status/redis-files.ts';
import { surveyCluster, type Survey } from '../status/survey.ts';
import type { InspectedNode, ProbeResult } from '../../program/api-client/health-check.ts';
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
  const survey = await surveyCluster(options);
  const { traffic } = survey;
  const rows = toRows(survey, options);
  const findings = traffic?.findings ?? [];
  // This command has probed each node itself, so its own advice on an unresponsive node is more exact.
  const causes = findings.filter(({ kind }) => kind !== 'unresponsive-node');
  const isCauseKnown = causes.length > 0 || rows.some(({ state }) => state === 'slow' || state === 'silent');
  const warnings = [...rows.flatMap((row) => nodeWarnings(row, { isCauseKnown })), ...clusterWarnings(rows)];
  warnings.push(...redisFileWarnings(survey, options));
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
    const summarise = (isListed: (finding: Finding) => boolean): readonly string[] =>
      causes.filter(isListed).map(({ summary }) => summary);
    printLine(formatTable([columnTitles, ...rows.map(toCells)]));
    warnings.forEach(printLine);
    printList('Keys that stood out in the last minute:', traffic === undefined ? [] : formatHotKeys(traffic));
    printList('What is wrong:', summarise(isFault));
    printList(
      'Why requests are slow:',
      summarise((finding) => !isFault(finding)),
    );
    printList('What to do:', advice);
  }
  if (rows.every(({ isUp }) => !isUp)) throw new CommandFailure('No node answers.');
}

function printList(title: string, lines: readonly string[]): void {
  if (lines.length > 0) printLine([title, ...lines.map((line) => `  - ${line}`)].join('\n'));
}

type Row = MemberState &
  Survey['members'][number] & {
    readonly state: Liveness;
    /** Whether the member has stepped down because it replies late. */
    readonly isLimping: boolean;
  };

function toRows({ members, traffic }: Survey, { addr }: InspectOptions): readonly Row[] {
  const states = members.map((member) => {
    const { inspected, health, sync, hasAnswered } = member;
    const id = member.peers?.id ?? inspected.name;
    const { host } = inspected.address;
    return {
      ...member,
      id,
      node: inspected.node ?? id,
      isUp: hasAnswered,
      isHanging: health.kind === 'no-reply' && health.isConnected && health.failure === 'timeout',
      failure: health.kind === 'no-reply' ? health.failure : undefined,
      isLocal: addr === undefined && isLoopbackName(host),
      healthCode: health.kind === 'failed' ? health.code : undefined,
      antiEntropy: sync && withoutInFlightWrites(sync),
      isLimping: traffic?.nodes.find((node) => node.id === id)?.limping === true,
    };
  });
  return states.map((row) => ({ ...row, state: judgeLiveness(row, states, traffic?.findings ?? []) }));
}

/** A limping node passes `/ready`, but takes no clients. */
function isReady({ readiness, isLimping }: Row): boolean {
  return readiness.kind === 'ok' && !isLimping;
}

const upCells: Readonly<Record<Liveness, string>> = { up: 'yes', slow: 'slow', silent: 'silent', down: 'no' };

function toCells(row: Row): readonly string[] {
  const { id, storage, safeToStop } = row;
  const isReadinessUnknown = row.state === 'slow' && row.readiness.kind === 'no-reply' && !row.isLimping;
  return [
    id,
    formatAddress(row.inspected.address),
    upCells[row.state],
    isReadinessUnknown ? emptyCell : isReady(row) ? 'yes' : 'no',
    String(storage?.keys ?? emptyCell),
    storage === undefined ? emptyCell : formatBytes(storage.wal_bytes),
    String(row.hints?.count ?? emptyCell),
    String(row.ring?.partitions_per_node[id] ?? emptyCell),
    peerTlsCell(row.peers),
    inSyncCell(row.sync),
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
    up: row.state === 'up' || row.state === 'slow',
    state: row.state,
    limping: row.isLimping,
    healthy: row.health.kind === 'ok',
    ready: isReady(row),
    keys: storage?.keys ?? null,
    log_bytes: storage?.wal_bytes ?? null,
    hints: row.hints?.count ?? null,
    partitions: row.ring?.partitions_per_node[id] ?? null,
    peer_tls: row.peers === undefined ? null : row.peers.tls !== null,
    in_sync: row.sync?.level ?? null,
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
    ...(row.health.kind === 'no-reply' ? [] : probeWarnings(inspected, row.readiness)),
    ...(row.health.kind !== 'no-reply' && row.storage === undefined
      ? [`${id}: did not report its statistics in time`]
      : []),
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
  const limping = new Set(
    rows.flatMap((row) => (row.isLimping && row.safeToStop?.spare !== false ? [row.node] : [])),
  );
  const subject = limping.size === 1 ? `no node but ${[...limping].join('')}` : 'no node';
  if (blockers.size > 0) warnings.push(`${subject} should be restarted yet: ${[...blockers].join('; ')}`);
  return warnings;
}

function probeWarnings(node: InspectedNode, result: ProbeResult): readonly string[] {
  return result.kind === 'ok' ? [] : [`${node.name}: ${result.message}`];
}
