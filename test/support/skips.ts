/**
 * The two reasons to skip a test. Each function returns the text for `skip`:
 *
 *   test('…', { skip: withoutProgram('promtool') }, …);
 *   if (disk.folder === undefined) return context.skip(unsupported(disk.problem));
 *
 * In continuous integration `scripts/checks.mjs` fails on a skip that does not come from `unsupported`.
 */

import { findProgram, isInContinuousIntegration, unsupportedMark } from '../../scripts/test-environment.mjs';

/** Something that can be installed is absent. Throws in continuous integration, where a green run must mean that the test ran. */
export function missing(what: string): string {
  if (isInContinuousIntegration()) throw new Error(`${what} is missing, and CI skips no test for that`);
  return `${what} is missing`;
}

/** The platform or the sandbox forbids what the test needs, and no installation can change that. */
export function unsupported(reason: string): string {
  return `${unsupportedMark} ${reason}`;
}

/** False if all these programs are on the `PATH`; otherwise as `missing`. */
export function withoutProgram(...names: readonly string[]): string | false {
  const absent = names.find((name) => findProgram(name) === undefined);
  return absent !== undefined && missing(absent);
}

/** False on Linux; otherwise as `unsupported`. */
export const withoutLinux: string | false = process.platform !== 'linux' && unsupported('it needs Linux');

/** False where there is a POSIX shell; otherwise as `unsupported`. */
export const withoutPosix: string | false =
  process.platform === 'win32' && unsupported('it needs a POSIX shell');
