import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';

import { formatPageName, StoredPages } from '../../../test/support/pages/stored-pages.ts';
import { compareBytes } from '../bytes/bytes.ts';
import type { PageLimits } from './page-split.ts';
import type { PageId } from './page-id.ts';
import { pageLimits, BTree, type PageSource } from './btree.ts';
import { MissingPagesError } from './missing-pages.ts';
import type { Entry, Page } from './page.ts';
import { encodeNameKey } from './tree-keys.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder();
/** Produces deep trees from few entries. */
const smallPages: PageLimits = { pageBytesMax: 96, inlineBytesMax: 12 };

function entryOf(name: string, value: string, expiresAtMs = 0): Entry {
  return { key: encoder.encode(name), value: encoder.encode(value), expiresAtMs };
}

const keyName = fc.integer({ min: 0, max: 400 }).map((number) => 'key'.repeat(number % 5) + String(number));
const text = fc.string({ maxLength: 30 });
const keyedStep = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({ do: fc.constant('put' as const), key: keyName, value: text, expires: fc.nat(9) }),
  },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('remove' as const), key: keyName }) },
  {
    weight: 1,
    arbitrary: fc.record({ do: fc.constant('cut' as const), from: fc.nat(100), count: fc.nat(60) }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      do: fc.constant('edit' as const),
      edits: fc.array(fc.tuple(keyName, fc.option(text, { nil: undefined })), { maxLength: 80 }),
    }),
  },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('commit' as const) }) },
);

test('a tree ordered by key finds, ranks and lists like a sorted map', async () => {
  await fc.assert(
    fc.property(fc.array(keyedStep, { minLength: 1, maxLength: 300 }), (steps) => {
      const stored = new StoredPages(smallPages);
      let tree = BTree.of([], stored, smallPages);
      const map = new Map<string, { readonly value: string; readonly expires: number }>();
      const sorted = (): string[] =>
        [...map.keys()].sort((left, right) => compareBytes(encoder.encode(left), encoder.encode(right)));
      for (const step of steps) {
        if (step.do === 'put') {
          tree = tree.put(entryOf(step.key, step.value, step.expires));
          map.set(step.key, { value: step.value, expires: step.expires });
        } else if (step.do === 'remove') {
          tree = tree.remove(encoder.encode(step.key));
          map.delete(step.key);
        } else if (step.do === 'edit') {
          const edits = [...new Map(step.edits)];
          tree = tree.edit(
            edits.map(([key, value]) => ({
              key: encoder.encode(key),
              entry: value === undefined ? undefined : entryOf(key, value, 0),
            })),
          );
          for (const [key, value] of edits) {
            if (value === undefined) map.delete(key);
            else map.set(key, { value, expires: 0 });
          }
        } else if (step.do === 'cut') {
          for (const key of sorted().slice(step.from, step.from + step.count)) map.delete(key);
          tree = tree.removeRange(step.from, step.from + step.count);
        } else tree = stored.commit(tree).tree;
      }
      const keys = sorted();
      const entries = tree.slice(0, tree.length);
      const values = tree.readValues(entries).map((value) => decoder.decode(value));
      assert.deepEqual(
        entries.map(({ key }) => decoder.decode(key)),
        keys,
      );
      assert.deepEqual(
        values,
        keys.map((key) => map.get(key)?.value),
      );
      for (const key of ['', 'key7', 'zz', ...keys]) {
        const found = tree.find(encoder.encode(key));
        assert.equal(found && decoder.decode(tree.valueOf(found)), map.get(key)?.value);
        assert.equal(tree.rank(encoder.encode(key)), keys.filter((other) => other < key).length);
      }
      const expiries = [...map.values()].flatMap(({ expires }) => (expires === 0 ? [] : [expires]));
      assert.equal(tree.expiresAtMs, expiries.length === 0 ? 0 : Math.min(...expiries));
      const isEnding = expiries.length > 0 && expiries.length === keys.length;
      assert.equal(tree.lastExpiresAtMs, isEnding ? Math.max(...expiries) : 0);
      const expired = tree.findExpired(5, 1_000).map(({ key }) => decoder.decode(key));
      const isExpired = (key: string): boolean => {
        const expires = map.get(key)?.expires ?? 0;
        return expires > 0 && expires <= 5;
      };
      assert.deepEqual(expired, keys.filter(isExpired));
      const [start, end] = [keys.length >>> 2, keys.length - 1];
      assert.equal(tree.countExpired({ start, end }, 5), keys.slice(start, end).filter(isExpired).length);
      const committed = stored.commit(tree).tree;
      assert.equal(committed.pages, stored.descendants(committed.root).length);
    }),
    { numRuns: 150 },
  );
});

