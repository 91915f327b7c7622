/** Facts about the machine, for the tests and the scripts that run them. */

import { existsSync } from 'node:fs';
import path from 'node:path';

/** The prefix of the reason of a skip that continuous integration accepts (`test/support/skips.ts`). */
export const unsupportedMark = 'unsupported here:';

/** The first browser takes half as much CPU time: the others also render windows, which nobody sees. */
export const browsers = ['chromium-headless-shell', 'google-chrome', 'chromium'];

/** `.ci/run` and hosted CI services set the variable. */
export function isInContinuousIntegration() {
  return !['', 'false'].includes(process.env['CI'] ?? '');
}

/**
 * The path of a program on the `PATH`; undefined if there is none.
 * @param {string} name
 */
export function findProgram(name) {
  const file = process.platform === 'win32' ? `${name}.exe` : name;
  const folders = (process.env['PATH'] ?? '').split(path.delimiter);
  return folders.map((folder) => path.join(folder, file)).find((candidate) => existsSync(candidate));
}
