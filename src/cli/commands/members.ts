/**
 * The membership commands.
 *
 * - `members` and `plan` show the members and the planned changes.
 * - `leave`, `remove`, `replace` and `set` add a change to the plan, but move no data.
 * - `apply` starts the rebalance and waits for it to finish. `cancel` discards the plan, or reverts a rebalance in progress.
 * - `upgrade` finalizes a rolling upgrade.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import { formatDuration } from '../../core/text/format-duration.ts';
import type { ClusterPage, PlanPage } from '../../api/response-schemas.ts';
import {
  describeFewCopies,
  isEmptyPlan,
  listRelievedNodes,
  formatClusterId,
  formatCompactAdvice,
  formatLevel,
  formatMembersTable,
  formatPlanSummary,
  formatPlanTable,
  planWarnings,
  formatProgress,
  formatRemovedMembers,
} from '../output/members-text.ts';
import { formatClusterWideSettings } from '../output/settings-text.ts';
import type { ClusterAdminClient } from '../options/cluster-admin-client.ts';
import { CommandFailure, exitCodes, UsageFailure } from '../../program/command-failure.ts';
import { formatClusterCommand } from '../options/client-command.ts';
import { parseInteger, parseWeight, withExamples } from '../options/command-options.ts';
import { createAdminClient, inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import { jsonOption, printJson, printText, type JsonOptions } from '../options/json-option.ts';
import { printDiagnostic, printLine } from '../../program/terminal.ts';

type MembersOptions = InspectOptions & JsonOptions;

export const membersCommand = withExamples(
  inspectCommand('members')
    .description('list the members, their reachability, and the progress of a membership change')
    .addOption(jsonOption())
    .action(members),
  [['members', '']],
);

async function members(options: MembersOptions): Promise<void> {
  const { page } = await (await createAdminClient(options)).fetchCluster();
  printJson(options, toMembersJson(page));
  printText(options, formatMembersTable(page));
  printText(options, formatLevel(page));
  const clusterIdText = formatClusterId(page);
  if (clusterIdText !== undefined) printText(options, clusterIdText);
  const settingsSummary = formatClusterWideSettings(page);
  if (settingsSummary !== '') printText(options, settingsSummary);
  formatRemovedMembers(page).forEach((text) => printText(options, text));
  const progress = formatProgress(page);
  if (progress !== '') printText(options, `A membership change is in progress: ${progress}.`);
  else if (page.members.some(({ wish: stagedChange }) => stagedChange !== null)) {
    printText(
      options,
      `A membership change is planned. To review it: ${formatClusterCommand(options, 'plan')}`,
    );
  }
}

/** Leaves out the raw cluster record, and the settings, which have their own command. */
function toMembersJson({ cluster_id, version, level, changing, members, removed }: ClusterPage): object {
  return { cluster_id, version, level, changing, members, removed };
}

export const planCommand = withExamples(
  inspectCommand('plan')
    .description('show the planned membership change and the data that it would move; changes nothing')
    .addOption(jsonOption())
    .action(async (options: MembersOptions) => showPlan(await createAdminClient(options), options)),
  [['plan', '']],
);

const pollIntervalMs = 500;
/** Interval between progress lines. A rebalance can take hours, and a line per poll would flood the terminal. */
const progressIntervalMs = 5_000;

interface ApplyOptions extends MembersOptions {
  readonly acceptLoss?: boolean;
}

export const applyCommand = withExamples(
  inspectCommand('apply')
    .description(
      'apply the planned membership change and wait for it; after Ctrl+C it continues in the background',
    )
    .argument('<version>', 'the version number that "plan" printed', parseInteger(1, 0xffff_ffff))
    .option(
      '--accept-loss',
      'apply even if unreachable nodes may hold the only copy of some writes. Those writes may be lost',
    )
    .addOption(jsonOption())
    .action(apply),
  [['apply 7', '']],
);

