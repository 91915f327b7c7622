import assert from 'node:assert/strict';
import { test } from 'node:test';

import { isSliced, runFirstSlice, type Sliced } from './time-slicing.ts';

function* pause(count: number): Sliced<string> {
  for (let left = count; left > 0; left--) yield;
  return 'done';
}

test('only a generator counts as sliced work', () => {
  for (const result of [undefined, null, 0, 'next', [], { next: 1 }]) assert.equal(isSliced(result), false);
  assert.equal(isSliced(pause(0)), true);
});

test('work whose first slice has been run early pauses as often as before', () => {
  assert.equal(runFirstSlice(pause(0)), 'done');
  for (const count of [1, 3]) {
    const rest = runFirstSlice(pause(count));
    assert.ok(isSliced(rest));
    for (let left = count; left > 0; left--) assert.equal(rest.next().done, false);
    assert.deepEqual(rest.next(), { done: true, value: 'done' });
  }
});
