/** Tab completion in the real shells. bash and zsh get keystrokes through a terminal; fish has a command that completes a line. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import { temporaryFolder } from '../support/frontends/stored-node.ts';
import { withoutLinux, withoutProgram } from '../support/skips.ts';
import { runCommand } from './run-command.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

/** What is typed before the tab key, and what the last word becomes. */
const cases = [
  ['stat', 'status'],
  ['status --js', '--json'],
  ['user li', 'list'],
  ['user add ada --chan', '--channels'],
  ['regions remove us --acc', '--accept-loss'],
  ['help resto', 'restore'],
  ['completion z', 'zsh'],
  ['serve --log-level deb', 'debug'],
  ['serve --log-level=deb', '--log-level=debug'],
  ['status -c clu', 'cluster one.json'],
  ['import clu', 'cluster one.json'],
  ['import data --overw', '--overwrite'],
  ['backup ol', 'old'],
  ['get clu', 'clu'],
  ['get status --js', '--js'],
  ['serve --engi', '--engi'],
] as const;

async function prepare(t: TestContext, shell: string): Promise<string> {
  const folder = await temporaryFolder(t);
  const { code, stdout, stderr } = await runCommand(['completion', shell]);
  assert.equal(code, 0, stderr);
  writeFileSync(join(folder, '_mini-dynamo'), stdout);
  for (const name of ['cluster one.json', 'old.txt']) writeFileSync(join(folder, name), '');
  mkdirSync(join(folder, 'old'));
  return folder;
}

function run(folder: string, [program = '', ...args]: readonly string[], input = ''): string {
  const env = { PATH: process.env['PATH'], HOME: folder, TERM: 'xterm' };
  const result = spawnSync(program, args, {
    cwd: folder,
    env,
    input,
    encoding: 'utf8',
    timeout: waitTimeoutMs,
  });
  assert.equal(result.status, 0, result.stdout + result.stderr);
  return result.stdout;
}

function assertCompleted(words: readonly string[]): void {
  assert.deepEqual(
    words.map((word) => word.replace(/\/$/, '')),
    cases.map(([, expected]) => expected),
  );
}

for (const [shell, how, start, setup] of [
  ['bash', 'evaluated', 'bash --norc', 'eval "$(cat _mini-dynamo)"'],
  ['zsh', 'evaluated', 'zsh -f', 'autoload compinit; compinit -u -D; eval "$(cat _mini-dynamo)"'],
  ['zsh', 'in fpath', 'zsh -f', 'fpath+=$PWD; autoload compinit; compinit -u -D'],
] as const) {
  const skip = withoutLinux || withoutProgram(shell, 'script');
  test(
    `${shell} completes commands, options, choices and paths with the script ${how}`,
    { skip },
    async (t) => {
      const folder = await prepare(t, shell);
      const lines = [
        setup,
        'mini-dynamo() { echo "${@: -1}" >> words; }',
        ...cases.map(([typed]) => `mini-dynamo ${typed}\t`),
        'exit',
      ];
      run(
        folder,
        ['script', '--quiet', '--return', '--command', start, '/dev/null'],
        `${lines.join('\n')}\n`,
      );
      assertCompleted(readFileSync(join(folder, 'words'), 'utf8').trimEnd().split('\n'));
    },
  );
}

test('fish completes commands, options, choices and paths', { skip: withoutProgram('fish') }, async (t) => {
  const lines = cases.map(([typed]) => `echo (complete -C 'mini-dynamo ${typed}')[1]`);
  const output = run(await prepare(t, 'fish'), [
    'fish',
    '--no-config',
    '-c',
    ['source _mini-dynamo', ...lines].join('\n'),
  ]);
  const offers = output.split('\n').map((line) => line.split('\t')[0]);
  assertCompleted(cases.map(([typed], index) => offers[index] || (typed.split(' ').at(-1) ?? '')));
});