async function apply(version: number, options: ApplyOptions): Promise<void> {
  const admin = await createAdminClient(options);
  const plan = await admin.request('GET /cluster/plan');
  // If `version` is outdated, print nothing: the cluster rejects the request below.
  if (plan.version === version && !plan.changing) printText(options, `${formatPlanSummary(plan)}.`);
  const startedMs = performance.now();
  process.once('SIGINT', () => {
    printDiagnostic(
      `\nIf the change has started, it continues in the background. To see its progress: ${formatClusterCommand(options, 'members')}`,
    );
    process.exit(exitCodes.failed);
  });
  const body = { version, accept_loss: options.acceptLoss === true };
  await admin.request('POST /cluster/apply', body);
  printJson(options, toMembersJson(await waitForRebalance(admin, plan)));
  for (const node of new Set(
    plan.members.flatMap(({ node: id, wish: stagedChange }) => (stagedChange?.go === 'leave' ? [id] : [])),
  )) {
    printText(
      options,
      `${node} has left: its process exits automatically, and its data is no longer needed.`,
    );
  }
  const relievedNodes = listRelievedNodes(plan);
  if (relievedNodes.length > 0) printText(options, formatCompactAdvice(relievedNodes, options));
  printText(options, `Done after ${formatDuration(performance.now() - startedMs)}.`);
}

/** Resolves to the membership after the change. */
async function waitForRebalance(admin: ClusterAdminClient, plan: PlanPage): Promise<ClusterPage> {
  let [lastProgress, lastPrintedMs] = ['', Number.NEGATIVE_INFINITY];
  for (;;) {
    const { page } = await admin.fetchCluster();
    const progress = formatProgress(page);
    if (progress === '') {
      const partitionCounts = new Map(page.members.map(({ id, owns }) => [id, owns]));
      if (
        plan.members.every(
          ({ id, will_own: plannedCount }) => (partitionCounts.get(id) ?? 0) === plannedCount,
        )
      )
        return page;
      throw new CommandFailure('The membership change was cancelled, or superseded by another change.');
    }
    const nowMs = performance.now();
    if (progress !== lastProgress && nowMs - lastPrintedMs >= progressIntervalMs) {
      printDiagnostic(progress);
      [lastProgress, lastPrintedMs] = [progress, nowMs];
    }
    await sleep(pollIntervalMs);
  }
}

export const leaveCommand = withExamples(
  inspectCommand('leave')
    .description('plan to decommission nodes: they hand over their data, then leave the cluster')
    .argument('<ids...>', 'the nodes to decommission; they must be up')
    .addOption(jsonOption())
    .action((ids: readonly string[], options: MembersOptions) =>
      planChanges(
        ids.map((id) => ({ id, go: 'leave' })),
        options,
      ),
    ),
  [['leave n1', '']],
);

interface RemoveOptions extends MembersOptions {
  readonly withoutMajority?: boolean;
  readonly acceptLoss?: boolean;
}

export const removeCommand = withExamples(
  inspectCommand('remove')
    .description('plan to remove nodes that are permanently down')
    .argument('<ids...>', 'the nodes to remove; they must be unreachable from all members')
    .option(
      '--without-majority',
      'remove them immediately, without a plan or consensus; only for a cluster that has lost its majority',
    )
    .option(
      '--accept-loss',
      'with --without-majority: remove them even if they may hold the only copy of some writes. Those writes may be lost',
    )
    .addOption(jsonOption())
    .action(remove),
  [
    ['remove n3', ''],
    ['remove n2 n3 --without-majority', 'two of three disks are lost'],
  ],
);

async function remove(ids: readonly string[], options: RemoveOptions): Promise<void> {
  if (options.withoutMajority !== true) {
    if (options.acceptLoss !== true) return await planRemoval(ids, options);
    throw new UsageFailure(
      'Give --accept-loss to "apply" instead. "remove" only plans the change, unless --without-majority is set.',
    );
  }
  const admin = await createAdminClient(options);
  const body = { members: ids, accept_loss: options.acceptLoss === true };
  await admin.request('POST /cluster/give-up', body);
  const { page } = await admin.fetchCluster();
  printJson(options, toMembersJson(page));
  printText(options, `${ids.join(', ')}: removed. The remaining members now own all partitions:`);
  printText(options, formatMembersTable(page));
}

export const replaceCommand = withExamples(
  inspectCommand('replace')
    .description('plan to move all partitions of a node to a new node; the old node may be down')
    .argument('<old>', 'the node to replace')
    .argument('<new>', 'a node that has joined and owns nothing yet')
    .addOption(jsonOption())
    .action((id: string, successor: string, options: MembersOptions) =>
      planChanges([{ id, replaced_by: successor }], options),
    ),
  [['replace n3 n5', '']],
);

