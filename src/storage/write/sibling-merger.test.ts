import assert from 'node:assert/strict';
import { test } from 'node:test';

import { expiryUpdateOf } from '../../../test/support/storage/expiry-update.ts';
import { LogStoreHarness } from '../../../test/support/storage/log-store-harness.ts';
import type { NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { errorCodeOf } from '../../core/errors.ts';
import { buildRun } from '../../core/record/entry-run.ts';
import type { History } from '../../core/record/history.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { joinContexts, emptyContext, contextForDot } from '../../core/siblings/causal-context.ts';
import { encodeSiblings, siblingsContentType } from '../../core/siblings/sibling-codec.ts';
import { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { encodeSiblingRecord, joinedActor, readSiblings } from '../../core/siblings/sibling-record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { LogStore } from '../log-store.ts';

const siblings = new SiblingKeys([{ prefix: 'cart/', redis: 'refuse' }]);
const encoder = new TextEncoder();
const key = encoder.encode('cart/1');
const n2: NodeId = 'n2' as NodeId;
const partitions = 16;

/** A write with the timestamp of its coordinator. `sees` are the times of the writes that its client had read. */
function writeAt(wallMs: number, value: string | undefined, sees: readonly number[] = []): StoredRecord {
  const causalContext = sees.map((ms) => contextForDot(dotAt(ms))).reduce(joinContexts, emptyContext);
  const written = { dot: dotAt(0), contentType: '', expiresAtMs: 0, value: encoder.encode(value ?? '') };
  const bytes = encodeSiblings({ siblings: value === undefined ? [] : [written], causalContext }, true);
  const tombstone = value === undefined;
  return encodeRecord(
    { key, dot: dotAt(wallMs), value: bytes, contentType: siblingsContentType, tombstone },
    crc32,
    murmur3,
  );
}

function dotAt(wallMs: number): {
  readonly wallMs: number;
  readonly counter: number;
  readonly actor: string;
} {
  return { wallMs, counter: 0, actor: 'n1.test' };
}

function valuesOf(record: StoredRecord | undefined): readonly string[] {
  if (record === undefined) return [];
  return readSiblings(record).siblings.map(({ value }) => new TextDecoder().decode(value));
}

async function stored(store: LogStore): Promise<readonly string[]> {
  return valuesOf(await store.get(key, writeAt(1, 'any').token));
}

async function raise(store: LogStore, floorMs: number): Promise<void> {
  await store.raiseFloors(Array.from({ length: partitions }, (_, partition) => ({ partition, floorMs })));
}

async function withStore(body: (store: LogStore, harness: LogStoreHarness) => Promise<void>): Promise<void> {
  const harness = new LogStoreHarness({ siblings, partitions });
  try {
    await body(await harness.open(), harness);
  } finally {
    await harness.dispose();
  }
}

test('writes that arrive together are all kept, even after a restart from the log', async () => {
  await withStore(async (store, harness) => {
    const plain = encodeRecord({ key: encoder.encode('plain'), dot: dotAt(5), value: key }, crc32, murmur3);
    const run = buildRun([writeAt(1, 'a'), plain, writeAt(2, 'b')], crc32);
    const outcomes = await Promise.all([store.mergeRun(run, 'write'), store.merge(writeAt(3, 'c'))]);
    assert.deepEqual(outcomes, [
      [{ changed: true }, { changed: true }, { changed: true }],
      { changed: true },
    ]);
    assert.deepEqual(await stored(store), ['a', 'b', 'c']);
    assert.deepEqual((await store.get(plain.key, plain.token))?.bytes, plain.bytes);
    assert.deepEqual(await stored(await harness.crash()), ['a', 'b', 'c']);
  });
});

test('a write replaces what its client had read, and a repeated one changes nothing', async () => {
  await withStore(async (store) => {
    for (const write of [writeAt(1, 'a'), writeAt(2, 'b'), writeAt(3, 'c', [1])]) await store.merge(write);
    assert.deepEqual(await stored(store), ['b', 'c']);
    const again = await store.merge(writeAt(1, 'a'));
    assert.equal(again.changed, false);
    await store.merge(writeAt(4, undefined, [2, 3]));
    assert.equal((await store.fingerprint(key, writeAt(1, 'a').token))?.tombstone, true);
  });
});

test('an earlier plain value becomes a sibling', async () => {
  await withStore(async (store) => {
    await store.merge(encodeRecord({ key, dot: dotAt(1), value: encoder.encode('old') }, crc32, murmur3));
    await store.merge(writeAt(2, 'new'));
    assert.deepEqual(await stored(store), ['old', 'new']);
  });
});

test('hints for one target are joined, keep the time of the first, and survive the acknowledgement of a single write', async () => {
  await withStore(async (store) => {
    const [first, second] = [writeAt(1_000, 'a'), writeAt(9_000, 'b')];
    await store.putHint(n2, first);
    const [delivered] = await store.readHints(n2, 1);
    await store.putHint(n2, second);
    // The replica acknowledges the second write late, and then gets the hint with the first one.
    await store.removeHint(n2, second);
    assert.ok(delivered !== undefined);
    await store.removeHint(n2, delivered);
    const [hint] = await store.readHints(n2, 1);
    assert.deepEqual(valuesOf(hint), ['a', 'b']);
    assert.deepEqual(store.oldestHints(), [{ target: n2, wallMs: 1_000 }]);
    assert.ok(hint !== undefined);
    await store.removeHint(n2, hint);
    assert.deepEqual(store.hints(), []);
  });
});

test('an expiry update that arrives before its sibling survives a restart, and is applied later', async () => {
  await withStore(async (store, harness) => {
    await store.merge(expiryUpdateOf(key, { siblingDot: dotAt(1), wallMs: 5, expiresAtMs: 900 }));
    const restarted = await harness.crash();
    assert.deepEqual(await stored(restarted), []);
    await restarted.merge(writeAt(1, 'a'));
    const record = await restarted.get(key, writeAt(1, 'a').token);
    assert.deepEqual([valuesOf(record), record?.expiresAtMs], [['a'], 900]);
  });
});

test('an expiry update whose sibling was purged is stored as a tombstone, and forgotten below the floor', async () => {
  await withStore(async (store) => {
    const update = expiryUpdateOf(key, { siblingDot: dotAt(1), wallMs: 15, expiresAtMs: 0 });
    const read = async (): Promise<StoredRecord> =>
      (await store.get(key, update.token)) ?? assert.fail('no record');
    await raise(store, 10);
    await store.merge(update);
    assert.deepEqual([(await read()).tombstone, (await read()).wallMs], [true, 15]);
    await store.merge(writeAt(20, 'b'));
    await raise(store, 30);
    await store.merge(writeAt(40, 'c', [20]));
    assert.equal(readSiblings(await read()).expiryUpdates, undefined);
  });
});

test('an expiry update that arrives after siblings were disabled does not delete a plain value or its hint', async () => {
  await withStore(async (store) => {
    const plain = encodeRecord(
      { key: encoder.encode('plain'), dot: dotAt(3), value: encoder.encode('b') },
      crc32,
      murmur3,
    );
    for (const record of [
      plain,
      expiryUpdateOf(plain.key, { siblingDot: dotAt(1), wallMs: 5, expiresAtMs: 900 }),
    ]) {
      await store.merge(record);
      await store.putHint(n2, record);
    }
    const records = [await store.get(plain.key, plain.token), ...(await store.readHints(n2, 1))];
    assert.deepEqual(
      records.map((record) => [valuesOf(record), record?.expiresAtMs]),
      [
        [['b'], 0],
        [['b'], 0],
      ],
    );
  });
});

test('the record of replaced versions is forgotten below the tombstone floor', async () => {
  await withStore(async (store) => {
    await store.merge(writeAt(1, 'a'));
    await store.merge(writeAt(2, 'b', [1]));
    await store.merge(writeAt(3, 'c'));
    const seenBefore = readSiblings(
      (await store.get(key, writeAt(1, 'a').token)) ?? writeAt(1, 'a'),
    ).causalContext;
    assert.equal(seenBefore.get('n1.test')?.length, 3);
    await raise(store, 10);
    await store.merge(writeAt(20, 'd', [2, 3]));
    await raise(store, 30);
    await store.merge(writeAt(40, 'e', [20]));
    const { causalContext } = readSiblings((await store.get(key, writeAt(1, 'a').token)) ?? writeAt(1, 'a'));
    assert.deepEqual(
      causalContext.get('n1.test')?.map(({ to }) => to.wallMs),
      [20, 40],
    );
    // The contexts of clients may still name them, and so grow for a long time.
    await raise(store, 50);
    await store.merge(writeAt(60, 'f', [1, 2, 3, 20, 40]));
    const after = readSiblings((await store.get(key, writeAt(1, 'a').token)) ?? writeAt(1, 'a'));
    assert.deepEqual(
      after.causalContext.get('n1.test')?.map(({ to }) => to.wallMs),
      [40, 60],
    );
  });
});

test('versions from an old disk below the floor are replaced by the version of the other replicas', async () => {
  await withStore(async (store) => {
    await store.merge(writeAt(1, 'deleted long ago'));
    await raise(store, 10);
    for (let partition = 0; partition < partitions; partition++) store.setAuthoritative(partition, false);
    await store.merge(writeAt(20, 'now'));
    assert.deepEqual(await stored(store), ['now']);
  });
});

test('a client that never reads is refused early enough to leave space for repair', async () => {
  await withStore(async (store) => {
    const long = 'x'.repeat(1_200_000);
    const taken = await store.mergeRun(buildRun([writeAt(1, long)], crc32), 'write');
    const [refused] = await store.mergeRun(buildRun([writeAt(2, long)], crc32), 'write');
    assert.deepEqual(taken, [{ changed: true }]);
    assert.equal(errorCodeOf(refused), 'LIMIT_EXCEEDED');
    await store.merge(writeAt(2, long));
    assert.equal((await stored(store)).length, 2);
    const [resolved] = await store.mergeRun(buildRun([writeAt(3, 'short', [1, 2])], crc32), 'write');
    assert.deepEqual(resolved, { changed: true });
  });
});

function plainAt(wallMs: number, value: string, history?: History): StoredRecord {
  const fields = { key, dot: dotAt(wallMs), value: encoder.encode(value) };
  return encodeRecord({ ...fields, ...(history === undefined ? {} : { history }) }, crc32, murmur3);
}

test('hints from before a key kept siblings are forgotten once delivered, unless they hold further writes', async () => {
  await withStore(async (store) => {
    siblings.follow([]);
    await store.putHint(n2, plainAt(1_000, 'before'));
    siblings.follow([{ prefix: 'cart/', redis: 'refuse' }]);
    const [before] = await store.readHints(n2, 1);
    assert.ok(before !== undefined);
    await store.removeHint(n2, before);
    assert.deepEqual(store.hints(), []);
    // A plain write that was in flight is acknowledged late.
    await store.putHint(n2, writeAt(2_000, 'a'));
    const late = plainAt(3_000, 'b');
    await store.putHint(n2, late);
    await store.removeHint(n2, late);
    const [hint] = await store.readHints(n2, 1);
    assert.deepEqual(valuesOf(hint), ['a', 'b']);
  });
});

test('a key that begins to keep siblings is no longer bound by earlier consensus', async () => {
  await withStore(async (store) => {
    siblings.follow([]);
    const consensus = plainAt(5, 'agreed', { ancestors: [], isComplete: true, isRewrite: false });
    await store.mergeRun(buildRun([consensus], crc32), 'write');
    const prepare = encodeRecord({ key, dot: dotAt(90) }, crc32, murmur3);
    await store.prepare([prepare]);
    siblings.follow([{ prefix: 'cart/', redis: 'refuse' }]);
    const [taken] = await store.mergeRun(buildRun([writeAt(20, 'sibling')], crc32), 'write');
    assert.deepEqual(taken, { changed: true });
    assert.deepEqual(await stored(store), ['agreed', 'sibling']);
  });
});

test('an earlier large collection stays whole until a writer has read it', async () => {
  await withStore(async (store) => {
    siblings.follow([]);
    const fields = { key, dot: dotAt(5), value: encoder.encode('top'), isTree: true };
    const tree = encodeRecord(
      { ...fields, history: { ancestors: [], isComplete: true, isRewrite: false } },
      crc32,
      murmur3,
    );
    await store.mergeRun(buildRun([tree], crc32), 'write');
    siblings.follow([{ prefix: 'cart/', redis: 'refuse' }]);
    const [beside] = await store.mergeRun(buildRun([writeAt(20, 'beside')], crc32), 'write');
    assert.equal(errorCodeOf(beside), 'LIMIT_EXCEEDED');
    assert.equal((await store.get(key, tree.token))?.isTree, true);
    await store.mergeRun(buildRun([writeAt(30, 'instead', [5])], crc32), 'write');
    assert.deepEqual(await stored(store), ['instead']);
  });
});

test('a replica that is being rebuilt stores a joined record from below the floor unchanged, even if it arrives twice', async () => {
  await withStore(async (store) => {
    // A replica that receives writes out of order gives their join a later dot than the one that its state implies.
    const dot = { wallMs: 3, counter: 1, actor: joinedActor };
    const record = encodeSiblingRecord(writeAt(3, 'b'), readSiblings(writeAt(3, 'b', [1])), dot, crc32);
    for (let partition = 0; partition < partitions; partition++) store.setAuthoritative(partition, false);
    await raise(store, 10);
    for (let arrival = 0; arrival < 2; arrival++) {
      await store.merge(record);
      assert.deepEqual((await store.get(key, record.token))?.version.dot, dot);
    }
  });
});
