/**
 * Records the work of each request, by folder, in `work-counts.txt`, with which `work-per-request.test.ts` compares.
 *
 *   npm run work:update
 *   npm run work:update -- --runs 20     also shows how far the runs differ, which the test's margins must cover
 */

import { writeFile } from 'node:fs/promises';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { countWork } from './count-work.ts';
import { formatTotal, formatWorkFile, sumByFolder, totalCost, type Cost, type Work } from './work.ts';

const { values } = parseArgs({ options: { runs: { type: 'string', default: '1' } } });
if (!/^[1-9]\d*$/.test(values.runs)) throw new Error('--runs takes a positive integer');

const samples = new Map<string, Work[]>();
for (let run = 0; run < Number(values.runs); run++)
  for (const [title, work] of await countWork()) samples.set(title, [...(samples.get(title) ?? []), work]);

const medians = new Map<string, Work>();
for (const [title, runs] of samples) {
  const median = runs.toSorted((a, b) => totalCost(a).bytes - totalCost(b).bytes)[runs.length >> 1] ?? {};
  medians.set(title, sumByFolder(median));
  const spread = `; runs differ by ${formatSpread(runs, 'calls')} and ${formatSpread(runs, 'bytes')}`;
  console.log(`${title}: ${formatTotal(median)}${runs.length > 1 ? spread : ''}`);
}
await writeFile(path.join(import.meta.dirname, 'work-counts.txt'), formatWorkFile(medians));

function formatSpread(runs: readonly Work[], unit: keyof Cost): string {
  const totals = runs.map((work) => totalCost(work)[unit]);
  return `${(100 * (Math.max(...totals) / Math.min(...totals) - 1)).toFixed(2)} %`;
}
