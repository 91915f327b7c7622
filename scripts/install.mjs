/**
 * `npm run setup`: installs the packages that a checkout needs to run and to build. `--tooling` adds those of the checks, the tests and the
 * benchmarks (`tooling/package.json`). `--if-missing` leaves an installed checkout alone. No package's install script runs.
 *
 * To install from a git URL, npm runs `npm install` in a clone, where the workspace `tooling` would fetch 360 MB that the build does not need.
 * So `.npmrc` turns workspaces off, and this script, which `prepare` runs in a checkout, asks for them. A separate project would need a second
 * lock file, and tests could not import its packages from the root `node_modules`.
 */

// oxlint-disable-next-line import/no-unassigned-import -- it exits on an old Node
import '../bin/check-node.mjs';
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { npmCommand } from './npm-command.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const isInstalled = existsSync(`${root}node_modules/.package-lock.json`);
if (isInstalled && process.argv.includes('--if-missing')) process.exit(0);
const hasTooling = existsSync(`${root}node_modules/mini-dynamo-tooling`);
const workspaces =
  hasTooling || process.argv.includes('--tooling') ? ['--workspaces', '--include-workspace-root'] : [];
// `npm ci` would first empty node_modules, from which the nodes of `make up` may be running.
const subcommand = isInstalled ? ['install', '--no-save'] : ['ci'];
const args = [
  ...subcommand,
  ...workspaces,
  '--include=dev',
  '--ignore-scripts',
  '--no-audit',
  '--no-fund',
  '--loglevel=error',
];

const { status, error } = spawnSync(...npmCommand(args), { cwd: root, stdio: ['ignore', 2, 2] });
if (error !== undefined) console.error(`npm did not start: ${error.message}`);
if (status !== 0) process.exitCode = 1;
