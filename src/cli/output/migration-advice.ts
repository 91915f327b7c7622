/**
 * The steps that `follow --plan` prints, to close the gaps between a Redis server and a cluster from `init`. For a cluster that exists, a
 * command repeats the current setting and adds to it. If that setting could not be read, no command is printed.
 *
 * No step makes `app` an admin, or replaces a user, which would revoke its token. No step chooses a cache prefix, because only the user
 * knows which keys may be evicted.
 */

import { formatSize } from '../../core/text/format-size.ts';
import { databasePrefixes } from '../../core/keys/database-prefixes.ts';
import { escapeControls } from '../../core/text/quote-text.ts';
import { validateGroupNames } from '../../core/groups/group-names.ts';
import { formatCommandLine, shellQuote } from '../../program/command-line.ts';
import type { MigrationPlan } from '../../tools/redis-migration/plan/migration-plan.ts';
import { defaultGroups } from '../../tools/redis-migration/plan/queue-groups.ts';
import type { Eviction } from '../../tools/redis-migration/plan/source-settings.ts';

const adminRedisCli = `REDISCLI_AUTH="$(grep '^MINI_DYNAMO_USER=' admin.env | cut -d: -f2)" redis-cli --tls --cacert ca.crt -h <host> -p 9001 --user admin`;

const unreadAdvice =
  "To get a command that keeps the cluster's current setting, run the plan as the admin while the cluster is up.";
const ownDatabaseAdvice = 'give the application a database of its own, for example with --db 0:3';
const newClusterCaution =
  'If the cluster serves other applications, run the plan in its folder instead: this command would replace their setting.';

/** One command for both permissions, since `init` runs only once. */
export function adviseOnPermissions(plan: MigrationPlan): readonly string[] {
  const permissions = [
    ...(plan.flushes.length > 0 ? ['flush'] : []),
    ...(plan.needsMonitor.length > 0 ? ['monitor'] : []),
  ];
  const condition = 'If the application sends them, and not only operators or monitoring,';
  if (plan.cluster !== undefined)
    return [`${condition} give it a user of its own:`, ...adviseOnUser(plan, permissions)];
  return [
    `${condition} create the cluster with:`,
    `  ${formatCommandLine('init')} <folder> <machines> ${permissions.map((name) => `--app-${name}`).join(' ')}`,
    'If the cluster exists, run the plan in its folder. It then names the steps, such as a user of its own and "redisFlush": true.',
  ];
}

function adviseOnUser(
  { databases, scope }: MigrationPlan,
  permissions: readonly string[],
): readonly string[] {
  const mayFlush = permissions.includes('flush');
  if (mayFlush && scope.prefixes.length > 0)
    return [`FLUSHDB would delete keys outside --prefix, so first ${ownDatabaseAdvice}.`];
  const prefixes =
    scope.parts.some(({ prefix }) => prefix.length === 0) || scope.isWhole
      ? ['']
      : scope.prefixes.map(String);
  const options = [
    ...databases.flatMap((database) => ['--db', String(database)]),
    ...prefixes.flatMap((prefix) => ['--write', prefix]),
    ...['--channels', '', ...permissions.map((name) => `--${name}`), '--token'],
  ];
  return [
    `  ${formatCommandLine('user', 'add', '<name>', ...options)}`,
    'Then copy the users file to every machine: docs/operations/security.md#a-user-for-each-application.',
    ...(mayFlush
      ? [
          'Set "redisFlush": true in every nodes.json, and restart the nodes one at a time. That user may run FLUSHDB, but not FLUSHALL.',
        ]
      : []),
  ];
}

/** Part of every plan, because the server may not have seen a rare flush since its start. */
export function adviseOnFlushes({ cluster, databases, scope }: MigrationPlan): readonly string[] {
  const user = `give it a user from "user add" with ${databases.map((database) => `--db ${database}`).join(' ')} --flush`;
  const permission =
    cluster === undefined ? `pass --app-flush to init, or ${user}` : `${user}, and set "redisFlush"`;
  return [
    'FLUSHDB and FLUSHALL are refused by default, and the plan cannot see a rare flush. ' +
      `If the application ever clears its cache, ${scope.prefixes.length > 0 ? ownDatabaseAdvice : permission}.`,
    'A flush takes about as long as writing its keys, so WordPress and Rails need more than their timeout of 1 s.',
  ];
}

export function adviseOnAdminCommands({ needsAdmin }: MigrationPlan): readonly string[] {
  const uses = (pattern: RegExp): boolean => needsAdmin.some(({ command }) => pattern.test(command));
  return [
    'If the application sends them, remove those calls, and leave them to the admin.',
    ...(uses(/^FUNCTION (?:LOAD|RESTORE)$/)
      ? [
          'follow copies the function libraries, and app may call them. Load each new version once, in the folder from init:',
          `  ${adminRedisCli} -x FUNCTION LOAD REPLACE < library.lua`,
        ]
      : []),
  ];
}

