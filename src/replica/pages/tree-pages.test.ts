import assert from 'node:assert/strict';
import { test } from 'node:test';

import { crc32 } from '../../core/bytes/crc32.ts';
import { compareBytes } from '../../core/bytes/bytes.ts';
import { NewPages, encodeVersionId } from '../../core/btree/page-id.ts';
import { encodePage } from '../../core/btree/page.ts';
import { noPages, pageLimits, BTree } from '../../core/btree/btree.ts';
import { decodeTreeValue, encodeTreeValue } from '../../core/btree/tree-value.ts';
import { formatTreeName } from '../../core/btree/tree-name.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { PageCache } from './page-cache.ts';
import { TreePages, withPages } from './tree-pages.ts';
import { formatPageName } from '../../../test/support/pages/stored-pages.ts';

test('pages that were just written are available, although the disk may not have them yet', () => {
  const dot = { wallMs: 1_000, counter: 0, actor: 'n1.a' };
  const written = new NewPages(dot);
  const name = written.add(encodePage({ kind: 'leaf', entries: [] }));
  const tree = formatTreeName({ high: 1, low: 2 }, name);
  const pages = written.pages.map(({ id: key, bytes }) => ({
    tree,
    record: encodeRecord({ key, dot, value: bytes }, crc32, murmur3),
  }));
  const sources = {
    store: { get: () => undefined },
    cache: new PageCache(),
    limits: pageLimits,
    fetch: () => Promise.resolve([]),
  };
  const options = { name: tree, value: { createdBy: name, roots: [] }, sources };
  new TreePages(options).cacheWritten(pages);
  const next = new TreePages(options);
  assert.equal(next.getPage(name)?.kind, 'leaf');
  assert.equal(next.hasMissing, false);
});

test('a command that reads entry after entry reruns a few times, not once for each page', async () => {
  const dot = { wallMs: 1_000, counter: 0, actor: 'n1.a' };
  const keyAt = (index: number): Uint8Array => new TextEncoder().encode(`job:${index}`);
  const entries = Array.from({ length: 3_000 }, (_, index) => {
    return { key: keyAt(index), value: new Uint8Array(300).fill(index), expiresAtMs: 0 };
  });
  const written = new NewPages(dot);
  const root = BTree.of(
    entries.toSorted((one, other) => compareBytes(one.key, other.key)),
    noPages,
  ).write(written);
  const began = encodeVersionId(dot);
  const held = new Map(
    written.pages.map(({ id: key, bytes }) => [
      formatPageName(key),
      encodeRecord({ key, dot, value: bytes }, crc32, murmur3),
    ]),
  );
  assert.ok(held.size > 3_000);
  const pages = new TreePages({
    name: formatTreeName({ high: 1, low: 2 }, began),
    value: decodeTreeValue(encodeTreeValue(began, [root])),
    sources: {
      store: { get: () => undefined },
      cache: new PageCache(),
      limits: pageLimits,
      fetch: (_, names) => Promise.resolve(names.flatMap((name) => held.get(formatPageName(name)) ?? [])),
    },
  });
  const load = pages.load.bind(pages);
  let loads = 0;
  pages.load = () => {
    loads++;
    return load();
  };
  const [tree] = pages.trees;
  const done = await withPages(pages, () =>
    entries.every(({ key, value }) => {
      const entry = tree?.find(key);
      return entry !== undefined && tree?.valueOf(entry)[0] === value[0];
    }),
  );
  assert.deepEqual(done, { result: true });
  assert.ok(loads < 30, `it has begun ${loads} times`);
});
