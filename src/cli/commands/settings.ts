/** `mini-dynamo settings`: shows the cluster-wide settings, and changes them online. */

import { sizeWarnings } from '../../api/caches-schema.ts';
import type { ClusterSettingsPage } from '../../api/response-schemas.ts';
import type { RouteReply } from '../../program/api-client/routes.ts';
import { parseJson } from '../../program/json/json-file.ts';
import { formatCaches, formatRemovedPrefixes, formatSettings } from '../output/settings-text.ts';
import { UsageFailure } from '../../program/command-failure.ts';
import { withExamples } from '../options/command-options.ts';
import { createAdminClient, inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import { jsonOption, printJson, printText, type JsonOptions } from '../options/json-option.ts';
import { parseList, parsePrefix, splitList } from '../options/prefix-list.ts';
import { printDiagnostic } from '../../program/terminal.ts';

interface SettingsOptions extends InspectOptions, JsonOptions {
  readonly siblings?: readonly unknown[];
  readonly groups?: readonly unknown[];
  readonly caches?: Readonly<Record<string, unknown>>;
  readonly home?: Readonly<Record<string, unknown>>;
  readonly acceptLoss?: boolean;
}

export const settingsCommand = withExamples(
  inspectCommand('settings')
    .description('show the cluster-wide settings, or change them online')
    .option(
      '--siblings <list>',
      "key prefixes that keep siblings, comma-separated or as JSON; replaces the current list; '' for none",
      parseList,
    )
    .option(
      '--groups <list>',
      'key groups, each stored as one record. List key prefixes, or {} to group keys by their {tag}. A group cannot be removed',
      parseList,
    )
    .option(
      '--caches <list>',
      "size limits as prefix=size; above a limit, the least recently used keys are evicted (deleted); '' for none",
      parseCacheSizes,
    )
    .option(
      '--home <list>',
      'home regions as prefix=region; "any" makes the keys active-active, so that every region accepts their writes',
      parseHomes,
    )
    .option(
      '--accept-loss',
      'with --home: force a failover from an unreachable region. Its unreplicated writes may be lost',
    )
    .addOption(jsonOption())
    .action(settings),
  [
    ['settings', ''],
    ['settings --siblings cart/,notes/', 'keep siblings for these prefixes only'],
    ["settings --groups '{},bull:'", 'for Redis applications that update several keys atomically'],
    ['settings --caches cache:=2GB,page:=500MB', 'replace all size limits with these two'],
    ['settings --caches =20GB', 'one limit for all keys'],
    ['settings --home session:=any', 'active-active keys; cannot be undone'],
    ['settings --home order-us:=us', '"us" is the home region of these keys'],
  ],
);

async function settings({
  siblings,
  groups,
  caches,
  home: homes,
  acceptLoss,
  ...options
}: SettingsOptions): Promise<void> {
  const admin = await createAdminClient(options);
  const before = await admin.request('GET /cluster');
  const changes = { siblings, groups, homes };
  const hasNonCacheChanges = Object.values(changes).some((value) => value !== undefined);
  let after: ClusterSettingsPage = before;
  let cachesPage: Pick<RouteReply<'GET /debug/persist'>, 'caches'> | undefined;
  if (caches !== undefined) {
    cachesPage = await admin.request('POST /cluster/settings', { caches });
    printText(options, formatCaches(cachesPage));
    for (const warning of [...cachePrefixWarnings(Object.keys(caches)), ...sizeWarnings(caches)])
      printDiagnostic(warning);
  }
  if (hasNonCacheChanges) {
    after = await admin.request('POST /cluster/settings', { ...changes, accept_loss: acceptLoss });
    printText(options, formatSettings(after));
    const removalWarning = formatRemovedPrefixes(before, after);
    if (removalWarning !== '') printDiagnostic(removalWarning);
  }
  if (hasNonCacheChanges && options.json !== true) return;
  if (cachesPage === undefined) {
    cachesPage = await admin.request('GET /debug/persist');
    printText(
      options,
      [formatSettings(after), formatCaches(cachesPage)].filter((text) => text !== '').join('\n'),
    );
  }
  const { settings_agreed, groups_taking_in } = after;
  printJson(options, {
    ...after.settings,
    caches: cachesPage.caches,
    homes: after.homes,
    settings_agreed,
    groups_taking_in,
  });
}

/**
 * Warns about cache prefixes that contain a wildcard, a quote, a placeholder, or `=` and a size. Prefixes are matched literally, so
 * such a prefix would probably match no keys, and its limit would have no effect.
 */
export function cachePrefixWarnings(prefixes: readonly string[]): readonly string[] {
  return prefixes.flatMap((prefix) => {
    const [suspicious] = /[*"']|<prefix>|=\s*\d/.exec(prefix) ?? [];
    if (suspicious === undefined) return [];
    return `The cache prefix ${prefix} matches only keys with a literal ${suspicious} in them. Give plain prefixes, as in cache:=2GB,page:=500MB.`;
  });
}

/** Parses `--caches`: `cache:=2GB,page:=500MB`, or a JSON object as in a nodes file. */
function parseCacheSizes(text: string): Readonly<Record<string, unknown>> {
  return parsePairs(
    text,
    (entry) =>
      `"${entry}" has no size. Use prefix=size, as in cache:=2GB, or JSON as in nodes.json: '{"cache:":"2 GB"}'.`,
  );
}

/** Parses `--home`, such as `session:=any,order-us:=us`. */
function parseHomes(text: string): Readonly<Record<string, unknown>> {
  return parsePairs(
    text,
    (entry) => `${entry} has no home region: write prefix=region, as in order-us:=us or session:=any.`,
  );
}

function parsePairs(text: string, formatError: (entry: string) => string): Readonly<Record<string, unknown>> {
  const trimmed = text.trim();
  // A prefix may start with a brace too, as in `{user}:=1GB`.
  if (/^\{\s*(?:"|\}$)/.test(trimmed))
    return parseJson(trimmed, 'The value') as Readonly<Record<string, unknown>>;
  return Object.fromEntries(
    // Pairs may also be separated by whitespace alone.
    splitList(trimmed.replaceAll(/\s+(?=[^\s=,;]+=)/g, ',')).map((entry) => {
      const separatorIndex = entry.lastIndexOf('=');
      if (separatorIndex >= 0)
        return [parsePrefix(entry.slice(0, separatorIndex)), entry.slice(separatorIndex + 1).trim()];
      throw new UsageFailure(formatError(entry));
    }),
  );
}
