import assert from 'node:assert/strict';
import { test } from 'node:test';

import { parseSize, formatRoundedSize, formatExactSize } from './format-size.ts';

test('a size is formatted exactly, in the largest unit that makes it a whole number', () => {
  assert.deepEqual([0, 2_001, 4_096, 8 << 20, (8 << 20) + 1].map(formatExactSize), [
    '0 bytes',
    '2001 bytes',
    '4 KiB',
    '8 MiB',
    '8388609 bytes',
  ]);
});

test('a size is read as people write it', () => {
  const texts = ['2 GB', '2gb', '1.5 GiB', '800000000', ' 64 kB ', '10m', '2 TB'];
  assert.deepEqual(texts.map(parseSize), [2e9, 2e9, 1.5 * 2 ** 30, 8e8, 64_000, 1e7, 2e12]);
  for (const text of ['', 'GB', '-1 GB', '2 XB', '2 iB', '1e9', '99999999999 TB']) {
    assert.equal(parseSize(text), undefined, text);
  }
  assert.deepEqual([0, 999, 1_500, 1_934_567_890, 2e15].map(formatRoundedSize), [
    '0 bytes',
    '999 bytes',
    '1.5 kB',
    '1.93 GB',
    '2000 TB',
  ]);
});
