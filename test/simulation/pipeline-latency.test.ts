/** Upper bounds on what one Redis connection waits for, in simulated time. `benchmark/pipeline-latency.ts` prints the figures. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { countedCases, countWaits } from '../support/sim/pipeline-latency.ts';

for (const [name, roundTripsMax, syncsMax] of [
  ['`BRPOP` of five lists, with an element in the last', 2, 1],
  ['`DEL` of 50 keys', 1, 2],
  ['`MGET` of 50 keys', 1, 0],
] as const) {
  test(`${name}: at most ${roundTripsMax}R + ${syncsMax}F`, async () => {
    const { roundTrips, syncs } = await countWaits(countedCases[name]);
    assert.ok(roundTrips <= roundTripsMax && syncs <= syncsMax, `${roundTrips}R + ${syncs}F`);
  });
}
