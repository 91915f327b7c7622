/**
 * `npm run sim:rate`: measures how fast simulations run on one core. It uses CPU time, so other processes do not affect the result.
 *
 *   node benchmark/simulation-rate.ts [--rounds 5] [--seeds 40] [--json out.json]
 *
 * It measures two mixes: random plans generated from the seed, as in CI, and five nodes under the ordinary workload
 * (`test/support/sim/benchmark-plan.ts`). Each round uses different seeds. The table shows the median, slowest and fastest rounds. The targets
 * are 3,000 client operations and 300 simulated seconds per CPU second.
 */

import { writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';

import { inMacrotask } from '../src/sim/kernel/drain.ts';
import { benchmarkPlan } from '../test/support/sim/benchmark-plan.ts';
import { runSeed } from '../src/sim/plans/run-seed.ts';
import type { SwarmPlan } from '../src/sim/plans/swarm-plan.ts';
import { computeSpread } from '../test/support/figures/spread.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    seeds: { type: 'string', default: '40' },
    json: { type: 'string' },
  },
});
const rounds = Number(values.rounds);
const seeds = Number(values.seeds);
if (!Number.isInteger(rounds) || rounds < 1 || !Number.isInteger(seeds) || seeds < 1) {
  throw new Error('--rounds and --seeds: whole numbers from 1 on');
}

interface Round {
  readonly operationsPerSecond: number;
  readonly simulatedPerSecond: number;
  readonly seedsPerSecond: number;
}

const mixes: readonly { readonly name: string; readonly plan: SwarmPlan | undefined }[] = [
  { name: 'plans as seeds draw them', plan: undefined },
  { name: 'five nodes, ordinary workload', plan: benchmarkPlan },
];

// Warm up the JIT compiler.
await play(1, Math.min(seeds, 10), undefined);
const results = new Map<string, Round[]>();
for (let round = 0; round < rounds; round++) {
  // Alternate between the mixes, so that a slowdown of the machine affects them equally.
  for (const { name, plan } of mixes) {
    const measured = await play(1 + round * seeds, seeds, plan);
    results.set(name, [...(results.get(name) ?? []), measured]);
  }
}
for (const [name, measured] of results) {
  console.log(`${name} (${rounds} rounds of ${seeds} seeds, Node ${process.versions.node}):`);
  console.log(`  client operations a second  ${textOf(measured.map((round) => round.operationsPerSecond))}`);
  console.log(`  simulated seconds a second  ${textOf(measured.map((round) => round.simulatedPerSecond))}`);
  console.log(`  seeds a second              ${textOf(measured.map((round) => round.seedsPerSecond))}`);
}
if (values.json !== undefined) writeFileSync(values.json, JSON.stringify(Object.fromEntries(results)));

async function play(from: number, count: number, plan: SwarmPlan | undefined): Promise<Round> {
  const start = process.cpuUsage();
  let [operations, virtualMicros] = [0, 0];
  for (let seed = from; seed < from + count; seed++) {
    const verdict = await inMacrotask(() => runSeed(seed, { plan }));
    const [broken] = verdict.violations;
    if (broken !== undefined) throw new Error(`seed ${seed} breaks ${broken.guarantee}: ${broken.message}`);
    operations += verdict.operations;
    virtualMicros += verdict.virtualMicros;
  }
  const { user, system } = process.cpuUsage(start);
  const seconds = (user + system) / 1e6;
  return {
    operationsPerSecond: operations / seconds,
    simulatedPerSecond: virtualMicros / 1e6 / seconds,
    seedsPerSecond: count / seconds,
  };
}

/** Formats the median, followed by the minimum and maximum in brackets. */
function textOf(figures: readonly number[]): string {
  const { median = 0, min = 0, max = 0 } = computeSpread(figures) ?? {};
  const show = (figure: number): string =>
    figure.toLocaleString('en', { maximumFractionDigits: figure < 100 ? 1 : 0 });
  return `${show(median)} [${show(min)} to ${show(max)}]`;
}
