/** Defines how the report presents each section: its charts, table columns and explanatory text. */

import type { Point, Run, SectionName } from '../results.ts';
import { workloadTitles, type WorkloadName } from '../mix.ts';
import { formatBytes, formatNumber, formatCompact } from './number-text.ts';

/** Extracts one metric from a run; null if it is unknown. */
export type MetricSelector = (run: Run, point: Point) => number | null;

export interface ChartView {
  readonly title: string;
  readonly shows: (point: Point) => boolean;
  readonly y: MetricSelector;
  readonly yKind: 'linear' | 'log';
  readonly mark: 'line' | 'dot' | 'bar';
  /** Overrides the section's x axis. */
  readonly x?: { readonly title: string; readonly of: (point: Point) => number };
}

export interface Column {
  readonly title: string;
  readonly figure: MetricSelector;
}

export interface SectionView {
  readonly title: string;
  /** A few sentences of HTML that explain how to read the section. */
  readonly text: string;
  readonly axis: { readonly title: string; readonly text: (value: number) => string };
  readonly charts: readonly ChartView[];
  readonly columns: readonly Column[];
}

const perSecond: MetricSelector = (run) => run.operationsPerSecond;
const p50: MetricSelector = (run) => run.latencyMs.p50;
const p99: MetricSelector = (run) => run.latencyMs.p99;
const mebibytes: MetricSelector = (run, point) => (run.operationsPerSecond * point.at) / 1024 ** 2;
const serverCpu: MetricSelector = (run) => run.serverCpuMsPer1000;
const isClosed = (point: Point): boolean => point.runs[0]?.offeredPerSecond === undefined;
const isOpen = (point: Point): boolean => !isClosed(point);
const does = (operation: string) => (point: Point) => point.operation === operation;

const lines = { yKind: 'log', mark: 'line' } as const;
const dots = { yKind: 'log', mark: 'dot' } as const;
const bars = { yKind: 'linear', mark: 'bar' } as const;

const throughput: Column = { title: 'operations/s', figure: perSecond };
const offered: Column = { title: 'offered/s', figure: (run) => run.offeredPerSecond ?? null };
const cpu: Column = { title: 'server CPU ms per 1,000', figure: serverCpu };
const latencies: readonly Column[] = [
  { title: 'p50 ms', figure: p50 },
  { title: 'p90', figure: (run) => run.latencyMs.p90 },
  { title: 'p99', figure: p99 },
  { title: 'p99.9', figure: (run) => run.latencyMs.p999 },
  { title: 'max', figure: (run) => run.latencyMs.max },
];
const costs: readonly Column[] = [
  cpu,
  { title: 'load generator', figure: (run) => run.loaderCpuMsPer1000 },
  { title: 'bytes with clients', figure: (run) => run.clientBytesPerOperation },
  { title: 'bytes between nodes', figure: (run) => run.peerBytesPerOperation },
  { title: 'bytes to disk', figure: (run) => run.diskBytesPerOperation },
];
const closedTail: readonly Column[] = [
  { title: 'p50 ms', figure: p50 },
  { title: 'p99', figure: p99 },
  { title: 'max', figure: (run) => run.latencyMs.max },
];
const neighbours: Column = { title: 'cores used by others', figure: (run) => run.neighbourCores };

/** The YCSB workload letters. A letter's index is its position on the x axis. */
export const workloadLetters = Object.keys(workloadTitles) as readonly WorkloadName[];
const workloadAxis = {
  title: 'workload',
  of: (point: Point) => workloadLetters.indexOf(point.operation as WorkloadName),
};
const rateAxis = {
  title: 'operations per second',
  of: (point: Point) => point.runs[0]?.offeredPerSecond ?? 0,
};

const residentPerKey: MetricSelector = (_, { footprint, at }) =>
  footprint === undefined || footprint.residentBytes === null || footprint.baseResidentBytes === null
    ? null
    : (footprint.residentBytes - footprint.baseResidentBytes) / at;
const diskPerKey: MetricSelector = (_, { footprint, at }) =>
  footprint?.diskBytes === undefined || footprint.diskBytes === null ? null : footprint.diskBytes / at;

function putAndGet(
  title: string,
  chart: Pick<ChartView, 'y' | 'yKind' | 'mark'>,
): readonly [ChartView, ChartView] {
  return [
    { ...chart, title: `PUT: ${title}`, shows: does('PUT') },
    { ...chart, title: `GET: ${title}`, shows: does('GET') },
  ];
}

