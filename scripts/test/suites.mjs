/**
 * Assigns each test file to `make test`, to `make test-system`, or to both.
 *
 * `make test` has the unit tests that need only Node, and the end-to-end tests of `smokeFiles`. Within its files, it leaves out tests with a
 * `slowTitle`, tests that declare a need (`test/support/skips.ts`), and most of a long sweep (`test/support/sweeps.ts`).
 * `make test-system` has every file that `make test` does not run completely. It runs them whole, as a test may build on an earlier one.
 */

import { globSync, readFileSync } from 'node:fs';
import path from 'node:path';

/** @typedef {'node' | 'system' | 'all'} Scope the tests of `make test`, of `make test-system`, or of both */

/**
 * The globs of each suite. Slow files come first, so that all test processes finish at about the same time. Each file of `e2e` has its own
 * process, the real clock and the normal CPU priority.
 */
const suites = {
  unit: [
    'test/!(e2e|docker|package)/**/*.test.ts',
    'test/package/scripts.test.ts',
    'src/sim/**/*.test.ts',
    'src/**/*.test.ts',
    'benchmark/!(e2e)/**/*.test.ts',
  ],
  e2e: [
    'benchmark/e2e/*.test.ts',
    'test/e2e/{applications,client-failover,follow-differential,high-availability,lifecycle,members,old-disk,real-faults,redis-paths,runbooks,upgrade}.test.ts',
    'test/package/!(scripts).test.ts',
    'test/docker/*.test.ts',
    'test/e2e/**/*.test.ts',
  ],
};

/** Marks a test or suite that `make test` leaves out because of its CPU time. It must be written in the test file itself. */
export const slowTitle = /\[slow\]/;

/** The end-to-end files of `make test`: at least one for each way in which a program reaches a real node. */
const smokeFiles = [
  'test/e2e/{client-routes,openapi,refusals,released-data,replica-down,sentinel-port,test-cluster,works-with}.test.ts',
];

/** The unit test files of which no test belongs to `make test`, by the reason. */
const systemFiles = {
  'earlier releases': ['test/simulation/{previous-release,node-versions}.test.ts'],
  deployment: ['test/deploy/*.test.ts'],
  'the exhaustive model': ['test/model/model.test.ts'],
};

const systemNeedPattern =
  /\b(?:withoutProgram|withoutRelease|withoutBrowser|systemOnly)\b|\bmissing\b.*skips\.ts/;
const root = path.join(import.meta.dirname, '../..');

/**
 * The files of a suite that belong to a scope, relative to the repository and with forward slashes.
 * @param {keyof typeof suites} suite
 * @param {Scope} scope
 */
export function listSuite(suite, scope) {
  const files = expandGlobs(suites[suite]);
  if (scope === 'all') return files;
  const smoke = new Set(expandGlobs(smokeFiles));
  const listed = new Set(expandGlobs(Object.values(systemFiles).flat()));
  return files.filter((file) => {
    const source = readFileSync(path.join(root, file), 'utf8');
    const needsSystem = listed.has(file) || systemNeedPattern.test(source);
    const isInShortRun = suite === 'e2e' ? smoke.has(file) : file.startsWith('src/') || !needsSystem;
    if (scope === 'node') return isInShortRun;
    return !isInShortRun || needsSystem || slowTitle.test(source) || /^import .*\/sweeps\.ts/m.test(source);
  });
}

/**
 * Whether a file is in the suite `e2e`.
 * @param {string} file
 */
export function isEndToEnd(file) {
  return suites.e2e.some((glob) => path.matchesGlob(path.relative(root, file), glob));
}

/** @param {readonly string[]} globs */
function expandGlobs(globs) {
  const files = globs.flatMap(expandBraces).flatMap((glob) => {
    const matches = globSync(glob, { cwd: root, exclude: ['**/node_modules'] });
    // Otherwise a renamed file would silently move to another suite.
    if (matches.length === 0) throw new Error(`no test file matches ${glob}`);
    return matches.toSorted();
  });
  return [...new Set(files.map((file) => file.replaceAll(path.sep, '/')))];
}

/**
 * Returns one glob for each name in the braces.
 * @param {string} glob
 */
function expandBraces(glob) {
  const [list, names = ''] = /\{(.*?)\}/.exec(glob) ?? [];
  return list === undefined ? [glob] : names.split(',').map((name) => glob.replace(list, name));
}
