/**
 * Store contract tests for hints: records stored on behalf of unreachable replicas, separately from the node's own records.
 *
 * A hint may count towards a write quorum, so it must be as durable as a normal write. The store removes a hint only after its version has
 * been delivered.
 */

import assert from 'node:assert/strict';

import type { NodeId } from '../../../src/core/config.ts';
import type { StoredRecord } from '../../../src/core/record/record.ts';
import { bytesOf, collidingKeys, digestOf, keyText, createRecord } from './store-contract-records.ts';
import type { WithStore } from './with-store.ts';
import type { HintSummary, Store } from '../../../src/storage/store.ts';

const n2 = 'n2' as NodeId;
const n3 = 'n3' as NodeId;
/** A node id with `n2` as a prefix, to catch a storage layout that confuses the two ids. */
const n22 = 'n22' as NodeId;

async function hintValues(store: Store, target: NodeId): Promise<readonly string[]> {
  const records = await store.readHints(target, 1_000);
  return records.map((record) => `${keyText(record.key)}=${keyText(record.version.value)}`).sort();
}

function valuesOf(...records: readonly StoredRecord[]): readonly string[] {
  return records.map((record) => `${keyText(record.key)}=${keyText(record.version.value)}`).sort();
}

function summaryOf(store: Store, target: NodeId): HintSummary | undefined {
  return store.hints().find((summary) => summary.target === target);
}

