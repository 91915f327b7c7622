import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import type { NodeId } from '../config.ts';
import { describeDivergence, computeFloorTarget, describeForeignRecords } from './floor-decision.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'].map((id) => id as NodeId) as [NodeId, NodeId, NodeId];

describe('the floor may rise', () => {
  test('up to the lowest closed timestamp', () => {
    const target = computeFloorTarget([
      { node: n1, closedTimestampMs: 500, oldestHint: undefined, foreignPartitions: [] },
      { node: n2, closedTimestampMs: 300, oldestHint: undefined, foreignPartitions: [] },
    ]);
    assert.deepEqual(target, { kind: 'up-to', floorMs: 300, limitedBy: 'a write in flight at n2' });
  });

  test('to below every write that the oldest hint of any member may hold', () => {
    const target = computeFloorTarget([
      {
        node: n1,
        closedTimestampMs: 50_000,
        oldestHint: { target: n3, wallMs: 30_000 },
        foreignPartitions: [],
      },
      {
        node: n2,
        closedTimestampMs: 40_000,
        oldestHint: { target: n1, wallMs: 35_000 },
        foreignPartitions: [],
      },
    ]);
    assert.deepEqual(target, { kind: 'up-to', floorMs: 24_999, limitedBy: 'a hint on n1 for n3' });
  });

  test('not while any member is silent', () => {
    const answer = { node: n1, closedTimestampMs: 500, oldestHint: undefined, foreignPartitions: [] };
    const down = computeFloorTarget([
      answer,
      { node: n3, closedTimestampMs: undefined, silentMs: 4 * 3_600_000 },
    ]);
    assert.deepEqual(down, { kind: 'blocked', reason: 'blocked by n3: down 4 h' });
    const unheard = computeFloorTarget([
      answer,
      { node: n3, closedTimestampMs: undefined, silentMs: undefined },
    ]);
    assert.deepEqual(unheard, { kind: 'blocked', reason: 'blocked by n3: not heard yet' });
  });
});

test('a partition waits for a member that holds records of it and does not own it', () => {
  const answers = [
    { node: n1, closedTimestampMs: 500, oldestHint: undefined, foreignPartitions: [] },
    { node: n2, closedTimestampMs: 500, oldestHint: undefined, foreignPartitions: [4, 7] },
  ];
  assert.equal(describeForeignRecords(answers, 5), '');
  assert.equal(describeForeignRecords(answers, 7), 'blocked by n2: holds records that it does not own');
});

describe('replicas', () => {
  const hash = { high: 1, low: 2, count: 3 };
  const complete = { isAuthoritative: true, hash };

  test('are in sync when all are authoritative and hold the same versions', () => {
    const answers = [n1, n2, n3].map((node) => ({ node, state: complete }));
    assert.equal(describeDivergence(answers), '');
  });

  test('are not in sync when one is silent, lacks data, or holds different versions', () => {
    const withLast = (state: { isAuthoritative: boolean; hash: typeof hash } | undefined): string =>
      describeDivergence([
        { node: n1, state: complete },
        { node: n2, state },
      ]);
    assert.equal(withLast(undefined), 'blocked by n2: no answer');
    assert.equal(
      withLast({ ...complete, isAuthoritative: false }),
      'blocked by n2: its replica may be incomplete',
    );
    assert.equal(
      withLast({ ...complete, hash: { ...hash, low: 3 } }),
      'blocked by n2: its replica differs from that of n1',
    );
    assert.equal(
      withLast({ ...complete, hash: { ...hash, count: 4 } }),
      'blocked by n2: its replica differs from that of n1',
    );
    assert.equal(describeDivergence([{ node: n1, state: undefined }]), 'blocked by n1: no answer');
  });
});

test('a floor that no member limits is a bug', () =>
  assert.throws(() => computeFloorTarget([]), /at least one member/));
