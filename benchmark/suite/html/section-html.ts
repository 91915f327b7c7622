/** Renders one section of the report: text, charts, ratios, and a table of all measurements. */

import type { Point, Section, SectionName } from '../results.ts';
import { computeSpread, type Spread } from '../../../test/support/figures/spread.ts';
import { chartHtml, type Series } from './chart.ts';
import { cellHtml, escapeHtml, formatNumber, formatCompact } from './number-text.ts';
import { comparisons, computeRatio } from './ratios.ts';
import { views, workloadLetters, type ChartView, type Column, type SectionView } from './views.ts';

export interface Legend {
  /** Server names by id. A server's position in the map determines its colour. */
  readonly names: ReadonlyMap<string, string>;
}

export function sectionHtml(name: SectionName, section: Section, legend: Legend): string {
  const view = views[name];
  const settings = Object.entries(section.settings).map(([key, value]) => `${key}: ${value}`);
  const about = `${section.measuredAt.slice(0, 16).replace('T', ' ')} UTC, commit ${section.commit}, profile ${section.profile}; ${settings.join('; ')}; ${disturbanceText(section)}`;
  return [
    `<section id="${name}"><h2>${escapeHtml(view.title)}</h2>`,
    `<p>${view.text}</p><p class="about">${escapeHtml(about)}</p>`,
    legendHtml(section, legend),
    `<div class="charts">${view.charts.map((chart) => chartOf(chart, view, section, legend)).join('')}</div>`,
    ratioTable(view, section, legend),
    `<details><summary>All values: median (least to greatest)</summary>${valueTable(name, view, section, legend)}</details>`,
    '</section>',
  ].join('\n');
}

/** Describes how much CPU other programs used. Such load affects absolute numbers most, and ratios and CPU time per operation least. */
function disturbanceText({ points }: Section): string {
  const spread = computeSpread(
    points.flatMap(({ runs }) => runs.map(({ neighbourCores }) => neighbourCores)),
  );
  if (spread === undefined) return 'nobody knows what else the machine did';
  return `other programs used ${formatNumber(spread.median)} cores meanwhile (median; at most ${formatNumber(spread.max)})`;
}

function legendHtml(section: Section, { names }: Legend): string {
  const measured = new Set(section.points.map(({ server }) => server));
  const items = Array.from(names, ([id, name], colour) =>
    measured.has(id) ? `<li class="c${colour}"><i></i>${escapeHtml(name)}</li>` : '',
  );
  return `<ul class="legend">${items.join('')}</ul>`;
}

function chartOf(chart: ChartView, view: SectionView, section: Section, { names }: Legend): string {
  const series = Array.from(names, ([id, name], colour): Series => {
    const points = section.points.filter((point) => point.server === id && chart.shows(point));
    const x = chart.x?.of ?? (({ at }: Point) => at);
    return {
      colour,
      name,
      points: points.flatMap((point) => {
        const spread = computeSpread(point.runs.map((run) => chart.y(run, point)));
        return spread === undefined ? [] : [{ x: x(point), y: spread }];
      }),
    };
  }).filter(({ points }) => points.length > 0);
  if (series.length === 0) return '';
  const isLetter = chart.x?.title === 'workload';
  return chartHtml({
    title: chart.title,
    xTitle: chart.x?.title ?? view.axis.title,
    xKind: chart.x === undefined || isLetter ? 'point' : 'log',
    xText: isLetter
      ? (value) => workloadLetters[value] ?? ''
      : chart.x === undefined
        ? view.axis.text
        : formatCompact,
    yKind: chart.yKind,
    mark: chart.mark,
    series,
  });
}

