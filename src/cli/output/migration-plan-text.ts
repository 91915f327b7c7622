/** The report of `follow --plan`, as text and as JSON. */

import { pluralize } from '../../core/text/pluralize.ts';
import { escapeControls } from '../../core/text/quote-text.ts';
import { formatCommandLine } from '../../program/command-line.ts';
import { describeShard, toShardJson } from '../../tools/redis-migration/cluster-shard.ts';
import { scopeAdvice } from '../../tools/redis-migration/collisions.ts';
import type { LeftKeys } from '../../tools/redis-migration/plan/left-behind.ts';
import type { MigrationPlan } from '../../tools/redis-migration/plan/migration-plan.ts';
import { clusterAclRules, followAclRules } from '../../tools/redis-migration/plan/source-settings.ts';
import type { UsedCommand } from '../../tools/redis-migration/plan/used-commands.ts';
import { decodeKeyId, formatKey, formatKeyId, toKeyJson } from '../../tools/redis-migration/store-keys.ts';
import {
  adviseOnAdminCommands,
  adviseOnEvents,
  adviseOnEviction,
  adviseOnFlushes,
  adviseOnGroups,
  adviseOnPermissions,
} from './migration-advice.ts';

/** Maximum number of colliding keys or channels in a list. */
const listedNamesMax = 1_000;

/**
 * Whether all commands and keys were read, and would move. This decides the exit code. The other findings do not, since they may be
 * harmless: monitoring sends privileged commands, a module may be unused, and hosted services hide their settings.
 */
export function isPlanClear({
  unsupported,
  flushes,
  refusedCount,
  unread,
  collisions = [],
}: MigrationPlan): boolean {
  return unsupported.length + flushes.length + refusedCount + unread.size + collisions.length === 0;
}

export function formatMigrationPlan(plan: MigrationPlan): string {
  const findings = [
    ...formatSource(plan),
    ...formatCommands(plan),
    ...formatSettings(plan),
    ...formatChannels(plan),
    ...formatData(plan),
  ];
  const formatReason = ([subject, reason]: readonly [string, string]): string => `${subject}: ${reason}`;
  const unknowns = [
    ...formatSection('Could not read', Array.from(plan.unread, formatReason)),
    ...formatSection(
      'Not checked',
      Array.from(plan.unchecked, formatReason),
      'Check these yourself, or grant the permissions: docs/guides/migrating-from-redis.md#access-to-the-source.',
    ),
  ];
  const verdict =
    (findings.length > 0 ? ' Go through the findings above before you move.' : '') +
    (unknowns.length > 0 ? ' Not everything could be checked.' : '');
  return [
    ...findings,
    ...formatQueues(plan),
    ...unknowns,
    ...adviseOnFlushes(plan),
    '',
    `${plan.scannedCount} keys checked.${verdict || ' Found nothing that would not move.'}`,
  ].join('\n');
}

export function toMigrationPlanJson(plan: MigrationPlan): object {
  return {
    checked: plan.scannedCount,
    unsupported: plan.unsupported,
    flushes: plan.flushes,
    needs_monitor: plan.needsMonitor,
    needs_admin: plan.needsAdmin,
    eviction: plan.eviction ?? null,
    keyspace_events: plan.eventFlags ?? null,
    shared_channels: plan.cluster?.sharedChannels?.slice(0, listedNamesMax) ?? null,
    renamed_channels:
      plan.cluster?.renamedChannels === undefined
        ? null
        : Array.from(plan.cluster.renamedChannels, ([channel, name]) => ({ channel, new_name: name })).slice(
            0,
            listedNamesMax,
          ),
    left_behind: plan.leftBehind.map(({ database, prefix = null, count }) => ({ database, prefix, count })),
    lacks_flushall: plan.lacksFlushAll,
    replica_of: plan.replicaOf ?? null,
    replication_refusal: plan.replicationRefusal ?? null,
    shard: toShardJson(plan.shard),
    modules: plan.modules,
    refused_count: plan.refusedCount,
    refused: Array.from(plan.refused, ([keyId, reason]) => ({ ...toKeyJson(decodeKeyId(keyId)), reason })),
    collision_count: plan.collisions?.length ?? null,
    collisions: plan.collisions?.slice(0, listedNamesMax).map(toKeyJson) ?? null,
    groups: plan.groups,
    ungrouped: Array.from(plan.ungrouped, ([prefix, reason]) => ({ prefix, reason })),
    unread: Array.from(plan.unread, ([subject, reason]) => ({ subject, reason })),
    unchecked: Array.from(plan.unchecked, ([subject, reason]) => ({ subject, reason })),
  };
}

