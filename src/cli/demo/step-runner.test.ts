import assert from 'node:assert/strict';
import { test } from 'node:test';

import { expect, StepRunner } from './step-runner.ts';

test('each step prints its outcome, and a failed one its reason', async () => {
  const lines: string[] = [];
  const steps = new StepRunner((line) => lines.push(line));
  assert.equal(await steps.step('all is well', () => Promise.resolve()), true);
  const failing = async (): Promise<void> => {
    await Promise.resolve();
    expect(false, 'n2 kept silent\nfor 3 s');
  };
  assert.equal(await steps.step('n2 answers', failing), false);
  assert.deepEqual(lines, ['  ✔ all is well', '  ✘ n2 answers', '      n2 kept silent\n      for 3 s']);
  assert.deepEqual([steps.passedCount, steps.failedCount], [1, 1]);
});
