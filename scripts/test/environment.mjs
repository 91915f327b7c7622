/** Detects CI and installed programs, for the tests and the scripts that run them. */

import { existsSync } from 'node:fs';
import path from 'node:path';

/** CI accepts a skipped test only if its skip reason starts with this prefix (`test/support/skips.ts`). */
export const unsupportedPrefix = 'unsupported here:';

/** The skip reason of a test that `make test` leaves to `make test-system`. */
export const deferredReason = 'left to make test-system';

/** The folder with the programs of the Redis version that the store reports, as `install-test-tools.mjs` installs it. */
export const pinnedRedisFolder = '/opt/mini-dynamo-tests/redis-7.4/bin';

/** The servers that `follow` is tested with, each with its conda-forge package and the folder of its programs. */
export const pinnedSources = [
  { name: 'Redis 7.4', condaPackage: 'redis-server=7.4.7', folder: pinnedRedisFolder },
  { name: 'Redis 8.8', condaPackage: 'redis-server=8.8.0', folder: '/opt/mini-dynamo-tests/redis-8.8/bin' },
  {
    name: 'Valkey 9.1',
    condaPackage: 'valkey-server=9.1.0',
    folder: '/opt/mini-dynamo-tests/valkey-9.1/bin',
  },
];

/** The folder into which `install-test-tools.mjs --applications` unpacks rspamd, and the version, which is that of Debian 12. */
export const pinnedRspamd = { folder: '/opt/mini-dynamo-tests/rspamd-3.4', version: '3.4' };

/** The versions of Bun and Deno in which the client library is tested, and where `install-test-tools.mjs` installs them. */
export const pinnedBun = { program: '/opt/mini-dynamo-tests/bun-1.5.0/bin/bun', version: '1.5.0' };
export const pinnedDeno = { program: '/opt/mini-dynamo-tests/deno-2.8.0/bin/deno', version: '2.8.0' };

/**
 * The tests that this run has (`suites.mjs`). `run-checks.mjs` sets the variable; without it, no test is left out.
 * @returns {import('./suites.mjs').Scope}
 */
export function testScope() {
  const scope = process.env['MINI_DYNAMO_TESTS'];
  return scope === 'node' || scope === 'system' ? scope : 'all';
}

/** Whether this run is a part of `.ci/run` without `--full` (`gate.mjs`). */
export function isInGate() {
  return process.env['MINI_DYNAMO_GATE'] === '1';
}

/** Browsers in order of preference. The headless shell uses half as much CPU time, because the others also render invisible windows. */
export const browsers = ['chromium-headless-shell', 'google-chrome', 'chromium'];

/** The names of Firefox, which tests the cross-origin guard beside one of `browsers`. */
export const firefoxes = ['firefox-esr', 'firefox'];

/** Whether the `CI` environment variable is set, as it is by `.ci/run` and by hosted CI services. */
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
