/**
 * `npm run package`: builds the installable tarball in the given folder, by default the current one. Arguments after the folder are passed
 * to the compiler.
 *
 * The tarball's `package.json` omits fields that only a checkout needs, such as scripts, which npm would warn about. It links to the
 * repository if the git remote is a public address.
 */

import { execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { npmCommand } from '../npm-command.mjs';
import manifest from '../../package.json' with { type: 'json' };
import { compile } from './compile-package.mjs';
import { findRepositoryUrl } from './repository-url.mjs';

const root = path.join(import.meta.dirname, '../..');
const [destination = '.', ...compilerOptions] = process.argv.slice(2);
const repositoryUrl = findRepositoryUrl();
using temporary = mkdtempDisposableSync(path.join(tmpdir(), 'mini-dynamo-package-'));
const folder = temporary.path;
// Build in a temporary folder, because another process may be writing to the checkout's `dist`.
await compile(path.join(folder, 'dist'), compilerOptions);
for (const name of ['LICENSE', 'README.md', ...manifest.files]) {
  if (name === 'dist') continue;
  // Remove the files that npm excludes now, so that `rewriteLinks` treats them as missing.
  if (name.startsWith('!')) rmSync(path.join(folder, name.slice(1)), { recursive: true, force: true });
  else cpSync(path.join(root, name), path.join(folder, name), { recursive: true });
}
for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
  if (name.endsWith('.md')) rewriteLinks(name);
}
const { scripts: _, devDependencies: __, workspaces: ___, allowScripts: ____, ...rest } = manifest;
writeFileSync(
  path.join(folder, 'package.json'),
  JSON.stringify({ ...rest, ...buildRepositoryFields() }, undefined, 2),
);
const args = ['pack', '--silent', '--pack-destination', path.resolve(destination), folder];
console.log(execFileSync(...npmCommand(args), { cwd: root, encoding: 'utf8' }).trim());

/** The `package.json` fields that link to the repository; empty if the git remote is not a public address. */
function buildRepositoryFields() {
  if (repositoryUrl === undefined) return {};
  return {
    repository: { type: 'git', url: `git+${repositoryUrl}.git` },
    bugs: `${repositoryUrl}/issues`,
    homepage: `${repositoryUrl}#readme`,
  };
}

/**
 * Rewrites links to files that are not in the package. They point to the public repository if there is one, and otherwise become plain
 * text.
 * @param {string} name the path of a Markdown file in the package
 */
function rewriteLinks(name) {
  const file = path.join(folder, name);
  const text = readFileSync(file, 'utf8').replaceAll(
    /(?<!!)\[([^\]]*)\]\(((?![a-z]+:|#)[^)\s]+)\)/g,
    (/** @type {string} */ link, /** @type {string} */ label, /** @type {string} */ target) => {
      const [targetPath = ''] = target.split('#');
      const checkoutPath = path.posix.join(path.dirname(name).replaceAll(path.sep, '/'), targetPath);
      if (existsSync(path.join(folder, checkoutPath))) return link;
      return repositoryUrl === undefined ? label : `[${label}](${repositoryUrl}/blob/main/${checkoutPath})`;
    },
  );
  writeFileSync(file, text);
}
