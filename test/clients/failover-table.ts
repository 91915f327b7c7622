/**
 * Prints the table of clients in docs/operations/client-failover.md: the longest gap that each sees when its master fails.
 *
 *   node test/clients/failover-table.ts [--latest] [--only Celery,Spring] [--faults freeze,cable] [--server redis] [--rounds 3] [--verbose]
 *
 * Each client runs with the page's own example, against a cluster from `init`, or against Redis with three sentinels. The program exits
 * with 1 if a client loses an acknowledged write, does not recover by itself, or has a gap of 15 s. It needs Linux with network namespaces,
 * Python, Go, a JDK with Maven, Sidekiq and HAProxy, and installs the clients itself.
 *
 * `--faults quorum,isolation` takes two machines away for 20 s. A client must then recover afterwards, whatever its gap.
 *
 * `--one-url` prints the table for the proxy from `init`, which has more faults and stricter bars. The hung disk needs strace.
 */

import { parseArgs } from 'node:util';

import { describeCpus } from '../support/figures/machine.ts';
import { checkNamespaceSupport } from '../e2e/faults/network-namespace.ts';
import { applications } from './applications.ts';
import { runCase, type Outcome } from './failover-case.ts';
import { faults, losesQuorum, masterFaults, proxyFaults, type Fault } from './faults.ts';
import { install } from './install.ts';
import { systems } from './servers.ts';

type Result = Outcome & { readonly fault: Fault };

const oneUrlNames = applications.filter(({ proxy }) => proxy === 'one URL').map(({ name }) => name);
const oneUrlGapsMsMax: Partial<Record<Fault, number>> = {
  kill: 1_000,
  restart: 1_000,
  limp: 10_000,
};
const gapFields = ['commandGapMs', 'messageGapMs'] as const;
const durations = { faultMsMin: 20_000, faultMsMax: 60_000 };

const { values } = parseArgs({
  options: {
    latest: { type: 'boolean', default: false },
    'one-url': { type: 'boolean', default: false },
    only: { type: 'string' },
    faults: { type: 'string' },
    server: { type: 'string', default: systems[0] },
    rounds: { type: 'string', default: '1' },
    verbose: { type: 'boolean', default: false },
  },
});
const [system = systems[0]] = choose('--server', values.server, systems);
const chosenFaults = choose(
  '--faults',
  values.faults ?? (values['one-url'] ? proxyFaults : masterFaults).join(),
  faults,
);
const names = choose(
  '--only',
  values.only ??
    applications
      .map(({ name }) => name)
      .filter((name) => oneUrlNames.includes(name) === values['one-url'])
      .join(),
  applications.map(({ name }) => name),
);
const rounds = Number(values.rounds);
const problem =
  Number.isInteger(rounds) && rounds > 0
    ? checkNamespaceSupport()
    : '--rounds must be a whole number above 0';
if (problem !== undefined) refuse(problem);

// HAProxy's health check is one of mini-dynamo, and Redis with sentinels has no cluster mode.
const chosen = applications.filter(
  ({ name, proxy, isClusterMode }) =>
    names.includes(name) && !((proxy !== undefined || isClusterMode) && system === 'redis'),
);
const installed = await install(chosen, values.latest ? 'latest' : 'pinned');
const results: Result[] = [];
for (let round = 1; round <= rounds; round++) {
  for (const fault of chosenFaults) {
    for (const outcome of await runCase({ system, fault, applications: installed, ...durations })) {
      results.push({ ...outcome, fault });
      const { name, log, ...figures } = outcome;
      console.error(`${fault}, ${name}: ${JSON.stringify(figures)}`);
      if (values.verbose || missesBar({ ...outcome, fault })) console.error(log);
    }
  }
}

const { cpu, cores } = describeCpus();
console.log(`${system}, worst of ${rounds} on ${cores} cores of ${cpu}. The longest gap in seconds:\n`);
if (values['one-url']) printByFault();
else printByClient();
const missed = results.filter(missesBar);
for (const { name, fault, failure = 'see its figures above' } of missed)
  console.log(`\n${name} misses the bar at "${fault}": ${failure}`);
process.exitCode = missed.length > 0 ? 1 : 0;

function missesBar({
  name,
  fault,
  failure,
  lost,
  commandGapMs,
  messageGapMs = 0,
  disruptions = 0,
}: Result): boolean {
  if (failure !== undefined || lost > 0) return true;
  return (
    !losesQuorum(fault) &&
    (disruptions > 0 || Math.max(commandGapMs, messageGapMs) >= gapMsMaxOf(name, fault))
  );
}

function gapMsMaxOf(name: string, fault: Fault): number {
  if (oneUrlNames.includes(name)) return oneUrlGapsMsMax[fault] ?? 5_000;
  // Celery's gap can exceed 15 s with Redis Sentinel too, so its row via HAProxy has to meet that bar instead.
  return name === 'Celery' ? 30_000 : 15_000;
}

function printByClient(): void {
  const titles = ['commands', 'subscriber'].flatMap((what) =>
    chosenFaults.map((fault) => `${what}: ${fault}`),
  );
  const rows = installed.map(({ name, versions }) => [
    `[${name}](#${name.toLowerCase().replaceAll(' ', '-')})`,
    versions.join(', '),
    ...gapFields.flatMap((field) => chosenFaults.map((fault) => formatGap(name, fault, field))),
    countLost((result) => result.name === name),
  ]);
  printTable(['client', 'version', ...titles, 'lost writes'], rows);
}

function printByFault(): void {
  const titles = installed.flatMap(({ name, versions }) => [
    name.replace('with one URL', versions.join()),
    'its subscriber',
  ]);
  const rows = chosenFaults.map((fault) => [
    fault,
    ...installed.flatMap(({ name }) => gapFields.map((field) => formatGap(name, fault, field))),
    countLost((result) => result.fault === fault),
  ]);
  printTable(['fault', ...titles, 'lost writes'], rows);
}

function printTable(titles: readonly string[], rows: readonly (readonly (string | number)[])[]): void {
  console.log(`| ${titles.join(' | ')} |\n|${'---|'.repeat(titles.length)}`);
  for (const cells of rows) console.log(`| ${cells.join(' | ')} |`);
}

function countLost(matches: (result: Result) => boolean): number {
  return results.filter(matches).reduce((sum, { lost }) => sum + lost, 0);
}

function formatGap(name: string, fault: Fault, field: (typeof gapFields)[number]): string {
  const gapsMs = results.flatMap((result) =>
    result.name === name && result.fault === fault ? (result[field] ?? []) : [],
  );
  return gapsMs.length === 0 ? '–' : (Math.max(...gapsMs) / 1_000).toFixed(1);
}

function choose<Name extends string>(option: string, text: string, known: readonly Name[]): readonly Name[] {
  return text
    .split(',')
    .map(
      (word) =>
        known.find((name) => name.toLowerCase() === word.trim().toLowerCase()) ??
        refuse(`${option} takes: ${known.join(', ')}`),
    );
}

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}
