/**
 * `npm run release -- 0.4.0`: releases the current commit. It dates the changelog's section `## 0.4.0 (unreleased)`, sets the version in
 * `package.json`, commits and tags both changes, and builds the tarball in the current folder. Nothing is uploaded: review the tag and the
 * tarball, then push and publish them yourself.
 */

import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { npmCommand } from '../npm-command.mjs';

const root = process.cwd();
const [version = ''] = process.argv.slice(2);
const tag = `v${version}`;
const heading = `## ${version} (unreleased)\n`;
const changelog = readFileSync(path.join(root, 'CHANGELOG.md'), 'utf8');
const [, changes = ''] = changelog.split(heading);

const problem =
  (!/^\d+\.\d+\.\d+$/.test(version) && 'name the version: npm run release -- 0.4.0') ||
  (run('git', ['status', '--porcelain']) !== '' && 'commit or stash your changes first') ||
  (run('git', ['tag', '--list', tag]) !== '' && `${tag} is there already`) ||
  (/^\s*(?:## |$)/.test(changes) && `CHANGELOG.md has nothing under "${heading.trim()}"`);
if (problem !== false) {
  console.error(problem);
  process.exitCode = 1;
} else {
  const day = new Date().toISOString().slice(0, 10);
  writeFileSync(
    path.join(root, 'CHANGELOG.md'),
    changelog.replace(heading, () => `## ${version} (${day})\n`),
  );
  run(...npmCommand(['version', version, '--no-git-tag-version', '--allow-same-version']));
  run('git', ['commit', '--all', '--quiet', '--message', `release: ${version}`]);
  const tarball = run(...npmCommand(['run', '--silent', 'package']));
  run('git', ['tag', '--annotate', tag, '--message', `mini-dynamo ${version}`]);
  console.log(
    `${tag} is tagged, and ${tarball} made. To publish: git push --follow-tags, npm publish ${tarball}`,
  );
}

/**
 * Runs a program and returns its output; throws if it fails.
 * @param {string} program
 * @param {string[]} args
 */
function run(program, args) {
  return execFileSync(program, args, { cwd: root, encoding: 'utf8' }).trim();
}
