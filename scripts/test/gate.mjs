/** Selects the test files of `.ci/run`. `.ci/run --full` runs all tests, nightly and before a release. */

import { readFileSync } from 'node:fs';
import { listSuite } from './suites.mjs';

/** The files of `make test-system` that gate a merge. @type {ReadonlySet<string>} */
export const gateFiles = new Set(
  readFileSync(new URL('gate-files.txt', import.meta.url), 'utf8').match(/^[^#\s].*/gm),
);

/** The files that can fail by chance, by the reason. They must stay out of the gate. */
export const nightlyFiles = {
  'a new random seed in each run': [
    'test/e2e/real-faults.test.ts',
    'benchmark/e2e/programs.test.ts',
    'benchmark/e2e/suite.test.ts',
  ],
  'counts that a garbage collection can spoil': ['test/e2e/cost-per-operation.test.ts'],
};

/**
 * Like `listSuite`, for the gate. `make test` leaves out the files that `make test-system` then runs whole, so that no test runs twice.
 * @param {'unit' | 'e2e'} suite
 * @param {import('./suites.mjs').Scope} scope
 */
export function listGateSuite(suite, scope) {
  const wholeFiles = listSuite(suite, 'system').filter((file) => gateFiles.has(file));
  return scope === 'node' ? listSuite(suite, scope).filter((file) => !wholeFiles.includes(file)) : wholeFiles;
}
