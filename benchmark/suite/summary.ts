/**
 * The summary of a benchmark report: write and read throughput at 64 connections, CPU cost, latency under load, ratios to other servers,
 * and the rates of a queue and a web server. It appears at the top of the report, and as tables in docs/reference/performance.md.
 */

import { formatNumber } from './html/number-text.ts';
import { comparisons, computeRatio } from './html/ratios.ts';
import type { Point, Results, Run } from './results.ts';
import { computeSpread, type Spread } from './spread.ts';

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

/** The connection count that the summary reports. If it was not measured, the nearest measured count is used. */
const connectionsWanted = 64;

/** Builds the summary tables: each server's results, and this store's ratios to other servers. Omits tables that have no measurements. */
export function summarize(results: Results): readonly SummaryTable[] {
  const { concurrency, latency } = results.sections;
  if (concurrency === undefined) return [];
  const connections = nearest(concurrency.points, connectionsWanted);
  const steady = latency?.points.filter(({ operation }) => operation === 'common rate') ?? [];
  const at = (server: string, operation: string): Point | undefined =>
    find(concurrency.points, { server, operation, at: connections });
  const names = new Map(results.servers.map(({ id, name }) => [id, name]));
  const rows = results.servers
    .filter(({ id }) => at(id, 'PUT') !== undefined)
    .map(({ id, name }) => {
      const mixed = steady.find(({ server }) => server === id);
      return {
        server: id,
        name,
        cells: [
          figure(at(id, 'PUT'), (run) => run.operationsPerSecond),
          figure(at(id, 'GET'), (run) => run.operationsPerSecond),
          figure(at(id, 'PUT'), (run) => run.serverCpuMsPer1000),
          figure(at(id, 'GET'), (run) => run.serverCpuMsPer1000),
          figure(mixed, (run) => run.latencyMs.p50),
          figure(mixed, (run) => run.latencyMs.p99),
        ],
      };
    });
  const ratios = comparisons.flatMap(({ ours, theirs }) => {
    const cells = ['PUT', 'GET'].map((operation) => computeRatio(at(ours, operation), at(theirs, operation)));
    if (cells.every((cell) => cell === undefined)) return [];
    return [
      { server: undefined, name: `${names.get(ours) ?? ours} ÷ ${names.get(theirs) ?? theirs}`, cells },
    ];
  });
  const rate = `${formatNumber(steady[0]?.runs[0]?.offeredPerSecond ?? 0)} requests/s`;
  return [
    {
      columns: [
        'server',
        `PUT/s, ${connections} connections`,
        `GET/s, ${connections} connections`,
        'CPU ms per 1,000 PUTs',
        'CPU ms per 1,000 GETs',
        `p50 ms at ${rate}`,
        `p99 ms at ${rate}`,
      ],
      rows,
    },
    { columns: ['throughput ratio, within each round', 'PUT', 'GET'], rows: ratios },
    countersOf(results),
    summarizeLibrary(results, 'queues', ['BullMQ, one worker per node', 'jobs per second', 'CPU ms per job']),
    summarizeLibrary(results, 'web', [
      'web server, one connection',
      'requests per second',
      'CPU ms per request',
    ]),
  ].filter((table) => table.rows.length > 0);
}

/** Compares the throughput of SET over many keys with that of INCR, over many keys and on a single key. */
function countersOf({ servers, sections }: Results): SummaryTable {
  const points = sections.counters?.points ?? [];
  const keys = Math.max(0, ...points.map(({ at }) => at));
  const columns = [
    { operation: 'SET', at: keys },
    { operation: 'INCR', at: keys },
    { operation: 'INCR', at: 1 },
  ];
  const rows = servers.flatMap(({ id, name }) => {
    const found = columns.map((column) => find(points, { server: id, ...column }));
    if (found.every((point) => point === undefined)) return [];
    return [
      { server: id, name, cells: found.map((point) => figure(point, (run) => run.operationsPerSecond)) },
    ];
  });
  const titles = columns.map(
    ({ operation, at }) => `${operation}/s, ${at === 1 ? 'one key' : `${at.toLocaleString('en-US')} keys`}`,
  );
  return { columns: ['atomic updates', ...titles], rows };
}

/** The rate and the CPU time of a section with one point per server. */
function summarizeLibrary(
  { servers, sections }: Results,
  section: 'queues' | 'web',
  columns: readonly string[],
): SummaryTable {
  const points = sections[section]?.points ?? [];
  const rows = servers.flatMap(({ id, name }) => {
    const point = points.find(({ server }) => server === id);
    if (point === undefined) return [];
    const cells = [
      figure(point, (run) => run.operationsPerSecond),
      figure(point, (run) => run.serverCpuMsPer1000 && run.serverCpuMsPer1000 / 1000),
    ];
    return [{ server: id, name, cells }];
  });
  return { columns, rows };
}

/** Describes the measurement conditions: date, machine, commit, and the CPU load from other programs. */
export function describeConditions(results: Results): string {
  const { concurrency, latency, counters, queues, web } = results.sections;
  const sections = [concurrency, latency, counters, queues, web].filter((section) => section !== undefined);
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
  const tables = summarize(results).map(({ columns, rows }) => {
    const lines = rows.map(({ name, cells }) => `| ${[name, ...cells.map(cellText)].join(' | ')} |\n`);
    return `| ${columns.join(' | ')} |\n|${'---|'.repeat(columns.length)}\n${lines.join('')}`;
  });
  // One sentence per line, as in the rest of the documentation.
  return [`${describeConditions(results).replaceAll('. ', '.\n')}\n`, ...tables].join('\n');
}

function cellText(spread: Spread | undefined): string {
  if (spread === undefined) return '';
  if (spread.min === spread.max) return formatNumber(spread.median);
  return `${formatNumber(spread.median)} (${formatNumber(spread.min)} to ${formatNumber(spread.max)})`;
}

function figure(point: Point | undefined, of: (run: Run) => number | null): Spread | undefined {
  return computeSpread((point?.runs ?? []).map(of));
}

function find(
  points: readonly Point[],
  wanted: Pick<Point, 'server' | 'operation' | 'at'>,
): Point | undefined {
  return points.find(
    ({ server, operation, at }) =>
      server === wanted.server && operation === wanted.operation && at === wanted.at,
  );
}

function nearest(points: readonly Point[], wanted: number): number {
  const values = points.map(({ at }) => at);
  return values.toSorted((left, right) => Math.abs(left - wanted) - Math.abs(right - wanted))[0] ?? wanted;
}
