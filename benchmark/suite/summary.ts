/**
 * The summary of a benchmark's published sections: throughput, CPU cost, latency under load, and ratios to other servers. It appears at the
 * top of the report, and is the only source of these figures in the README and the manual.
 */

import { formatNumber } from './html/number-text.ts';
import { comparisons, computeRatio } from './html/ratios.ts';
import { publishedSections, type Point, type Results, type Run } from './results.ts';
import { computeSpread, type Spread } from '../../test/support/figures/spread.ts';

export interface SummaryTable {
  /** The column titles. The first column holds the row names. */
  readonly columns: readonly string[];
  readonly rows: readonly {
    /** The server's id; undefined for a row that compares servers. */
    readonly server: string | undefined;
    readonly name: string;
    readonly cells: readonly (Spread | undefined)[];
  }[];
}

type Metric = (run: Run) => number | null;
type Column = readonly [title: string, operation: string, metric: Metric];

export const perSecond: Metric = (run) => run.operationsPerSecond;
export const cpuMsPer1000: Metric = (run) => run.serverCpuMsPer1000;
const cpuMs: Metric = (run) => run.serverCpuMsPer1000 && run.serverCpuMsPer1000 / 1_000;
const p99: Metric = (run) => run.latencyMs.p99;

/** Builds the summary tables: each server's results, and this store's ratios to other servers. Omits tables that have no measurements. */
export function summarize(results: Results): readonly SummaryTable[] {
  const anyPoint = (operation: string): Point | undefined =>
    listPoints(results).find((point) => point.operation === operation);
  const connections = `${anyPoint('PUT')?.at} connections`;
  const rate = `${formatNumber(anyPoint('common rate')?.runs[0]?.offeredPerSecond ?? 0)} requests/s`;
  const { at: valueBytes = 0, runs = [] } = anyPoint('sustained SET') ?? {};
  const seconds = runs.reduce((sum, { durationMs }) => sum + durationMs / 1_000, 0);
  return [
    tabulate(results, 'server', [
      [`PUT/s, ${connections}`, 'PUT', perSecond],
      [`GET/s, ${connections}`, 'GET', perSecond],
      ['CPU ms per 1,000 PUTs', 'PUT', cpuMsPer1000],
      ['CPU ms per 1,000 GETs', 'GET', cpuMsPer1000],
      [`p50 ms at ${rate}`, 'common rate', (run) => run.latencyMs.p50],
      [`p99 ms at ${rate}`, 'common rate', p99],
    ]),
    tabulateRatios(results),
    tabulate(results, 'atomic updates', [
      ['INCR/s', 'INCR', perSecond],
      ['INCR/s, one key', 'INCR of one key', perSecond],
    ]),
    tabulate(results, 'BullMQ, one worker per node', [
      ['jobs per second', 'job', perSecond],
      ['CPU ms per job', 'job', cpuMs],
    ]),
    tabulate(results, 'web server, one connection', [
      ['requests per second', 'web request', perSecond],
      ['CPU ms per request', 'web request', cpuMs],
    ]),
    tabulate(results, `${formatNumber(seconds)} s of writes, spanning compactions`, [
      [`SET/s, ${formatNumber(valueBytes)}-byte values`, 'sustained SET', perSecond],
      ['p99 ms', 'sustained SET', p99],
      ['slowest write of each run, ms', 'sustained SET', (run) => run.latencyMs.max],
    ]),
  ].filter((table) => table.rows.length > 0);
}

/** The spread of a metric over the runs of a published data point; undefined if that point was not measured. */
export function findFigure(
  results: Results,
  wanted: Pick<Point, 'server' | 'operation'>,
  metric: Metric,
): Spread | undefined {
  return computeSpread(findPoint(results, wanted)?.runs.map(metric) ?? []);
}

/** A table with a row for each server that has one of the figures. */
function tabulate(results: Results, title: string, columns: readonly Column[]): SummaryTable {
  const rows = results.servers.map(({ id: server, name }) => {
    const cells = columns.map(([, operation, metric]) => findFigure(results, { server, operation }, metric));
    return { server, name, cells };
  });
  return { columns: [title, ...columns.map(([heading]) => heading)], rows: rows.filter(isMeasured) };
}

