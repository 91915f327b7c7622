/**
 * Measures what `redisUnordered` does for a web server that shares one connection (suite/sections/web.ts). It compares three clusters of
 * three nodes: another version, this checkout, and this checkout with the setting.
 *
 * All run the whole time, are warmed by the same number of requests, and are driven alternately: first in a closed loop, and then by random
 * arrivals at half of the other version's rate. Only the arrivals show a limiter by `MULTI` holding up the connection.
 *
 *   node benchmark/shared-connection.ts 79c085c05 [--rounds 6] [--seconds 1.5] [--warm-up 12000]
 */

import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';

import { ProcessRegistry, type RunningServer } from '../test/support/servers/server-process.ts';
import { describeCpus } from '../test/support/figures/machine.ts';
import { installVersion } from './suite/other-version.ts';
import type { Run } from './suite/results.ts';
import { measureWebRequests, type WebLoad } from './suite/sections/web.ts';
import { computeSpread } from '../test/support/figures/spread.ts';
import { awaitSettled, groups, startVersion } from './suite/store-cluster.ts';

/** By cluster, and then by round. */
type Figures = readonly (readonly number[])[];

const {
  values,
  positionals: [version],
} = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '6' },
    // The length of each run.
    seconds: { type: 'string', default: '1.5' },
    // The web requests that each cluster serves first.
    'warm-up': { type: 'string', default: '12000' },
  },
});
/** The turns of the warm-up are short, because V8 discards the compiled code of an idle process. */
const warmUpTurns = [
  { limiter: 'MULTI', durationMs: Infinity, requestsMax: 250 },
  { limiter: 'script', durationMs: Infinity, requestsMax: 750 },
] as const;
const [rounds, durationMs] = [Number(values.rounds), Number(values.seconds) * 1_000];

if (version === undefined) {
  console.error(
    'node benchmark/shared-connection.ts <commit, or a folder with an installed checkout> [--rounds 6] [--seconds 1.5] [--warm-up 12000]',
  );
  process.exit(2);
}
const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-beside-'));
const registry = new ProcessRegistry();
try {
  const [other, own] = [
    installVersion(version, folder),
    installVersion(join(import.meta.dirname, '..'), folder),
  ];
  const servers: RunningServer[] = [];
  for (const [program, settings] of [
    [other, { groups }],
    [own, { groups }],
    [own, { groups, redisUnordered: ['rl:', 'cache:'] }],
  ] as const)
    servers.push(
      await registry.start(() => startVersion(program, { nodes: 3, settings }).then(awaitSettled)),
    );
  const { cpu, cores } = describeCpus();
  console.log(
    `Median (range) of ${rounds} rounds on ${cores} cores of ${cpu}. Ratios are taken within each round.\n`,
  );
  console.log(`| | ${version} | this checkout | with \`redisUnordered\` |\n|---|--:|--:|--:|`);
  await compare(servers);
} finally {
  await registry.stop();
  await rm(folder, { recursive: true, force: true });
}

async function compare(servers: readonly RunningServer[]): Promise<void> {
  const requestsPerRound = warmUpTurns.reduce((sum, { requestsMax }) => sum + requestsMax, 0);
  await alternate(servers, warmUpTurns, Number(values['warm-up']) / requestsPerRound);

  const [closedLoop = []] = await alternate(servers, [{ durationMs }], rounds);
  const rates = closedLoop.map((runs) => runs.map((run) => run.operationsPerSecond));
  const [otherRates = []] = rates;
  printRow('requests per second, 32 at a time', rates);
  printRow(
    '÷ the first column',
    divide(
      rates,
      rates.map(() => otherRates),
    ),
  );
  printRow(
    'CPU µs per request',
    closedLoop.map((runs) => runs.map((run) => run.serverCpuMsPer1000 ?? NaN)),
  );

  const arrivalsPerSecond = Math.ceil((computeSpread(otherRates)?.median ?? NaN) / 2);
  const loads = (['script', 'MULTI'] as const).map((limiter) => ({ limiter, durationMs, arrivalsPerSecond }));
  // Small batches take other code paths, so the first round does not count.
  const [byScript = [], byMulti = []] = (await alternate(servers, loads, 1 + rounds)).map((ofLoad) =>
    ofLoad.map((runs) => runs.slice(1).map((run) => run.latencyMs.p50)),
  );
  printRow(`median ms at ${arrivalsPerSecond} random arrivals per second, limiter by script`, byScript);
  printRow('the same, limiter by `MULTI`', byMulti);
  printRow('`MULTI` ÷ script', divide(byMulti, byScript));
}

/** Resolves to the runs by load, cluster and round. Each round begins with the next cluster. */
async function alternate(
  servers: readonly RunningServer[],
  loads: readonly Omit<WebLoad, 'round'>[],
  roundCount: number,
): Promise<Run[][][]> {
  const runs = loads.map(() => servers.map((): Run[] => []));
  for (let round = 0; round < roundCount; round++) {
    for (const [loadIndex, load] of loads.entries()) {
      for (const turn of servers.keys()) {
        const index = (turn + round) % servers.length;
        const server = servers[index] ?? assert.fail();
        runs[loadIndex]?.[index]?.push(await measureWebRequests({ server }, { ...load, round }));
      }
    }
  }
  return runs;
}

function divide(dividends: Figures, divisors: Figures): Figures {
  return dividends.map((row, index) =>
    row.map((figure, round) => figure / (divisors[index]?.[round] ?? NaN)),
  );
}

function printRow(name: string, figures: Figures): void {
  const format = (figure = NaN): string => figure.toLocaleString('en', { maximumSignificantDigits: 3 });
  const cells = figures.map((row) => {
    const { median, min, max } = computeSpread(row) ?? {};
    return `${format(median)} (${format(min)} to ${format(max)})`;
  });
  console.log(`| ${name} | ${cells.join(' | ')} |`);
}
