import assert from 'node:assert/strict';
import { test } from 'node:test';

import { tabulate } from './figures.ts';

test('a ratio compares the runs of one round, not the medians', () => {
  const runs = [
    [10, 40, 30],
    [5, 20, 60],
  ].map((rates) => rates.map((rate) => ({ rate })));
  assert.deepEqual(tabulate('SET', runs), [['SET', 'rate', '30 (10 to 40)', '20 (5 to 60)', '2 (0.5 to 2)']]);
});

test('the failures of a single run are shown', () => {
  const [, failures] = tabulate('SET', [[{ rate: 1, failed: 1_234 }], [{ rate: 1 }]]);
  assert.deepEqual(failures, ['', 'failed', '1,234', '0', '–']);
});
