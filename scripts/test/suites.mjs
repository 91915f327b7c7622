/**
 * Assigns each test file to `make test` or `make test-system`, by what the file needs and never by how long it takes.
 *
 * `make test` has every test under `src`, and all others that need only Node. `make test-system` has the files listed here, and any file
 * that declares another need through `test/support/skips.ts`. An end-to-end file of that second kind is in both: `make test` leaves out
 * its tests that have such a need, and `make test-system` runs it whole. So is a file with a long sweep (`test/support/sweeps.ts`).
 */

import { globSync, readFileSync } from 'node:fs';
import path from 'node:path';

/** @typedef {'node' | 'system' | 'all'} Scope the tests of `make test`, of `make test-system`, or of both */

/** The globs of each suite. Slow files come first, so that all test processes finish at about the same time. */
const suites = {
  unit: ['test/!(e2e)/**/*.test.ts', 'src/sim/**/*.test.ts', '{src,benchmark}/**/*.test.ts'],
  e2e: [
    'test/e2e/{applications,bench,client-failover,high-availability,lifecycle,members,old-disk,real-faults,redis-paths,runbooks,upgrade}.test.ts',
    'test/e2e/**/*.test.ts',
  ],
};

/** The files of which no test belongs to `make test`, by the reason. */
const systemFiles = {
  'other programs': [
    'test/e2e/{alerts,bench,console,playground,reload-and-join}.test.ts',
    'test/e2e/redis-{collections,paths,streams,transactions}.test.ts',
  ],
  'network namespaces': [
    'test/e2e/{applications,client-failover,high-availability,real-faults,runbooks}.test.ts',
  ],
  'earlier releases': [
    'test/e2e/upgrade.test.ts',
    'test/simulation/{previous-release,node-versions}.test.ts',
  ],
  packaging: ['test/{deploy,docker}/*.test.ts', 'test/package/!(scripts).test.ts'],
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
  const listed = new Set(expandGlobs(Object.values(systemFiles).flat()));
  /** @param {string} file */
  const needsSystem = (file) =>
    listed.has(file) ||
    (!file.startsWith('src/') && systemNeedPattern.test(readFileSync(path.join(root, file), 'utf8')));
  /** @param {string} file */
  const hasSweep = (file) => /^import .*\/sweeps\.ts/m.test(readFileSync(path.join(root, file), 'utf8'));
  if (scope === 'system') return files.filter((file) => needsSystem(file) || hasSweep(file));
  return files.filter((file) => (suite === 'e2e' ? !listed.has(file) : !needsSystem(file)));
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
