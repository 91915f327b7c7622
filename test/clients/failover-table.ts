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
 */

import { parseArgs } from 'node:util';

import { describeCpus } from '../../benchmark/suite/machine.ts';
import { checkNamespaceSupport } from '../e2e/faults/network-namespace.ts';
import { applications } from './applications.ts';
import { faults, losesQuorum, masterFaults, runCase, type Fault, type Outcome } from './failover-case.ts';
import { install } from './install.ts';
import { systems } from './servers.ts';

type Result = Outcome & { readonly fault: Fault };

/** Celery's gap can exceed 15 s with Redis Sentinel too, so its row via HAProxy has to meet that bar instead. */
const gapMsMaxOf = (name: string): number => (name === 'Celery' ? 30_000 : 15_000);
const durations = { faultMsMin: 20_000, faultMsMax: 60_000 };

const { values } = parseArgs({
  options: {
    latest: { type: 'boolean', default: false },
    only: { type: 'string', default: applications.map(({ name }) => name).join() },
    faults: { type: 'string', default: masterFaults.join() },
    server: { type: 'string', default: systems[0] },
    rounds: { type: 'string', default: '1' },
    verbose: { type: 'boolean', default: false },
  },
});
const [system = systems[0]] = choose('--server', values.server, systems);
const chosenFaults = choose('--faults', values.faults, faults);
const names = choose(
  '--only',
  values.only,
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
  ({ name, isProxied, isClusterMode }) =>
    names.includes(name) && !((isProxied ?? isClusterMode) && system === 'redis'),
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
const titles = ['commands', 'subscriber'].flatMap((what) => chosenFaults.map((fault) => `${what}: ${fault}`));
console.log(
  `| client | version | ${titles.join(' | ')} | lost writes |\n|${'---|'.repeat(titles.length + 3)}`,
);
for (const { name, versions } of installed) {
  const own = results.filter((result) => result.name === name);
  const gaps = (['commandGapMs', 'messageGapMs'] as const).flatMap((field) =>
    chosenFaults.map((fault) =>
      cellOf(own.flatMap((result) => (result.fault === fault ? (result[field] ?? []) : []))),
    ),
  );
  const lost = own.reduce((sum, result) => sum + result.lost, 0);
  console.log(
    `| [${name}](#${name.toLowerCase().replaceAll(' ', '-')}) | ${versions.join(', ')} | ${gaps.join(' | ')} | ${lost} |`,
  );
}
const missed = results.filter(missesBar);
for (const { name, fault, failure = 'see the table' } of missed)
  console.log(`\n${name} misses the bar at "${fault}": ${failure}`);
process.exitCode = missed.length > 0 ? 1 : 0;

function missesBar({ name, fault, failure, lost, commandGapMs, messageGapMs = 0 }: Result): boolean {
  if (failure !== undefined || lost > 0) return true;
  return !losesQuorum(fault) && Math.max(commandGapMs, messageGapMs) >= gapMsMaxOf(name);
}

function cellOf(gapsMs: readonly number[]): string {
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