export function adviseOnEvents(flags: string, plan: MigrationPlan): readonly string[] {
  // `CONFIG SET` refuses the classes that are newer than Redis 7.4. It accepts `n` and `m`, but no node raises their events.
  const unsupportedPattern = /[^Ag$lshzxetdKE]/g;
  const unsupported = flags.match(unsupportedPattern)?.filter((flag) => /\w/.test(flag));
  const renumbered = [...(plan.scope.databases ?? [])].filter(([before, after]) => before !== after);
  return [
    ...adviseOnEventFlags(flags.replaceAll(unsupportedPattern, ''), plan),
    ...(unsupported === undefined
      ? []
      : [`These event classes are not supported: ${unsupported.join(', ')}.`]),
    ...renumbered.map(
      ([before, after]) =>
        `The events of database ${before} move to __keyspace@${after}__ and __keyevent@${after}__. Change the application's channels and patterns.`,
    ),
  ];
}

function adviseOnEventFlags(flags: string, { cluster }: MigrationPlan): readonly string[] {
  const formatCommand = (value: string): string =>
    `  ${adminRedisCli} CONFIG SET notify-keyspace-events ${shellQuote(value)}`;
  const instruction = 'Run this once, in the folder from init, with the host of any node:';
  if (cluster === undefined)
    return [
      `A new cluster sends no events, and follow does not copy the setting. ${instruction}`,
      formatCommand(flags),
      newClusterCaution,
    ];
  const current = cluster.eventFlags;
  if (current === undefined) return [unreadAdvice];
  const enabled = current.replace('A', () => 'Ag$lshzxetd');
  const missing = flags.replaceAll(/./g, (flag) => (enabled.includes(flag) ? '' : flag));
  if (missing === '') return ['The cluster sends these events already.'];
  return [
    `All databases share this setting, so the command keeps the cluster's flags. ${instruction}`,
    formatCommand(current + missing),
  ];
}

export function adviseOnEviction(
  { policy, bytes }: Eviction,
  { cluster, scope, databases }: MigrationPlan,
): readonly string[] {
  const caches = cluster === undefined ? [] : cluster.caches;
  if (caches === undefined) return [unreadAdvice];
  const size = bytes === undefined ? '<size>' : formatSize(bytes).replace(/ (?:bytes?)?/, '');
  const [database = 0] = databases.length === 1 ? databases : [];
  const limits = [
    ...caches.map((cache) => [cache.prefix, String(cache.bytes)] as const),
    [`${databasePrefixes[database] ?? ''}<prefix>`, size] as const,
  ];
  const list = limits.every(([prefix]) => isListable(prefix))
    ? limits.map((limit) => limit.join('=')).join(',')
    : escapeControls(JSON.stringify(Object.fromEntries(limits)));
  return [
    'The cluster evicts only the keys of its caches. Fill in the prefix of your cache, and run this as the admin, in the folder from init:',
    `  ${formatCommandLine('settings', '--caches', list)}`,
    'Any key with that prefix may be evicted, with or without a TTL. In databases 1 to 15, start with the database, as in @db2/cache:.',
    'If the application has several caches, list each of them, and divide the size among them.',
    ...(cluster === undefined ? [newClusterCaution] : []),
    ...(policy.startsWith('allkeys-') && cluster === undefined && scope.isWhole
      ? ['The empty prefix covers all keys, as this policy does, but it also evicts sessions and queues.']
      : []),
  ];
}

export function adviseOnGroups({ cluster, groups: proposed }: MigrationPlan): readonly string[] {
  const current = cluster === undefined ? defaultGroups : cluster.groups;
  if (current === undefined) return [unreadAdvice];
  const groups = [...current];
  for (const group of proposed) if (validateGroupNames([...groups, group]) === undefined) groups.push(group);
  if (groups.length === current.length)
    return ["The cluster's key groups cover these prefixes already, or leave no room for them."];
  const list = groups.every(isListable) ? groups.join(',') : escapeControls(JSON.stringify(groups));
  return [
    'A queue is faster in a key group. But a group lives on N nodes however large the cluster is, cannot be a cache, and is left only by',
    '"restore --merge" into a new cluster. It covers its prefix in all databases. To add the groups, run this before you copy:',
    `  ${formatCommandLine('settings', '--groups', list)}`,
  ];
}

/** Whether a list option reads this prefix back unchanged (prefix-list.ts). Any other needs JSON. */
function isListable(prefix: string): boolean {
  return /^[^\s,;=*"[]+$/.test(prefix) && escapeControls(prefix) === prefix;
}
