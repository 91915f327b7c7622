import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SettledOffsetTracker } from './settled-offset-tracker.ts';

test('a server may lose the changes of the last seconds, but no older changes', () => {
  const changes = new SettledOffsetTracker(7);
  assert.equal(changes.offsetAt(0), 7);
  for (let second = 0; second < 10; second++) changes.record(100 + second, 1000 * second);
  assert.equal(changes.offsetAt(9_000), 104);
  assert.equal(changes.offsetAt(60_000), 109);
});
