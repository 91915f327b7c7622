/**
 * npm's `prepare` script, which compiles `dist/`. It is needed for installs from a git URL, which do not run `prepack`, and for projects
 * that link this folder. In a checkout, the CLI runs from the sources, but the package's exports point to `dist/`.
 *
 * Types are not checked, because a user who installs the package cannot fix them.
 */

import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, statSync } from 'node:fs';
import path from 'node:path';
import { npmCommand } from '../../bin/runtime.mjs';

const root = path.join(import.meta.dirname, '../..');

// Build only if the sources have changed, because npm runs `prepare` both after installing in a clone and before packing. Check `dist/cli`
// rather than `dist`, which may contain only the output of `build:site`.
if (
  process.env['npm_command'] !== 'exec' &&
  latestMtimeMs('dist/cli') < Math.max(latestMtimeMs('src'), latestMtimeMs('console'))
) {
  const { status } = spawnSync(...npmCommand(['run', '--silent', 'build', '--', '--noCheck']), {
    cwd: root,
    stdio: 'inherit',
  });
  process.exitCode = status ?? 1;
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
