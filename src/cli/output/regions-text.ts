/** Formats the output of the `regions` command. */

import { formatRoughDuration, formatDuration } from '../../core/text/format-duration.ts';
import { formatTable } from '../../program/terminal.ts';
import type { AnswerTo } from '../../program/api-client/routes.ts';

export type RegionsPage = AnswerTo<'GET /cluster/regions'>;

/** Formats a table with one row per region. `pages` holds one reply from each node of the local region. */
export function regionsTable(pages: readonly RegionsPage[]): string {
  const [page] = pages;
  const { here = null, home = null, others = [] } = page ?? {};
  if (here === null) return 'This cluster is the only region.';
  const state = here === home ? 'this region, accepts the writes' : `this region, follows ${home}`;
  const rows = others.map((other) => {
    const told = pages.flatMap((each) => each.others.filter(({ name }) => name === other.name));
    const up = new Set(told.flatMap((each) => each.up));
    return [other.name, `${up.size} of ${other.nodes.length}`, stateOf(told, here, home)];
  });
  return formatTable([['REGION', 'NODES UP', 'STATE'], [here, '', state], ...rows]);
}

function stateOf(told: RegionsPage['others'], here: string, home: string | null): string {
  const problem = told.every((each) => each.problem !== '') ? told[0]?.problem : undefined;
  const [isHome, silentMs] = [
    told[0]?.name === home,
    Math.min(...told.map((each) => each.silent_ms ?? Infinity)),
  ];
  const role = isHome ? 'accepts the writes' : `follows ${home}`;
  if (told.every(({ up }) => up.length === 0)) {
    const since = silentMs === Infinity ? 'not reached yet' : `unreachable for ${formatDuration(silentMs)}`;
    return `${since} (${role}); tombstones are kept until it reconnects`;
  }
  if (problem !== undefined) return `${role}; replication is blocked: ${problem}`;
  const ages = told.flatMap((each) => (isHome ? each.behind_ms : each.lag_ms) ?? []);
  const isFilled = ages.length > 0 && !ages.includes(-1) && told.every((each) => each.has_all);
  const behind = isFilled
    ? `at most ${formatDuration(Math.max(...ages) + 999)} behind`
    : 'in its initial sync';
  const partitions = Math.max(
    ...told.map((each) => (isHome ? each.behind_partitions : each.lag_partitions) ?? 0),
  );
  const where = partitions === 0 ? '' : ` in ${partitions} partitions`;
  return `${role}${isHome ? `; ${here} is` : ','} ${behind}${where}${clocksOf(told)}`;
}

function clocksOf(told: RegionsPage['others']): string {
  const [{ clock_ahead_ms: aheadMs } = { clock_ahead_ms: 0 }] = told;
  if (aheadMs === 0) return '';
  return `; its clocks are ${formatRoughDuration(Math.abs(aheadMs))} ${aheadMs > 0 ? 'ahead of' : 'behind'} the clocks here`;
}
