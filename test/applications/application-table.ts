/**
 * Prints the table of applications in docs/guides/compatible-packages.md.
 *
 *   node test/applications/application-table.ts [--only RQ,Dramatiq] [--checkout <built checkout>] [--groups rq:]
 *     [--baseline <built checkout>] [--rounds 3] [--no-kill] [--no-advice] [--long-timeouts] [--verbose] [--publish]
 *
 * Each scenario runs against Redis 7.4 with `appendfsync always`, against three nodes with default settings, and once more while a node is
 * killed. The program exits with 1 if a result differs from that on Redis. It needs Linux with network namespaces, Python 3.15, Go 1.27,
 * Java 25, Maven 3.10, and the programs of `scripts/test/install-test-tools.mjs --applications`. It installs the libraries itself.
 *
 * A scenario with workers is timed twice: with its workers spread over the nodes, and with all clients on the Sentinel master.
 * A time is the median of `--rounds` runs, after one that warms the server up. The server is emptied between runs.
 *
 * Some applications get a second row, with the key group that `status` proposes. `--baseline` adds the speed-up over another checkout, which
 * runs with the default key groups. `--publish` writes the manual's columns to their results file in benchmark/report.
 */

import { resolve } from 'node:path';
import { isDeepStrictEqual, parseArgs } from 'node:util';

import { describeCpus } from '../support/figures/machine.ts';
import { checkNamespaceSupport } from '../e2e/faults/network-namespace.ts';
import { formatRow, formatTable, preparePublishing } from '../support/figures/published-table.ts';
import { applications, type Application } from './applications.ts';
import { runScenario, type Outcome, type Run } from './run-scenario.ts';

/** A duration is undefined if the results differ from those on Redis. */
type Times = readonly [spreadMs: number | undefined, sentinelMs: number | undefined];

const names = applications.map(({ name }) => name);
const { values } = parseArgs({
  allowNegative: true,
  options: {
    only: { type: 'string', default: names.join() },
    checkout: { type: 'string' },
    baseline: { type: 'string' },
    rounds: { type: 'string', default: '3' },
    advice: { type: 'boolean', default: true },
    groups: { type: 'string' },
    kill: { type: 'boolean', default: true },
    'long-timeouts': { type: 'boolean', default: false },
    publish: { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false },
  },
});
const chosenNames = values.only.split(',');
const problem = checkOptions() ?? checkNamespaceSupport();
if (problem !== undefined) {
  console.error(problem);
  process.exit(2);
}
const programPath = 'bin/mini-dynamo.mjs';
const options = {
  program: values.checkout && resolve(values.checkout, programPath),
  groups: values.groups?.split(',') ?? [],
  repetitions: Number(values.rounds),
  isVerbose: values.verbose,
  hasLongTimeouts: values['long-timeouts'],
};

const { cpu, cores } = describeCpus();
console.log(`On ${cores} cores of ${cpu}:\n`);
const titles = [
  'application',
  'scenario',
  'same result as Redis',
  'with a node killed',
  'time',
  "time ÷ Redis's, workers on all nodes",
  "time ÷ Redis's, Sentinel",
];
if (values.baseline !== undefined) titles.push("baseline's time", 'speed-up');
console.log(formatTable({ columns: titles, rows: [] }));
const publish = preparePublishing('applications');
const rows: (readonly string[])[] = [];
for (const application of applications.filter(({ name }) => chosenNames.includes(name)))
  await measure(application);
if (values.publish) {
  const pick = (cells: readonly string[]): string[] =>
    cells.filter((_, index) => !['with a node killed', 'time'].includes(titles[index] ?? ''));
  const runs = options.repetitions === 1 ? 'that of one run' : `the median of ${values.rounds} runs`;
  publish(
    { columns: pick(titles), rows: rows.map(pick) },
    `Each time is ${runs}, after one that warms the server up.`,
  );
}

function checkOptions(): string | undefined {
  if (!chosenNames.every((name) => names.includes(name))) return `--only takes: ${names.join(', ')}`;
  const isPartial = values.only !== names.join() || !values.advice || Number(values.rounds) === 0;
  const isAltered =
    (values.checkout ?? values.baseline ?? values.groups) !== undefined || values['long-timeouts'];
  if (values.publish && (isPartial || isAltered))
    return '--publish goes only with --rounds above 0, --no-kill and --verbose';
  return /^\d+$/.test(values.rounds) ? undefined : '--rounds must be a whole number';
}

async function measure(application: Application): Promise<void> {
  const { name, scenario } = application;
  const { command, version } = await application.install();
  const expected = await runScenario({ command, server: 'redis', ...options });
  if (!expected.isComplete) throw new Error(`${name} fails on Redis:\n${formatOutcome(expected)}`);

  /** Resolves to undefined if the results differ. */
  const compare = async (server: Run['server'], overrides?: Partial<Run>): Promise<Outcome | undefined> => {
    const outcome = await runScenario({ command, server, ...options, ...overrides });
    const isSame = outcome.isComplete && isDeepStrictEqual(outcome.results, expected.results);
    if (!isSame) console.error(`${name}, ${overrides?.program ?? server}:\n${formatOutcome(outcome)}`);
    if (isSame) return outcome;
    console.error(`${name}, redis:\n${formatOutcome(expected)}`);
    process.exitCode = 1;
    return undefined;
  };
  const baselineMs =
    values.baseline === undefined
      ? undefined
      : (await compare('cluster', { program: resolve(values.baseline, programPath), groups: [] }))
          ?.durationMs;
  /** The run on the Sentinel master starts with any key group that the other run has added. */
  const compareLayouts = async (server: Run['server'], groups = options.groups): Promise<Times> => {
    const spread = await compare(server, { groups });
    const overrides = { groups: [...groups, ...(spread?.addedGroups ?? [])], usesSentinel: true };
    const sentinel = application.hasWorkers ? await compare('cluster', overrides) : spread;
    return [spread?.durationMs, sentinel?.durationMs];
  };
  const formatTimes = ([timeMs, sentinelMs]: Times): readonly string[] => [
    formatRatio(timeMs, 1_000, ' s'),
    formatRatio(timeMs, expected.durationMs),
    formatRatio(sentinelMs, expected.durationMs),
    ...(values.baseline === undefined
      ? []
      : [formatRatio(baselineMs, 1_000, ' s'), formatRatio(baselineMs, timeMs)]),
  ];
  const times = await compareLayouts('cluster');
  const killVerdict = values.kill
    ? formatVerdict((await compare('node killed', { repetitions: 0 }))?.durationMs)
    : '–';
  addRow([`${name} ${version}`, scenario, formatVerdict(...times), killVerdict, ...formatTimes(times)]);
  if (!application.takesAdvice || !values.advice) return;
  const advisedTimes = await compareLayouts('advised', []);
  addRow([
    '',
    'the same, with the key group that `status` proposes',
    formatVerdict(...advisedTimes),
    '–',
    ...formatTimes(advisedTimes),
  ]);
}

function addRow(cells: readonly string[]): void {
  rows.push(cells);
  console.log(formatRow(cells));
}

function formatRatio(dividend: number | undefined, divisor: number | undefined, unit = ''): string {
  return dividend === undefined || divisor === undefined ? '–' : `${(dividend / divisor).toFixed(1)}${unit}`;
}

function formatVerdict(...durationsMs: readonly (number | undefined)[]): string {
  return durationsMs.includes(undefined) ? '**no**' : 'yes';
}

function formatOutcome({ results, log }: Outcome): string {
  return [...results.map((result) => `  ${result}`), log].join('\n');
}
