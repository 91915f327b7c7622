import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { KeySet, Observed, WideRequest } from '../clients/wide-commands/wide-history.ts';
import { checkWideCommandsAreWhole } from './wide-commands-are-whole.ts';
import { checkWideCommandsSucceed } from './wide-commands-succeed.ts';

const a: KeySet = { name: 'a', keys: ['a:0', 'a:1'], isShared: true };
const b: KeySet = { name: 'b', keys: ['b:0'], isShared: false };

/** By default an acknowledged `MSET` of `a`, which ends before the request with the next id starts. */
function request(id: number, changes: Partial<WideRequest> = {}): WideRequest {
  return {
    id,
    kind: 'set',
    text: '',
    keySets: [a],
    startMicros: 10 * id,
    endMicros: 10 * id + 5,
    outcome: 'acknowledged',
    error: undefined,
    observed: new Map(),
    isOverLimit: false,
    ...changes,
  };
}

/** The verdict on a read that follows the writes, and finds these things in `a` and `b`. */
function judgeRead(
  writes: readonly WideRequest[],
  inA: readonly Observed[],
  inB?: readonly Observed[],
): string {
  const observed = new Map([[a, inA]]);
  if (inB !== undefined) observed.set(b, inB);
  const [violation] = checkWideCommandsAreWhole([...writes, request(9, { kind: 'read', observed })]);
  return violation?.message.replaceAll(/^.*? found in | +\(.*?\)/g, '') ?? 'fine';
}

test('a read finds the same in all keys of a key set', () => {
  const writes = [request(1), request(2, { outcome: 'unknown' })];
  assert.equal(judgeRead(writes, [1]), 'fine');
  assert.equal(judgeRead(writes, [2]), 'fine');
  assert.equal(judgeRead(writes, [1, 2]), 'a a mix of #1 and #2');
  assert.equal(judgeRead(writes, ['present', 'absent']), 'a a mix of present keys and absent keys');
});

test('a refused command has changed nothing', () => {
  const refused = { outcome: 'refused' } as const;
  assert.equal(judgeRead([request(1, refused)], [1]), 'a #1, which cannot have been there');
  assert.equal(
    judgeRead([request(1), request(2, { ...refused, kind: 'delete' })], ['absent']),
    'a absent keys, and so missed #1',
  );
});

test('an acknowledged command stays until one that may be later replaces it', () => {
  assert.equal(judgeRead([request(1), request(2)], [1]), 'a #1, and so missed #2');
  assert.equal(judgeRead([request(1, { endMicros: 22 }), request(2)], [1]), 'fine');
  assert.equal(judgeRead([request(1, { outcome: 'unknown' }), request(2)], [1]), 'fine');
  assert.equal(judgeRead([request(1), request(2, { kind: 'delete' })], ['absent']), 'fine');
  assert.match(judgeRead([request(1), request(2, { kind: 'delete' })], ['present']), /missed #2/);
});

test('a read that sees a command in one key set sees it, or a later one, in the other', () => {
  const onBoth = { keySets: [a, b], outcome: 'unknown' } as const;
  assert.equal(judgeRead([request(1, onBoth)], [1], ['absent']), 'b absent keys, and so missed #1');
  assert.equal(judgeRead([request(1, onBoth), request(2, onBoth)], [1], [2]), 'a #1, and so missed #2');
  assert.equal(judgeRead([request(1, onBoth), request(2, { keySets: [b] })], [1], [2]), 'fine');
});

test('on a healthy cluster, only BUSY and a limit may refuse a command', () => {
  const judge = (changes: Partial<WideRequest>, retries?: 'exhausted'): string => {
    const requests = [request(1, changes)];
    const [violation] = checkWideCommandsSucceed({
      requests,
      starved: retries === undefined ? [] : requests,
    });
    return violation?.message.replace(/.*\) /, '') ?? 'fine';
  };
  const busy = { outcome: 'refused', error: 'BUSY overloaded' } as const;
  assert.equal(judge(busy), 'fine');
  assert.equal(judge(busy, 'exhausted'), 'got BUSY at every retry');
  assert.equal(judge({ outcome: 'refused', error: 'TRYAGAIN late' }), 'failed: TRYAGAIN late');
  assert.equal(judge({ outcome: 'refused', error: 'LIMIT_EXCEEDED', isOverLimit: true }), 'fine');
  assert.equal(judge({ isOverLimit: true }), 'was not refused');
  assert.equal(judge({ endMicros: 2_000_000 }), 'fine');
  assert.equal(judge({ endMicros: 2_000_000, keySets: [b] }), 'waited for other keys');
});
