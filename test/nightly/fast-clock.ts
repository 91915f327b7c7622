/**
 * Runs the unit tests of `make test` while every clock is ten times too fast, which is how a machine that is ten times too slow looks to a
 * test. A test that fails here depends on a real deadline, and must use the steady clock (`scripts/test/steady-clock.mjs`) or wait for a
 * condition. Arguments select test files.
 */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';

import { fakeClockLibrary } from '../e2e/faults/fake-clock.ts';

const { status } = spawnSync(process.execPath, ['scripts/test/run-tests.mjs', ...process.argv.slice(2)], {
  stdio: 'inherit',
  env: {
    ...process.env,
    MINI_DYNAMO_TESTS: 'node',
    LD_PRELOAD: fakeClockLibrary() ?? assert.fail('libfaketime is missing'),
    FAKETIME: '+0 x10',
  },
});
process.exitCode = status ?? 1;
