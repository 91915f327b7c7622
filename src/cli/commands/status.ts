/**
 * `mini-dynamo status`: queries the `/debug` endpoints of each node. It prints what is wrong and what follows from that, then one line per
 * node, and last the remedies.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';

import type { Command } from 'commander';

import { formatDuration } from '../../core/text/format-duration.ts';
import { formatSize } from '../../core/text/format-size.ts';
import { defaultDataRoot } from '../../config/default-nodes-file.ts';
import { escapeControls } from '../../core/text/quote-text.ts';
import { formatAddress } from '../../program/address.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { chooseDev } from '../dev/choose-cluster.ts';
import { locateDevNode } from '../dev/dev-registry.ts';
import { withExamples } from '../options/command-options.ts';
import {
  floorCell,
  inSyncCell,
  emptyCell,
  peerTlsCell,
  authoritativeCell,
  withoutInFlightWrites,
} from '../../diagnosis/status-summary.ts';
import { isLoopbackName } from '../../http/access/cross-origin-guard.ts';
import { isFault, isTaskFailure } from '../../diagnosis/finding-kinds.ts';
import type { Finding, TrafficPage } from '../../api/traffic-schemas.ts';
import { formatHotKeys } from '../output/hot-keys-text.ts';
import { judgeLiveness, statusAdvice, type Liveness } from '../output/status-advice.ts';
import { listProblems, type MemberReport } from '../output/status-problems.ts';
import { withoutRejectedPeers } from '../output/status-settings.ts';
import { inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import { formatAdvisedCommand, formatAdvisedDevCommand } from '../status/advised-command.ts';
import { LookupProcess } from '../status/lookup-process.ts';
import { memoryWarnings } from '../status/memory-warnings.ts';
import { redisFileWarnings } from '../status/redis-files.ts';
import { surveyCluster, type Survey } from '../status/survey.ts';
import { logPathOf } from '../../server/local-cluster/node-log.ts';
import { jsonOption, printJson, type JsonOptions } from '../options/json-option.ts';
import { formatTable, printLine } from '../../program/terminal.ts';

export const statusCommand = withExamples(
  inspectCommand('status')
    .description('show statistics and sync state for each node, with any problems and what to do about them')
    .addOption(jsonOption())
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
  'HISTORY',
  'VOUCHES',
  'SPARE',
];

/** Only for a terminal: a script would take these lines for rows of the table. */
const legend = [
  'LOG: stored data. HINTS: writes held for other nodes. PEERS: encryption. IN-SYNC: matches the other replicas.',
  'FLOOR: age from which tombstones are purged. VOUCHES: has lost no acknowledged write. SPARE: safe to stop.',
  'HISTORY: how far back restore --as-of can go.',
].join('\n');

/** The output of `status --json`. A field is null if no node reported it. */
export interface StatusReport {
  readonly nodes: readonly ReturnType<typeof toNodeJson>[];
  readonly warnings: readonly string[];
  readonly hot_keys: TrafficPage['hot_keys'] | null;
  readonly findings: readonly Finding[];
  readonly advice: readonly string[];
}

