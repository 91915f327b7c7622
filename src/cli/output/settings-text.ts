/** Describes the settings that all nodes share, for `settings` and `members`. */

import { anyRegion } from '../../core/ring/home-transfer.ts';
import { formatRoundedSize } from '../../core/text/format-size.ts';
import type { ClusterSettingsPage } from '../../frontends/http/openapi/response-schemas.ts';
import type { AnswerTo } from '../../program/api-client/routes.ts';

type Prefix = ClusterSettingsPage['settings']['siblings'][number];

/** Describes the settings, and whether they were set cluster-wide or come from the nodes files. */
export function settingsText(page: ClusterSettingsPage): string {
  const siblings = `${siblingsText(page)}, ${isAgreed(page) ? agreedText : 'as set in the nodes files'}.`;
  return [siblings, ...groupsText(page), ...page.homes.map(homeText)].join('\n');
}

/** Describes the settings that were set cluster-wide; empty if all settings come from the nodes files. */
export function agreedSettingsText(page: ClusterSettingsPage): string {
  return isAgreed(page) ? `${siblingsText(page)}, ${agreedText}.` : '';
}

/** Explains what happens to keys whose prefix was removed from the `siblings` setting; empty if no prefix was removed. */
export function endedText(before: ClusterSettingsPage, now: ClusterSettingsPage): string {
  const kept = now.settings.siblings.map(prefixOf);
  const ended = before.settings.siblings
    .map(prefixOf)
    .filter((prefix) => !kept.some((other) => prefix.startsWith(other)));
  if (ended.length === 0) return '';
  return (
    `Keys under ${ended.join(', ')} have one value again. Reads return the newest sibling, and the next write ` +
    'replaces all siblings. To merge existing siblings first, add the prefix back to --siblings.'
  );
}

/** Formats one line per cache (a key prefix with a size limit); empty if there are no caches. */
export function cachesText({ caches }: Pick<AnswerTo<'GET /debug/persist'>, 'caches'>): string {
  return caches
    .map(({ prefix, bytes, used_bytes: used, gone_before_ms: goneMs }) => {
      const keys = prefix === '' ? 'All keys' : `Keys under ${prefix}`;
      const now = used === null ? '' : ` (now ${formatRoundedSize(used)})`;
      const gone =
        goneMs === null ? '' : `; keys last used before ${new Date(goneMs).toISOString()} were evicted`;
      return `${keys} are limited to ${formatRoundedSize(bytes)} in total${now}${gone}.`;
    })
    .join('\n');
}

const agreedText = 'according to the cluster-wide setting, which overrides the nodes files';

function isAgreed({ settings_agreed: agreed }: ClusterSettingsPage): boolean {
  return agreed.includes('siblings');
}

function siblingsText({ settings: { siblings } }: ClusterSettingsPage): string {
  if (siblings.length === 0) return 'No keys keep siblings';
  const shown = siblings.map((prefix) =>
    typeof prefix === 'string' || prefix.redis === 'refuse'
      ? prefixOf(prefix)
      : `${prefix.prefix} (Redis: ${prefix.redis})`,
  );
  return `Keys under ${shown.join(', ')} keep siblings`;
}

function groupsText({ settings: { groups }, groups_taking_in: open }: ClusterSettingsPage): string[] {
  if (groups.length === 0) return [];
  const shown = groups
    .filter((name) => name !== '')
    .map((name) => (name === '{}' ? 'keys that share a {tag}' : `keys under ${name}`));
  const all = [...shown, ...(groups.includes('') ? ['all other keys'] : [])];
  return [
    `Key groups, each stored as one record: ${all.join('; ')}.`,
    ...(open.length === 0 ? [] : ['Existing keys are migrating into their groups.']),
  ];
}

function homeText({ prefix, home, is_open: isOpen }: ClusterSettingsPage['homes'][number]): string {
  const keys = prefix === '' ? 'All other keys' : `Keys under ${prefix}`;
  if (home === anyRegion)
    return `${keys} ${isOpen ? 'are active-active: every region accepts their writes' : 'are becoming active-active'}.`;
  return `${keys} ${isOpen ? 'have the home region' : 'are moving to the home region'} ${home}.`;
}

function prefixOf(prefix: Prefix): string {
  return typeof prefix === 'string' ? prefix : prefix.prefix;
}
