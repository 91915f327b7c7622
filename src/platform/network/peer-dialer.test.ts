import assert from 'node:assert/strict';
import { test } from 'node:test';
import { networkLimits } from '../network-limits.ts';
import { reconnectDelayMs } from './peer-dialer.ts';

const minRandom = { below: () => 0 };
const maxRandom = { below: (bound: number) => bound - 1 };

test('the reconnect delay doubles from its minimum to its maximum, and stays there', () => {
  const ceilings = [0, 1, 2, 3, 4, 5, 6, 7, 1_000].map((failures) => reconnectDelayMs(failures, maxRandom));
  assert.deepEqual(ceilings, [50, 100, 200, 400, 800, 1_600, 2_000, 2_000, 2_000]);
  assert.equal(networkLimits.reconnectDelayMsMax, 2_000);
});

test('jitter shortens the delay by up to half', () => {
  assert.deepEqual(
    [0, 1, 6].map((failures) => reconnectDelayMs(failures, minRandom)),
    [25, 50, 1_000],
  );
});