interface SetOptions extends MembersOptions {
  readonly weight?: number;
  readonly zone?: string;
}

export const setCommand = withExamples(
  inspectCommand('set')
    .description('plan to change the weight or the zone of a node')
    .argument('<id>', 'the node')
    .option('--weight <number>', 'its share of the data, relative to the other nodes', parseWeight)
    .option(
      '--zone <name>',
      "its failure domain ('' for none); replicas of a key go to different zones if possible",
    )
    .addOption(jsonOption())
    .action(set),
  [['set n2 --weight 2 --zone b', '']],
);

async function set(id: string, { weight, zone, ...options }: SetOptions): Promise<void> {
  if (weight === undefined && zone === undefined) throw new UsageFailure('Give --weight, --zone or both.');
  const change = { id, ...(weight === undefined ? {} : { weight }), ...(zone === undefined ? {} : { zone }) };
  await planChanges([change], options);
}

export const cancelCommand = withExamples(
  inspectCommand('cancel')
    .description('discard the plan; if it is being applied, revert to the previous owners')
    .action(cancel),
  [['cancel', '']],
);

async function cancel(options: InspectOptions): Promise<void> {
  const admin = await createAdminClient(options);
  await admin.request('POST /cluster/cancel');
  printLine('Cancelled. Partitions keep their previous owners, and new members stay in the cluster.');
}

export const upgradeCommand = withExamples(
  inspectCommand('upgrade')
    .description(
      'finalize an upgrade if nodes.json has "upgrade": "manual"; afterwards nodes cannot be downgraded',
    )
    .addOption(jsonOption())
    .action(upgrade),
  [['upgrade', '']],
);

async function upgrade(options: MembersOptions): Promise<void> {
  const admin = await createAdminClient(options);
  const { level } = await admin.request('POST /cluster/upgrade');
  printJson(options, { level });
  printText(
    options,
    `The cluster has compatibility level ${level}. Every member must run a version that supports it.`,
  );
}

/** Shows which data the plan would move, and the command that applies it. */
async function showPlan(admin: ClusterAdminClient, options: MembersOptions): Promise<void> {
  const plan = await admin.request('GET /cluster/plan');
  printJson(options, plan);
  if (plan.changing) {
    printText(
      options,
      `A membership change is in progress. To monitor it: ${formatClusterCommand(options, 'members')}`,
    );
    return;
  }
  const copiesWarning = describeFewCopies(plan);
  if (copiesWarning !== undefined) printDiagnostic(copiesWarning);
  const leavesAtOnce = ({ wish: stagedChange, owns }: PlanPage['members'][number]): boolean =>
    stagedChange?.go === 'leave' && owns === 0;
  for (const { id } of plan.members.filter(leavesAtOnce))
    printText(options, `${id} owns no partitions, so it leaves immediately.`);
  const members = plan.members.filter((row) => !leavesAtOnce(row));
  if (isEmptyPlan({ ...plan, members })) {
    if (members.length === plan.members.length) printText(options, 'No change is planned.');
    return;
  }
  printText(options, `${formatPlanSummary(plan)}. Nothing has changed yet.`);
  printText(options, formatPlanTable(plan));
  planWarnings(plan).forEach(printDiagnostic);
  printText(options, `To apply it: ${formatClusterCommand(options, 'apply', String(plan.version))}`);
}

interface PlannedChange {
  readonly id: string;
  readonly go?: 'leave' | 'remove';
  readonly replaced_by?: string;
  readonly weight?: number;
  readonly zone?: string;
}

/** Adds the requested changes to the plan, and shows the plan. */
async function planChanges(changes: readonly PlannedChange[], options: MembersOptions): Promise<void> {
  const admin = await createAdminClient(options);
  await admin.request('POST /cluster/wishes', { wishes: changes });
  await showPlan(admin, options);
}

/** For a node that is already removed, the request is no plan: it ends the wait for the node's data at once. */
async function planRemoval(ids: readonly string[], options: MembersOptions): Promise<void> {
  const admin = await createAdminClient(options);
  const { removed } = await admin.request('GET /cluster');
  await admin.request('POST /cluster/wishes', { wishes: ids.map((id) => ({ id, go: 'remove' })) });
  for (const id of ids.filter((each) => removed.some(({ node }) => node === each)))
    printText(options, `The cluster no longer waits for the data of ${id}.`);
  await showPlan(admin, options);
}
