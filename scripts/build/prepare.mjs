/**
 * npm's `prepare` script, which compiles `dist/`. It is needed for installs from a git URL, which do not run `prepack`, and for projects
 * that link this folder. In a checkout, the CLI runs from the sources, but the package's exports point to `dist/`.
 *
 * After `npm install` or `npm ci` in a checkout, it first installs the workspace `tooling`, which `.npmrc` leaves out. A package that is prepared as
 * another project's dependency does without it.
 *
 * Types are not checked, because a user who installs the package cannot fix them.
 */

// oxlint-disable-next-line import/no-unassigned-import -- it exits on an old Node
import '../../bin/check-node.mjs';
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, realpathSync, statSync } from 'node:fs';
import path from 'node:path';
import { npmCommand } from '../npm-command.mjs';

const root = path.join(import.meta.dirname, '../..');

if (isInstallingCheckout()) run(process.execPath, ['scripts/install.mjs', '--tooling']);

// Build only if the sources have changed, because npm runs `prepare` both after installing in a clone and before packing. Check `dist/cli`
// rather than `dist`, which may contain only the output of `build:site`.
if (
  process.env['npm_command'] !== 'exec' &&
  latestMtimeMs('dist/cli') < Math.max(latestMtimeMs('src'), latestMtimeMs('console'))
) {
  run(...npmCommand(['run', '--silent', 'build', '--', '--noCheck']));
}

/** Whether a user started `npm install` or `npm ci` in this folder, as opposed to a package manager that prepares a dependency. */
function isInstallingCheckout() {
  const { npm_command: command, INIT_CWD: startedIn = root, npm_config_user_agent: agent = '' } = process.env;
  // In the clone of a git dependency, npm marks its own nested install, and pnpm and Yarn pass their user agent on to the npm that they start.
  const isNested = process.env['_PACOTE_NO_PREPARE_'] !== undefined || !agent.startsWith('npm/');
  const isStartedHere = `${realpathSync(startedIn)}${path.sep}`.startsWith(`${root}${path.sep}`);
  return (
    ['install', 'ci', 'install-test', 'install-ci-test'].includes(command ?? '') && isStartedHere && !isNested
  );
}

/**
 * Runs a program in the checkout, and exits if it fails.
 * @param {string} program
 * @param {string[]} args
 */
function run(program, args) {
  const { status } = spawnSync(program, args, { cwd: root, stdio: 'inherit' });
  if (status !== 0) process.exit(status ?? 1);
}

/**
 * The latest modification time of any file in a folder; 0 if the folder is empty or missing.
 * @param {string} folder
 */
function latestMtimeMs(folder) {
  const directory = path.join(root, folder);
  if (!existsSync(directory)) return 0;
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  return Math.max(0, ...files.map((file) => statSync(path.join(directory, file)).mtimeMs));
}
