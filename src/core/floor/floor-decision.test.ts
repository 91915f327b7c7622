import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import type { NodeId } from '../config.ts';
import { disagreement, floorTarget, foreignHolder } from './floor-decision.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'].map((id) => id as NodeId) as [NodeId, NodeId, NodeId];

describe('the floor may rise', () => {
  test('up to the lowest closed timestamp', () => {
    const target = floorTarget([
      { node: n1, promiseMs: 500, oldestHint: undefined, foreign: [] },
      { node: n2, promiseMs: 300, oldestHint: undefined, foreign: [] },
    ]);
    assert.deepEqual(target, { kind: 'up-to', floorMs: 300, heldBackBy: 'a write in flight at n2' });
  });

  test('to below the oldest hint that any member keeps', () => {
    const target = floorTarget([
      { node: n1, promiseMs: 500, oldestHint: { target: n3, wallMs: 300 }, foreign: [] },
      { node: n2, promiseMs: 400, oldestHint: { target: n1, wallMs: 350 }, foreign: [] },
    ]);
    assert.deepEqual(target, { kind: 'up-to', floorMs: 299, heldBackBy: 'a hint on n1 for n3' });
  });

  test('not while any member is silent', () => {
    const answer = { node: n1, promiseMs: 500, oldestHint: undefined, foreign: [] };
    const down = floorTarget([answer, { node: n3, promiseMs: undefined, silentMs: 4 * 3_600_000 }]);
    assert.deepEqual(down, { kind: 'blocked', reason: 'blocked by n3: down 4 h' });
    const unheard = floorTarget([answer, { node: n3, promiseMs: undefined, silentMs: undefined }]);
    assert.deepEqual(unheard, { kind: 'blocked', reason: 'blocked by n3: not heard yet' });
  });
});

test('a partition waits for a member that holds records of it and does not own it', () => {
  const answers = [
    { node: n1, promiseMs: 500, oldestHint: undefined, foreign: [] },
    { node: n2, promiseMs: 500, oldestHint: undefined, foreign: [4, 7] },
  ];
  assert.equal(foreignHolder(answers, 5), '');
  assert.equal(foreignHolder(answers, 7), 'blocked by n2: holds records that it does not own');
});

describe('replicas', () => {
  const sum = { high: 1, low: 2, count: 3 };
  const complete = { isVouched: true, sum };

  test('are in sync when all vouch and hold the same versions', () => {
    const answers = [n1, n2, n3].map((node) => ({ node, state: complete }));
    assert.equal(disagreement(answers), '');
  });

  test('are not in sync when one is silent, lacks data, or holds different versions', () => {
    const withLast = (state: { isVouched: boolean; sum: typeof sum } | undefined): string =>
      disagreement([
        { node: n1, state: complete },
        { node: n2, state },
      ]);
    assert.equal(withLast(undefined), 'blocked by n2: no answer');
    assert.equal(withLast({ ...complete, isVouched: false }), 'blocked by n2: its replica may be incomplete');
    assert.equal(
      withLast({ ...complete, sum: { ...sum, low: 3 } }),
      'blocked by n2: its replica differs from that of n1',
    );
    assert.equal(
      withLast({ ...complete, sum: { ...sum, count: 4 } }),
      'blocked by n2: its replica differs from that of n1',
    );
    assert.equal(disagreement([{ node: n1, state: undefined }]), 'blocked by n1: no answer');
  });
});
