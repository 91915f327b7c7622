import assert from 'node:assert/strict';
import { test } from 'node:test';

import { idleClock } from '../../test/support/sim/idle-clock.ts';
import { SiblingNode } from '../../test/support/sim/sibling-node.ts';
import { createResponse } from '../../test/support/sim/simulated-fetch.ts';
import { SimRandom } from '../sim/kernel/sim-random.ts';
import { connect, countersByActor, StoreError, unionOfSets, type Client } from './client.ts';
import type { ClientEnvironment } from './failover.ts';

function createClient(fetch: ClientEnvironment['fetch'], random: () => number = () => 0.5): Client {
  return connect(['http://a', 'http://b'], { environment: { ...idleClock(), fetch, random } });
}

const failsWith =
  (code: string) =>
  (error: unknown): boolean =>
    error instanceof StoreError && error.code === code;

test('siblings() reads all values of a key, and a write with their context replaces only those', async () => {
  const node = new SiblingNode();
  const db = createClient(node.fetch);
  assert.deepEqual(await db.siblings('cart/1'), { siblings: [], context: '' });
  const first = await db.put('cart/1', 'apples');
  assert.equal((await db.get('cart/1'))?.value, 'apples');
  await db.put('cart/1', Uint8Array.of(255));
  await assert.rejects(db.get('cart/1'), /merge\(\).*siblings\(\)/);
  await assert.rejects(db.get('cart/1'), failsWith('SIBLINGS'));
  assert.ok(await db.has('cart/1'));
  const { siblings, context } = await db.siblings('cart/1');
  assert.deepEqual(siblings, [
    { value: 'apples', version: first.version, writtenAtMs: 1_001 },
    { value: Uint8Array.of(255), version: '1002-0-n1.a', writtenAtMs: 1_002 },
  ]);
  await db.put('cart/1', 'meanwhile');
  const written = await db.put('cart/1', 'both', { context });
  const valuesOf = async (): Promise<unknown[]> =>
    (await db.siblings('cart/1')).siblings.map(({ value }) => value);
  assert.deepEqual(await valuesOf(), ['meanwhile', 'both']);
  await db.delete('cart/1', { context: written.context });
  assert.deepEqual(await valuesOf(), ['meanwhile']);
  await assert.rejects(db.put('cart/1', '', { context, after: first.version }), TypeError);
});

test('a merge writes only if the value changes, and deletes if it returns undefined', async () => {
  const node = new SiblingNode();
  const db = createClient(node.fetch);
  await Promise.all([db.put('tags/1', ['a']), db.put('tags/1', ['b'])]);
  const merged = await db.merge<string[]>('tags/1', unionOfSets);
  assert.deepEqual(merged.value, ['a', 'b']);
  const { done } = node;
  done.length = 0;
  assert.deepEqual(await db.merge<string[]>('tags/1', unionOfSets), merged);
  assert.deepEqual(done, ['GET 200']);
  await db.merge<string[]>('tags/1', unionOfSets, { ttlMs: 5 });
  assert.equal(await db.merge('tags/1', () => undefined), undefined);
  assert.equal(await db.merge('tags/1', () => undefined), undefined);
  assert.deepEqual(done.slice(1), ['GET 200', 'PUT 204', 'GET 200', 'DELETE 204', 'GET 404']);
});

test('a merge of a plain key is refused, since others could overwrite it', async () => {
  const db = createClient(() => Promise.resolve(createResponse(200, { ETag: '"7-0-n1.a"' }, 'v')));
  await assert.rejects(
    db.merge('k', () => 'w'),
    failsWith('NO_SIBLINGS'),
  );
});

test('a write that repeatedly misses its quorum leaves only one sibling', async () => {
  const node = new SiblingNode();
  let misses = 5;
  const db = createClient(async (url, init) => {
    const { headers } = await node.fetch(url, init);
    const context = headers.get('x-causal-context') ?? '';
    const fields = '{"code":"QUORUM_NOT_MET","outcome":"unknown"}';
    return misses-- > 0
      ? createResponse(503, { 'X-Causal-Context': context }, fields)
      : createResponse(204, {}, '');
  });
  await db.put('cart/1', 'apples');
  assert.equal((await createClient(node.fetch).siblings('cart/1')).siblings.length, 1);
  assert.equal(node.done.filter((request) => request === 'PUT 204').length, 6);
});

test('while a third of the requests fail, clients that merge at the same time lose nothing and count nothing twice', async () => {
  for (let seed = 1; seed <= 25; seed++) {
    const stream = new SimRandom(seed);
    const random = (): number => stream.next() / 2 ** 32;
    const node = new SiblingNode(random, 0.3);
    const names = ['phone', 'laptop', 'watch'];
    await Promise.all(
      names.map(async (name) => {
        const db = createClient(node.fetch, random);
        for (let count = 1; count <= 5; count++) {
          await db.merge<Record<string, number>>('visits', (counters) => {
            const merged = countersByActor(counters);
            return { ...merged, [name]: (merged[name] ?? 0) + 1 };
          });
        }
      }),
    );
    const { value } = await createClient(node.fetch, random).merge('visits', countersByActor);
    assert.deepEqual(value, { laptop: 5, phone: 5, watch: 5 }, `seed ${seed}`);
  }
});
