/** Upper bounds on what one Redis connection waits for, in simulated time. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { countedCases, countWaits, measureMs, timedCases } from '../support/sim/pipeline-latency.ts';

for (const [name, msMax] of [
  ['20 × (`LPUSH`, `LTRIM`)', 11],
  ['20 two-key scripts', 11],
  ['20 one-key `MULTI`s', 11],
  ['20 × (one-key script, `GET`, `SET`), all on different keys', 16],
  ['20 × (`SET`, `EXPIRE`)', 11],
  ['20 × (`INCR`, `TTL`)', 6],
  ['20 `MGET`s', 3],
  ['1,000 two-key scripts a second, p99', 20],
] as const) {
  test(`${name}: at most ${msMax} ms [slow]`, async () => {
    const ms = await measureMs(timedCases[name]);
    assert.ok(ms <= msMax, `${ms} ms`);
  });
}

for (const [name, roundTripsMax, syncsMax] of [
  ['`BRPOP` of five lists, with an element in the last', 2, 1],
  ['`DEL` of 50 keys', 2, 5],
  ['`MGET` of 50 keys', 1, 0],
] as const) {
  test(`${name}: at most ${roundTripsMax}R + ${syncsMax}F [slow]`, async () => {
    const { roundTrips, syncs } = await countWaits(countedCases[name]);
    assert.ok(roundTrips <= roundTripsMax && syncs <= syncsMax, `${roundTrips}R + ${syncs}F`);
  });
}
