/** `npm run package` as the first command in a checkout. `published.test.ts` tests the real build. */

import assert from 'node:assert/strict';
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';

import manifest from '../../package.json' with { type: 'json' };
import { temporaryFolder } from '../support/frontends/stored-node.ts';
import { run } from './run-program.ts';

test('npm run package installs the packages of a fresh clone, but only once', async (t) => {
  const folder = await temporaryFolder(t);
  for (const name of ['bin', 'scripts'])
    cpSync(path.join(import.meta.dirname, '../..', name), path.join(folder, name), { recursive: true });
  mkdirSync(path.join(folder, 'runtime'));
  const files = {
    'package.json': JSON.stringify({
      scripts: { package: manifest.scripts.package },
      workspaces: ['runtime'],
    }),
    '.npmrc': 'offline=true',
    'runtime/package.json': '{"name":"compiler"}',
    'runtime/index.js': 'console.log(process.argv[2]);',
    'scripts/build/pack-tarball.mjs': "import 'compiler';",
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(path.join(folder, name), text);
  run('npm', ['install', '--package-lock-only', '--no-audit'], folder);
  rmSync(path.join(folder, 'node_modules'), { recursive: true, force: true });
  assert.equal(run('npm', ['run', '--silent', 'package', '--', 'first'], folder), 'first\n');
  // Another install would fail without this file.
  rmSync(path.join(folder, 'runtime/package.json'));
  assert.equal(run('npm', ['run', '--silent', 'package', '--', 'second'], folder), 'second\n');
});