function formatSource(plan: MigrationPlan): readonly string[] {
  const { shard, replicaOf, replicationRefusal, scope } = plan;
  return [
    ...(shard === undefined
      ? []
      : [
          describeShard(shard),
          'For a rollback, pipe the same file into every master, and ignore the errors MOVED and EXECABORT.',
          '',
        ]),
    ...formatSection(
      'The server is a replica of',
      replicaOf === undefined ? [] : [replicaOf],
      "It does not count all of its master's commands, and has its own settings. Run the plan and the last --check for the master too.",
    ),
    ...formatSection(
      'The server forbids replication with this login',
      replicationRefusal === undefined ? [] : [replicationRefusal],
      `follow needs a user with the ACL rules ${followAclRules}${shard === undefined ? '' : ` ${clusterAclRules}`}`,
      'Without one, the downtime is longer: stop the writers, save a snapshot, and run:',
      `  ${formatCommandLine('import', 'dump.rdb', ...scope.toArguments())}`,
    ),
    ...formatSection(
      'The server has disabled',
      plan.lacksFlushAll && scope.isWhole ? ['FLUSHALL'] : [],
      `A rollback would leave deleted keys alive. Give its export every database of the application: ${plan.databases.map((database) => `--db ${database}`).join(' ')}.`,
    ),
  ];
}

function formatCommands(plan: MigrationPlan): readonly string[] {
  return [
    ...formatSection(
      'Unsupported commands',
      plan.unsupported.map(formatCalls),
      'The counts include calls by operators and monitoring. See docs/reference/redis-commands.md#differences-from-redis.',
    ),
    ...formatSection(
      'Commands for which the user app needs a permission',
      [...plan.flushes, ...plan.needsMonitor].map(formatCalls),
      ...adviseOnPermissions(plan),
    ),
    ...formatSection(
      'Commands that only an admin may run',
      plan.needsAdmin.map(formatCalls),
      ...adviseOnAdminCommands(plan),
    ),
  ];
}

function formatSettings(plan: MigrationPlan): readonly string[] {
  const { eventFlags, eviction } = plan;
  return [
    ...(eventFlags === undefined
      ? []
      : formatSection(
          'Keyspace events',
          [`notify-keyspace-events ${eventFlags}`],
          ...adviseOnEvents(eventFlags, plan),
        )),
    ...(eviction === undefined
      ? []
      : formatSection(
          'Eviction',
          [`maxmemory-policy ${eviction.policy}`],
          ...adviseOnEviction(eviction, plan),
        )),
  ];
}

function formatChannels({
  cluster: { sharedChannels = [], renamedChannels = new Map() } = {},
}: MigrationPlan): readonly string[] {
  return [
    ...formatSection(
      'Channels that have subscribers in the cluster too',
      formatFirst(sharedChannels, (name) => JSON.stringify(name)),
      "All databases share their channels, so each application would get the other's messages. Give this one a channel prefix of its own.",
    ),
    ...formatSection(
      'Subscriptions to a database that gets another number',
      formatFirst([...renamedChannels], (names) =>
        names.map((name) => JSON.stringify(name)).join(' becomes '),
      ),
      'Under the old name, the application would get the events of another database instead of its own.',
    ),
  ];
}

function formatData(plan: MigrationPlan): readonly string[] {
  const unlistedCount = plan.refusedCount - plan.refused.size;
  const { collisions = [] } = plan;
  return [
    ...formatSection(
      'Modules',
      plan.modules,
      'Their commands and keys do not move. A module that is not used does not matter.',
    ),
    ...formatSection('Keys that follow would refuse', [
      ...Array.from(plan.refused, ([keyId, reason]) => `${formatKeyId(keyId)}: ${reason}`),
      ...(unlistedCount > 0 ? [`and ${unlistedCount} more`] : []),
    ]),
    ...formatSection(
      'Keys that the cluster has too, with another value',
      formatFirst(collisions, formatKey),
      scopeAdvice,
    ),
    ...formatSection(
      'Keys that the scope leaves behind',
      plan.leftBehind.map(formatLeftKeys),
      'If the application uses any of them, add --db or --prefix.',
    ),
  ];
}

/** These sections are no findings: a queue moves with or without a group. */
function formatQueues(plan: MigrationPlan): readonly string[] {
  return [
    ...formatSection(
      'Prefixes that hold only BullMQ queues',
      plan.groups.map((group) => JSON.stringify(group)),
      ...adviseOnGroups(plan),
    ),
    ...formatSection(
      'BullMQ queues for which no key group is proposed',
      Array.from(plan.ungrouped, ([queue, reason]) => `${JSON.stringify(queue)}: ${reason}`),
    ),
  ];
}

function formatSection(
  title: string,
  rows: readonly string[],
  ...notes: readonly string[]
): readonly string[] {
  return rows.length === 0
    ? []
    : [`${title}:`, ...rows.map((row) => `  ${escapeControls(row)}`), ...notes, ''];
}

function formatFirst<Item>(items: readonly Item[], format: (item: Item) => string): readonly string[] {
  const rest = items.length > listedNamesMax ? [`and ${items.length - listedNamesMax} more`] : [];
  return [...items.slice(0, listedNamesMax).map((item) => format(item)), ...rest];
}

function formatLeftKeys({ database, prefix, count }: LeftKeys): string {
  const name = prefix === undefined ? 'other names in ' : prefix && `${JSON.stringify(prefix)} in `;
  return `${name}database ${database}: ${pluralize(count, 'key')}`;
}

function formatCalls({ command, calls }: UsedCommand): string {
  return `${command}: ${pluralize(calls, 'call')}`;
}
