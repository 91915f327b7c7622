/**
 * Compiles `dist/` when npm prepares this folder: for an install from a git URL, which does not run `prepack`, and for
 * a project that links the folder. The program of a checkout runs from its sources, but its exports are in `dist/`.
 *
 * Types are not checked, because a user who installs the package cannot fix them.
 */

import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, statSync } from 'node:fs';
import path from 'node:path';

const root = path.join(import.meta.dirname, '..');

// npm runs `prepare` several times: after the install in a clone, and before it packs.
// `dist` may hold a site alone.
if (
  process.env['npm_command'] !== 'exec' &&
  changedMs('dist/cli') < Math.max(changedMs('src'), changedMs('console'))
) {
  const { status } = spawnSync('npm', ['run', '--silent', 'build', '--', '--noCheck'], {
    cwd: root,
    stdio: 'inherit',
    shell: process.platform === 'win32',
  });
  process.exitCode = status ?? 1;
}

/**
 * When the newest file of a folder was written; 0 if there is none.
 * @param {string} folder
 */
function changedMs(folder) {
  const place = path.join(root, folder);
  if (!existsSync(place)) return 0;
  const files = readdirSync(place, { recursive: true, encoding: 'utf8' });
  return Math.max(0, ...files.map((file) => statSync(path.join(place, file)).mtimeMs));
}
