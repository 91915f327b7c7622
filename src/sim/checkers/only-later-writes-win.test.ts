import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import type { MixedOperation } from '../clients/mixed-history.ts';
import { checkOnlyLaterWritesWin } from './only-later-writes-win.ts';

type Step = readonly [kind: MixedOperation['kind'], atMs: number, fields?: Partial<MixedOperation>];

const weak = { isWeak: true };
const skewMs = 100;

/** Judges operations of 10 ms each, whose ids count from 1. */
function check(steps: readonly Step[], key = 'key', { isLinearizable = false } = {}): string {
  const operations = steps.map(([kind, atMs, fields], index): MixedOperation => {
    const times = { startMicros: atMs * 1_000, endMicros: (atMs + 10) * 1_000 };
    return { id: index + 1, key, kind, ...times, outcome: 'acknowledged', ...fields };
  });
  const violations = checkOnlyLaterWritesWin({
    operations,
    skewMicros: skewMs * 1_000,
    isLinearizable,
    isEvictable: (name) => name === 'cached',
  });
  return violations.map(({ message }) => message).join('\n');
}

function atLast(...observedList: number[]): Step {
  return ['check', 9_000, { observedList, isSettled: true }];
}

describe('a weak write', () => {
  test('must not lose to an older value, even if that value was rewritten since', () => {
    assert.match(
      check([['set', 0], ['set', 1_000, weak], ['check', 2_000, { observedList: [1] }], atLast(1)]),
      /loss of #2/,
    );
    assert.match(check([['set', 0], ['expire', 500], ['delete', 1_000, weak], atLast(1)]), /loss of #3/);
    assert.match(check([['remove', 0], ['set', 1_000, weak], atLast()]), /loss of #2/);
  });

  test('may take effect late', () => {
    assert.equal(
      check([['set', 0], ['set', 1_000, weak], ['check', 2_000, { observedList: [1] }], atLast(2)]),
      '',
    );
  });

  test('may lose to a later update that never saw it, but not to an update that failed or is never observed', () => {
    const first: Step[] = [
      ['set', 0],
      ['delete', 1_000, weak],
    ];
    assert.equal(check([...first, ['append', 2_000, { observedList: [1] }], atLast(1, 3)]), '');
    assert.match(check([...first, ['append', 2_000, { outcome: 'refused' }], atLast(1)]), /loss of #2/);
    assert.match(check([...first, ['append', 2_000, { outcome: 'unknown' }], atLast(1)]), /loss of #2/);
  });

  test('may lose to a later expiry, unless it is a delete', () => {
    assert.equal(check([['set', 0], ['set', 1_000, weak], ['expire', 2_000], atLast(1)]), '');
    assert.match(check([['set', 0], ['delete', 1_000, weak], ['expire', 2_000], atLast(1)]), /loss of #2/);
  });

  test('may overwrite an update made up to the clock skew later, and no later one', () => {
    const update = (atMs: number): Step[] => [
      ['set', 0],
      ['set', 1_000, weak],
      ['append', atMs, { observedList: [1] }],
      atLast(2),
    ];
    assert.equal(check(update(1_000 + skewMs)), '');
    assert.match(check(update(1_020 + skewMs)), /loss of #3/);
  });

  test('takes effect at most once', () => {
    const twice: Step[] = [
      ['set', 0, weak],
      ['append', 20, { observedList: [1] }],
    ];
    assert.match(check([...twice, atLast(1)]), /loss of #2/);
    assert.match(check([...twice, ['append', 21, { observedList: [1] }]]), /both #2 and #3 updated/);
    assert.match(check([['set', 0, weak], ['remove', 20, { observedList: [1] }], atLast(1)]), /loss of #2/);
  });
});

describe('a write that a quorum acknowledged', () => {
  test('is seen by every later update', () => {
    assert.match(
      check([
        ['set', 0],
        ['set', 1_000],
        ['append', 1_020, { observedList: [1] }],
      ]),
      /loss of #2/,
    );
  });

  test('overwrites no update that began after it', () => {
    assert.match(check([['set', 1_000], ['replace', 1_020], atLast(1)]), /loss of #2/);
  });

  test('may lose to a write up to the clock skew earlier', () => {
    assert.equal(check([['set', 0], ['set', skewMs], atLast(1)]), '');
    assert.match(check([['set', 0], ['set', skewMs + 20], atLast(1)]), /loss of #2/);
  });
});

describe('atomic updates and quorum reads', () => {
  test('lose no append, and apply none twice', () => {
    assert.match(check([['set', 0], ['append', 20], ['append', 40], atLast(1, 3)]), /loss of #2/);
    assert.match(check([['set', 0], ['append', 20], atLast(1, 2, 2)]), /#2 cannot appear/);
    const unknown = { outcome: 'unknown' } as const;
    const lists: Step[] = [
      ['set', 0],
      ['append', 20, unknown],
      ['read', 40, { observedList: [1, 2] }],
      ['set', 60],
    ];
    assert.match(check([...lists, atLast(4, 2)]), /#2 took effect twice/);
  });

  test('never return to an earlier value, even among concurrent writes', () => {
    const writes: Step[] = [
      ['set', 0, weak],
      ['set', 0, weak],
      ['read', 20, { observedList: [1] }],
      ['read', 40, { observedList: [2] }],
    ];
    assert.equal(check(writes), '');
    assert.match(check([...writes, ['read', 60, { observedList: [1] }]]), /loss of/);
    assert.equal(check([...writes, ['read', 60, { observedList: [1], ...weak }]]), '');
  });

  test('show no write that was refused or not yet sent', () => {
    assert.match(check([['set', 0, { outcome: 'refused' }], atLast(1)]), /#1 cannot appear/);
    assert.match(
      check([
        ['set', 100],
        ['read', 0, { observedList: [1], ...weak }],
      ]),
      /#1 cannot appear/,
    );
  });

  test('may show a write with an unknown outcome at any later time, but only once', () => {
    const writes: Step[] = [
      ['set', 0],
      ['delete', 20, { outcome: 'unknown' }],
      ['check', 500, { observedList: [1] }],
    ];
    assert.equal(check([...writes, atLast()]), '');
    assert.match(check([...writes, ['check', 600, { observedList: [] }], atLast(1)]), /loss of #4/);
  });
});

describe('an absent key', () => {
  test('is explained by a TTL only once the TTL has passed', () => {
    assert.equal(check([['set', 0, { ttlMs: 5_000 }], ['append', 20], atLast()]), '');
    assert.equal(check([['set', 0], ['expire', 20, { ttlMs: 5_000 }], atLast()]), '');
    assert.match(check([['set', 0, { ttlMs: 50_000 }], atLast()]), /loss of #1/);
    assert.match(check([['set', 0, { ttlMs: 5_000 }], ['set', 1_000], atLast()]), /loss of #2/);
  });

  test('needs no explanation in a cache, where a deleted value still must not come back', () => {
    assert.equal(check([['set', 0], ['read', 20, { observedList: [] }], atLast(1)], 'cached'), '');
    assert.match(
      check([['set', 0], ['remove', 5_000], ['read', 5_020, { observedList: [1] }], atLast()], 'cached'),
      /loss of #2/,
    );
  });
});

test('clock skew excuses the loss of a later write only if the keys are not linearizable, or a write is weak', () => {
  const judge = (first: Partial<MixedOperation>, isLinearizable: boolean): string =>
    check([['set', 0, first], ['set', 50], atLast(1)], 'key', { isLinearizable });
  assert.match(judge({}, true), /loss of #2/);
  assert.equal(judge({}, false), '');
  assert.equal(judge(weak, true), '');
});
