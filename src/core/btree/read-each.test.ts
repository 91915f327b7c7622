import assert from 'node:assert/strict';
import { test } from 'node:test';

import { StoredPages } from '../../../test/support/pages/stored-pages.ts';
import { BTree, noPages, pageLimits } from './btree.ts';
import { MissingPagesError } from './missing-pages.ts';
import { readEach } from './read-each.ts';

for (const [valueBytes, reportedCount] of [
  [2_000, 10],
  [600_000, 2],
] as const) {
  test(`ten reads of missing values of ${valueBytes} bytes report ${reportedCount} pages at once`, () => {
    const stored = new StoredPages(pageLimits);
    const entry = { key: new Uint8Array(0), value: new Uint8Array(valueBytes), expiresAtMs: 0 };
    const { root } = stored.commit(
      BTree.of(
        Array.from({ length: 10 }, () => entry),
        stored,
      ),
    ).tree;
    const tree = new BTree(root, noPages);
    assert.throws(
      () => readEach(tree.slice(0, 10), (each) => tree.readValues([each])).next(),
      (error) => error instanceof MissingPagesError && error.ids.length === reportedCount,
    );
  });
}

test('the look-ahead ends although there are more reads, and yields nothing after a missing page', () => {
  let readCount = 0;
  const results = readEach(new Uint8Array(100_000).keys(), (index) => {
    if (readCount++ === 1) throw new MissingPagesError([new Uint8Array(16)]);
    return index;
  });
  assert.equal(results.next().value, 0);
  assert.throws(() => results.next(), MissingPagesError);
  assert.ok(readCount < 2_000);
});
