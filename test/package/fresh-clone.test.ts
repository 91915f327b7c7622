/** The first command in a checkout, whose packages are empty stand-ins. `published.test.ts` tests the real build. */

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
  // Another install would fail without these files.
  rmSync(path.join(folder, 'compiler/package.json'));
  rmSync(path.join(folder, 'package-lock.json'));
  assert.equal(run('npm', ['run', '--silent', 'package', '--', 'second'], folder), 'second\n');
});

for (const [command, expected] of [
  ['run setup', ['compiler']],
  ['run setup -- --tooling', ['compiler', 'mini-dynamo-tooling']],
  ['install', ['compiler', 'mini-dynamo-tooling']],
  ['ci', ['compiler', 'mini-dynamo-tooling']],
  ['ci --ignore-scripts', ['compiler']],
] as const) {
  test(`npm ${command} installs ${expected.join(' and ')}, and leaves the lock file alone`, async (t) => {
    const folder = await createClone(t);
    const readLock = (): string => readFileSync(path.join(folder, 'package-lock.json'), 'utf8');
    const lock = readLock();
    run('npm', command.split(' '), folder);
    assert.deepEqual(listInstalled(folder), expected);
    assert.equal(readLock(), lock);
  });
}

test('a project that links the checkout installs nothing in it', async (t) => {
  const [folder, project] = [await createClone(t), await temporaryFolder(t)];
  writeFileSync(path.join(project, 'package.json'), '{}');
  run('npm', ['install', '--offline', '--no-audit', folder], project);
  assert.deepEqual(listInstalled(folder), []);
});

function listInstalled(folder: string): string[] {
  return ['compiler', 'mini-dynamo-tooling'].filter((name) =>
    existsSync(path.join(folder, 'node_modules', name)),
  );
}

async function createClone(t: TestContext): Promise<string> {
  const folder = await temporaryFolder(t);
  for (const name of ['bin', 'scripts'])
    cpSync(path.join(repository, name), path.join(folder, name), { recursive: true });
  const { name, workspaces, scripts } = manifest;
  for (const part of [...workspaces, 'compiler']) mkdirSync(path.join(folder, part));
  const files = {
    'package.json': JSON.stringify({
      name,
      workspaces,
      scripts,
      devDependencies: { compiler: 'file:compiler' },
    }),
    '.npmrc': `${readFileSync(path.join(repository, '.npmrc'), 'utf8')}offline=true`,
    'compiler/package.json': '{"name":"compiler"}',
    'compiler/index.js': 'console.log(process.argv[2]);',
    'tooling/package.json': '{"name":"mini-dynamo-tooling"}',
    'scripts/build/pack-tarball.mjs': "import 'compiler';",
  };
  for (const [file, text] of Object.entries(files)) writeFileSync(path.join(folder, file), text);
  run('npm', ['install', '--package-lock-only', '--ignore-scripts'], folder);
  rmSync(path.join(folder, 'node_modules'), { recursive: true, force: true });
  return folder;
}
