import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { LockAcquisition } from '../clients/mixed-history.ts';
import { checkMutualExclusion } from './mutual-exclusion.ts';

function grant(id: number, startMs: number, endMs: number): LockAcquisition {
  return { id, key: 'lock', ttlMs: 1_000, startMicros: startMs * 1_000, endMicros: endMs * 1_000 };
}

function check(...acquisitions: LockAcquisition[]): string[] {
  return checkMutualExclusion({ acquisitions, driftPerMillion: 0 }).map(({ message }) => message);
}

test('a second holder within the TTL violates the guarantee', () => {
  assert.deepEqual(check(grant(1, 0, 10), grant(2, 980, 990)), [
    '#2 acquired the lock only 990 ms after #1 had requested it with a TTL of 1000 ms',
  ]);
});

test('the TTL counts from the request, and ends with a release', () => {
  assert.deepEqual(check(grant(1, 0, 500), grant(2, 990, 1_000)), []);
  assert.deepEqual(check({ ...grant(1, 0, 10), releasedMicros: 20_000 }, grant(2, 15, 30)), []);
  assert.equal(check({ ...grant(1, 0, 10), releasedMicros: 40_000 }, grant(2, 15, 30)).length, 1);
});

test('a grant whose reply came after its TTL conflicts with no other grant', () => {
  assert.deepEqual(check(grant(1, 0, 1_500), grant(2, 1_100, 1_110)), []);
});
