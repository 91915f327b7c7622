/**
 * Looks for leaks. Five real nodes with default settings serve ever-new keys, channels, scripts and connections (soak/soak-load.ts), with
 * keyspace notifications and client tracking on. One node is down for a third of the time.
 *
 *   node test/e2e/soak.ts [--minutes 45] [--rate 30]
 *
 * Prints a table of the heap after garbage collection, the open files and the disk use. Exits with 1 unless all three level off, and the
 * first two return to their baseline after the load. Runs under half an hour are too short to level off, and only check that the load works.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { SoakNode, type Usage } from './soak/soak-node.ts';
import { SoakLoad } from './soak/soak-load.ts';

const { values: options } = parseArgs({
  options: { minutes: { type: 'string', default: '45' }, rate: { type: 'string', default: '30' } },
});
const [minutes, rate] = [Number(options.minutes), Number(options.rate)];
if (!(minutes > 0 && rate > 0)) throw new RangeError('--minutes and --rate must be positive numbers');

/** The run has this many intervals. Each ends with a sample, and belongs to the first phase that ends at or after it. */
const intervals = 90;
const phases = [
  { name: 'warm-up', until: 2, hasLoad: true },
  { name: 'baseline, no load', until: 6, hasLoad: false },
  { name: 'load', until: 24, hasLoad: true },
  { name: 'one node down, first half', until: 39, hasLoad: true },
  { name: 'one node down, second half', until: 54, hasLoad: true },
  { name: 'load, node is back', until: 78, hasLoad: true },
  { name: 'afterwards, no load', until: intervals, hasLoad: false },
] as const;
type Phase = (typeof phases)[number];
const [, baseline, loaded, earlyOutage, lateOutage, recovered, afterwards] = phases;

const mebibyte = 2 ** 20;
const judgedMinutesMin = 30;
const failedShareMax = 0.01;
/**
 * How far each measure may exceed its reference. The heap gains compiled code and fills bounded caches. Each segment of the log is an open
 * file. Disk use follows a sawtooth, because compaction waits for several segments' worth of dead bytes.
 */
const measures = [
  { field: 'heapBytes', title: 'heap, MiB', unit: mebibyte, slack: 12 * mebibyte, returns: true },
  { field: 'bufferBytes', title: 'buffers, MiB', unit: mebibyte, slack: 32 * mebibyte, returns: false },
  { field: 'openFiles', title: 'open files', unit: 1, slack: 16, returns: true },
  { field: 'diskBytes', title: 'disk, MiB', unit: mebibyte, slack: 192 * mebibyte, returns: false },
] as const;
type Measure = (typeof measures)[number];

const cluster = await TemporaryCluster.create({ nodes: 5 });
const victim = 'n5';
const nodes = new Map(cluster.ids.map((id): [string, SoakNode] => [id, new SoakNode(cluster, id)]));
/** For each phase, the samples of all running nodes, one list per interval. */
const samples = new Map<Phase, Usage[][]>(phases.map((phase) => [phase, []]));
const interrupted = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => interrupted.abort());

try {
  await cluster.waitUntilSettled();
  const load = new SoakLoad(cluster.nodes.flatMap(({ id, address }) => (id === victim ? [] : address.port)));
  try {
    await load.listen();
    await runPhases(load);
  } finally {
    load.close();
  }
  const problems = [
    ...problemsOfLoad(load),
    ...(minutes < judgedMinutesMin ? [] : measures.flatMap(growthOf)),
  ];
  console.log(`\n${table()}\n\n${JSON.stringify(load.counts)}`);
  for (const [text, count] of load.errors) console.log(`${count} × ${text}`);
  for (const problem of problems) console.log(`FAILED: ${problem}`);
  process.exitCode = problems.length === 0 ? 0 : 1;
} finally {
  await Promise.all([...nodes.values()].map((node) => node.end('SIGKILL')));
  await cluster.remove();
}

