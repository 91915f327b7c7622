import assert from 'node:assert/strict';
import { test } from 'node:test';

import { computeEffectiveMs } from './effective-time.ts';
import { nextHistory, type History } from './history.ts';

type Version = Parameters<typeof computeEffectiveMs>[0];

const at = (wallMs: number): { wallMs: number; counter: number } => ({ wallMs, counter: 0 });
const plain: Version = { ...at(10), actor: 'n1.a', history: undefined };
const update = (wallMs: number, base: Version | undefined, tags: Partial<History> = {}): Version => ({
  ...plain,
  wallMs,
  history: { ...nextHistory(base), ...tags },
});
const rewrite = (wallMs: number, base: Version): Version => ({
  ...base,
  wallMs,
  history: nextHistory(base, true),
});

test('a write counts from its own timestamp, even if it imports an older value', () => {
  assert.equal(computeEffectiveMs(plain), 10);
  assert.equal(computeEffectiveMs(update(20, plain, { written: at(1) })), 20);
});

test('the versions of a transaction count from its ballot, although their updates have earlier timestamps', () => {
  assert.equal(computeEffectiveMs(update(20, plain, { lastDirectCommit: at(25) })), 25);
  const version = update(20, plain, { lastTransaction: at(25) });
  assert.equal(computeEffectiveMs(version), 25);
  assert.equal(computeEffectiveMs(rewrite(30, version)), 25);
  assert.equal(computeEffectiveMs(update(30, version)), 30);
});

test('a rewrite counts from the version that it repeats', () => {
  assert.equal(computeEffectiveMs(rewrite(40, rewrite(30, plain))), 10);
  assert.equal(computeEffectiveMs(rewrite(30, update(20, plain, { written: at(1) }))), 20);
});

test("a recovery's version of an absent key counts from the aborted transaction, and no earlier", () => {
  const tags = { written: at(0), lastDirectCommit: at(30) };
  assert.equal(computeEffectiveMs(update(30, undefined, { ...tags, lastTransaction: at(25) })), 25);
  assert.equal(computeEffectiveMs(update(30, undefined, tags)), 30);
});
