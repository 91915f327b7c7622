/**
 * The files of `make test-system` that `.ci/run` runs on every change. `.ci/run --full` runs all of them, nightly and before a release.
 *
 * The gate has every file that a mutation names, so it catches every mutant. To add a file, add a mutation that the file catches.
 */

import { mutations } from '../../test/mutations/mutation-list.ts';
import { listSuite } from './suites.mjs';

/** The files that the gate has without a mutation, by what they show. */
const listedFiles = {
  'released data': ['test/e2e/released-data.test.ts', 'src/storage/migrations/classic-level.test.ts'],
  'the installed package': ['test/package/published.test.ts'],
  'the archive on a machine without Node': [
    'test/package/archive.test.ts',
    'test/deploy/install-package.test.ts',
  ],
  'a rolling upgrade from the last release': ['test/e2e/upgrade.test.ts'],
  'undoing a mistake': ['test/e2e/restore-as-of.test.ts'],
  'the proxy with a killed node': ['test/e2e/proxy-failover.test.ts'],
  'a page of the console in a browser': ['test/e2e/console-ring.test.ts'],
  'typed input and confirmations in the console': ['test/e2e/console-input.test.ts'],
  'one seed of each scenario of the simulator': ['test/simulation/every-scenario.test.ts'],
  'the clock of the unit tests': ['test/package/steady-clock.test.ts'],
  'the files that init writes': [
    'src/cli/commands/init.test.ts',
    'src/cli/init/cluster-folder.test.ts',
    'src/cli/init/kubernetes-files.test.ts',
    'src/cli/init/proxy-files.test.ts',
  ],
};

/** @type {ReadonlySet<string>} */
export const gateFiles = new Set([
  ...mutations.flatMap(({ tests }) => tests),
  ...Object.values(listedFiles).flat(),
]);

/** The files that can fail by chance, by the reason. Only `.ci/run --full` runs them, so no mutation may name one. */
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
