import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { SeedReport } from './seed-runner.ts';
import { describeFailure } from './simulate-failure.ts';

test('a failure is printed under the plain name of its guarantee, and its report keeps the id', async () => {
  for (const [guarantee, name] of [
    ['who-has-gone-writes-nothing', 'no-writes-after-disconnect'],
    ['replicas-converge', 'replicas-converge'],
  ] as const) {
    const violation = { guarantee, key: 'cart', message: 'details' };
    // A seed that has timed out is not run again.
    const failure: Partial<SeedReport> = { seed: 7, violations: [violation], isTimedOut: true };
    const text = await describeFailure({ failure: failure as SeedReport, plan: undefined, options: {} });
    assert.ok(text.includes(`seed 7 breaks ${name} for cart: details`), text);
    assert.equal(violation.guarantee, guarantee);
  }
});
