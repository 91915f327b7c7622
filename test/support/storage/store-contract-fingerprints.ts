/**
 * Store contract tests for fingerprints. They are looked up by token (key hash), without comparing
 * keys, so the store must report "unsure" if the token does not identify exactly one intact version.
 */

import assert from 'node:assert/strict';

import { Fingerprints, pushToken } from '../../../src/core/record/fingerprint.ts';
import type { StoredRecord } from '../../../src/core/record/record.ts';
import { collidingKeys, createRecord } from './store-contract-records.ts';
import type { WithStore } from './with-store.ts';
import type { Store } from '../../../src/storage/store.ts';

type Expected = StoredRecord | 'nothing' | 'unsure';

async function assertFingerprints(
  store: Store,
  records: readonly StoredRecord[],
  expected: readonly Expected[],
): Promise<void> {
  const tokens: number[] = [];
  for (const { token } of records) pushToken(tokens, token);
  const fingerprints = new Fingerprints();
  for (const each of expected) {
    if (each === 'nothing') fingerprints.addAbsent();
    else if (each === 'unsure') fingerprints.addUnknown();
    else fingerprints.addVersion(each.version.dot, each.version.checksum);
  }
  assert.deepEqual((await store.fingerprints(tokens)).words, fingerprints.words);
}

export function testFingerprintContract(withStore: WithStore): void {
  withStore('each token has the fingerprint of the newest version', async (store, harness) => {
    const apples = [1_000, 2_000].map((wallMs) => createRecord({ key: 'apple', value: 'a', wallMs }));
    const [apple, newerApple] = apples;
    const pear = createRecord({ key: 'pear', tombstone: true, counter: 0xffff });
    const plum = createRecord({ key: 'plum' });
    assert.ok(apple !== undefined && newerApple !== undefined);
    await assertFingerprints(store, [apple, pear], ['nothing', 'nothing']);
    for (const record of [apple, pear]) await store.merge(record);
    await assertFingerprints(store, [pear, plum, apple], [pear, 'nothing', apple]);
    await store.merge(newerApple);
    await assertFingerprints(store, [apple], [newerApple]);
    await assertFingerprints(await harness.reopen(), [apple, pear], [newerApple, pear]);
  });

  withStore('two keys with one token have no certain fingerprint', async (store) => {
    const [one, another] = collidingKeys(2).map((key) => createRecord({ key }));
    assert.ok(one !== undefined && another !== undefined);
    await store.merge(one);
    // The store matches only the token, so it returns the fingerprint of `one`. The checksum in it distinguishes the two keys' versions.
    await assertFingerprints(store, [another], [one]);
    await store.merge(another);
    await assertFingerprints(store, [one, another], ['unsure', 'unsure']);
  });

  withStore('a corrupt version has no certain fingerprint until it is repaired', async (store, harness) => {
    const record = createRecord({ key: 'k', value: 'rotten' });
    await store.merge(record);
    await store.checkpoint();
    const opened = await harness.corrupt(record);
    await assert.rejects(Promise.resolve(opened.get(record.key, record.token)), { code: 'RECORD_CORRUPT' });
    await assertFingerprints(opened, [record], ['unsure']);
    await opened.merge(record);
    await assertFingerprints(opened, [record], [record]);
  });

  withStore('a closed store has no fingerprints', async (store) => {
    await store.close();
    await assert.rejects(Promise.resolve(store.fingerprints([0, 0])), { code: 'STORE_CLOSED' });
  });
}
