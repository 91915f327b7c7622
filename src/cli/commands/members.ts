/**
 * The commands that show the members of the cluster and plan changes of them: `members`, `plan`, `leave`, `remove`,
 * `replace` and `set`. Data move only with `apply`, which follows the members to the end, and `cancel` goes back. `upgrade`
 * ends an upgrade.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import type { PlanPage } from '../../frontends/http/answers.ts';
import {
  isEmptyPlan,
  clusterIdText,
  levelText,
  membersTable,
  planSentence,
  planTable,
  planWarnings,
  progressText,
  removedTexts,
} from '../asking/members-text.ts';
import { agreedSettingsText } from '../asking/settings-text.ts';
import type { AnyMember } from '../cluster/any-member.ts';
import { CommandFailure, exitCodes, UsageFailure } from '../command-failure.ts';
import { sameCluster } from '../options/client-command.ts';
import { parseInteger, parseWeight, withExamples } from '../options/command-options.ts';
import { findMember, inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import { remark, say } from '../terminal.ts';

export const membersCommand = withExamples(
  inspectCommand('members')
    .description('the members of the cluster as they see each other, and how far a change of them is')
    .action(members),
  [['members', '']],
);

async function members(options: InspectOptions): Promise<void> {
  const { page } = await (await findMember(options)).cluster();
  say(membersTable(page));
  say(levelText(page));
  const identity = clusterIdText(page);
  if (identity !== undefined) say(identity);
  const agreed = agreedSettingsText(page);
  if (agreed !== '') say(agreed);
  removedTexts(page).forEach((text) => say(text));
  const progress = progressText(page);
  if (progress !== '') say(`A change is under way: ${progress}.`);
  else if (page.members.some(({ wish }) => wish !== null)) {
    say(`A change is planned: ${sameCluster(options, 'plan')}`);
  }
}

export const planCommand = withExamples(
  inspectCommand('plan')
    .description('what would move if the members changed as planned; changes nothing')
    .action(async (options: InspectOptions) => showPlan(await findMember(options), options)),
  [['plan', '']],
);

const lookMs = 500;
/** Large clusters take hours: a line for each look would bury everything else. */
const tellMs = 5_000;

interface ApplyOptions extends InspectOptions {
  readonly acceptLoss?: boolean;
}

export const applyCommand = withExamples(
  inspectCommand('apply')
    .description('change the members as this plan showed, and follow it; Ctrl+C leaves it to the members')
    .argument('<version>', 'the number that the plan names', parseInteger(1, 0xffff_ffff))
    .option('--accept-loss', 'also if nodes that are gone may have had the only copy of some writes')
    .action(apply),
  [['apply 7', '']],
);

async function apply(version: number, options: ApplyOptions): Promise<void> {
  const member = await findMember(options);
  const plan = await member.ask('GET /cluster/plan');
  // The members refuse an old plan themselves.
  if (plan.version === version && !plan.changing) say(`${planSentence(plan)}.`);
  const startedMs = performance.now();
  process.once('SIGINT', () => {
    remark(`\nThe change goes on if it has begun: ${sameCluster(options, 'members')} shows how far it is.`);
    process.exit(exitCodes.failed);
  });
  const body = { version, accept_loss: options.acceptLoss === true };
  await member.ask('POST /cluster/apply', body);
  await follow(member, plan);
  for (const node of new Set(
    plan.members.flatMap(({ node: id, wish }) => (wish?.go === 'leave' ? [id] : [])),
  )) {
    say(`${node} has left: its process ends by itself, and its data are needed no more.`);
  }
  say(`Done after ${Math.round((performance.now() - startedMs) / 1000)} s.`);
}

async function follow(member: AnyMember, plan: PlanPage): Promise<void> {
  let [told, toldMs] = ['', Number.NEGATIVE_INFINITY];
  for (;;) {
    const { page } = await member.cluster();
    const progress = progressText(page);
    if (progress === '') {
      const owned = new Map(page.members.map(({ id, owns }) => [id, owns]));
      if (plan.members.every(({ id, will_own: willOwn }) => (owned.get(id) ?? 0) === willOwn)) return;
      throw new CommandFailure('The change was cancelled meanwhile, or another one has followed.');
    }
    const nowMs = performance.now();
    if (progress !== told && nowMs - toldMs >= tellMs) {
      remark(progress);
      [told, toldMs] = [progress, nowMs];
    }
    await sleep(lookMs);
  }
}

export const leaveCommand = withExamples(
  inspectCommand('leave')
    .description('plan that nodes hand over what they have, and then leave the cluster')
    .argument('<ids...>', 'nodes that are up')
    .action((ids: readonly string[], options: InspectOptions) =>
      wishFor(
        ids.map((id) => ({ id, go: 'leave' })),
        options,
      ),
    ),
  [['leave n1', '']],
);