async function runPhases(load: SoakLoad): Promise<void> {
  const beganMs = performance.now();
  let stopLoad: (() => Promise<void>) | undefined;
  let interval = 0;
  try {
    for (const phase of phases) {
      if (phase.hasLoad) stopLoad ??= startLoad(load);
      else {
        await stopLoad?.();
        stopLoad = undefined;
      }
      if (phase === earlyOutage) {
        await nodes.get(victim)?.end('SIGKILL');
        nodes.delete(victim);
      }
      if (phase === recovered) {
        nodes.set(victim, new SoakNode(cluster, victim));
        await cluster.waitForPeers();
      }
      for (; interval < phase.until; interval++) {
        const dueMs = beganMs + ((interval + 1) * minutes * 60_000) / intervals;
        await sleep(Math.max(0, dueMs - performance.now()), undefined, { signal: interrupted.signal });
        const usages = await Promise.all([...nodes.values()].map((node) => node.usage()));
        samples.get(phase)?.push(usages);
        const figures = measures.map(
          (measure) => `${measure.title} ${textOf(measure, highest(measure, usages))}`,
        );
        console.log(`${minuteOf(interval + 1)} min, ${phase.name}: ${figures.join('; ')}`);
      }
    }
  } finally {
    await stopLoad?.();
  }
}

/** Starts the load, and returns a function that stops it. */
function startLoad(load: SoakLoad): () => Promise<void> {
  const stop = new AbortController();
  const running = load.run(rate, stop.signal);
  return () => {
    stop.abort();
    return running;
  };
}

function highest({ field }: Measure, usages: readonly Usage[]): number {
  return Math.max(...usages.map((usage) => usage[field]));
}

/** The highest value on any node: during the whole phase if it has load, and otherwise at its end. */
function figureOf(measure: Measure, phase: Phase): number {
  const all = samples.get(phase) ?? [];
  return highest(measure, (phase.hasLoad ? all : all.slice(-1)).flat());
}

function growthOf(measure: Measure): readonly string[] {
  const exceeds = (phase: Phase, references: readonly Phase[]): readonly string[] => {
    const reference = Math.max(...references.map((each) => figureOf(measure, each)));
    const figure = figureOf(measure, phase);
    if (figure <= reference + measure.slack) return [];
    return [
      `${measure.title}: ${textOf(measure, figure)} in "${phase.name}", up from ${textOf(measure, reference)}`,
    ];
  };
  return [
    ...exceeds(lateOutage, [loaded, earlyOutage]),
    ...exceeds(recovered, [loaded, earlyOutage, lateOutage]),
    ...(measure.returns ? exceeds(afterwards, [baseline]) : []),
  ];
}

function problemsOfLoad({ counts }: SoakLoad): readonly string[] {
  const { done, failed, expiredEvents, invalidations } = counts;
  return [
    ...(failed > done * failedShareMax ? [`${failed} of ${done + failed} tasks failed`] : []),
    ...(invalidations === 0 ? ['no client received an invalidation'] : []),
    ...(expiredEvents === 0 && minutes >= 2 ? ['no client received an expiry notification'] : []),
  ];
}

function table(): string {
  const rows = phases.slice(1).map((phase, index) => {
    const span = `${minuteOf(phases[index]?.until ?? 0)} to ${minuteOf(phase.until)}`;
    return [span, phase.name, ...measures.map((measure) => textOf(measure, figureOf(measure, phase)))];
  });
  const head = ['minutes', 'phase', ...measures.map(({ title }) => title)];
  const lineOf = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`;
  return [lineOf(head), `|${'---|'.repeat(head.length)}`, ...rows.map(lineOf)].join('\n');
}

function minuteOf(interval: number): number {
  return Number(((interval * minutes) / intervals).toFixed(1));
}

function textOf({ unit }: Measure, value: number): string {
  return String(Math.round(value / unit));
}
