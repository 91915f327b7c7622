import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';

/** Runs a program, asserts that it exits with code 0, and returns its standard output. `withErrors` appends its standard error. */
export function run(program: string, argv: readonly string[], cwd: string, withErrors = false): string {
  const { status, stdout, stderr, error } = spawnSync(program, argv, {
    cwd,
    encoding: 'utf8',
    shell: process.platform === 'win32',
  });
  assert.equal(status, 0, `${program} ${argv.join(' ')}: ${String(error ?? '')}\n${stdout}${stderr}`);
  return withErrors ? stdout + stderr : stdout;
}