interface RemoveOptions extends InspectOptions {
  readonly withoutMajority?: boolean;
  readonly acceptLoss?: boolean;
}

export const removeCommand = withExamples(
  inspectCommand('remove')
    .description('plan to go on without nodes that are down for good')
    .argument('<ids...>', 'nodes that nobody hears')
    .option('--without-majority', 'at once and without a vote, where most members are lost')
    .option('--accept-loss', 'with --without-majority: also if only they had some writes')
    .action(remove),
  [
    ['remove n3', ''],
    ['remove n2 n3 --without-majority', 'two of three disks are lost'],
  ],
);

async function remove(ids: readonly string[], options: RemoveOptions): Promise<void> {
  if (options.withoutMajority !== true) {
    if (options.acceptLoss !== true) {
      return await wishFor(
        ids.map((id) => ({ id, go: 'remove' })),
        options,
      );
    }
    throw new UsageFailure(
      'Give --accept-loss to apply: remove only plans, unless it is --without-majority.',
    );
  }
  const member = await findMember(options);
  const body = { members: ids, accept_loss: options.acceptLoss === true };
  await member.ask('POST /cluster/give-up', body);
  const { page } = await member.cluster();
  say(`${ids.join(', ')}: removed. The others own everything now:`);
  say(membersTable(page));
}

export const replaceCommand = withExamples(
  inspectCommand('replace')
    .description('plan that a new node gets exactly what another one has, dead or alive')
    .argument('<old>', 'the node that goes')
    .argument('<new>', 'a node that has joined and owns nothing yet')
    .action((id: string, successor: string, options: InspectOptions) =>
      wishFor([{ id, replaced_by: successor }], options),
    ),
  [['replace n3 n5', '']],
);

interface SetOptions extends InspectOptions {
  readonly weight?: number;
  readonly zone?: string;
}

export const setCommand = withExamples(
  inspectCommand('set')
    .description("plan another share of the data for a node, or another failure domain ('' for none)")
    .argument('<id>', 'the node')
    .option('--weight <number>', 'its share relative to the others', parseWeight)
    .option('--zone <name>', 'copies of a key lie in different zones where there are enough')
    .action(set),
  [['set n2 --weight 2 --zone b', '']],
);

async function set(id: string, { weight, zone, ...options }: SetOptions): Promise<void> {
  if (weight === undefined && zone === undefined) throw new UsageFailure('Give --weight, --zone or both.');
  const wish = { id, ...(weight === undefined ? {} : { weight }), ...(zone === undefined ? {} : { zone }) };
  await wishFor([wish], options);
}

export const cancelCommand = withExamples(
  inspectCommand('cancel')
    .description('forget what is planned; if it is under way, go back to the owners from before')
    .action(cancel),
  [['cancel', '']],
);

async function cancel(options: InspectOptions): Promise<void> {
  const member = await findMember(options);
  await member.ask('POST /cluster/cancel');
  say('Cancelled. Members that have joined stay, and own what they owned before.');
}

export const upgradeCommand = withExamples(
  inspectCommand('upgrade')
    .description(
      'end an upgrade where nodes.json says "upgrade": "manual": earlier versions can no longer take part',
    )
    .action(upgrade),
  [['upgrade', '']],
);

async function upgrade(options: InspectOptions): Promise<void> {
  const member = await findMember(options);
  const { level } = await member.ask('POST /cluster/upgrade');
  say(`The cluster has level ${level}, and its members need a version that speaks it.`);
}

/** Shows what would move, and how to begin it. */
async function showPlan(member: AnyMember, options: InspectOptions): Promise<void> {
  const plan = await member.ask('GET /cluster/plan');
  if (plan.changing) {
    say(`A change is under way: ${sameCluster(options, 'members')} shows how far it is.`);
    return;
  }
  const isLeaving = ({ wish, owns }: PlanPage['members'][number]): boolean =>
    wish?.go === 'leave' && owns === 0;
  for (const { id } of plan.members.filter(isLeaving)) say(`${id} owns nothing, and leaves at once.`);
  const members = plan.members.filter((row) => !isLeaving(row));
  if (isEmptyPlan({ ...plan, members })) {
    if (members.length === plan.members.length) say('Nothing is to change.');
    return;
  }
  say(`${planSentence(plan)}. Nothing has changed yet.`);
  say(planTable(plan));
  planWarnings(plan).forEach(remark);
  say(`To do it: ${sameCluster(options, 'apply', String(plan.version))}`);
}

interface Wish {
  readonly id: string;
  readonly go?: 'leave' | 'remove';
  readonly replaced_by?: string;
  readonly weight?: number;
  readonly zone?: string;
}

/** Notes wishes for members, and shows the moves that they need. */
async function wishFor(wishes: readonly Wish[], options: InspectOptions): Promise<void> {
  const member = await findMember(options);
  await member.ask('POST /cluster/wishes', { wishes });
  await showPlan(member, options);
}
