/**
 * `npm run package`: makes the tarball that people install, in this folder or the one that is named.
 *
 * Its `package.json` has nothing that only a checkout needs, such as scripts, about which npm would warn, and names the
 * repository if the git remote is a public address. Arguments after the folder go to the compiler.
 */

import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import manifest from '../package.json' with { type: 'json' };
import { compile } from './compile.mjs';
import { repositoryPage } from './repository.mjs';

const root = path.join(import.meta.dirname, '..');
const [place = '.', ...compilerOptions] = process.argv.slice(2);
const page = repositoryPage();
const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-package-'));
try {
  // Not in `dist`, which another process may be writing too.
  await compile(path.join(folder, 'dist'), compilerOptions);
  for (const name of ['LICENSE', 'README.md', ...manifest.files]) {
    if (name === 'dist') continue;
    // Files that npm leaves out must be gone before the links are checked.
    if (name.startsWith('!')) rmSync(path.join(folder, name.slice(1)), { recursive: true, force: true });
    else cpSync(path.join(root, name), path.join(folder, name), { recursive: true });
  }
  for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    if (name.endsWith('.md')) mendLinks(name);
  }
  const { scripts: _, devDependencies: __, workspaces: ___, ...rest } = manifest;
  writeFileSync(path.join(folder, 'package.json'), JSON.stringify({ ...rest, ...home() }, undefined, 2));
  const words = ['pack', '--silent', `--pack-destination=${path.resolve(place)}`, folder];
  const shell = process.platform === 'win32';
  console.log(execFileSync('npm', words, { cwd: root, encoding: 'utf8', shell }).trim());
} finally {
  rmSync(folder, { recursive: true, force: true });
}

/** The fields that lead people to the repository; none for a remote that others can't open. */
function home() {
  if (page === undefined) return {};
  return {
    repository: { type: 'git', url: `git+${page}.git` },
    bugs: `${page}/issues`,
    homepage: `${page}#readme`,
  };
}

/**
 * Links to files that only a checkout has lead to the repository, or become plain text.
 * @param {string} name of a page
 */
function mendLinks(name) {
  const file = path.join(folder, name);
  const text = readFileSync(file, 'utf8').replaceAll(
    /(?<!!)\[([^\]]*)\]\(((?![a-z]+:|#)[^)\s]+)\)/g,
    (/** @type {string} */ link, /** @type {string} */ words, /** @type {string} */ target) => {
      const [wanted = ''] = target.split('#');
      const inCheckout = path.posix.join(path.dirname(name).replaceAll(path.sep, '/'), wanted);
      if (existsSync(path.join(folder, inCheckout))) return link;
      return page === undefined ? words : `[${words}](${page}/blob/main/${inCheckout})`;
    },
  );
  writeFileSync(file, text);
}