const positionStep = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      do: fc.constant('insert' as const),
      at: fc.nat(),
      items: fc.array(text, { maxLength: 20 }),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({ do: fc.constant('remove' as const), at: fc.nat(), count: fc.nat(30) }),
  },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('commit' as const) }) },
);

test('a tree ordered by position inserts and removes anywhere, like an array', async () => {
  await fc.assert(
    fc.property(fc.array(positionStep, { minLength: 1, maxLength: 120 }), (steps) => {
      const stored = new StoredPages(smallPages);
      let tree = BTree.of([], stored, smallPages);
      const items: string[] = [];
      for (const step of steps) {
        if (step.do === 'commit') {
          tree = stored.commit(tree).tree;
          continue;
        }
        const at = step.at % (items.length + 1);
        if (step.do === 'insert') {
          tree = tree.insertAt(
            at,
            step.items.map((item) => entryOf('', item)),
          );
          items.splice(at, 0, ...step.items);
        } else {
          tree = tree.removeRange(at, Math.min(items.length, at + step.count));
          items.splice(at, step.count);
        }
        assert.equal(tree.length, items.length);
      }
      const [start, end] = [Math.floor(items.length / 3), Math.floor((2 * items.length) / 3)];
      for (const [from, to] of [
        [0, items.length],
        [start, end],
      ] as const) {
        const found = tree.readValues(tree.slice(from, to)).map((value) => decoder.decode(value));
        assert.deepEqual(found, items.slice(from, to));
      }
    }),
    { numRuns: 150 },
  );
});

test('an edit leaves earlier trees unchanged', () => {
  const stored = new StoredPages(smallPages);
  const numbers = Array.from({ length: 200 }, (_, number) => entryOf(String(number + 1_000), 'old'));
  const { tree: before } = stored.commit(BTree.of(numbers, stored, smallPages));
  let after = before.removeRange(50, 150);
  for (const { key } of numbers.slice(0, 50))
    after = after.put({ key, value: encoder.encode('new'), expiresAtMs: 0 });
  stored.commit(after);
  assert.deepEqual([before.length, after.length], [200, 100]);
  const values = new Set(before.readValues(before.slice(0, 200)).map((value) => decoder.decode(value)));
  assert.deepEqual([...values], ['old']);
});

/** Pages that are available only after they are fetched. */
class RemotePages implements PageSource {
  readonly #stored: StoredPages;
  readonly #fetched = new Set<string>();
  fetches = 0;

  constructor(stored: StoredPages) {
    this.#stored = stored;
  }

  getPage(name: PageId): Page | undefined {
    return this.#fetched.has(formatPageName(name)) ? this.#stored.getPage(name) : undefined;
  }

