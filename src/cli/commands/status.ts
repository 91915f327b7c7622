/** `mini-dynamo status`: queries the `/debug` endpoints of each node, and prints one line per node. */

import { formatAddress } from '../../program/address.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { withExamples } from '../options/command-options.ts';
import {
  floorCell,
  inSyncCell,
  emptyCell,
  peersCell,
  authoritativeCell,
  certificateWarnings,
  repairWarnings,
  hintWarnings,
  loadWarnings,
} from '../../frontends/http/monitoring/status-summary.ts';
import { requestWarnings } from '../../frontends/http/monitoring/recent-json.ts';
import { statusAdvice, type MemberState } from '../output/status-advice.ts';
import { sameCluster } from '../options/client-command.ts';
import { chooseNodes, inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import { pageOf } from '../../program/api-client/typed-request.ts';
import {
  healthOf,
  readinessOf,
  type InspectedNode,
  type NodeAnswer,
} from '../../program/api-client/health-check.ts';
import { spareAnswer } from '../../program/api-client/spare-check.ts';
import { formatBytes, formatTable, say } from '../../program/terminal.ts';

export const statusCommand = withExamples(
  inspectCommand('status')
    .description('show statistics and sync state for each node, with any problems and what to do about them')
    .action(status),
  [
    ['status', ''],
    ['status --addr 127.0.0.1:9001', 'one node, without a nodes file'],
  ],
);

const heading = [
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
  const rows = await Promise.all(nodes.map(rowOf));
  say(formatTable([heading, ...rows.map(({ cells }) => cells)]));
  for (const { remarks } of rows) remarks.forEach(say);
  if (new Set(rows.flatMap(({ clusterId }) => clusterId ?? [])).size > 1) {
    const ids = rows.flatMap(({ cells, clusterId }) =>
      clusterId === undefined ? [] : `${cells[0]} is in ${clusterId}`,
    );
    say(`these nodes belong to different clusters, and reject each other's connections: ${ids.join(', ')}`);
  }
  const reasons = new Set(rows.flatMap(({ awaited }) => awaited));
  if (reasons.size > 0) say(`no node should be restarted yet: ${[...reasons].join('; ')}`);
  const command = (...words: readonly string[]): string => sameCluster(options, ...words);
  const advice = statusAdvice(
    rows.map(({ state }) => state),
    command,
    Date.now(),
  );
  if (advice.length > 0) say(['What to do:', ...advice.map((sentence) => `  - ${sentence}`)].join('\n'));
  if (rows.every(({ up }) => !up)) throw new CommandFailure('No node answers.');
}

interface Row {
  readonly up: boolean;
  readonly clusterId: string | undefined;
  readonly cells: readonly string[];
  readonly remarks: readonly string[];
  /** The conditions that must be met before the node can be restarted safely. */
  readonly awaited: readonly string[];
  readonly state: MemberState;
}

async function rowOf(node: InspectedNode): Promise<Row> {
  const [health, readiness, persist, hints, ring, peers, ae, floor, load, requests, regions, spare] =
    await Promise.all([
      healthOf(node.address),
      readinessOf(node.address),
      pageOf(node.address, 'GET /debug/persist'),
      pageOf(node.address, 'GET /debug/hints'),
      pageOf(node.address, 'GET /debug/ring'),
      pageOf(node.address, 'GET /debug/peers'),
      pageOf(node.address, 'GET /debug/ae'),
      pageOf(node.address, 'GET /debug/floor'),
      pageOf(node.address, 'GET /debug/load'),
      pageOf(node.address, 'GET /debug/requests', { query: { of: 'node' } }),
      pageOf(node.address, 'GET /cluster/regions'),
      spareAnswer(node.address),
    ]);
  const up = health.kind !== 'silent';
  const partitions = ring?.partitions_per_node[peers?.id ?? node.name];
  return {
    up,
    clusterId: ring?.cluster_id ?? undefined,
    cells: [
      peers?.id ?? node.name,
      formatAddress(node.address),
      up ? 'yes' : 'no',
      readiness.kind === 'yes' ? 'yes' : 'no',
      String(persist?.keys ?? emptyCell),
      persist === undefined ? emptyCell : formatBytes(persist.wal_bytes),
      String(hints?.count ?? emptyCell),
      String(partitions ?? emptyCell),
      peersCell(peers),
      inSyncCell(ae),
      floorCell(floor, Date.now()),
      authoritativeCell(ae),
      spare === undefined || spare === 'unknown' ? emptyCell : spare.spare ? 'yes' : 'no',
    ],
    remarks: [
      ...remarksOf(node, health),
      ...(up ? remarksOf(node, readiness) : []),
      ...loadWarnings(peers?.id ?? node.name, load),
      ...certificateWarnings(peers?.id ?? node.name, peers, Date.now()),
      ...repairWarnings(peers?.id ?? node.name, ae, floor),
      ...hintWarnings(peers?.id ?? node.name, hints),
      ...requestWarnings(peers?.id ?? node.name, requests),
    ],
    awaited: spare === undefined || spare === 'unknown' ? [] : spare.waiting_for,
    state: {
      id: peers?.id ?? node.name,
      node: node.node ?? peers?.id ?? node.name,
      isUp: up,
      healthCode: health.kind === 'no' ? health.code : undefined,
      spare: spare === 'unknown' ? undefined : spare,
      ...{ ring, peers, ae, floor, hints, load, regions },
    },
  };
}

function remarksOf(node: InspectedNode, answer: NodeAnswer): readonly string[] {
  return answer.kind === 'yes' ? [] : [`${node.name}: ${answer.message}`];
}
