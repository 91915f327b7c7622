/**
 * `npm run setup`: installs the packages that a checkout needs to run and to build. `--tooling` adds those of the checks, the tests and the
 * benchmarks (`tooling/package.json`). `--if-missing` leaves an installed checkout alone. This runs on the machine's own Node, and
 * no package's install script runs.
 *
 * To install from a git URL, npm runs `npm install` in a clone, where the workspaces would fetch over 600 MB that the build does not need.
 * So `.npmrc` turns them off, and this script, which `prepare` runs in a checkout, asks for them. Separate projects would need three lock
 * files, and tests could not import their packages from the root `node_modules`.
 */

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { npmCommand } from '../bin/runtime.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const isInstalled = existsSync(`${root}node_modules/.package-lock.json`);
if (isInstalled && process.argv.includes('--if-missing')) process.exit(0);
const hasTooling = existsSync(`${root}node_modules/mini-dynamo-tooling`);
const filter = hasTooling || process.argv.includes('--tooling') ? [] : ['--workspace=runtime'];
// `npm ci` would first empty node_modules, from which the nodes of `make up` may be running.
const subcommand = isInstalled ? ['install', '--no-save'] : ['ci'];
const args = [
  ...subcommand,
  // `.npmrc` turns the workspaces off.
  '--workspaces',
  '--include-workspace-root',
  ...filter,
  '--include=dev',
  '--ignore-scripts',
  '--no-audit',
  '--no-fund',
  '--loglevel=error',
];

const { status, error } = spawnSync(...npmCommand(args), { cwd: root, stdio: ['ignore', 2, 2] });
if (error !== undefined) console.error(`npm did not start: ${error.message}`);
if (status === 0) await import('./link-runtime.mjs');
else process.exitCode = 1;