export function testHintContract(withStore: WithStore): void {
  withStore('a new store has no hints', async (store) => {
    const { key, token } = createRecord({ key: 'a' });
    assert.deepEqual(store.hints(), []);
    assert.deepEqual(await store.readHints(n2, 10), []);
    assert.equal(await store.findHint(key, token), undefined);
  });

  withStore('a hint is kept byte for byte, separate from the own records', async (store) => {
    const record = createRecord({ key: 'a', value: 'for n2', contentType: 'text/plain' });
    await store.putHint(n2, record);
    const [hint, ...others] = await store.readHints(n2, 10);
    assert.deepEqual(Buffer.from(hint?.bytes ?? []), Buffer.from(record.bytes));
    assert.equal(others.length, 0);
    assert.equal(await store.get(record.key, record.token), undefined);
    assert.equal(await store.fingerprint(record.key, record.token), undefined);
    assert.equal(store.status().keys, 0);
  });

  withStore('each target has its own hints', async (store) => {
    const forN2 = createRecord({ key: 'a', value: '2', wallMs: 3_000 });
    const forN3 = createRecord({ key: 'a', value: '3', wallMs: 1_000 });
    const forN22 = createRecord({ key: 'a', value: '22', wallMs: 2_000 });
    await Promise.all([store.putHint(n2, forN2), store.putHint(n3, forN3), store.putHint(n22, forN22)]);
    assert.deepEqual(await hintValues(store, n2), valuesOf(forN2));
    assert.deepEqual(await hintValues(store, n3), valuesOf(forN3));
    assert.deepEqual(await hintValues(store, n22), valuesOf(forN22));
    await store.removeHint(n2, forN2);
    assert.deepEqual(await hintValues(store, n2), []);
    assert.deepEqual(await hintValues(store, n22), valuesOf(forN22));
  });

  withStore('only the newest version of a key is kept', async (store) => {
    const versions = [2_000, 3_000, 1_000].map((wallMs) =>
      createRecord({ key: 'a', value: `${wallMs}`, wallMs }),
    );
    for (const version of versions) await store.putHint(n2, version);
    assert.deepEqual(await hintValues(store, n2), valuesOf(createRecord({ key: 'a', value: '3000' })));
    assert.equal(summaryOf(store, n2)?.count, 1);
    await Promise.all(versions.map((version) => store.putHint(n3, version)));
    assert.deepEqual(await hintValues(store, n3), valuesOf(createRecord({ key: 'a', value: '3000' })));
  });

  withStore('a delivered hint is forgotten', async (store) => {
    const [first, second] = [createRecord({ key: 'a' }), createRecord({ key: 'b', tombstone: true })];
    await Promise.all([store.putHint(n2, first), store.putHint(n2, second)]);
    await store.removeHint(n2, first);
    assert.deepEqual(await hintValues(store, n2), valuesOf(second));
    await store.removeHint(n2, second);
    assert.deepEqual(await store.readHints(n2, 10), []);
    assert.equal(summaryOf(store, n2)?.count ?? 0, 0);
  });

  withStore('removing an old version does not touch a newer one', async (store) => {
    const delivered = createRecord({ key: 'a', value: 'delivered', wallMs: 1_000 });
    const newer = createRecord({ key: 'a', value: 'newer', wallMs: 2_000 });
    await store.putHint(n2, delivered);
    await Promise.all([store.putHint(n2, newer), store.removeHint(n2, delivered)]);
    assert.deepEqual(await hintValues(store, n2), valuesOf(newer));
    await store.removeHint(n2, delivered);
    assert.deepEqual(await hintValues(store, n2), valuesOf(newer));
  });

  withStore('removing a newer version forgets the older one in the store', async (store) => {
    await store.putHint(n2, createRecord({ key: 'a', wallMs: 1_000 }));
    await store.removeHint(n2, createRecord({ key: 'a', wallMs: 2_000 }));
    assert.deepEqual(await store.readHints(n2, 10), []);
  });

  withStore('removing a missing hint does nothing', async (store) => {
    const kept = createRecord({ key: 'a' });
    await store.putHint(n2, kept);
    await store.removeHint(n2, createRecord({ key: 'b' }));
    await store.removeHint(n3, kept);
    assert.deepEqual(await hintValues(store, n2), valuesOf(kept));
  });

  withStore('a forgotten hint can be kept again', async (store, harness) => {
    const record = createRecord({ key: 'a', value: 'again' });
    await store.putHint(n2, record);
    await store.removeHint(n2, record);
    await store.putHint(n2, record);
    assert.deepEqual(await hintValues(store, n2), valuesOf(record));
    assert.deepEqual(await hintValues(await harness.reopen(), n2), valuesOf(record));
  });

  withStore(
    'a read returns at least one hint and at most the limit, and repeated reads return all hints',
    async (store) => {
      const records = Array.from({ length: 50 }, (_, index) => createRecord({ key: `key ${index}` }));
      await Promise.all(records.map((record) => store.putHint(n2, record)));
      assert.equal((await store.readHints(n2, 1)).length, 1);
      const delivered = new Set<string>();
      for (;;) {
        const hints = await store.readHints(n2, 8);
        assert.ok(hints.length <= 8);
        if (hints.length === 0) break;
        for (const hint of hints) {
          delivered.add(keyText(hint.key));
          await store.removeHint(n2, hint);
        }
      }
      assert.equal(delivered.size, records.length);
    },
  );

  withStore('the hints of a range of tokens can be read separately', async (store) => {
    const records = Array.from({ length: 20 }, (_, index) => createRecord({ key: `key ${index}` }));
    await Promise.all(records.map((record) => store.putHint(n2, record)));
    const middle = { high: 0x8000_0000, low: 0 };
    const end = { high: 0xffff_ffff, low: 0xffff_ffff };
    const upper = records.filter(({ token }) => token.high >= middle.high);
    assert.ok(upper.length > 0 && upper.length < records.length);
    const read = await store.readHints(n2, 100, { first: middle, last: end });
    assert.deepEqual(valuesOf(...read), valuesOf(...upper));
    const [one] = upper;
    assert.ok(one !== undefined);
    assert.equal((await store.readHints(n2, 100, { first: one.token, last: one.token })).length, 1);
    assert.deepEqual(await store.readHints(n3, 100, { first: middle, last: end }), []);
  });

  withStore('the summary counts hints and their bytes', async (store, harness) => {
    const small = createRecord({ key: 'a', value: 'x' });
    const large = createRecord({ key: 'b', value: 'y'.repeat(5_000) });
    await Promise.all([store.putHint(n2, small), store.putHint(n2, large), store.putHint(n3, small)]);
    const checkSummary = (opened: Store) => {
      assert.deepEqual(
        opened
          .hints()
          .map((summary) => summary.target)
          .sort(),
        [n2, n3],
      );
      assert.equal(summaryOf(opened, n2)?.count, 2);
      assert.equal(summaryOf(opened, n3)?.count, 1);
      const bytes = summaryOf(opened, n2)?.bytes ?? 0;
      assert.ok(bytes >= small.bytes.length + large.bytes.length);
      return bytes;
    };
    const before = checkSummary(store);
    const reopened = await harness.reopen();
    assert.equal(checkSummary(reopened), before);
    await reopened.removeHint(n2, large);
    const after = summaryOf(reopened, n2)?.bytes ?? 0;
    assert.ok(after >= small.bytes.length && after <= before - large.bytes.length);
  });

  withStore('hints and their removal survive a reopen and a crash', async (store, harness) => {
    const kept = collidingKeys(3).map((key) => createRecord({ key, value: 'kept' }));
    const removed = createRecord({ key: 'removed' });
    await Promise.all([...kept, removed].map((record) => store.putHint(n2, record)));
    await store.removeHint(n2, removed);
    assert.deepEqual(await hintValues(await harness.crash(), n2), valuesOf(...kept));
    assert.deepEqual(await hintValues(await harness.reopen(), n2), valuesOf(...kept));
    const again = await harness.crash();
    assert.deepEqual(await hintValues(again, n2), valuesOf(...kept));
    assert.equal(summaryOf(again, n2)?.count, kept.length);
  });

  withStore('the newest hint of a key is found among all targets', async (store) => {
    const older = createRecord({ key: 'a', value: 'older', wallMs: 1_000 });
    const newest = createRecord({ key: 'a', value: 'newest', wallMs: 2_000 });
    await Promise.all([store.putHint(n2, older), store.putHint(n3, newest)]);
    const found = await store.findHint(older.key, older.token);
    assert.deepEqual(digestOf(found?.version ?? older.version), digestOf(newest.version));
    const only = await store.findHint(older.key, older.token, n2);
    assert.deepEqual(Buffer.from(only?.bytes ?? []), Buffer.from(older.bytes));
    await store.removeHint(n3, newest);
    assert.equal(await store.findHint(older.key, older.token, n3), undefined);
    const left = await store.findHint(older.key, older.token);
    assert.deepEqual(Buffer.from(left?.bytes ?? []), Buffer.from(older.bytes));
    const other = createRecord({ key: bytesOf('b') });
    assert.equal(await store.findHint(other.key, other.token), undefined);
  });

  withStore(
    'hints past the limit of a target are refused, and taken again once there is space',
    async (store) => {
      const [first, second] = ['a', 'b'].map((key) => createRecord({ key, value: 'x'.repeat(600) }));
      assert.ok(first !== undefined && second !== undefined);
      await store.putHint(n2, first);
      await assert.rejects(store.putHint(n2, second), { name: 'StoreError', code: 'HINTS_FULL' });
      assert.deepEqual(await hintValues(store, n2), valuesOf(first));
      await store.putHint(n3, second);
      await store.merge(second);
      await store.removeHint(n2, first);
      await store.putHint(n2, second);
      assert.deepEqual(await hintValues(store, n2), valuesOf(second));
    },
    { hintBytesPerTargetMax: 1_000 },
  );

  withStore(
    'hints past the limit of all targets together are refused',
    async (store) => {
      const record = createRecord({ key: 'a', value: 'x'.repeat(600) });
      await store.putHint(n2, record);
      await assert.rejects(store.putHint(n3, record), { name: 'StoreError', code: 'HINTS_FULL' });
    },
    { hintBytesMax: 1_000 },
  );
}
