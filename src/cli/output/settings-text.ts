/** Describes the settings that all nodes share, for `settings` and `members`. */

import { anyRegion } from '../../core/cluster/home-transfer.ts';
import { formatSize } from '../../core/text/format-size.ts';
import type { ClusterSettingsPage } from '../../api/response-schemas.ts';
import type { RouteReply } from '../../program/api-client/routes.ts';

type SiblingPrefix = ClusterSettingsPage['settings']['siblings'][number];

/** Describes the settings, and whether they were set cluster-wide or come from the nodes files. */
export function formatSettings(page: ClusterSettingsPage): string {
  const siblings = `${formatSiblings(page)}, ${hasClusterWideSiblings(page) ? clusterWideText : 'as set in the nodes files'}.`;
  return [siblings, ...formatGroups(page), ...page.homes.map(formatHome)].join('\n');
}

/** Describes the settings that were set cluster-wide; empty if all settings come from the nodes files. */
export function formatClusterWideSettings(page: ClusterSettingsPage): string {
  return hasClusterWideSiblings(page) ? `${formatSiblings(page)}, ${clusterWideText}.` : '';
}

/** Explains what happens to keys whose prefix was removed from the `siblings` setting; empty if no prefix was removed. */
export function formatRemovedPrefixes(before: ClusterSettingsPage, after: ClusterSettingsPage): string {
  const remaining = after.settings.siblings.map(prefixOf);
  const removed = before.settings.siblings
    .map(prefixOf)
    .filter((prefix) => !remaining.some((other) => prefix.startsWith(other)));
  if (removed.length === 0) return '';
  return (
    `Keys under ${removed.join(', ')} have one value again. Reads return the newest sibling, and the next write ` +
    'replaces all siblings. To merge existing siblings first, add the prefix back to --siblings.'
  );
}

/** Formats one line per cache; empty if there are no caches. */
export function formatCaches({ caches }: Pick<RouteReply<'GET /debug/persist'>, 'caches'>): string {
  return caches
    .map(({ prefix, bytes, used_bytes: usedBytes, gone_before_ms: cutoffMs, warning }) => {
      const subject = prefix === '' ? 'All keys' : `Keys under ${prefix}`;
      const usage = usedBytes === null ? '' : ` (now ${formatSize(usedBytes)})`;
      const eviction =
        cutoffMs === null ? '' : `; keys last used before ${new Date(cutoffMs).toISOString()} were evicted`;
      return `${subject} are limited to ${formatSize(bytes)} in total${usage}${eviction}.${warning === undefined ? '' : ` ${warning}`}`;
    })
    .join('\n');
}

const clusterWideText = 'according to the cluster-wide setting, which overrides the nodes files';

function hasClusterWideSiblings({ settings_agreed: clusterWide }: ClusterSettingsPage): boolean {
  return clusterWide.includes('siblings');
}

function formatSiblings({ settings: { siblings } }: ClusterSettingsPage): string {
  if (siblings.length === 0) return 'No keys keep siblings';
  const labels = siblings.map((prefix) =>
    typeof prefix === 'string' || prefix.redis === 'refuse'
      ? prefixOf(prefix)
      : `${prefix.prefix} (Redis: ${prefix.redis})`,
  );
  return `Keys under ${labels.join(', ')} keep siblings`;
}

function formatGroups({ settings: { groups }, groups_taking_in: migrating }: ClusterSettingsPage): string[] {
  if (groups.length === 0) return [];
  const labels = groups
    .filter((name) => name !== '')
    .map((name) => (name === '{}' ? 'keys that share a {tag}' : `keys under ${name}`));
  const all = [...labels, ...(groups.includes('') ? ['all other keys'] : [])];
  return [
    `Key groups, each stored as one record: ${all.join('; ')}.`,
    ...(migrating.length === 0 ? [] : ['Existing keys are migrating into their groups.']),
  ];
}

function formatHome({ prefix, home, is_open: isMoveDone }: ClusterSettingsPage['homes'][number]): string {
  const subject = prefix === '' ? 'All other keys' : `Keys under ${prefix}`;
  if (home === anyRegion)
    return `${subject} ${isMoveDone ? 'are active-active: every region accepts their writes' : 'are becoming active-active'}.`;
  return `${subject} ${isMoveDone ? 'have the home region' : 'are moving to the home region'} ${home}.`;
}

function prefixOf(prefix: SiblingPrefix): string {
  return typeof prefix === 'string' ? prefix : prefix.prefix;
}