async function status(given: InspectOptions & JsonOptions, command: Command): Promise<void> {
  const dev = await chooseDev(command, { followsNodesFile: true });
  const options = { ...given, ...(dev && locateDevNode(dev)) };
  const lookups = new LookupProcess();
  const survey = await surveyCluster(options, { resolve: lookups.resolve }).finally(() => lookups.close());
  const { traffic, isAdmin } = survey;
  const rows = toRows(survey, options);
  const findings = withoutRejectedPeers(traffic?.findings ?? [], rows);
  // This command has probed each node itself, so its own advice on an unresponsive node is more exact.
  const causes = findings.filter(({ kind }) => kind !== 'unresponsive-node');
  const problems = listProblems(
    rows,
    causes.filter((finding) => !isTaskFailure(finding)),
    Date.now(),
  );
  const warnings = [
    ...memoryWarnings(traffic?.nodes ?? []),
    ...redisFileWarnings(survey, options),
    ...new Set(rows.flatMap(({ storage }) => storage?.caches.flatMap(({ warning }) => warning ?? []) ?? [])),
    ...problems.warnings,
  ];
  const formatCommand = (...args: readonly string[]): string =>
    dev === undefined
      ? formatAdvisedCommand({ ...options, isAdmin }, ...args)
      : formatAdvisedDevCommand(dev, ...args);
  const advice = statusAdvice(rows, formatCommand, Date.now(), causes);
  if (options.json === true) {
    const report: StatusReport = {
      nodes: rows.map((row) => toNodeJson(row, traffic)),
      warnings: [...problems.causes, ...problems.consequences, ...warnings],
      hot_keys: traffic?.hot_keys ?? null,
      findings,
      advice,
    };
    printJson(options, report);
  } else {
    const summarise = (isListed: (finding: Finding) => boolean): readonly string[] =>
      causes.filter(isListed).map(({ summary }) => summary);
    const sections = [
      [
        ...formatList('What is wrong:', [
          ...summarise(isFault),
          ...problems.causes,
          ...summarise(isTaskFailure),
        ]),
        ...formatList(
          'Why requests are slow:',
          summarise((finding) => !isFault(finding) && !isTaskFailure(finding)),
        ),
        ...formatList('Consequences:', problems.consequences),
      ],
      [formatTable([columnTitles, ...rows.map(toCells)]), ...(process.stdout.isTTY ? [legend] : [])],
      [
        ...formatList('Warnings:', warnings),
        ...formatList(
          'Keys that stood out in the last minute:',
          traffic === undefined ? [] : formatHotKeys(traffic),
        ),
        ...formatList('What to do:', advice),
      ],
    ];
    printLine(sections.flatMap((lines) => (lines.length === 0 ? [] : lines.join('\n'))).join('\n\n'));
  }
  if (rows.every(({ isUp }) => !isUp)) throw new CommandFailure('No node answers.');
}

function formatList(title: string, lines: readonly string[]): readonly string[] {
  return lines.length === 0 ? [] : [title, ...lines.map((line) => `  - ${escapeControls(line)}`)];
}

type Row = MemberReport & Survey['members'][number];

function toRows(
  { members, cluster, traffic }: Survey,
  { addr, dataDir = defaultDataRoot }: InspectOptions,
): readonly Row[] {
  const states = members.map((member) => {
    const { inspected, health, sync, hasAnswered } = member;
    const id = member.peers?.id ?? inspected.name;
    const node = inspected.node ?? id;
    const { host } = inspected.address;
    const report = traffic?.nodes.find((each) => each.id === id);
    return {
      ...member,
      id,
      node,
      cluster,
      isUp: hasAnswered,
      isHanging: health.kind === 'no-reply' && health.isConnected && health.failure === 'timeout',
      failure: health.kind === 'no-reply' ? health.failure : undefined,
      isLocal: addr === undefined && isLoopbackName(host) && existsSync(logPathOf(join(dataDir, node))),
      healthCode: health.kind === 'failed' ? health.code : undefined,
      antiEntropy: sync && withoutInFlightWrites(sync),
      isLimping: report?.limping === true,
      resources: report?.resources,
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
    storage === undefined ? emptyCell : formatSize(storage.wal_bytes),
    String(row.hints?.count ?? emptyCell),
    String(row.ring?.partitions_per_node[id] ?? emptyCell),
    peerTlsCell(row.peers),
    inSyncCell(row.sync),
    floorCell(row.floor, Date.now()),
    historyCell(row),
    authoritativeCell(row.antiEntropy),
    safeToStop === undefined ? emptyCell : safeToStop.spare ? 'yes' : 'no',
  ];
}

function historyCell({ storage }: Row): string {
  if (storage?.history === undefined) return emptyCell;
  const { start_ms: startMs, now_ms: nowMs } = storage.history;
  return startMs === null ? 'none' : formatDuration(nowMs - startMs, { isRough: true });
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
    sentinel_master: traffic?.master === undefined ? null : traffic.master === row.node,
    healthy: row.health.kind === 'ok',
    ready: isReady(row),
    keys: storage?.keys ?? null,
    log_bytes: storage?.wal_bytes ?? null,
    hints: row.hints?.count ?? null,
    partitions: row.ring?.partitions_per_node[id] ?? null,
    peer_tls: row.peers === undefined ? null : row.peers.tls !== null,
    in_sync: row.sync?.level ?? null,
    floor_ms: floorsMs.length === 0 ? null : Math.min(...floorsMs),
    history_start_ms: storage?.history?.start_ms ?? null,
    vouches: row.antiEntropy?.evidence.complete ?? null,
    spare: row.safeToStop?.spare ?? null,
    resources: traffic?.nodes.find((node) => node.id === id)?.resources ?? null,
  };
}
