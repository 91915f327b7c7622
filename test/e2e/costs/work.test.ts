import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeChanges, formatWorkFile, parseWorkFile, sumByFolder, type Work } from './work.ts';

const recorded: Work = {
  'a.ts get size': { calls: 90, bytes: 0 },
  'b.ts #send': { calls: 10.5, bytes: 1_000 },
};
const compare = (changed: Work): string[] =>
  describeChanges({ recorded, counted: { ...recorded, ...changed }, margin: 0.01 });

test('a change within the margin is not reported', () => {
  assert.deepEqual(compare({ 'b.ts #send': { calls: 11, bytes: 991 } }), []);
});

test('growth is reported with the functions that grew, the largest first', () => {
  assert.deepEqual(
    compare({ 'b.ts #send': { calls: 12, bytes: 990 }, 'c.ts copy': { calls: 3, bytes: 64 } }),
    [
      'calls grew from 101 to 105:',
      '  c.ts copy: 0 → 3',
      '  b.ts #send: 10.5 → 12',
      'bytes grew from 1000 to 1054:',
      '  c.ts copy: 0 → 64',
    ],
  );
});

test('a drop is reported, so that the record follows it', () => {
  assert.deepEqual(compare({ 'a.ts get size': { calls: 80, bytes: 0 } }), [
    'calls fell from 101 to 91:',
    '  a.ts get size: 90 → 80',
  ]);
});

test('the functions of a layer are added up, whatever their subfolders', () => {
  const cost = { calls: 2, bytes: 8 };
  const work = {
    'node/replica/replica.ts put': cost,
    'node/peers/rpc.ts get size': cost,
    '(runtime) read': cost,
  };
  assert.deepEqual(sumByFolder(work), { node: { calls: 4, bytes: 16 }, '(runtime)': cost });
});

test('the file is read as it was written, with either line ending', () => {
  const loads = new Map([
    ['HTTP PUT', recorded],
    ['an idle second', {}],
  ]);
  for (const ending of ['\n', '\r\n'])
    assert.deepEqual(parseWorkFile(formatWorkFile(loads).replaceAll('\n', ending)), loads);
});
