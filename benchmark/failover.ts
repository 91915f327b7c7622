/**
 * The failover drill: measures how many acknowledged writes a Sentinel client loses when the master fails, and the longest gap between two
 * acknowledgements. It runs against mini-dynamo, and against Redis with two replicas and three sentinels.
 *
 *   node benchmark/failover.ts [--rounds 3] [--only mini-dynamo]
 *
 * Each case (`failover-case.ts`) runs in its own network namespace, so the drill needs Linux and permission to create namespaces. The Redis
 * cases are mostly idle, so they run concurrently. The mini-dynamo cases run sequentially, because starting a node is CPU-intensive.
 */

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';

import { checkNamespaceSupport } from '../test/e2e/faults/network-namespace.ts';
import { faults, systems, type CaseResult, type System } from './failover-systems.ts';
import { redisVersion } from '../test/support/servers/redis-process.ts';
import { describeCpus } from '../test/support/figures/machine.ts';

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '3' }, only: { type: 'string', default: '' } },
});
const rounds = Number(values.rounds);
const chosen = systems.filter(({ name }) => name.includes(values.only));
const problem = problemOfSetup();
if (problem !== undefined) {
  console.error(problem);
  process.exit(1);
}

const results = new Map<string, CaseResult[]>();
for (let round = 1; round <= rounds; round++) await Promise.all(chosen.map(runCasesOf));

const { cpu, cores } = describeCpus();
console.log(`${rounds} rounds on ${cores} cores of ${cpu}, Redis ${redisVersion() ?? 'absent'}.`);
console.log('Acknowledged writes lost, and the longest gap, each in its worst round:\n');
console.log(`| server | ${faults.join(' | ')} |\n|---|${'---|'.repeat(faults.length)}`);
for (const { name } of chosen) {
  console.log(
    `| ${name} | ${faults.map((fault) => cellOf(results.get(`${name}, ${fault}`) ?? [])).join(' | ')} |`,
  );
}

function problemOfSetup(): string | undefined {
  if (!Number.isInteger(rounds) || rounds < 1) return '--rounds must be a whole number above 0';
  if (chosen.length === 0) return `--only must be part of: ${systems.map(({ name }) => name).join('; ')}`;
  if (chosen.some(({ isLight }) => isLight) && redisVersion() === undefined)
    return 'apt-get install redis-tools';
  return checkNamespaceSupport();
}

async function runCasesOf({ name, isLight }: System): Promise<void> {
  const run = async (fault: string): Promise<void> => {
    const program = join(import.meta.dirname, 'failover-case.ts');
    const { stdout } = await promisify(execFile)(process.execPath, [program, name, fault]);
    const key = `${name}, ${fault}`;
    console.error(`${key}: ${stdout.trim()}`);
    results.set(key, [...(results.get(key) ?? []), JSON.parse(stdout) as CaseResult]);
  };
  if (isLight) await Promise.all(faults.map(run));
  else for (const fault of faults) await run(fault);
}

function cellOf(all: readonly CaseResult[]): string {
  const lost = Math.max(...all.map((result) => result.lost));
  const gapMs = Math.max(...all.map((result) => result.gapMs));
  return `${lost.toLocaleString('en')} lost, ${(gapMs / 1_000).toFixed(1)} s`;
}
