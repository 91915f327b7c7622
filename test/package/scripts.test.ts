/** The Makefile and package.json say the same: whoever has no make finds everything in npm. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import manifest from '../../package.json' with { type: 'json' };
import { rewritePlugin } from '../../scripts/build/bundle-cli.mjs';
import { gateFiles, listGateSuite, nightlyFiles } from '../../scripts/test/gate.mjs';
import { isEndToEnd, listSuite, slowTitle } from '../../scripts/test/suites.mjs';
import tooling from '../../tooling/package.json' with { type: 'json' };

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

test('the script that starts nodes runs the bundled program', () => {
  const { stdout, stderr } = spawnSync(process.execPath, ['scripts/run-bundled.mjs', '--version'], {
    cwd: repository,
    encoding: 'utf8',
  });
  assert.equal(stdout, `${manifest.version}\n`, stderr);
});

test('every dependency is pinned to one version', () => {
  const versions = Object.entries({ ...manifest.devDependencies, ...tooling.devDependencies });
  assert.deepEqual(
    versions.filter(([, version]) => !/^(?:npm:[\w-]+@)?\d+\.\d+\.\d+$/.test(version)),
    [],
  );
});

test('make test and make test-system together run every test file, and make test every file of src', () => {
  const all = globSync('**/*.test.*', { cwd: repository, exclude: ['**/node_modules', 'dist'] }).map((file) =>
    file.replaceAll(path.sep, '/'),
  );
  const filesOf = (scope: 'node' | 'system' | 'all'): string[] => [
    ...listSuite('unit', scope),
    ...listSuite('e2e', scope),
  ];
  assert.deepEqual(filesOf('all').toSorted(), all.toSorted());
  assert.deepEqual(new Set([...filesOf('node'), ...filesOf('system')]), new Set(all));
  const nodeFiles = new Set(filesOf('node'));
  assert.deepEqual(
    all.filter((file) => file.startsWith('src/') && !nodeFiles.has(file)),
    [],
  );
  assert.ok(filesOf('system').includes('src/sim/regressions/regressions.test.ts'), 'sweeps run in full');
});

test('the gate runs each file of make test and of its own list once, and none that can fail by chance', () => {
  const listBoth = (list: typeof listSuite, scope: 'node' | 'system'): string[] => [
    ...list('unit', scope),
    ...list('e2e', scope),
  ];
  const run = [...listBoth(listGateSuite, 'node'), ...listBoth(listGateSuite, 'system')];
  assert.deepEqual(run.toSorted(), [...new Set([...listBoth(listSuite, 'node'), ...gateFiles])].toSorted());
  const systemFiles = listBoth(listSuite, 'system');
  assert.deepEqual(
    listBoth(listGateSuite, 'node').filter((file) => gateFiles.has(file) && systemFiles.includes(file)),
    [],
    'the slow tests of these files are left out',
  );
  for (const file of Object.values(nightlyFiles).flat())
    assert.ok(systemFiles.includes(file) && !run.includes(file), file);
});

test('only the end-to-end files keep the real clock', () => {
  const files = [...listSuite('unit', 'all'), ...listSuite('e2e', 'all')];
  assert.deepEqual(
    files.filter((file) => isEndToEnd(path.join(repository, file))),
    listSuite('e2e', 'all'),
  );
});

test('every tag of a slow test is in a file that make test-system runs', () => {
  const systemFiles = new Set([...listSuite('unit', 'system'), ...listSuite('e2e', 'system')]);
  const tagged = globSync('{src,test,benchmark}/**/*.ts', {
    cwd: repository,
    exclude: ['**/node_modules'],
  }).filter((file) => slowTitle.test(readFileSync(path.join(repository, file), 'utf8')));
  assert.ok(tagged.length > 0);
  assert.deepEqual(
    tagged.filter((file) => !systemFiles.has(file.replaceAll(path.sep, '/'))),
    [],
  );
});

test('make test installs no program, and targets that start nodes install no package that only tests need', () => {
  assert.doesNotMatch(
    manifest.scripts.test + /^test:.*(?:\n\t.*)*/m.exec(makefile)?.[0],
    /install-test-tools/,
  );
  for (const target of ['up', 'start-%', 'demo'])
    assert.match(makefile, new RegExp(`^${target}: setup `, 'm'));
});

test('the bundler rewrites sources whose paths have either kind of slash', () => {
  const filters: RegExp[] = [];
  const onLoad = ({ filter }: { readonly filter: RegExp }): number => filters.push(filter);
  void Reflect.apply(rewritePlugin((text) => text).setup, undefined, [{ onLoad }]);
  for (const file of ['/work/src/program/version.ts', String.raw`C:\work\src\program\version.ts`]) {
    assert.ok(
      filters.some((filter) => filter.test(file)),
      file,
    );
  }
});
