import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SystemRandom } from '../../../src/platform/system-random.ts';
import { installUsualDraws } from './usual-draws.ts';

test('a counted node never takes a step of one in 32, but its draws still differ', () => {
  installUsualDraws();
  const random = new SystemRandom();
  const draws = new Set(Array.from({ length: 5_000 }, () => random.below(32)));
  assert.equal(draws.has(0), false);
  assert.ok(draws.size > 1);
});
