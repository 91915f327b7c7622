/** Installs another version of the store, and prints how this checkout compares with it. */

import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync } from 'node:fs';
import { join, resolve } from 'node:path';

import type { Run } from './results.ts';
import { round, computeSpread } from '../../test/support/figures/spread.ts';

/** The runs of one load on this checkout and on the other server, in pairs of the same round. */
export type Runs = Record<'fresh' | 'old', readonly Run[]>;

const here = join(import.meta.dirname, '../..');
const programPath = 'src/cli/main.ts';

/** Returns the program of a version, which is a folder with an installed checkout, or a commit. A commit is installed in `scratchFolder`. */
export function installVersion(version: string, scratchFolder: string): string {
  if (existsSync(join(version, programPath))) return resolve(version, programPath);
  const folder = mkdtempSync(join(scratchFolder, 'checkout-'));
  install(version, folder);
  return join(folder, programPath);
}

/** Prints the ratios of throughput and of CPU time per operation, and the medians of both servers. */
export function printComparison(name: string, { fresh, old }: Runs): void {
  const ratio = (of: (run: Run) => number | null): string => {
    const ratios = fresh.map((run, index) => (of(run) ?? Number.NaN) / (of(old[index] ?? run) ?? Number.NaN));
    const { min = 0, median = 0, max = 0 } = computeSpread(ratios) ?? {};
    return `${round(median, 3)} (${round(min, 3)} to ${round(max, 3)})`.padEnd(24);
  };
  const typical = (runs: readonly Run[]): string => {
    const perSecond = computeSpread(runs.map((run) => run.operationsPerSecond))?.median ?? 0;
    const cpuMicros = computeSpread(runs.map((run) => run.serverCpuMsPer1000))?.median ?? 0;
    const failed = runs
      .flatMap(({ problems }) => Object.values(problems))
      .reduce((sum, count) => sum + count, 0);
    return `${Math.round(perSecond)}/s at ${round(cpuMicros, 1)} µs${failed > 0 ? `, ${failed} failed` : ''}`;
  };
  process.stdout.write(
    `${name.padEnd(38)} this/other ${ratio((run) => run.operationsPerSecond)} ` +
      `CPU ${ratio((run) => run.serverCpuMsPer1000)} this ${typical(fresh)}, other ${typical(old)}\n`,
  );
}

/** Clones this repository at a commit, and installs its packages. */
function install(commit: string, folder: string): void {
  const run = (program: string, ...words: string[]): void => {
    execFileSync(program, words, { cwd: folder, stdio: ['ignore', 'ignore', 'inherit'] });
  };
  run('git', 'clone', '--quiet', '--no-checkout', here, '.');
  run('git', 'checkout', '--quiet', commit);
  run('npm', 'ci', '--ignore-scripts', '--no-audit', '--no-fund');
  run('node', 'scripts/link-runtime.mjs');
}
