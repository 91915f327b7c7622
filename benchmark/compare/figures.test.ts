import assert from 'node:assert/strict';
import { test } from 'node:test';

import { rank, tabulate } from './figures.ts';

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

test('loads are ranked by the ratio of their first figure to the last variant, the worst first', () => {
  const load = (name: string, ...costs: number[]): Parameters<typeof rank>[0][number] => ({
    name,
    runs: costs.map((cost) => [{ µs: cost, other: 1 / cost }]),
  });
  const rows = rank([load('slow on both', 900, 1, 900), load('worst', 8, 8, 1), load('between', 20, 1, 10)]);
  assert.deepEqual(
    rows.map((cells) => [cells[0], cells.at(-1)]),
    [
      ['worst', '8'],
      ['between', '2'],
      ['slow on both', '1'],
    ],
  );
});

test('a load that failed on a variant has no ratio, and one that failed on all has no rank', () => {
  const rows = rank([
    { name: 'on all', runs: [[], []] },
    { name: 'on one', runs: [[{ µs: 5 }], []] },
  ]);
  assert.deepEqual(rows, [['on one', 'µs', '5', '–', '–']]);
});
