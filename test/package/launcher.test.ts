/** What the launcher, make and the npm scripts say on a Node that is too old, or without a package. */

import assert from 'node:assert/strict';
import { spawnSync, type SpawnSyncReturns } from 'node:child_process';
import path from 'node:path';
import { test } from 'node:test';

import { nodeMajorMin } from '../../bin/check-node.mjs';
import manifest from '../../package.json' with { type: 'json' };
import { releaseNodeVersion } from '../../scripts/node-version.mjs';
import { npmCommand } from '../../scripts/npm-command.mjs';
import { withoutProgram } from '../support/skips.ts';

const repository = path.join(import.meta.dirname, '../..');
const claimVersion = (version: string): string =>
  `Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '${version}' } })`;
const refusal = /^mini-dynamo needs Node 26 or newer; this is Node 25\.9\.0 \(.+\)\.\n/;

for (const [title, command] of Object.entries<[string, string[]]>({
  'the launcher': [process.execPath, ['bin/mini-dynamo.mjs', '--version']],
  'npm run setup': npmCommand(['run', '--silent', 'setup', '--', '--if-missing']),
  'npm run up': npmCommand(['run', '--silent', 'up', '--', '--help']),
  'npm test': npmCommand(['test', '--silent', '--', 'no-such-check']),
})) {
  test(`${title} refuses an old Node in one line`, () => {
    const { status, stdout, stderr } = runAfter(claimVersion('25.9.0'), ...command);
    assert.deepEqual({ status, stdout }, { status: 1, stdout: '' });
    assert.match(stderr, new RegExp(`${refusal.source}$`));
  });
}

test('make refuses an old Node before it runs a target', { skip: withoutProgram('make') }, () => {
  for (const target of ['ps', 'fmtcheck']) {
    const { status, stdout, stderr } = runAfter(claimVersion('25.9.0'), 'make', ['--silent', target]);
    assert.deepEqual({ status, stdout }, { status: 2, stdout: '' });
    assert.match(stderr, refusal);
  }
});

test('the launcher runs on the first supported Node, and on later ones', () => {
  for (const version of ['26.0.0', '100.1.0']) {
    const args = ['bin/mini-dynamo.mjs', '--version'];
    assert.equal(runAfter(claimVersion(version), process.execPath, args).stdout, `${manifest.version}\n`);
  }
});

test('the launcher, the package and .nvmrc name the same major version of Node', () => {
  assert.equal(manifest.engines.node, `>=${nodeMajorMin}`);
  assert.match(releaseNodeVersion, new RegExp(String.raw`^${nodeMajorMin}\.\d+\.\d+$`));
});

test('a checkout that lacks a package names the command that installs it', () => {
  const hook = `import { registerHooks } from 'node:module';
    registerHooks({ resolve: (name, context, next) => next(name === 'jsonc-parser' ? 'no-such-package' : name, context) });`;
  const { status, stderr } = runAfter(hook, process.execPath, ['bin/mini-dynamo.mjs', 'up', '--help']);
  assert.equal(status, 1);
  assert.match(stderr, /no-such-package[^]*Run: npm run setup\n$/);
});

test('on Windows, npm is started through the command interpreter, with each argument on its own', () => {
  const words = ['pack', 'C:\\My Files'];
  assert.deepEqual(npmCommand(words, 'win32'), ['cmd.exe', ['/d', '/c', 'npm', ...words]]);
  assert.deepEqual(npmCommand(words, 'darwin'), ['npm', words]);
});

/** Runs a program in the checkout. Each Node that it starts runs `preload` first, and does not load the test runner's bundle. */
function runAfter(preload: string, program: string, args: readonly string[]): SpawnSyncReturns<string> {
  const env = {
    ...process.env,
    NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(preload)}`,
  };
  return spawnSync(program, args, { cwd: repository, env, encoding: 'utf8' });
}
