/**
 * The child process of `search-regressions.ts`, which runs in a copy of the sources: `search-seeds.ts FILE FIRST_SEED COUNT GUARANTEE`.
 * It prints one line of JSON for each seed, and stops at the first seed that breaks the guarantee.
 */

import { readScenarioFile } from '../../src/cli/simulate/scenario-file.ts';
import { inMacrotask } from '../../src/sim/kernel/drain.ts';
import { runSeed } from '../../src/sim/plans/run-seed.ts';

export interface SeedVerdict {
  readonly seed: number;
  readonly brokenGuarantees: readonly string[];
}

const [file = '', firstSeed, count, wanted = ''] = process.argv.slice(2);
const { plan } = await readScenarioFile(file);
for (let index = 0; index < Number(count); index++) {
  const { seed, violations } = await inMacrotask(() => runSeed(Number(firstSeed) + index, { plan }));
  const brokenGuarantees = [...new Set(violations.map(({ guarantee }) => guarantee))];
  console.log(JSON.stringify({ seed, brokenGuarantees } satisfies SeedVerdict));
  if (brokenGuarantees.includes(wanted)) break;
}
