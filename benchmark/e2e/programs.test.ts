/** The runner of comparisons and the simulator's benchmark, at their smallest. Nothing is timed. */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';

import { runCommand } from '../../test/e2e/run-command.ts';

async function run(program: string, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand(words, {
    main: join(import.meta.dirname, '..', program),
  });
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

test('a comparison prints the figures of each variant, and their ratio', async () => {
  const output = await run('compare/main.ts', 'bare', '--quick', '--only', 'http-get, 8');
  assert.match(output, /\| this \| bare \| this ÷ bare \|/);
  assert.match(output, /^\| http-get, 8 connections \| per second(?: \| [\d.,]+){3} \|$/m);
});

test("the simulator's benchmark prints its rates", async () => {
  assert.match(await run('simulation-rate.ts', '--rounds', '1', '--seeds', '1'), /operations a second +\d/);
});
