import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  hasPassed,
  majorityBounds,
  remainingTtlMs,
  ttlStartMs,
  type ClockReading,
  type TimeBounds,
} from './time-bounds.ts';

const offsetsMs = [-2_000, -240, 0, 240, 2_000];

/** Every assignment of offsets to `count` clocks. */
function clockSets(count: number): number[][] {
  return count === 0 ? [[]] : clockSets(count - 1).flatMap((rest) => offsetsMs.map((ms) => [...rest, ms]));
}

/** The bounds of every possible node, for every subset of clocks that it may have heard. Each reading is widened by a round trip. */
function boundsOfAllViews(clocks: readonly number[], roundTripMs = 0): ClockReading[] {
  const readings = clocks.map((ms, at) => {
    const earlyMs = (at % 2) * roundTripMs;
    return { minMs: ms - earlyMs, maxMs: ms - earlyMs + roundTripMs };
  });
  return Array.from({ length: 2 ** clocks.length }, (_, heard) =>
    majorityBounds(
      readings.filter((__, at) => ((heard >> at) & 1) === 1),
      clocks.length,
    ),
  );
}

/** The worst case of how early a node can see a lease as expired that another node has set. */
function earlyMs(setters: readonly ClockReading[], takers: readonly ClockReading[]): number {
  return Math.max(...takers.map(({ minMs }) => minMs)) - Math.min(...setters.map(({ maxMs }) => maxMs));
}

test('no lease expires early, for any offsets of up to five clocks and any subsets that both nodes hear', () => {
  for (const clocks of [1, 2, 3, 4, 5].flatMap(clockSets)) {
    for (const roundTripMs of [0, 300]) {
      const views = boundsOfAllViews(clocks, roundTripMs);
      assert.ok(earlyMs(views, views) <= 0, `${clocks.join()} with a round trip of ${roundTripMs} ms`);
    }
  }
});

test('no lease expires early if one clock is added or removed in between', () => {
  for (const clocks of [2, 3, 4, 5].flatMap(clockSets)) {
    const [fewer, more] = [boundsOfAllViews(clocks.slice(1)), boundsOfAllViews(clocks)];
    assert.ok(earlyMs(fewer, more) <= 0 && earlyMs(more, fewer) <= 0, clocks.join());
  }
});

test('a node that hears all of an odd number of clocks has their median as both bounds', () => {
  for (const clocks of [1, 3, 5].flatMap(clockSets)) {
    const medianMs = clocks.toSorted((left, right) => left - right)[clocks.length >> 1];
    assert.deepEqual(boundsOfAllViews(clocks).at(-1), { minMs: medianMs, maxMs: medianMs });
  }
});

const time: TimeBounds = { nowMs: 10_000, earliestMs: 8_000, latestMs: 10_240, skewMsMax: 500 };

test('a TTL counts from the latest bound, and is never reported as longer than it was set', () => {
  assert.equal(remainingTtlMs(ttlStartMs(time) + 3_000, time), 3_000);
  assert.equal(remainingTtlMs(10_100, time), 0);
  const unknown = { ...time, latestMs: Infinity };
  assert.throws(() => ttlStartMs(unknown), { code: 'NOT_READY' });
  assert.equal(remainingTtlMs(13_000, unknown), 3_000);
});

test('an expiry is judged by the earliest bound, and is in doubt if only this node passed it long ago', () => {
  assert.deepEqual([hasPassed(8_000, time), hasPassed(9_501, time)], [true, false]);
  for (const atMs of [8_001, 9_500]) assert.throws(() => hasPassed(atMs, time), { code: 'NOT_READY' });
});

test('more readings than clocks are a bug', () => {
  const reading = { minMs: 1, maxMs: 2 };
  assert.throws(() => majorityBounds([reading, reading], 1), /at most one reading/);
});
