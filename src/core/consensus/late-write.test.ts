import assert from 'node:assert/strict';
import test from 'node:test';
import type { Dot } from '../record/dot.ts';
import { determineOutcome, nextHistory, lastWriteTime, type VersionWithHistory } from '../record/history.ts';
import { adoptLateWrite } from './late-write.ts';

const dotAt = (wallMs: number): Dot => ({ wallMs, counter: 0, actor: 'n1.a' });

function after(base: VersionWithHistory | undefined, wallMs: number, repeats = false): VersionWithHistory {
  return { ...dotAt(wallMs), history: nextHistory(base, repeats) };
}

function adopt(
  base: VersionWithHistory | undefined,
  wallMs: number,
  { tombstone = false, floorMs = 0, cutoffMs = 0 } = {},
): VersionWithHistory | undefined {
  const adopted = adoptLateWrite({ dot: dotAt(wallMs), tombstone }, { base, floorMs, cutoffMs });
  return adopted && { ...adopted.dot, history: adopted.history };
}

const rewritten = after(after(after(undefined, 5), 10), 30, true);

test('a late write is compared with the last write of a client, not with the ballot', () => {
  assert.deepEqual(
    [9, 10, 11, 31].map((wallMs) => adopt(rewritten, wallMs)?.wallMs),
    [undefined, undefined, 11, 31],
  );
});

test('an adopted write keeps its timestamp, and its coordinator finds it in the history', () => {
  const chosen = after(adopt(rewritten, 20), 40, true);
  assert.equal(lastWriteTime(chosen).wallMs, 20);
  assert.equal(adopt(chosen, 20), undefined);
  assert.deepEqual(
    [5, 10, 15, 20, 25].map((wallMs) => determineOutcome(dotAt(wallMs), after(chosen, 50), 0)),
    ['took-effect', 'took-effect', 'never', 'took-effect', 'never'],
  );
});

test('a write below the floor is never adopted, and a write below the cutoff only over a version that is not evicted', () => {
  assert.equal(adopt(rewritten, 20, { floorMs: 20 }), undefined);
  assert.equal(adopt(undefined, 20, { cutoffMs: 20 }), undefined);
  assert.equal(adopt(undefined, 21, { cutoffMs: 20 })?.wallMs, 21);
  assert.equal(adopt(rewritten, 20, { cutoffMs: 25 })?.wallMs, 20);
});

test('a delete wins over later updates of the expiry, which stay in the history', () => {
  const value = after(undefined, 10);
  const expired = { ...dotAt(30), history: { ...nextHistory(value), valueWritten: lastWriteTime(value) } };
  for (const base of [expired, after(expired, 40, true)]) {
    assert.equal(adopt(base, 20), undefined);
    assert.equal(adopt(base, 10, { tombstone: true }), undefined);
    const chosen = after(adopt(base, 20, { tombstone: true }), 50, true);
    assert.equal(lastWriteTime(chosen).wallMs, 30);
    assert.equal(adopt(chosen, 20, { tombstone: true }), undefined);
    assert.deepEqual(
      [10, 20, 25, 30].map((wallMs) => determineOutcome(dotAt(wallMs), chosen, 0)),
      ['took-effect', 'took-effect', 'never', 'took-effect'],
    );
  }
});
