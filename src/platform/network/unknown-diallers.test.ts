import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { NodeId } from '../../core/config.ts';
import { limits } from '../../core/limits.ts';
import { UnknownDiallers } from './unknown-diallers.ts';

test('unknown nodes are listed while they keep dialling, up to a limit', () => {
  const diallers = new UnknownDiallers();
  for (const [nowMs, expectedCount] of [
    [0, 0],
    [1_000, 0],
    [5_000, limits.membersMax],
  ] as const) {
    for (let index = 0; index <= limits.membersMax; index++) diallers.record(`u${index}` as NodeId, nowMs);
    assert.equal(diallers.list(nowMs).length, expectedCount);
  }
  assert.deepEqual(diallers.list(21_000), []);
});