function tabulateRatios(results: Results): SummaryTable {
  const names = new Map(results.servers.map(({ id, name }) => [id, name]));
  const operations = ['PUT', 'GET'];
  const rows = comparisons.map((pair) => ({
    server: undefined,
    name: `${names.get(pair.ours)} ÷ ${names.get(pair.theirs)}`,
    cells: operations.map((operation) => findRatio(results, pair, operation)),
  }));
  return { columns: ['throughput ratio, within each round', ...operations], rows: rows.filter(isMeasured) };
}

/** Describes the measurement conditions: date, machine, commit, and the CPU load from other programs. */
export function describeConditions(results: Results): string {
  const sections = publishedSections.flatMap((name) => results.sections[name] ?? []);
  const [first] = sections;
  if (first === undefined) return '';
  const { machine } = results;
  const days = [...new Set(sections.map(({ measuredAt }) => measuredAt.slice(0, 10)))].join(', ');
  const commits = [...new Set(sections.map(({ commit }) => commit))].join(', ');
  const others = disturbanceOf(sections.flatMap(({ points }) => points));
  return `Measured on ${days} on ${machine.cores} cores of ${machine.cpu}, commit ${commits}. ${others}`;
}

/** If other programs use at least this many cores, absolute numbers do not reflect the servers alone. */
const disturbedCores = 0.25;

function disturbanceOf(points: readonly Point[]): string {
  const spread = computeSpread(
    points.flatMap(({ runs }) => runs.map(({ neighbourCores }) => neighbourCores)),
  );
  if (spread === undefined) return 'The background CPU load is unknown.';
  const used = `Background CPU load from other programs had a median of ${formatNumber(spread.median)} cores and a maximum of ${formatNumber(spread.max)}`;
  if (spread.median < disturbedCores) return `${used}.`;
  return (
    `${used}: throughput is therefore lower than on a dedicated machine, and an operation costs more CPU. ` +
    'Multi-process servers are affected more than single-process servers.'
  );
}

/** Renders the measurement conditions and the tables as Markdown. Each cell shows the median, minimum and maximum. */
export function summaryMarkdown(results: Results): string {
  const tables = summarize(results).map(tableMarkdown);
  // One sentence per line, as in the rest of the documentation.
  return [`${describeConditions(results).replaceAll('. ', '.\n')}\n`, ...tables].join('\n');
}

/** Renders the comparison with Kvrocks as a Markdown table. */
export function kvrocksMarkdown(results: Results): string {
  const pair = { ours: 'store-redis', theirs: 'kvrocks' };
  const names = {
    PUT: '`SET`',
    GET: '`GET`',
    INCR: '`INCR`',
    ZADD: '`ZADD`',
    'three-key script': 'three-key script',
  };
  const rows = Object.entries(names).map(([operation, name]) => {
    const rates = [pair.ours, pair.theirs].map((server) =>
      findFigure(results, { server, operation }, perSecond),
    );
    return { server: undefined, name, cells: [...rates, findRatio(results, pair, operation)] };
  });
  const columns = ['operation', 'mini-dynamo, per second', 'Kvrocks, per second', 'mini-dynamo ÷ Kvrocks'];
  return tableMarkdown({ columns, rows });
}

function tableMarkdown({ columns, rows }: SummaryTable): string {
  const lines = rows.map(({ name, cells }) => `| ${[name, ...cells.map(cellText)].join(' | ')} |\n`);
  return `| ${columns.join(' | ')} |\n|${'---|'.repeat(columns.length)}\n${lines.join('')}`;
}

function cellText(spread: Spread | undefined): string {
  if (spread === undefined) return '';
  if (spread.min === spread.max) return formatNumber(spread.median);
  return `${formatNumber(spread.median)} (${formatNumber(spread.min)} to ${formatNumber(spread.max)})`;
}

function isMeasured({ cells }: SummaryTable['rows'][number]): boolean {
  return cells.some((cell) => cell !== undefined);
}

function findRatio(
  results: Results,
  { ours, theirs }: (typeof comparisons)[number],
  operation: string,
): Spread | undefined {
  return computeRatio(
    findPoint(results, { server: ours, operation }),
    findPoint(results, { server: theirs, operation }),
  );
}

function findPoint(results: Results, wanted: Pick<Point, 'server' | 'operation'>): Point | undefined {
  return listPoints(results).find(
    ({ server, operation }) => server === wanted.server && operation === wanted.operation,
  );
}

function listPoints({ sections }: Results): readonly Point[] {
  return publishedSections.flatMap((name) => sections[name]?.points ?? []);
}
