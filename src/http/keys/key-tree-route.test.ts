import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createAccess } from '../../../test/support/access/known-users.ts';
import { startHarness } from '../../../test/support/frontends/test-harness.ts';
import { chooseDecoding } from '../../client/value-encoding.ts';
import type { KeyInfoPage, TreePage } from '../../api/console-schemas.ts';

test('the key tree splits names at / and :, filters by pattern and type, and estimates the size of each branch', async (context) => {
  const { access } = createAccess({ ops: { isAdmin: true }, alice: { read: ['cart/'] } });
  const { request } = await startHarness(context, { access });
  const headers = { Authorization: 'Bearer ops-token' };
  const names = ['cart/1', 'cart/2', 'cart/old/1', 'user:1', 'visits', 'a/'];
  for (const name of names) {
    const type = name === 'cart/2' ? 'application/json' : 'text/plain';
    await request('PUT', `/kv/${name}`, { headers: { ...headers, 'Content-Type': type }, body: '1' });
  }
  const tree = async (query: string, name = 'ops') => {
    const reply = await request('GET', `/keys/tree?${query}`, {
      headers: { Authorization: `Bearer ${name}-token` },
    });
    const { keys, branches } = JSON.parse(String(reply.body)) as Record<
      'keys' | 'branches',
      { key: string; about: number }[]
    >;
    return [
      keys.map(({ key }) => key).sort(),
      Object.fromEntries(branches.map(({ key, about }) => [key, about])),
    ];
  };
  assert.deepEqual(await tree(''), [['a/', 'visits'], { 'cart/': 3, 'user:': 1 }]);
  assert.deepEqual(await tree('prefix=cart/'), [['cart/1', 'cart/2'], { 'cart/old/': 1 }]);
  assert.deepEqual(await tree('match=*1'), [['cart/1', 'cart/old/1', 'user:1'], {}]);
  assert.deepEqual(await tree('type=json'), [['cart/2'], {}]);
  assert.deepEqual(await tree('', 'alice'), [[], { 'cart/': 3 }]);

  const body = JSON.stringify({ keys: [{ key: 'cart/2' }, { key: 'user:1' }, { key: 'none' }] });
  const reply = await request('POST', '/keys/about', { headers, body });
  const about = JSON.parse(String(reply.body)) as { readonly keys: readonly { readonly type: string }[] };
  assert.deepEqual(
    about.keys.map(({ type }) => type),
    ['json', 'text', null],
  );
});

test('a key has the type json exactly if the client library parses its value', async (context) => {
  const { request } = await startHarness(context);
  const expected = {
    'application/json': 'json',
    'Application/JSON ; charset=utf-8': 'json',
    'application/ld+json': 'json',
    'model/gltf+json': 'json',
    'application/json-seq': 'text',
    'application/geo+json-seq': 'text',
    'application/x-ndjson': 'text',
    'text/json': 'text',
    'text/plain; profile=a+json': 'text',
  };
  for (const [contentType, type] of Object.entries(expected)) {
    await request('PUT', '/kv/a', { headers: { 'Content-Type': contentType }, body: '1' });
    const reply = await request('POST', '/keys/about', { body: '{"keys":[{"key":"a"}]}' });
    const { keys } = JSON.parse(String(reply.body)) as KeyInfoPage;
    assert.equal(keys[0]?.type, type, contentType);
    assert.equal(chooseDecoding(contentType, '1') === 'json', type === 'json', contentType);
  }
});

test('the first page names every first-level branch that the user may read, up to 1,000', async (context) => {
  const { access } = createAccess({ ops: { isAdmin: true }, alice: { read: ['cart/', 'session:'] } });
  const { request, node } = await startHarness(context, { access });
  const put = async (count: number, name: (number: number) => string): Promise<void> => {
    const keys = Array.from({ length: count }, (_, number) => Buffer.from(name(number)));
    // More at once would overload the node.
    while (keys.length > 0)
      await Promise.all(keys.splice(0, 200).map((key) => node.put({ key, value: Buffer.from('1') })));
  };
  const firstPage = async (name: string): Promise<TreePage> => {
    const reply = await request('GET', '/keys/tree', { headers: { Authorization: `Bearer ${name}-token` } });
    return JSON.parse(String(reply.body)) as TreePage;
  };
  await put(6_000, (number) => `session:${number}`);
  await put(997, (number) => `small${number}/1`);
  await put(2, (number) => `@db1/${number}/1`);
  await put(3, (number) => `cart/${number}`);
  const all = await firstPage('ops');
  const aboutOf = (name: string): number | undefined => all.branches.find(({ key }) => key === name)?.about;
  assert.deepEqual([all.branches.length, all.more_branches], [1_000, false]);
  assert.deepEqual(['session:', 'cart/', '@db1/'].map(aboutOf), [6_000, 3, 2]);
  assert.deepEqual((await firstPage('alice')).branches.map(({ key }) => String(key)).toSorted(), [
    'cart/',
    'session:',
  ]);
  await put(1, () => 'another/1');
  assert.equal((await firstPage('ops')).more_branches, true);
});
