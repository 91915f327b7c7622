/**
 * Runs only the simulator seeds whose clients use Redis connections, on all cores, and reports every failure.
 *
 *     node test/simulation/connection-seeds.ts [--seed FIRST] [--seeds 500] [--jobs N] [--only pipelines]
 *
 * The first seed is random by default. `--only` selects the scenarios whose names contain a text. `simulate --seed N` replays a failure.
 */

import { randomInt } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { SeedRunner, type SeedReport } from '../../src/cli/simulate/seed-runner.ts';
import { derivePlan } from '../../src/sim/plans/run-seed.ts';
import { hungDisks } from '../../src/sim/scenarios/hung-disks.ts';
import { healthyJobQueues, jobQueues } from '../../src/sim/scenarios/job-queues.ts';
import { longOutage } from '../../src/sim/scenarios/long-outage.ts';
import { mixedWrites } from '../../src/sim/scenarios/mixed-writes.ts';
import { partialFailover } from '../../src/sim/scenarios/partial-failover.ts';
import { healthyPipelines, pipelines } from '../../src/sim/scenarios/pipelines.ts';
import { regions } from '../../src/sim/scenarios/regions.ts';
import { sickNodes } from '../../src/sim/scenarios/sick-nodes.ts';
import { sleepingMachines } from '../../src/sim/scenarios/sleeping-machines.ts';
import { wideCommands } from '../../src/sim/scenarios/wide-commands.ts';

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: String(randomInt(2 ** 31)) },
    seeds: { type: 'string', default: '500' },
    jobs: { type: 'string', default: String(availableParallelism()) },
    only: { type: 'string', default: '' },
  },
});
const names = [
  pipelines,
  healthyPipelines,
  hungDisks,
  sickNodes,
  sleepingMachines,
  jobQueues,
  healthyJobQueues,
  wideCommands,
  mixedWrites,
  longOutage,
  regions,
  partialFailover,
]
  .map(({ name }) => name)
  .filter((name) => name.includes(values.only));
if (names.length === 0) throw new Error(`no scenario that uses connections matches ${values.only}`);

const seeds: number[] = [];
for (let seed = Number(values.seed); seeds.length < Number(values.seeds); seed++)
  if (names.includes(derivePlan(seed).scenario)) seeds.push(seed);
console.log(`${seeds.length} seeds of ${names.join(', ')}, from seed ${values.seed}`);

let failureCount = 0;
let operationCount = 0;
const queue = seeds.values();
await Promise.all(
  Array.from({ length: Number(values.jobs) }, async () => {
    const runner = new SeedRunner();
    for (const from of queue) await runner.run({ from, count: 1, plan: undefined, twiceOneIn: 20 }, report);
    await runner.stop();
  }),
);
console.log(`${failureCount} of ${seeds.length} seeds failed; ${operationCount} operations`);
process.exitCode = failureCount === 0 ? 0 : 1;

function report({
  seed,
  operations,
  violations: [violation],
  traceHash,
  secondTraceHash = traceHash,
}: SeedReport): void {
  operationCount += operations;
  if (violation === undefined && traceHash === secondTraceHash) return;
  failureCount++;
  const { scenario, nodes, workers } = derivePlan(seed);
  const problem =
    violation === undefined ? 'is not deterministic' : `breaks ${violation.guarantee}: ${violation.message}`;
  console.log(`✘ seed ${seed} (${scenario}, ${nodes / workers} nodes × ${workers}) ${problem}`);
}
