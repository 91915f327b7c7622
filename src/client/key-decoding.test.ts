import assert from 'node:assert/strict';
import { test } from 'node:test';

import { startClientHarness } from '../../test/support/frontends/client-harness.ts';
import { connect, StoreError } from './client.ts';

const binaryKey = Uint8Array.of(...Buffer.from('{a}/'), 255);
const notText = { code: 'KEY_NOT_TEXT', key: binaryKey, message: /\(key "\{a\}\/%FF"\)$/ };

test('with keysAs text, every call returns its keys as strings, also those that were passed as bytes', async (t) => {
  const db = connect((await startClientHarness(t)).url, { keysAs: 'text' });
  // A byte-order mark and a real replacement character are part of the key.
  const key = '\uFEFF{a}/\uFFFDé';
  const bytes = new TextEncoder().encode(key);
  const returned: string[] = [];
  for (const outcome of await db.putMany([[bytes, 1]])) returned.push(outcome.key);
  for (const outcome of await db.getMany([bytes])) returned.push(outcome.key);
  for await (const each of db.keys()) returned.push(each);
  for (const entry of (await db.list({ prefix: '\uFEFF{a}/' })).entries) returned.push(entry.key);
  for await (const entry of db.entries({ prefix: '\uFEFF{a}/' })) returned.push(entry.key);
  for (const target of [[bytes], { prefix: '\uFEFF' }]) {
    const watch = db.watchMany(target);
    returned.push((await watch.next()).value?.key ?? '');
    await watch.return();
  }
  assert.deepEqual(returned, [key, key, key, key, key, key, key]);
});

test('with keysAs text, a key that is not UTF-8 is an error that holds its bytes', async (t) => {
  const { url, db: plain } = await startClientHarness(t);
  const db = connect(url, { keysAs: 'text' });
  await plain.put(binaryKey, 1);
  await assert.rejects(db.keys().next(), notText);
  await assert.rejects(db.list({ prefix: '{a}/' }), notText);
  await assert.rejects(db.entries({ prefix: '{a}/' }).next(), notText);
  await assert.rejects(db.getMany([binaryKey]), notText);
  await assert.rejects(db.watchMany([binaryKey]).next(), notText);
  const entries = new Map<string | Uint8Array, number>().set('other', 1).set(binaryKey, 2);
  await assert.rejects(db.putMany(entries), notText);
  assert.equal(await db.has('other'), false, 'nothing is written');
  assert.equal((await db.get(binaryKey))?.value, 1, 'a call that returns no key accepts any key');
  assert.deepEqual((await plain.keys().next()).value, binaryKey);
});

test('a prefix watch reports a key that is not UTF-8 as an error of the prefix, and continues', async (t) => {
  const db = connect((await startClientHarness(t)).url, { keysAs: 'text' });
  await db.put(binaryKey, 1);
  const watch = db.watchMany({ prefix: '{a}/' }, { everyMs: 1 });
  t.after(() => watch.return());
  const { key, error } = (await watch.next()).value ?? assert.fail();
  assert.ok(error instanceof StoreError);
  assert.deepEqual([key, error.code, error.key], ['{a}/', 'KEY_NOT_TEXT', binaryKey]);
  await db.put('{a}/text', 2);
  assert.equal((await watch.next()).value?.key, '{a}/text');
});

test('keysAs accepts no other value', () => {
  assert.throws(() => connect('http://a', { keysAs: 'string' } as object), /keysAs must be 'text'/);
});
