import assert from 'node:assert/strict';
import { test } from 'node:test';

import { parsePlans } from './options.ts';

const listLoads = (...words: string[]): string[] =>
  parsePlans(words).plans.flatMap(({ loads }) => loads.map(([name]) => name));

test('a whole name selects one load, and a part selects all that contain it', () => {
  assert.deepEqual(listLoads('--changes', '--only', 'INCR'), ['INCR']);
  assert.deepEqual(listLoads('--changes', '--only', 'MULTI'), ['MULTI, random keys', 'MULTI, one group']);
});

test('another kind of server gets only the loads that it can serve', () => {
  assert.deepEqual(listLoads('bare', '--only', '64 connections'), [
    'http-put, 64 connections',
    'http-get, 64 connections',
  ]);
  assert.deepEqual(listLoads('kvrocks', '--only', 'BullMQ', '--only', 'ZADD'), ['ZADD']);
});

test('a load with a shape of its own gets a table of its own, unless a shape is given', () => {
  const listTitles = (...words: string[]): string[] =>
    parsePlans(['--sweep', '--only', 'GET ×16', '--only', 'distant GET', ...words]).plans.map(
      ({ title, loads }) => `${title}: ${loads.length}`,
    );
  assert.deepEqual(listTitles(), ['sweep: one of three nodes: 1', 'sweep: 50 ms between nodes: 1']);
  assert.deepEqual(listTitles('--shape', 'five nodes'), ['sweep: five nodes: 2']);
});

test('a mistake is named before any server starts', () => {
  assert.throws(() => listLoads('--only', 'nothing'), /select no row/);
  assert.throws(() => listLoads('--rounds', '0'), /--rounds takes a whole number/);
  assert.throws(() => listLoads('--setting', 'w=3'), /--setting takes JSON/);
});
