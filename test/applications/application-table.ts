/**
 * Prints the table of applications in docs/guides/compatible-packages.md.
 *
 *   node test/applications/application-table.ts [--only RQ,Dramatiq] [--checkout <built checkout>] [--groups rq:]
 *     [--no-kill] [--long-timeouts] [--verbose]
 *
 * Each scenario runs against Redis 7.4 with `appendfsync always`, against three nodes with default settings, and once more while a node is
 * killed. The program exits with 1 if a result differs from that on Redis. It needs Linux with network namespaces, and the programs of
 * `scripts/test/install-test-tools.mjs --applications`. It installs the libraries itself.
 */

import { resolve } from 'node:path';
import { isDeepStrictEqual, parseArgs } from 'node:util';

import { describeCpus } from '../../benchmark/suite/machine.ts';
import { checkNamespaceSupport } from '../e2e/faults/network-namespace.ts';
import { applications, type Application } from './applications.ts';
import { runScenario, type Outcome, type Run } from './run-scenario.ts';

const names = applications.map(({ name }) => name);
const { values } = parseArgs({
  allowNegative: true,
  options: {
    only: { type: 'string', default: names.join() },
    checkout: { type: 'string' },
    groups: { type: 'string' },
    kill: { type: 'boolean', default: true },
    'long-timeouts': { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false },
  },
});
const chosenNames = values.only.split(',');
const problem = chosenNames.every((name) => names.includes(name))
  ? checkNamespaceSupport()
  : `--only takes: ${names.join(', ')}`;
if (problem !== undefined) {
  console.error(problem);
  process.exit(2);
}
const options = {
  program: values.checkout && resolve(values.checkout, 'bin/mini-dynamo.mjs'),
  groups: values.groups?.split(',') ?? [],
  isVerbose: values.verbose,
  hasLongTimeouts: values['long-timeouts'],
};

const { cpu, cores } = describeCpus();
console.log(`On ${cores} cores of ${cpu}:\n`);
console.log(
  "| application | scenario | same result as Redis | with a node killed | time | time ÷ Redis's |\n|---|---|---|---|---|---|",
);
for (const application of applications.filter(({ name }) => chosenNames.includes(name)))
  console.log(`| ${(await measureRow(application)).join(' | ')} |`);

async function measureRow(application: Application): Promise<readonly string[]> {
  const { name, scenario } = application;
  const { command, version } = await application.install();
  const expected = await runScenario({ command, server: 'redis', ...options });
  if (!expected.isComplete) throw new Error(`${name} fails on Redis:\n${formatOutcome(expected)}`);

  /** Resolves to the duration, or to undefined if the results differ. */
  const compare = async (server: Run['server']): Promise<number | undefined> => {
    const outcome = await runScenario({ command, server, ...options });
    const isSame = outcome.isComplete && isDeepStrictEqual(outcome.results, expected.results);
    if (!isSame) console.error(`${name}, ${server}:\n${formatOutcome(outcome)}`);
    if (isSame) return outcome.durationMs;
    console.error(`${name}, redis:\n${formatOutcome(expected)}`);
    process.exitCode = 1;
    return undefined;
  };
  const durationMs = await compare('cluster');
  return [
    `${name} ${version}`,
    scenario,
    formatVerdict(durationMs),
    values.kill ? formatVerdict(await compare('node killed')) : '–',
    ...(durationMs === undefined
      ? ['–', '–']
      : [`${(durationMs / 1_000).toFixed(1)} s`, (durationMs / expected.durationMs).toFixed(1)]),
  ];
}

function formatVerdict(durationMs: number | undefined): string {
  return durationMs === undefined ? '**no**' : 'yes';
}

function formatOutcome({ results, log }: Outcome): string {
  return [...results.map((result) => `  ${result}`), log].join('\n');
}