  /** Retries an operation until all pages that it needs are loaded. */
  run<Result>(step: () => Result): Result {
    for (;;) {
      try {
        return step();
      } catch (error) {
        if (!(error instanceof MissingPagesError)) throw error;
        assert.ok(error.ids.length > 0);
        for (const name of error.ids) {
          assert.ok(!this.#fetched.has(formatPageName(name)), 'a page that is at hand is not missing');
          this.#fetched.add(formatPageName(name));
        }
        this.fetches++;
      }
    }
  }
}

test('a read reports the missing pages of a level all at once', () => {
  const stored = new StoredPages(smallPages);
  const entries = Array.from({ length: 500 }, (_, number) =>
    entryOf(String(number + 1_000), `a long value ${number}`),
  );
  const { root } = stored.commit(BTree.of(entries, stored, smallPages)).tree;
  const distant = new RemotePages(stored);
  const tree = new BTree(root, distant, smallPages);
  const values = distant.run(() => tree.readValues(tree.slice(0, 500)));
  assert.equal(decoder.decode(values[499]), 'a long value 499');
  assert.ok(distant.fetches <= 8, `${distant.fetches} times`);
  const others = new RemotePages(stored);
  const keys = entries.filter((_, number) => number % 50 === 0).map(({ key }) => key);
  const found = others.run(() => new BTree(root, others, smallPages).findMany(keys));
  assert.deepEqual(
    found.map((entry) => entry && decoder.decode(entry.key)),
    keys.map((key) => decoder.decode(key)),
  );
  assert.ok(others.fetches <= 8, `${others.fetches} times`);
});

test('a range is removed without loading the pages inside it', () => {
  const stored = new StoredPages(smallPages);
  const entries = Array.from({ length: 2_000 }, (_, number) => entryOf(String(number + 1_000), ''));
  const { root } = stored.commit(BTree.of(entries, stored, smallPages)).tree;
  const distant = new RemotePages(stored);
  const left = distant.run(() => new BTree(root, distant, smallPages).removeRange(10, 1_990));
  assert.equal(left.length, 20);
  assert.ok(distant.fetches <= 14, `${distant.fetches} times`);
});

test('a change of one entry among 100,000 writes one page of each level [slow]', () => {
  const stored = new StoredPages(pageLimits);
  const entryOfNumber = (number: number, value: string): Entry => ({
    key: encodeNameKey(encoder.encode(`field:${number}`)),
    value: encoder.encode(value),
    expiresAtMs: 0,
  });
  for (const count of [1, 30, 1_000, 100_000]) {
    const entries = Array.from({ length: count }, (_, number) => entryOfNumber(number, 'abcdefgh'));
    entries.sort((left, right) => compareBytes(left.key, right.key));
    let { tree } = stored.commit(BTree.of(entries, stored));
    assert.equal(tree.length, count);
    for (let step = 0; step < 200; step++) {
      const next = stored.commit(tree.put(entryOfNumber(step * 977, 'changed')));
      const bytes = next.written.reduce((sum, length) => sum + length, 0);
      assert.ok(bytes <= 4 * pageLimits.pageBytesMax, `${bytes} bytes for one of ${count}`);
      tree = next.tree;
    }
    // An index slot and its share of a table take some 50 bytes.
    assert.ok((50 * tree.pages) / tree.length < 10, `${tree.pages} pages for ${tree.length} entries`);
  }
});

test('a queue keeps its pages full, and has no pages when it is empty [slow]', () => {
  const stored = new StoredPages(pageLimits);
  let tree = BTree.of([], stored);
  for (let number = 0; number < 5_000; number++) tree = tree.insertAt(0, [entryOf('', `job ${number}`)]);
  tree = stored.commit(tree).tree;
  const lengths = stored.descendants(tree.root).map((bytes) => bytes.length);
  const mean = lengths.reduce((sum, length) => sum + length, 0) / lengths.length;
  assert.ok(mean > 0.9 * pageLimits.pageBytesMax, `pages of ${mean} bytes`);
  while (tree.length > 0) tree = tree.removeRange(tree.length - 1, tree.length);
  assert.equal(tree.pages, 0);
});

test('keys that are inserted again after most were removed are found, wherever pages were merged [slow]', async () => {
  const removed = fc.array(fc.record({ from: fc.nat(999), count: fc.nat(120) }), {
    minLength: 5,
    maxLength: 20,
  });
  await fc.assert(
    fc.property(removed, (ranges) => {
      const stored = new StoredPages(smallPages);
      const entries = Array.from({ length: 1_000 }, (_, number) => entryOf(String(number + 1_000), ''));
      let { tree } = stored.commit(BTree.of(entries, stored, smallPages));
      for (const { from, count } of ranges) {
        for (const { key } of entries.slice(from, from + count)) tree = tree.remove(key);
        // Puts some of them back, in another order.
        for (const entry of entries.slice(from, from + count).reverse()) {
          if (Number(decoder.decode(entry.key)) % 3 === 0) tree = tree.put(entry);
        }
      }
      const held = tree.slice(0, tree.length);
      assert.deepEqual(tree.findMany(held.map(({ key }) => key)), held);
      for (const entry of entries) tree = tree.put(entry);
      assert.deepEqual(
        tree.slice(0, 2_000).map(({ key }) => decoder.decode(key)),
        entries.map(({ key }) => decoder.decode(key)),
      );
    }),
    { numRuns: 12 },
  );
});

test('an entry may have trees of its own, which keep their pages when it moves', () => {
  const stored = new StoredPages(smallPages);
  const items = (count: number): BTree =>
    BTree.of(
      Array.from({ length: count }, (_, number) => entryOf(String(number + 1_000), `a long item ${number}`)),
      stored,
      smallPages,
    );
  const listOf = ({ root }: BTree, head: string): Entry['value'] => ({
    kind: 'trees',
    head: encoder.encode(head),
    roots: [root],
  });
  let tree = BTree.of([entryOf('a', 'short'), entryOf('b', 'also short')], stored, smallPages);
  tree = tree.put({ key: encoder.encode('list'), value: listOf(items(200), 'first'), expiresAtMs: 0 });
  tree = stored.commit(tree).tree;
  assert.equal(tree.pages, stored.descendants(tree.root).length);
  const inTree = (of: BTree, key: string): ReturnType<BTree['readContent']> => {
    const entry = of.find(encoder.encode(key));
    assert.ok(entry !== undefined);
    return of.readContent(entry);
  };
  const held = inTree(tree, 'list');
  assert.ok(!(held instanceof Uint8Array));
  const [list] = held.trees;
  assert.ok(list !== undefined);
  assert.deepEqual([decoder.decode(held.head), list.length], ['first', 200]);
  const moved = tree
    .remove(encoder.encode('list'))
    .put({ key: encoder.encode('other'), value: listOf(list, 'second'), expiresAtMs: 0 });
  const { tree: after, written } = stored.commit(moved);
  assert.ok(written.length <= 4, `${written.length} pages for a list that only moved`);
  assert.equal(after.pages, stored.descendants(after.root).length);
  const content = inTree(after, 'other');
  assert.ok(!(content instanceof Uint8Array));
  const values = content.trees[0]
    ?.readValues(content.trees[0].slice(198, 200))
    .map((value) => decoder.decode(value));
  assert.deepEqual(values, ['a long item 198', 'a long item 199']);
  assert.throws(() => after.valueOf(after.find(encoder.encode('other')) ?? entryOf('', '')), {
    code: 'RECORD_INVALID',
  });
});

test('a small tree is a single page, even with large values, until it grows', () => {
  const limits = { ...smallPages, rootBytesMax: 400 };
  const stored = new StoredPages(limits);
  let tree = BTree.of([], stored, limits);
  for (let number = 0; number < 4; number++) {
    tree = stored.commit(tree.put(entryOf(`key ${number}`, 'value'.repeat(15)))).tree;
    assert.deepEqual([tree.pages, stored.descendants(tree.root).length], [0, 0]);
  }
  tree = stored.commit(tree.put(entryOf('key 4', 'value'.repeat(15)))).tree;
  assert.ok(tree.pages > 4);
  assert.equal(tree.pages, stored.descendants(tree.root).length);
  assert.deepEqual(
    tree.readValues(tree.slice(0, 5)).map(({ length }) => length),
    [75, 75, 75, 75, 75],
  );
});

test('a tree that moves to another record is copied whole, with its nested trees and large values', () => {
  const [here, there] = [new StoredPages(smallPages), new StoredPages(smallPages)];
  const items = Array.from({ length: 90 }, (_, number) =>
    entryOf(String(number + 100), `a long item ${number}`),
  );
  const inner = BTree.of(items, here, smallPages);
  const value = { kind: 'trees', head: encoder.encode('head'), roots: [inner.root] } as const;
  const list = { key: encoder.encode('list'), value, expiresAtMs: 0 };
  const { tree } = here.commit(BTree.of([...items, list], here, smallPages));
  assert.equal(tree.within(tree), tree);
  const lookAt = (name: string): BTree =>
    new BTree(tree.root, { name, getPage: (page) => here.getPage(page) }, smallPages);
  const earlier = lookAt('one');
  assert.equal(earlier.within(lookAt('one')), earlier, 'two looks at one stored tree have the same pages');
  assert.notEqual(earlier.within(lookAt('another')), earlier);
  const home = BTree.of([], there, smallPages);
  for (const target of [home, undefined]) {
    const { root } = there.commit(tree.within(target)).tree;
    const moved = new BTree(root, there, smallPages);
    assert.deepEqual(
      moved.readValues(moved.slice(0, 90)),
      items.map((item) => item.value),
    );
    const last = moved.find(list.key);
    const content = last && moved.readContent(last);
    assert.ok(content !== undefined && !(content instanceof Uint8Array));
    assert.equal(content.trees[0]?.length, 90);
    assert.equal(content.trees[0]?.slice(0, 90).length, 90);
  }
});
