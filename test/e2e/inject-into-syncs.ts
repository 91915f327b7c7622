/** Makes the fsyncs of a real process fail or hang, with strace. */

import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import type { TestContext } from 'node:test';

import { waitUntil } from '../../src/program/wait-until.ts';
import { unsupported } from '../support/skips.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

/** Applies a fault to every fsync of a process, until the returned strace is killed. Skips the test if strace cannot attach. */
export async function injectIntoSyncs(
  context: TestContext,
  pid: number,
  fault: string,
): Promise<ChildProcess | undefined> {
  const strace = spawn(
    'strace',
    [
      '-f',
      '-p',
      String(pid),
      '-e',
      'trace=fdatasync,fsync',
      '-e',
      `inject=fdatasync,fsync:${fault}`,
      '-o',
      '/dev/null',
    ],
    { stdio: ['ignore', 'ignore', 'pipe'] },
  );
  context.after(() => strace.kill('SIGKILL'));
  let said = '';
  strace.stderr.setEncoding('utf8').on('data', (text: string) => (said += text));
  const failed = once(strace, 'error').then(([error]) => firstLine(error));
  const ended = once(strace, 'exit').then(() => firstLine(said));
  const attached = waitUntil(() => Promise.resolve(said.includes('attached')), {
    timeoutMs: waitTimeoutMs,
  }).then((yes) => (yes ? undefined : 'it does not attach'));
  const problem = await Promise.race([failed, ended, attached]);
  if (problem === undefined) return strace;
  context.skip(unsupported(`strace cannot inject faults into fsyncs: ${problem}`));
  return undefined;
}

function firstLine(error: unknown): string {
  const text = error instanceof Error ? error.message : String(error);
  return text.trim().split('\n').slice(0, 2).join(' ');
}
