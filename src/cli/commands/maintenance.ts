/**
 * The maintenance commands. Each runs a long job on the nodes, and exits with code 1 if the job does not complete.
 *
 * - `repair` runs anti-entropy immediately, even between replicas that are believed to be in sync. A node and each of its peers fetch
 *   missing records from each other. The peers are not compared with one another, so the command runs on every node, one at a time.
 * - `scrub` reads and verifies all records, and replaces corrupt records with copies from other replicas.
 * - `compact` reclaims the disk space of superseded and purged versions.
 */

import { callRoute } from '../../program/api-client/typed-request.ts';
import type { InspectedNode } from '../../program/api-client/health-check.ts';
import { throwIfAnyFailed, runJob } from '../../program/api-client/node-job.ts';
import { waitUntil } from '../../program/wait-until.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { formatClusterCommand } from '../options/client-command.ts';
import { parseInteger, withExamples } from '../options/command-options.ts';
import { chooseNodes, inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import { formatBytes, printDiagnostic, printLine } from '../../program/terminal.ts';

interface RepairOptions extends InspectOptions {
  readonly partition?: number;
  readonly key?: string;
}

export const repairCommand = withExamples(
  inspectCommand('repair')
    .description(
      'run anti-entropy now: compare replicas and fetch missing records; exit code 1 if it fails on any node',
    )
    .argument('[ids...]', 'run the repair only on these nodes')
    .option('--partition <number>', 'only this partition', parseInteger(0, 0xffff_ffff))
    .option('--key <key>', 'only the partition of this key, as UTF-8')
    .action(repair),
  [
    ['repair', 'everything'],
    ['repair --key cart/1', ''],
    ['repair n2 --partition 17', ''],
  ],
);

async function repair(ids: readonly string[], options: RepairOptions): Promise<void> {
  const { partition, key } = options;
  if (partition !== undefined && key !== undefined) {
    throw new UsageFailure('Give --partition or --key, not both.');
  }
  const nodes = await chooseNodes(ids, options);
  const body = key !== undefined ? { key } : partition !== undefined ? { partition } : {};
  const problems: string[] = [];
  for (const node of nodes) {
    try {
      problems.push(...(await repairNode(node, body)));
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error;
      problems.push(error.message);
    }
  }
  if (problems.length > 0) throw new CommandFailure(problems.join('\n'));
}

/** Repairs one node and prints its results; returns the failures. */
async function repairNode(node: InspectedNode, body: unknown): Promise<readonly string[]> {
  const bytesBefore = await fetchRepairBytes(node);
  let lastPrinted = '';
  const { peers } = await runJob(node, 'repair', { body }, (report) => {
    const peerSummaries = report.peers.map(
      ({ id, state, pulled, pushed }) => `${id} ${state} ${pulled}/${pushed}`,
    );
    const text = `${node.name}: ${peerSummaries.join(', ')} (fetched/sent)`;
    if (text !== lastPrinted) printDiagnostic(text);
    lastPrinted = text;
  });
  if (peers.length === 0) {
    printLine(`${node.name}: shares none of these partitions with another node`);
    return [];
  }
  const bytes = (await fetchRepairBytes(node)) - bytesBefore;
  for (const { id, partitions, state, pulled, pushed } of peers) {
    if (state !== 'done') continue;
    const summary =
      pulled + pushed === 0
        ? 'nothing differed'
        : `fetched ${pulled} ${pulled === 1 ? 'record' : 'records'}, sent ${pushed}`;
    printLine(
      `${node.name}: compared ${partitions} ${partitions === 1 ? 'partition' : 'partitions'} with ${id}: ${summary}`,
    );
  }
  printLine(`${node.name}: transferred ${formatBytes(bytes)} over the wire`);
  return peers
    .filter(({ state }) => state !== 'done')
    .map(
      ({ id, state, error }) => `${node.name}: ${id} ${error === '' ? `is ${state}` : `${state}: ${error}`}`,
    );
}

/** The bytes that the node has exchanged with other replicas for anti-entropy since it started. */
async function fetchRepairBytes(node: InspectedNode): Promise<number> {
  const { owners: replicas } = await callRoute(node, 'GET /debug/ae');
  return replicas.reduce((sum, replica) => sum + replica.sent_bytes + replica.received_bytes, 0);
}

const repairWaitMs = 30_000;

export const scrubCommand = withExamples(
  inspectCommand('scrub')
    .description('verify all records now and repair corrupt ones; exit code 1 if corruption remains')
    .argument('[ids...]', 'only these nodes')
    .action(scrub),
  [
    ['scrub', 'all nodes'],
    ['scrub n2', ''],
  ],
);

async function scrub(ids: readonly string[], options: InspectOptions): Promise<void> {
  const nodes = await chooseNodes(ids, options);
  const statusCommand = formatClusterCommand(options, 'status');
  throwIfAnyFailed(await Promise.allSettled(nodes.map((node) => scrubNode(node, statusCommand))));
}

/** Scrubs one node, and waits until any corrupt records are repaired. `statusCommand` is the command line that the error message suggests. */
async function scrubNode(node: InspectedNode, statusCommand: string): Promise<void> {
  const before = await callRoute(node, 'GET /debug/ae');
  let reportedBytes = 0;
  const report = await runJob(node, 'scrub', {}, ({ records, bytes }) => {
    if (bytes < reportedBytes + 64 * 1024 * 1024) return;
    reportedBytes = bytes;
    printDiagnostic(`${node.name}: verified ${records} records (${formatBytes(bytes)}) so far`);
  });
  const { records, bytes, corrupt, sum_mismatches: mismatches } = report;
  printLine(
    `${node.name}: ${records} records, ${formatBytes(bytes)} read; ${corrupt} corrupt, ` +
      `${mismatches} partition ${mismatches === 1 ? 'hash' : 'hashes'} wrong`,
  );
  if (corrupt === 0) return;
  let repairedCount = 0;
  const isRepaired = await waitUntil(
    async () => {
      const current = await callRoute(node, 'GET /debug/ae');
      repairedCount = current.total_pulled - before.total_pulled;
      return repairedCount >= corrupt && current.level;
    },
    { timeoutMs: repairWaitMs },
  );
  if (!isRepaired) {
    throw new CommandFailure(
      `${node.name}: ${corrupt} records are corrupt, and ${repairedCount} were fetched from other replicas within ` +
        `${repairWaitMs / 1_000} s. For details, run ${statusCommand} or see /debug/ae`,
    );
  }
  printLine(
    `${node.name}: repaired; fetched ${repairedCount} ${repairedCount === 1 ? 'record' : 'records'} from other replicas`,
  );
}

export const compactCommand = withExamples(
  inspectCommand('compact')
    .description('free the disk space of superseded versions and purged tombstones now')
    .argument('[ids...]', 'only these nodes')
    .action(compact),
  [
    ['compact', 'all nodes'],
    ['compact n2', ''],
  ],
);

async function compact(ids: readonly string[], options: InspectOptions): Promise<void> {
  const nodes = await chooseNodes(ids, options);
  throwIfAnyFailed(await Promise.allSettled(nodes.map(compactNode)));
}

async function compactNode(node: InspectedNode): Promise<void> {
  const before = await callRoute(node, 'GET /debug/persist');
  const after = await runJob(node, 'compact');
  printLine(
    `${node.name}: the log size is now ${formatBytes(after.wal_bytes)}, previously ${formatBytes(before.wal_bytes)}`,
  );
}
