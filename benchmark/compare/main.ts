/**
 * `npm run bench:beside`: compares this checkout with other versions and settings, under the same loads in the same minutes.
 *
 * A row is a load (loads.ts) on a shape of cluster (shapes.ts), and a column is a variant (variants.ts). comparisons.ts lists the rows.
 * The clusters of all variants run at once and are driven in turn, and ratios compare the runs of one round. On a busy machine, compare CPU
 * time instead of rates. Two starts of one version can differ by 5 % for as long as they run, so pool several `--starts` to resolve less.
 *
 * If a load throws on a variant, or completes no operation, the run names both, goes on without that cell, and exits with 1.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { errorMessageOf } from '../../src/core/errors.ts';
import { describeCommit, describeCpus } from '../../test/support/figures/machine.ts';
import { formatRow, formatTable } from '../../test/support/figures/published-table.ts';
import { ProcessRegistry } from '../../test/support/servers/server-process.ts';
import { LoaderPool } from '../suite/loader-pool.ts';
import { listColumns, rank, tabulate, type Figures } from './figures.ts';
import type { Target } from './loads.ts';
import { parsePlans, usage, type Plan } from './options.ts';
import { resolveVersion, thisCheckout, type Variant } from './variants.ts';

const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-beside-'));
const registry = new ProcessRegistry();
try {
  await main(process.argv.slice(2));
} catch (error) {
  console.error(errorMessageOf(error));
  process.exitCode = 1;
} finally {
  await registry.stop();
  await rm(folder, { recursive: true, force: true });
}

async function main(words: string[]): Promise<void> {
  if (words.length === 0 || words.includes('--help') || words.includes('-h')) return console.log(usage);
  const { plans, versions } = parsePlans(words);
  const others = versions.map((version) => resolveVersion(version, folder));
  const { cpu, cores } = describeCpus();
  console.log(`Commit ${describeCommit()}, on ${cores} cores of ${cpu}. Cells are medians and ranges.`);
  for (const plan of plans) {
    const configured = plan.settings.map((setting) => ({ ...thisCheckout, ...setting }));
    await compare(plan, [thisCheckout, ...configured, ...others]);
  }
}

/** Measures and prints one table. */
async function compare(
  { title, shape, loads, effort, isRanked }: Plan,
  variants: readonly Variant[],
): Promise<void> {
  const names = variants.map(({ name }) => name);
  console.log(`\n${formatTable({ columns: listColumns(title, names), rows: [] })}`);
  const rows = loads.map(([name, load]) => ({ name, load, runs: variants.map((): Figures[] => []) }));
  for (let start = 1; start <= effort.starts; start++) {
    const loaders = await registry.start(() => Promise.resolve(new LoaderPool(1)));
    const targets: Target[] = [];
    for (const variant of variants) {
      const server = await registry.start(variant.start ?? (() => shape(variant)));
      targets.push({ variant, server, loaders, keysMax: effort.keysMax });
    }
    for (const prepare of new Set(rows.map(({ load }) => load.prepare)))
      for (const target of targets) await prepare?.(target);
    for (const { name, load, runs } of rows) {
      const failed = new Set<Target>();
      // The warm-up alternates too, because V8 discards the compiled code of an idle process.
      for (let round = 0; round < effort.warmUpRounds + effort.rounds; round++) {
        const first = round % targets.length;
        for (const target of [...targets.slice(first), ...targets.slice(0, first)]) {
          if (failed.has(target)) continue;
          try {
            const figures = await load.measure(target, { round, durationMs: effort.seconds * 1_000 });
            if (round >= effort.warmUpRounds) runs[targets.indexOf(target)]?.push(figures);
          } catch (error) {
            console.error(`${name} failed on ${target.variant.name}: ${errorMessageOf(error)}`);
            failed.add(target);
            process.exitCode = 1;
          }
        }
      }
      if (start === effort.starts) for (const cells of tabulate(name, runs)) console.log(formatRow(cells));
    }
    await registry.stop();
  }
  if (isRanked && variants.length > 1)
    console.log(`\n${formatTable({ columns: listColumns('worst ratio first', names), rows: rank(rows) })}`);
}
