/** The first command in a checkout, whose workspaces are empty stand-ins. `published.test.ts` tests the real build. */

import assert from 'node:assert/strict';
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { test, type TestContext } from 'node:test';

import manifest from '../../package.json' with { type: 'json' };
import { temporaryFolder } from '../support/frontends/stored-node.ts';
import { run } from './run-program.ts';

const repository = path.join(import.meta.dirname, '../..');

test('npm run package installs the packages of a fresh clone, but only once', async (t) => {
  const folder = await createClone(t);
  assert.equal(run('npm', ['run', '--silent', 'package', '--', 'first'], folder), 'first\n');
  // Another install would fail without this file.
  rmSync(path.join(folder, 'runtime/package.json'));
  assert.equal(run('npm', ['run', '--silent', 'package', '--', 'second'], folder), 'second\n');
});

for (const [command, expected] of [
  ['run setup', ['compiler']],
  ['run setup -- --tooling', ['compiler', 'mini-dynamo-tooling']],
  ['install', ['compiler', 'mini-dynamo-tooling']],
  ['ci', ['compiler', 'mini-dynamo-tooling']],
  ['ci --ignore-scripts', []],
] as const) {
  test(`npm ${command} installs ${expected.length} of the 2 workspaces, and leaves the lock file alone`, async (t) => {
    const folder = await createClone(t);
    const readLock = (): string => readFileSync(path.join(folder, 'package-lock.json'), 'utf8');
    const lock = readLock();
    run('npm', command.split(' '), folder);
    assert.deepEqual(listInstalledWorkspaces(folder), expected);
    assert.equal(readLock(), lock);
  });
}

test('a project that links the checkout installs no workspace in it', async (t) => {
  const [folder, project] = [await createClone(t), await temporaryFolder(t)];
  writeFileSync(path.join(project, 'package.json'), '{}');
  run('npm', ['install', '--offline', '--no-audit', folder], project);
  assert.deepEqual(listInstalledWorkspaces(folder), []);
});

function listInstalledWorkspaces(folder: string): string[] {
  return ['compiler', 'mini-dynamo-tooling'].filter((name) =>
    existsSync(path.join(folder, 'node_modules', name)),
  );
}

async function createClone(t: TestContext): Promise<string> {
  const folder = await temporaryFolder(t);
  for (const name of ['bin', 'scripts'])
    cpSync(path.join(repository, name), path.join(folder, name), { recursive: true });
  const { name, workspaces, scripts } = manifest;
  for (const part of [...workspaces, 'library']) mkdirSync(path.join(folder, part));
  const files = {
    // npm leaves out the workspaces only if the root has a dependency.
    'package.json': JSON.stringify({
      name,
      workspaces,
      scripts,
      devDependencies: { library: 'file:library' },
    }),
    'library/package.json': '{}',
    '.npmrc': `${readFileSync(path.join(repository, '.npmrc'), 'utf8')}offline=true`,
    'runtime/package.json': '{"name":"compiler"}',
    'runtime/index.js': 'console.log(process.argv[2]);',
    'tooling/package.json': '{"name":"mini-dynamo-tooling"}',
    'scripts/build/pack-tarball.mjs': "import 'compiler';",
  };
  for (const [file, text] of Object.entries(files)) writeFileSync(path.join(folder, file), text);
  run('npm', ['install', '--package-lock-only', '--ignore-scripts'], folder);
  rmSync(path.join(folder, 'node_modules'), { recursive: true, force: true });
  return folder;
}
