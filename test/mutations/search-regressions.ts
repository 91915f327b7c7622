/**
 * Checks that each plan in `src/sim/regressions` still finds its bug. It applies the plan's mutants to a copy of the sources, and runs seeds,
 * from the recorded one on, until the plan's guarantee breaks. That seed must then pass without the mutants. Otherwise the exit code is 1.
 *
 *     --only NAME    the plans whose name contains NAME; can be repeated
 *     --seeds N      the most seeds for each plan; 2,000 by default
 *     --minutes N    the most time for each plan; 15 by default
 */

import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { readScenarioFile } from '../../src/cli/simulate/scenario-file.ts';
import { MutatedTree } from './mutated-tree.ts';
import { mutantsOf, regressions, scenarioFileOf, type Regression } from './regression-list.ts';
import type { SeedVerdict } from './search-seeds.ts';

interface SeedRun {
  readonly verdicts: readonly SeedVerdict[];
  /** Why the process did not run to its end, if it did not. */
  readonly interruption: string | undefined;
}

interface SearchResult {
  readonly isFound: boolean;
  readonly report: string;
}

const { values } = parseArgs({
  options: {
    only: { type: 'string', multiple: true, default: [''] },
    seeds: { type: 'string', default: '2000' },
    minutes: { type: 'string', default: '15' },
  },
});
const seedsMax = Number(values.seeds);
const timeoutMs = Math.ceil(60_000 * Number(values.minutes));

process.exitCode = await main();

async function main(): Promise<number> {
  if (!(seedsMax > 0 && timeoutMs > 0)) {
    console.error('--seeds and --minutes must be positive numbers');
    return 2;
  }
  const chosen = regressions.filter(({ name }) => values.only.some((part) => name.includes(part)));
  if (chosen.length === 0) {
    const names = regressions.map(({ name }) => name).join(', ');
    console.error(`no plan is called ${values.only.join(' or ')}; there are ${names}`);
    return 2;
  }
  const tree = new MutatedTree();
  try {
    let foundCount = 0;
    for (const regression of chosen) {
      const { isFound, report } = await search(tree, regression);
      console.log(`${isFound ? '✔' : '✘'} ${regression.name}: ${report}`);
      if (isFound) foundCount++;
    }
    console.log(`${foundCount} of ${chosen.length} plans find their bug`);
    return foundCount < chosen.length ? 1 : 0;
  } finally {
    tree.remove();
  }
}

async function search(tree: MutatedTree, regression: Regression): Promise<SearchResult> {
  const { guarantee } = regression;
  const { seed } = await readScenarioFile(path.join(tree.root, scenarioFileOf(regression)));
  const reverts = mutantsOf(regression).map((mutation) => tree.apply(mutation));
  const mutated = runSeeds(tree, regression, { from: seed, count: seedsMax });
  // Two mutants may change the same file.
  for (const revert of reverts.toReversed()) revert();
  const tried = `seeds run: ${mutated.verdicts.length}`;
  const hit = mutated.verdicts.find(({ brokenGuarantees }) => brokenGuarantees.includes(guarantee));
  if (hit === undefined)
    return {
      isFound: false,
      report: [`no seed breaks ${guarantee}`, tried, ...listProblems(mutated)].join('; '),
    };
  const problems = listProblems(runSeeds(tree, regression, { from: hit.seed, count: 1 }));
  return problems.length === 0
    ? { isFound: true, report: `seed ${hit.seed} breaks ${guarantee}, and passes with the fix; ${tried}` }
    : { isFound: false, report: `seed ${hit.seed} does not pass WITH THE FIX: ${problems.join('; ')}` };
}

function listProblems({ verdicts, interruption }: SeedRun): string[] {
  const violations = verdicts
    .filter(({ brokenGuarantees }) => brokenGuarantees.length > 0)
    .map(({ seed, brokenGuarantees }) => `seed ${seed} breaks ${brokenGuarantees.join(' and ')}`);
  return interruption === undefined ? violations : [...violations, interruption];
}

function runSeeds(
  { root }: MutatedTree,
  regression: Regression,
  { from, count }: { readonly from: number; readonly count: number },
): SeedRun {
  const args = [scenarioFileOf(regression), String(from), String(count), regression.guarantee];
  const { stdout, stderr, status, error } = spawnSync(
    process.execPath,
    ['test/mutations/search-seeds.ts', ...args],
    {
      cwd: root,
      env: { ...process.env, NODE_COMPILE_CACHE: path.join(root, 'cache') },
      encoding: 'utf8',
      timeout: timeoutMs,
    },
  );
  const isOverdue = error !== undefined && 'code' in error && error.code === 'ETIMEDOUT';
  if (error !== undefined && !isOverdue) throw error;
  const verdicts = stdout
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as SeedVerdict);
  if (isOverdue) return { verdicts, interruption: 'TIMED OUT' };
  return { verdicts, interruption: status === 0 ? undefined : `the process failed:\n${stderr}` };
}
