/**
 * Runs the README's first commands in a fresh clone of the last commit, with an empty home folder. Root runs
 * them as `nobody`, since its privileges would hide a missing permission. They need the npm registry, and the ports of `nodes.json`.
 */

import assert from 'node:assert/strict';
import { execFileSync, spawnSync, type SpawnSyncReturns } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { until } from '../support/wait.ts';

const nobody = 65_534;
const isRoot = process.getuid?.() === 0;
const home = mkdtempSync(join(tmpdir(), 'quick-start-'));
const clone = join(home, 'mini-dynamo');
const inherited = Object.entries(process.env).filter(([name]) => !/^(?:npm_|XDG_|MAKE|CI$)/.test(name));
const env = { ...Object.fromEntries(inherited), HOME: home, TMPDIR: join(home, 'tmp') };

// With hard links, `chown` would also change the objects of this repository.
execFileSync('git', ['clone', '--quiet', '--no-hardlinks', join(import.meta.dirname, '../..'), clone]);
mkdirSync(env.TMPDIR);
if (isRoot) execFileSync('chown', ['-R', `${nobody}:${nobody}`, home]);
try {
  const [, block = ''] = /```sh\n(.*?)\n```/s.exec(readFileSync(join(clone, 'README.md'), 'utf8')) ?? [];
  const lines = block.split('\n');
  const findLine = (pattern: RegExp): string =>
    lines.find((line) => pattern.test(line)) ?? assert.fail(`no command matches ${pattern.source}`);
  const showHints = findLine(/\/debug\/hints/);
  const restart = findLine(/^make start-n1/);
  const read = findLine(/# prints: /);
  // A node stores and delivers hints in the background, and a reader types more slowly than this program.
  const waitForHints = (pattern: RegExp): Promise<void> =>
    until(() => pattern.test(type(showHints)), `the hints never matched ${pattern.source}`);
  for (const line of lines) {
    const output = type(line);
    if (line === showHints) await waitForHints(/"targets":\{"n1":1\}/);
    if (line === restart) await waitForHints(/"count":0\b/);
    if (line === read) assert.equal(output, line.split('# prints: ')[1]);
  }
} finally {
  runAsUser('make down');
  rmSync(home, { recursive: true });
}

/** Runs a command that must succeed, and returns its output. */
function type(line: string): string {
  const { status, stdout, stderr } = runAsUser(line);
  console.log(`$ ${line}\n${stdout}${stderr}`);
  assert.equal(status, 0, line);
  return stdout.trim();
}

function runAsUser(line: string): SpawnSyncReturns<string> {
  const user = isRoot && { uid: nobody, gid: nobody };
  return spawnSync('/bin/sh', ['-c', line], {
    cwd: clone,
    env,
    encoding: 'utf8',
    maxBuffer: 2 ** 28,
    ...user,
  });
}