/** A table of mini-dynamo's throughput divided by each other server's, for every closed-loop data point. */
function ratioTable(view: SectionView, section: Section, { names }: Legend): string {
  const closed = section.points.filter(({ runs }) => runs[0]?.offeredPerSecond === undefined);
  const keyOf = ({ operation, at }: Point): string => `${operation} ${at}`;
  const rowsByKey = new Map(closed.map((point) => [keyOf(point), point]));
  const shown = comparisons.filter(
    ({ ours, theirs }) =>
      closed.some(({ server }) => server === ours) && closed.some(({ server }) => server === theirs),
  );
  if (shown.length === 0) return '';
  const heads = shown.map(
    ({ ours, theirs }) =>
      `<th>${escapeHtml(names.get(ours) ?? ours)} ÷ ${escapeHtml(names.get(theirs) ?? theirs)}</th>`,
  );
  const rows = Array.from(rowsByKey, ([key, point]) => {
    const cells = shown.map(({ ours, theirs }) => {
      const of = (server: string): Point | undefined =>
        closed.find((each) => each.server === server && keyOf(each) === key);
      // YCSB workload E (scans) is comparable only with Redis, because scans on the other servers do different work.
      const isComparable = point.operation !== 'E' || theirs.startsWith('redis');
      return `<td>${isComparable ? cellHtml(computeRatio(of(ours), of(theirs))) : 'not the same work'}</td>`;
    });
    return `<tr><th>${escapeHtml(rowTitle(view, point))}</th>${cells.join('')}</tr>`;
  });
  return `<h3>Operations a second, as ratios of runs of the same round</h3><div class="wide"><table><thead><tr><th></th>${heads.join('')}</tr></thead><tbody>${rows.join('')}</tbody></table></div>`;
}

function valueTable(name: SectionName, view: SectionView, section: Section, { names }: Legend): string {
  const columns = view.columns.filter((column) =>
    section.points.some((point) => point.runs.some((run) => column.figure(run, point) !== null)),
  );
  const heads = columns.map(({ title }) => `<th>${escapeHtml(title)}</th>`).join('');
  const slopes = name === 'keys' ? slopesOf(section) : undefined;
  const rows = section.points.map((point) => {
    const cells = columns.map((column) => `<td>${cellHtml(spreadOfColumn(column, point))}</td>`);
    if (slopes !== undefined) cells.push(`<td>${slopes.get(point) ?? ''}</td>`);
    const problems = problemsOf(point);
    const colour = [...names.keys()].indexOf(point.server);
    const server = `<td class="server c${colour}"><i></i>${escapeHtml(names.get(point.server) ?? point.server)}</td>`;
    return `<tr><th>${escapeHtml(rowTitle(view, point))}</th>${server}${cells.join('')}<td>${escapeHtml(problems)}</td></tr>`;
  });
  const slope = slopes === undefined ? '' : '<th>bytes of memory for one more key</th>';
  return `<div class="wide"><table><thead><tr><th></th><th>server</th>${heads}${slope}<th>problems</th></tr></thead><tbody>${rows.join('')}</tbody></table></div>`;
}

/** For each data point, the server's memory growth since its previous point, in bytes per additional key. */
function slopesOf(section: Section): ReadonlyMap<Point, string> {
  const slopes = new Map<Point, string>();
  const before = new Map<string, Point>();
  for (const point of section.points) {
    const bytes = point.footprint?.residentBytes;
    if (bytes === undefined || bytes === null) continue;
    const last = before.get(point.server);
    const lastBytes = last?.footprint?.residentBytes ?? null;
    if (last !== undefined && lastBytes !== null && point.at > last.at) {
      slopes.set(point, formatNumber((bytes - lastBytes) / (point.at - last.at)));
    }
    before.set(point.server, point);
  }
  return slopes;
}

function spreadOfColumn(column: Column, point: Point): Spread | undefined {
  return computeSpread(point.runs.map((run) => column.figure(run, point)));
}

function rowTitle(view: SectionView, { operation, at, runs }: Point): string {
  const offered = runs[0]?.offeredPerSecond !== undefined;
  if (view.axis.title !== 'share of capacity') return `${operation}, ${view.axis.text(at)}`;
  return offered ? `${operation}, open loop at ${Math.round(at * 100)} %` : operation;
}

function problemsOf({ runs }: Point): string {
  const sums = new Map<string, number>();
  for (const [name, count] of runs.flatMap((run) => Object.entries(run.problems))) {
    sums.set(name, (sums.get(name) ?? 0) + count);
  }
  return Array.from(sums, ([name, count]) => `${count} × ${name}`).join(', ');
}
