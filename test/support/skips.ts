/**
 * Helpers for skipping a test because a dependency is missing or the platform is unsupported. Each returns the value for `skip`:
 *
 *   test('…', { skip: withoutProgram('promtool') }, …);
 *   if (disk.folder === undefined) return context.skip(unsupported(disk.problem));
 *
 * In continuous integration `scripts/test/run-checks.mjs` fails if a test is skipped for any reason other than `unsupported`.
 *
 * `missing`, `withoutProgram` and `systemOnly` also move a test from `make test` to `make test-system` (`scripts/test/suites.mjs`).
 */

import {
  deferredReason,
  findProgram,
  isInContinuousIntegration,
  testScope,
  unsupportedPrefix,
} from '../../scripts/test/environment.mjs';

/** The `skip` value for an end-to-end test that needs more than Node, such as a package registry. */
export const systemOnly: string | false = testScope() === 'node' && deferredReason;

/**
 * Returns the skip reason for a dependency that is not installed. Throws in continuous integration, where a green run must mean that the
 * test ran.
 */
export function missing(what: string): string {
  if (systemOnly !== false) return systemOnly;
  if (isInContinuousIntegration()) throw new Error(`${what} is missing, and CI skips no test for that`);
  return `${what} is missing`;
}

/** Returns the skip reason for a platform or sandbox restriction that cannot be fixed by installing something. */
export function unsupported(reason: string): string {
  return `${unsupportedPrefix} ${reason}`;
}

/** Returns false if all the named programs are on the `PATH`, otherwise the result of `missing`. */
export function withoutProgram(...names: readonly string[]): string | false {
  const absent = names.find((name) => findProgram(name) === undefined);
  return systemOnly || (absent !== undefined && missing(absent));
}

/** The `skip` value for a test that needs Linux. */
export const withoutLinux: string | false = process.platform !== 'linux' && unsupported('it needs Linux');

/** The `skip` value for a test that needs a POSIX shell. */
export const withoutPosix: string | false =
  process.platform === 'win32' && unsupported('it needs a POSIX shell');
