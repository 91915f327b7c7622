/**
 * The maintenance commands. Each runs a long job on the nodes, and exits with code 1 if the job does not complete.
 *
 * - `repair` runs anti-entropy immediately, even between replicas that are believed to be in sync. A node and each of its peers fetch
 *   missing records from each other. The peers are not compared with one another, so the command runs on every node, one at a time.
 * - `scrub` reads and verifies all records, and replaces corrupt records with copies from other replicas.
 * - `compact` reclaims the disk space of superseded and purged versions.
 */

import { errorMessageOf } from '../../core/errors.ts';
import { parseClusterRecord } from '../../core/cluster/cluster-record-json.ts';
import { formatSize } from '../../core/text/format-size.ts';
import { formatDuration } from '../../core/text/format-duration.ts';
import { pluralize } from '../../core/text/pluralize.ts';
import { toKeyFields } from '../../values/json-key.ts';
import { createKeepAliveAgent } from '../../program/api-client/node-client.ts';
import { callRoute, callRouteOrUndefined } from '../../program/api-client/typed-request.ts';
import type { InspectedNode } from '../../program/api-client/health-check.ts';
import { throwIfAnyFailed, runJob } from '../../program/api-client/node-job.ts';
import { waitUntil } from '../../program/wait-until.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { formatClusterCommand } from '../options/client-command.ts';
import { parseInteger, withExamples } from '../options/command-options.ts';
import { base64Option, resolveKey, type KeyOptions } from '../options/key-argument.ts';
import { chooseNodes, inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import { jsonOption, printJson, printText, type JsonOptions } from '../options/json-option.ts';
import { printDiagnostic } from '../../program/terminal.ts';

type MaintenanceOptions = InspectOptions & JsonOptions;

/** A node's entry in the output of `--json`. A job fills it in as it proceeds, so that a failure keeps the earlier results. */
type NodeResult = Record<string, unknown>;

interface JobContext {
  readonly options: MaintenanceOptions;
  readonly result: NodeResult;
}

interface RepairOptions extends MaintenanceOptions, KeyOptions {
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
    .addOption(base64Option())
    .addOption(jsonOption())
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
  if (options.base64 === true && key === undefined) throw new UsageFailure('--base64 needs --key.');
  const nodes = await chooseNodes(ids, options);
  const body =
    key !== undefined
      ? toKeyFields(await resolveKey(key, options))
      : partition !== undefined
        ? { partition }
        : {};
  const problems: string[] = [];
  const results: NodeResult[] = [];
  for (const node of nodes) {
    const result: NodeResult = { id: node.name, error: null };
    results.push(result);
    try {
      await runOnOneWorker(node, options, (worker) => repairNode(worker, body, { options, result }));
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error;
      result['error'] = error.message;
      problems.push(error.message);
    }
  }
  printJson(options, { nodes: results });
  if (problems.length > 0) throw new CommandFailure(problems.join('\n'));
}

/** Repairs one node and prints its results. Throws `CommandFailure` if the repair with any peer fails. */
async function repairNode(
  node: InspectedNode,
  body: unknown,
  { options, result }: JobContext,
): Promise<void> {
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
  Object.assign(result, { peers, transferred_bytes: 0 });
  if (peers.length === 0) {
    printText(options, `${node.name}: shares none of these partitions with another node`);
    return;
  }
  const bytes = (await fetchRepairBytes(node)) - bytesBefore;
  result['transferred_bytes'] = bytes;
  for (const { id, partitions, state, pulled, pushed } of peers) {
    if (state !== 'done') continue;
    const summary =
      pulled + pushed === 0 ? 'nothing differed' : `fetched ${pluralize(pulled, 'record')}, sent ${pushed}`;
    printText(options, `${node.name}: compared ${pluralize(partitions, 'partition')} with ${id}: ${summary}`);
  }
  printText(options, `${node.name}: transferred ${formatSize(bytes)} over the wire`);
  const failures = peers
    .filter(({ state }) => state !== 'done')
    .map(
      ({ id, state, error }) => `${node.name}: ${id} ${error === '' ? `is ${state}` : `${state}: ${error}`}`,
    );
  if (failures.length > 0) throw new CommandFailure(failures.join('\n'));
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
    .addOption(jsonOption())
    .action(scrub),
  [
    ['scrub', 'all nodes'],
    ['scrub n2', ''],
  ],
);

async function scrub(ids: readonly string[], options: MaintenanceOptions): Promise<void> {
  await runOnAll(await chooseNodes(ids, options), options, scrubNode);
}

/** Runs a job on all nodes at once. Throws `CommandFailure` with the failures of all nodes. */
async function runOnAll(
  nodes: readonly InspectedNode[],
  options: MaintenanceOptions,
  job: (node: InspectedNode, context: JobContext) => Promise<void>,
): Promise<void> {
  const results: NodeResult[] = [];
  const outcomes = await Promise.allSettled(
    nodes.map(async (node) => {
      const result: NodeResult = { id: node.name, error: null };
      results.push(result);
      await runOnOneWorker(node, options, (worker) => job(worker, { options, result })).catch(
        (error: unknown) => {
          result['error'] = errorMessageOf(error);
          throw error;
        },
      );
    }),
  );
  printJson(options, { nodes: results });
  throwIfAnyFailed(outcomes);
}

/** `--addr` may be the port that the workers of a node share. Each connection reaches any of them, so the job keeps to one connection. */
async function runOnOneWorker(
  node: InspectedNode,
  { addr }: MaintenanceOptions,
  job: (worker: InspectedNode) => Promise<void>,
): Promise<void> {
  if (addr === undefined) return await job(node);
  const agent = createKeepAliveAgent(addr, 1);
  try {
    const self = await callRouteOrUndefined(addr, 'GET /debug/cluster', { agent });
    const page = self && (await callRouteOrUndefined(addr, 'GET /cluster', { agent }));
    const members = page === undefined ? [] : parseClusterRecord(JSON.stringify(page.record)).members;
    const machine = members.find(({ id }) => id === self?.id)?.node;
    const others = members.filter((member) => machine && member.node === machine && member.id !== self?.id);
    if (others.length > 0) {
      const addresses = others.map(({ id, address }) => `${id} at ${address}`).join(', ');
      printDiagnostic(
        `${node.name}: the job runs only on the worker ${self?.id}. Repeat it for ${addresses}.`,
      );
    }
    await job({ ...node, agent });
  } finally {
    agent.destroy();
  }
}

/** Scrubs one node, and waits until any corrupt records are repaired. */
async function scrubNode(node: InspectedNode, { options, result }: JobContext): Promise<void> {
  const before = await callRoute(node, 'GET /debug/ae');
  let reportedBytes = 0;
  const report = await runJob(node, 'scrub', {}, ({ records, bytes }) => {
    if (bytes < reportedBytes + 64 * 1024 * 1024) return;
    reportedBytes = bytes;
    printDiagnostic(`${node.name}: verified ${records} records (${formatSize(bytes)}) so far`);
  });
  const { records, bytes, corrupt, sum_mismatches: mismatches } = report;
  Object.assign(result, { records, bytes, corrupt, sum_mismatches: mismatches, repaired: 0 });
  printText(
    options,
    `${node.name}: ${records} records, ${formatSize(bytes)} read; ${corrupt} corrupt, ` +
      `${pluralize(mismatches, 'partition hash', 'partition hashes')} wrong`,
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
  result['repaired'] = repairedCount;
  if (!isRepaired) {
    throw new CommandFailure(
      `${node.name}: ${corrupt} records are corrupt, and ${repairedCount} were fetched from other replicas within ` +
        `${formatDuration(repairWaitMs)}. For details, run ${formatClusterCommand(options, 'status')} or see /debug/ae`,
    );
  }
  printText(
    options,
    `${node.name}: repaired; fetched ${pluralize(repairedCount, 'record')} from other replicas`,
  );
}

export const compactCommand = withExamples(
  inspectCommand('compact')
    .description(
      'free the disk space of superseded versions and purged tombstones now; this ends the history',
    )
    .argument('[ids...]', 'only these nodes')
    .addOption(jsonOption())
    .action(compact),
  [
    ['compact', 'all nodes'],
    ['compact n2', ''],
  ],
);

async function compact(ids: readonly string[], options: MaintenanceOptions): Promise<void> {
  const nodes = await chooseNodes(ids, options);
  printDiagnostic(
    'This ends the history of these nodes: restore --as-of can no longer use them for earlier times.',
  );
  await runOnAll(nodes, options, compactNode);
}

async function compactNode(node: InspectedNode, { options, result }: JobContext): Promise<void> {
  const before = await callRoute(node, 'GET /debug/persist');
  const after = await runJob(node, 'compact');
  Object.assign(result, { log_bytes_before: before.wal_bytes, log_bytes: after.wal_bytes });
  printText(
    options,
    `${node.name}: the log size is now ${formatSize(after.wal_bytes)}, previously ${formatSize(before.wal_bytes)}`,
  );
}