export const views: Readonly<Record<SectionName, SectionView>> = {
  headline: {
    title: 'Writes and reads',
    text: 'Writes alone and reads alone in a closed loop, and then half of each in an open loop at a common rate. Redis clients connect to one node.',
    axis: { title: 'connections', text: formatCompact },
    charts: putAndGet('operations per second', { y: perSecond, ...bars }),
    columns: [offered, throughput, ...latencies, ...costs, neighbours],
  },
  compaction: {
    title: 'Writes during compaction',
    text: 'Keys are overwritten without a pause until every node has compacted its log. The runs are consecutive intervals of that load.',
    axis: { title: 'bytes of a value', text: formatBytes },
    charts: [],
    columns: [throughput, ...closedTail, ...costs, neighbours],
  },
  workloads: {
    title: 'YCSB workloads A to F',
    text:
      `${workloadLetters.map((letter) => `<b>${letter}</b> ${workloadTitles[letter]}`).join('; ')}. Records of 1,000 bytes, keys by ` +
      'Zipf’s law (D: the latest). Throughput is that of a closed loop. Latency is that of an open loop at 70 % of that throughput, from when each operation was ' +
      'meant to begin. <b>E is not the same work for all:</b> etcd has its keys in order and answers with values, as YCSB means it; this store and ' +
      'Redis keep no order and give a page of <code>SCAN</code>, keys alone, from a random place; over HTTP this store offers no scan, nor does a bucket of NATS. In <b>F</b> the store orders its write after ' +
      'the version read (<code>X-Causal-Context</code>, HTTP), etcd and NATS refuse it when somebody else has written (they compare the revision; refusals are counted as ' +
      'conflicts), and over the Redis protocol it is a plain <code>GET</code> and <code>SET</code>, as in YCSB.',
    axis: { title: 'share of capacity', text: formatNumber },
    charts: [
      { ...bars, title: 'Operations a second (closed loop)', shows: isClosed, y: perSecond, x: workloadAxis },
      { ...dots, title: 'p99 in ms (open loop at 70 %)', shows: isOpen, y: p99, x: workloadAxis },
      {
        ...dots,
        title: 'CPU ms of all server processes per 1,000 operations (closed loop)',
        shows: isClosed,
        y: serverCpu,
        x: workloadAxis,
      },
    ],
    columns: [
      throughput,
      ...latencies,
      ...costs,
      { title: 'conflicts', figure: (run) => run.conflicts ?? null },
      { title: 'entries a scan', figure: (run) => run.entriesPerScan ?? null },
      neighbours,
    ],
  },
  latency: {
    title: 'Latency under a given load',
    text:
      'Half reads, half updates, begun at random times at a fixed rate whatever the server does. A line that goes up steeply has come to what its server can do. ' +
      'Share 0 is the closed loop that the shares are of. The last column says how late the load generator itself was: less than that is not told apart.',
    axis: { title: 'share of capacity', text: formatNumber },
    charts: [
      { ...lines, title: 'p50 in ms, by operations per second', shows: isOpen, y: p50, x: rateAxis },
      { ...lines, title: 'p99 in ms, by operations per second', shows: isOpen, y: p99, x: rateAxis },
    ],
    columns: [
      offered,
      throughput,
      ...latencies,
      { title: 'waiting at most', figure: (run) => run.backlogMax ?? null },
      { title: 'generator late by, p99 ms', figure: (run) => run.latenessMs?.p99 ?? null },
      neighbours,
    ],
  },
  concurrency: {
    title: 'Growth with concurrency',
    text: 'Writes alone and reads alone, one request at a time on each connection. Latencies are those of a closed loop.',
    axis: { title: 'connections', text: formatCompact },
    charts: [
      ...putAndGet('operations per second', { y: perSecond, ...lines }),
      ...putAndGet('p99 in ms (closed loop)', { y: p99, ...lines }),
      ...putAndGet('CPU ms of all server processes per 1,000', { y: serverCpu, ...lines }),
    ],
    columns: [throughput, ...closedTail, ...costs, neighbours],
  },
  distribution: {
    title: 'Favourite keys',
    text: 'The same load with keys drawn evenly, and by Zipf’s law with the skew of YCSB (0.99).',
    axis: { title: 'keys', text: (value) => (value === 0 ? 'uniform' : 'Zipf 0.99') },
    charts: putAndGet('operations per second', { y: perSecond, ...bars }),
    columns: [throughput, ...closedTail, cpu, neighbours],
  },
  sizes: {
    title: 'Growth with the length of values',
    text: 'Sixteen connections. Bytes to disk count whole pages, as the disk does. Where a value takes longer than a run, all requests that were begun count.',
    axis: { title: 'bytes of a value', text: formatBytes },
    charts: [
      ...putAndGet('operations per second', { y: perSecond, ...lines }),
      ...putAndGet('MiB a second', { y: mebibytes, ...lines }),
    ],
    columns: [throughput, { title: 'MiB/s', figure: mebibytes }, ...closedTail, ...costs, neighbours],
  },
  pipelining: {
    title: 'Pipelined requests',
    text: 'The Redis protocol with several requests under way on each connection.',
    axis: { title: 'requests under way on each connection', text: formatCompact },
    charts: putAndGet('operations per second', { y: perSecond, ...lines }),
    columns: [throughput, ...closedTail, ...costs, neighbours],
  },
  keys: {
    title: 'Growth with the number of keys',
    text:
      'One process each, values of 100 bytes. Memory is what the process has grown by since it was warm and empty, divided by its keys: with few keys that is mostly what the ' +
      'runtime needs for other things. What one more key costs is told by the difference between two points of a line (the last column).',
    axis: { title: 'keys', text: formatCompact },
    charts: [
      {
        ...lines,
        title: 'Resident bytes a key, beyond the warm and empty process',
        shows: does('GET'),
        y: residentPerKey,
      },
      { title: 'GET: p99 in ms (closed loop)', shows: does('GET'), y: p99, ...lines },
      ...putAndGet('operations per second', { y: perSecond, ...lines }),
    ],
    columns: [
      throughput,
      ...closedTail,
      cpu,
      { title: 'resident bytes a key', figure: residentPerKey },
      { title: 'bytes on disk a key', figure: diskPerKey },
      { title: 'filled in s', figure: (_, { footprint }) => footprint?.fillSeconds ?? null },
      neighbours,
    ],
  },
  nodes: {
    title: 'Growth with nodes',
    text:
      'All nodes share this machine, and from three on each write goes to three of them: this shows what a larger cluster costs, not what more machines bring. One node ' +
      'is a store without replicas.',
    axis: { title: 'nodes', text: formatCompact },
    charts: [
      ...putAndGet('operations per second', { y: perSecond, yKind: 'linear', mark: 'line' }),
      ...putAndGet('CPU ms of all nodes per 1,000', { y: serverCpu, yKind: 'linear', mark: 'line' }),
    ],
    columns: [throughput, ...closedTail, ...costs, neighbours],
  },
  counters: {
    title: 'Atomic updates',
    text: 'In mini-dynamo, the replicas of a key agree on each of these updates by Paxos. All clients connect to one node.',
    axis: { title: 'connections', text: formatCompact },
    charts: ['INCR', 'INCR of one key', 'ZADD', 'three-key script'].map((command) => ({
      ...bars,
      title: `${command}: operations per second`,
      shows: does(command),
      y: perSecond,
    })),
    columns: [throughput, ...closedTail, ...costs, neighbours],
  },
  queues: {
    title: 'Jobs of a queue',
    text:
      'BullMQ adds jobs and does them at the same time, with a queue and a worker at each node; a job is nothing to do. Latency is that from adding a job until a worker ' +
      'begins it. All is one process, which is the limit of a quick server. BullMQ sends no <code>WAIT</code>, so a Redis with replicas acknowledges a job ' +
      'that is on the disk of the primary alone.',
    axis: { title: 'jobs at once', text: formatCompact },
    charts: [
      { title: 'Jobs a second', shows: does('job'), y: perSecond, ...bars },
      { ...dots, title: 'CPU ms of all server processes per 1,000 jobs', shows: does('job'), y: serverCpu },
    ],
    columns: [throughput, ...closedTail, cpu, neighbours],
  },
  web: {
    title: 'Requests of a web server',
    text:
      'Each web request runs the script of a rate limiter, reads a session and a cached page, and extends the session. All requests share one ioredis ' +
      'connection to one node. No <code>WAIT</code> is sent, so a Redis with replicas acknowledges a write that is on the disk of the primary alone.',
    axis: { title: 'requests at once', text: formatCompact },
    charts: [{ title: 'Web requests a second', shows: does('web request'), y: perSecond, ...bars }],
    columns: [throughput, ...closedTail, cpu, neighbours],
  },
};
