/** The Makefile, package.json and .ci/run say the same: whoever has no make finds everything in npm. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import manifest from '../../package.json' with { type: 'json' };
import runtime from '../../runtime/package.json' with { type: 'json' };

const repository = path.join(import.meta.dirname, '../..');
const makefile = readFileSync(path.join(repository, 'Makefile'), 'utf8');
const targets = Array.from(makefile.matchAll(/^([\w%-]+):.*## .+$/gm), ([, name = '']) => name);
const scripts = Object.keys(manifest.scripts);

test('every make target is an npm script of the same name', () => {
  assert.ok(targets.length > 15, `only ${targets.length} targets have a description`);
  const missing = targets.map((target) => target.replace('-%', '')).filter((name) => !scripts.includes(name));
  assert.deepEqual(missing, []);
});

test('help lists every target with both ways to run it', () => {
  const help = spawnSync(process.execPath, ['scripts/help.mjs'], {
    cwd: repository,
    encoding: 'utf8',
  }).stdout;
  for (const target of targets) {
    const name = target.replace('%', 'n2');
    assert.match(help, new RegExp(`make ${name} +npm run ${name.replace('-n2', ' n2')} `));
  }
});

test('what starts nodes runs a bundle of the program', () => {
  for (const name of ['up', 'start', 'demo'] as const) {
    assert.equal(manifest.scripts[name], `node scripts/run-bundled.mjs ${name}`);
  }
  const { stdout, stderr } = spawnSync(process.execPath, ['scripts/run-bundled.mjs', '--version'], {
    cwd: repository,
    encoding: 'utf8',
  });
  assert.equal(stdout, `${manifest.version}\n`, stderr);
});

test('continuous integration runs make test and nothing else', () => {
  const lines = readFileSync(path.join(repository, '.ci/run'), 'utf8')
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'));
  assert.deepEqual(lines, ['set -euo pipefail', 'cd "$(dirname "$0")/.."', 'CI=true make test']);
});

test('every dependency is pinned to one version', () => {
  const { dependencies, devDependencies } = manifest;
  const versions = Object.entries({ ...dependencies, ...devDependencies, ...runtime.optionalDependencies });
  assert.deepEqual(
    versions.filter(([, version]) => !/^(?:npm:[\w-]+@)?\d+\.\d+\.\d+$/.test(version)),
    [],
  );
});

test('make test runs every test file', () => {
  const filesOf = (globs: readonly string[]): string[] =>
    [...new Set(globSync(globs, { cwd: repository, exclude: ['**/node_modules', 'dist'] }))].toSorted();
  const commands = `${manifest.scripts['test:unit']} ${manifest.scripts['test:e2e']}`;
  const globs = Array.from(commands.matchAll(/"([^"]+)"/g), ([, glob = '']) => glob);
  assert.deepEqual(filesOf(globs), filesOf(['**/*.test.*']));
});
