/**
 * Real nodes under real faults, in a network of their own: `real-faults.ts` runs them, and the simulator's checkers judge the history.
 * Where the machine forbids such a network, the test says so and is skipped.
 */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';

import { missing, unsupported, withoutLinux, withoutProgram } from '../support/skips.ts';
import { fakeClockLibrary } from './faults/fake-clock.ts';
import { skippedExitCode } from './faults/network-namespace.ts';
import { stories } from './faults/stories.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

const programPath = join(import.meta.dirname, 'real-faults.ts');
const mixSeconds = 8;
/** New in each run, and printed with its result. The verdict on it is final: nothing runs a second time. */
const seed = Math.floor(Math.random() * 2 ** 32);
const skip =
  withoutLinux ||
  withoutProgram('ip', 'nft', 'nsenter', 'strace', 'unshare') ||
  (fakeClockLibrary() === undefined && missing('libfaketime'));

test('no guarantee is violated by real faults: a random mix, and each kind separately', { skip }, (context) =>
  runFaults(context, ['--story', ['mix', ...stories.map(({ name }) => name)].join()]),
);

test(
  'no guarantee is violated by a random mix of real faults on five nodes, with sloppy quorums',
  { skip },
  (context) => runFaults(context, ['--nodes', '5']),
);

async function runFaults(context: TestContext, words: readonly string[]): Promise<void> {
  const options = [...words, '--seed', String(seed), '--seconds', String(mixSeconds)];
  const child = spawn(process.execPath, [programPath, ...options], { stdio: ['ignore', 'pipe', 'pipe'] });
  // SIGTERM, so that the program removes its namespaces.
  const bound = setTimeout(() => child.kill('SIGTERM'), 4 * waitTimeoutMs);
  const closed = once(child, 'close');
  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), closed]);
  clearTimeout(bound);
  if (child.exitCode === skippedExitCode) {
    context.skip(unsupported(stdout.trim()));
    return;
  }
  assert.equal(child.exitCode, 0, `node test/e2e/real-faults.ts ${options.join(' ')}\n${stdout}${stderr}`);
  for (const line of stdout.match(/^.* operations .*$/gm) ?? []) context.diagnostic(line);
}
