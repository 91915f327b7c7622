/**
 * Symlinks the pinned Node runtime as `node_modules/.bin/node`, so that `npm run` uses it instead of the system's Node.
 *
 * npm 11 creates this link itself. npm 10 and older, which come with Node 20 and 22, create it and then remove it. They delete the runtime
 * packages for other platforms together with those packages' links, which are also named `node`.
 *
 * Where the pinned runtime cannot run, npm's link would hide the machine's own Node, so it is removed.
 */

import { existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { findPinnedRuntime } from '../bin/runtime.mjs';

const folder = fileURLToPath(new URL('../node_modules/.bin', import.meta.url));
const executable = findPinnedRuntime();

if (executable === undefined) {
  for (const name of ['node', 'node.cmd', 'node.ps1']) rmSync(path.join(folder, name), { force: true });
} else {
  mkdirSync(folder, { recursive: true });
  const target = path.relative(folder, executable);
  if (process.platform === 'win32') {
    // Only administrators may create symlinks on Windows, so write a wrapper script instead, as npm does.
    writeFileSync(path.join(folder, 'node.cmd'), `@"%~dp0\\${target}" %*\r\n`);
  } else if (!existsSync(path.join(folder, 'node'))) {
    // `existsSync` also returns false for a dangling symlink, which must be removed first.
    rmSync(path.join(folder, 'node'), { force: true });
    symlinkSync(target, path.join(folder, 'node'));
  }
}
