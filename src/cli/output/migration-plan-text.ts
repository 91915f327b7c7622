/** The report of `follow --plan`, as text and as JSON. */

import { escapeControls } from '../../frontends/http/monitoring/quote-text.ts';
import { formatCommandLine } from '../../program/command-line.ts';
import type { MigrationPlan } from '../../tools/redis-migration/plan/migration-plan.ts';
import { defaultGroups } from '../../tools/redis-migration/plan/queue-groups.ts';
import type { UsedCommand } from '../../tools/redis-migration/plan/used-commands.ts';
import { decodeKeyId, formatKeyId, toKeyJson } from '../../tools/redis-migration/store-keys.ts';

/** Whether everything was read, and would move. A module alone is no obstacle, since Redis 8 loads several by default. */
export function isPlanClear({ unsupported, flushes, refusedCount, unread }: MigrationPlan): boolean {
  return unsupported.length + flushes.length + refusedCount + unread.size === 0;
}

export function formatMigrationPlan(plan: MigrationPlan): string {
  const unlistedCount = plan.refusedCount - plan.refused.size;
  const groups = [...defaultGroups, ...plan.groups];
  const groupList = groups.every((name) => /^[^\s,;]+$/.test(name) && escapeControls(name) === name)
    ? groups.join(',')
    : escapeControls(JSON.stringify(groups));
  return [
    ...formatSection(
      'Unsupported commands',
      plan.unsupported.map(formatCalls),
      'The counts include calls by operators and monitoring. See docs/reference/redis-commands.md#differences-from-redis.',
    ),
    ...formatSection(
      'Flushes',
      plan.flushes.map(formatCalls),
      'If the application sends them, set "redisFlush": true in every nodes.json, and "flush": true for its user in every users.json.',
    ),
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
      'Prefixes that hold only BullMQ queues',
      plan.groups.map((group) => JSON.stringify(group)),
      'A queue is faster in a key group. But a group lives on N nodes however large the cluster is, cannot be a cache, and is left only by',
      '"restore --merge" into a new cluster. To add the groups to a cluster from init, run this before you copy:',
      `  ${formatCommandLine('settings', '--groups', groupList)}`,
    ),
    ...formatSection(
      'BullMQ queues for which no key group is proposed',
      Array.from(plan.ungrouped, ([queue, reason]) => `${JSON.stringify(queue)}: ${reason}`),
    ),
    ...formatSection(
      'Could not read',
      Array.from(plan.unread, ([subject, reason]) => `${subject}: ${reason}`),
    ),
    `${plan.scannedCount} keys checked.${isPlanClear(plan) ? ' Found nothing that would not move.' : ''}`,
  ].join('\n');
}

export function toMigrationPlanJson(plan: MigrationPlan): object {
  return {
    checked: plan.scannedCount,
    unsupported: plan.unsupported,
    flushes: plan.flushes,
    modules: plan.modules,
    refused_count: plan.refusedCount,
    refused: Array.from(plan.refused, ([keyId, reason]) => ({ ...toKeyJson(decodeKeyId(keyId)), reason })),
    groups: plan.groups,
    ungrouped: Array.from(plan.ungrouped, ([prefix, reason]) => ({ prefix, reason })),
    unread: Array.from(plan.unread, ([subject, reason]) => ({ subject, reason })),
  };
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

function formatCalls({ command, calls }: UsedCommand): string {
  return `${command}: ${calls} ${calls === 1 ? 'call' : 'calls'}`;
}
