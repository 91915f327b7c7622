import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  checkBackupIsWhole,
  checkListsAreSerializable,
  type Lists,
  type ListTransaction,
} from './lists-are-serializable.ts';

const lists = (fields: Record<string, number[]>): Lists => new Map(Object.entries(fields));
const inDoubt: ListTransaction = { id: 1, writes: ['x', 'y'], startMicros: 0 };

function read(id: number, startMicros: number, fields: Record<string, number[]>): ListTransaction {
  return { id, writes: [], startMicros, endMicros: startMicros + 5, reads: lists(fields) };
}

function check(transactions: readonly ListTransaction[], final: Record<string, number[]>): string {
  return checkListsAreSerializable(transactions, lists(final))
    .map(({ message }) => message)
    .join();
}

test('a transaction without a reply may take effect in all of its keys, or in none', () => {
  assert.equal(check([inDoubt], { x: [1], y: [1] }), '');
  assert.equal(check([inDoubt], { x: [], y: [] }), '');
  assert.match(check([inDoubt], { x: [1], y: [] }), /1, 0 times/);
});

test('an acknowledged transaction must take effect once, and a refused one never', () => {
  assert.match(check([{ ...inDoubt, endMicros: 1 }], { x: [], y: [] }), /instead of 1$/);
  assert.match(check([{ ...inDoubt, endMicros: 1 }], { x: [1, 1], y: [1, 1] }), /2, 2 times/);
  assert.match(check([{ ...inDoubt, isRefused: true }], { x: [1], y: [1] }), /instead of 0$/);
});

test('a read of a transaction that is rolled back later is a violation', () => {
  assert.match(check([inDoubt, read(2, 10, { x: [1] })], { x: [], y: [] }), /has read \[1\] from x/);
});

test('a read may miss a transaction only if it began before another read of it ended', () => {
  const final = { x: [1], y: [1] };
  assert.equal(check([inDoubt, read(2, 10, { x: [1] }), read(3, 12, { y: [] })], final), '');
  assert.match(check([inDoubt, read(2, 10, { x: [1] }), read(3, 20, { y: [] })], final), /no serial order/);
});

test('write skew is a violation', () => {
  const both = { x: [], y: [] };
  const skewed = [
    { ...read(1, 0, both), writes: ['x'] },
    { ...read(2, 0, both), writes: ['y'] },
  ];
  assert.match(check(skewed, { x: [1], y: [2] }), /no serial order/);
});

test('a backup with a part of a transaction is a violation', () => {
  assert.equal(checkBackupIsWhole([inDoubt], lists({ x: [1], y: [1] })).length, 0);
  assert.equal(checkBackupIsWhole([inDoubt], lists({ x: [1], y: [] })).length, 1);
});
