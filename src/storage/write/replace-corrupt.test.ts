/** Tests which corrupt versions may be replaced by older records. The store contract has the other tests. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { LogStoreHarness } from '../../../test/support/storage/log-store-harness.ts';
import {
  collidingKeys,
  createRecord,
  wholeRing,
} from '../../../test/support/storage/store-contract-records.ts';

test('a corrupt record that becomes readable while an older one is being written stays', async () => {
  const harness = new LogStoreHarness();
  const store = await harness.open();
  const older = createRecord({ key: 'k', value: 'older', wallMs: 1_500 });
  const newer = createRecord({ key: 'k', value: 'newer', wallMs: 1_600 });
  await store.merge(newer);
  const path = harness.disk.paths().find((each) => each.endsWith('.seg'));
  assert.ok(path !== undefined);
  const at = Buffer.from(harness.disk.readNow(path) ?? []).lastIndexOf(Buffer.from(newer.bytes));
  const flip = (): void => harness.disk.corrupt(path, at + newer.bytes.length - 1, 1);
  flip();
  await assert.rejects(Promise.resolve(store.get(newer.key, newer.token)), { code: 'RECORD_CORRUPT' });
  const [corrupt] = await store.listCorrupt(wholeRing, 1);
  assert.ok(corrupt !== undefined);
  const replaced = store.replaceCorrupt(corrupt, [older]);
  // The disk reads the entry again: after the last check, and before the older record is durable.
  for (let hop = 0; hop < 20; hop++) await Promise.resolve();
  flip();
  const read = await store.get(newer.key, newer.token);
  assert.equal(read?.version.dot.wallMs, 1_600);
  await replaced;
  assert.equal((await store.get(newer.key, newer.token))?.version.dot.wallMs, 1_600);
});

test('another key of the same token stays, and each gets its own record', async () => {
  const harness = new LogStoreHarness();
  const store = await harness.open();
  const [left, right] = collidingKeys(2);
  assert.ok(left !== undefined && right !== undefined);
  const corruptRecord = createRecord({ key: left, value: 'rotten', wallMs: 1_600 });
  const intact = createRecord({ key: right, value: 'intact', wallMs: 1_600 });
  await store.merge(corruptRecord);
  await store.merge(intact);
  await harness.corrupt(corruptRecord);
  await assert.rejects(Promise.resolve(store.get(corruptRecord.key, corruptRecord.token)), {
    code: 'RECORD_CORRUPT',
  });
  const [corrupt] = await store.listCorrupt(wholeRing, 1);
  assert.ok(corrupt !== undefined);
  const theirs = [left, right].map((key) => createRecord({ key, value: 'older', wallMs: 1_500 }));
  assert.equal(await store.replaceCorrupt(corrupt, theirs), true);
  assert.equal((await store.get(corruptRecord.key, corruptRecord.token))?.version.dot.wallMs, 1_500);
  assert.equal((await store.get(intact.key, intact.token))?.version.dot.wallMs, 1_600);
});

test('a record that the disk cannot read stays, and is intact once the disk reads it again', async () => {
  const harness = new LogStoreHarness();
  const store = await harness.open();
  const older = createRecord({ key: 'k', value: 'older', wallMs: 1_500 });
  const newer = createRecord({ key: 'k', value: 'newer', wallMs: 1_600 });
  await store.merge(newer);
  const recover = harness.disk.failNext({ operation: 'read', pathIncludes: 'log/', times: Infinity });
  await assert.rejects(Promise.resolve(store.get(newer.key, newer.token)), { code: 'DISK_READ_FAILED' });
  const [corrupt] = await store.listCorrupt(wholeRing, 1);
  assert.ok(corrupt !== undefined);
  assert.equal(await store.replaceCorrupt(corrupt, [older]), false);
  assert.equal((await store.listCorrupt(wholeRing, 1)).length, 1);
  recover();
  assert.equal(await store.replaceCorrupt(corrupt, [older]), false);
  assert.deepEqual(await store.listCorrupt(wholeRing, 1), []);
  assert.equal((await store.get(newer.key, newer.token))?.version.dot.wallMs, 1_600);
});
