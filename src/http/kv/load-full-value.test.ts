import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createBudget, exhaust } from '../../../test/support/frontends/reply-budgets.ts';
import { startHarness, until } from '../../../test/support/frontends/test-harness.ts';
import { multibulk, startRedisHarness } from '../../../test/support/redis/test-harness.ts';
import { collectionCodecs, decodeCollection, encodeCollection } from '../../values/collection-codec.ts';
import { Hash } from '../../values/collections/hash.ts';
import { collectionToJson } from '../../values/json-value.ts';
import { openLargeValue } from '../../values/redis-value.ts';
import { startTestNode } from '../../../test/support/node/test-node.ts';

const names = Array.from({ length: 600 }, (_, at) => `"],"last_id":${at}`.padEnd(1_000, 'é'));

test('a collection that is converted part by part waits for memory, and equals one that is converted whole [slow]', async (context) => {
  const [node, replyBudget] = [await startTestNode(context), createBudget(4 << 20)];
  const redis = await startRedisHarness(context, { node, replyBudget });
  const http = await startHarness(context, { node, replyBudget, redis: redis.frontend.gateway });
  const client = await redis.connect();
  const commands = [
    ['RPUSH', 'list', ...names],
    ['SADD', 'set', ...names],
    ['HSET', 'hash', ...names.flatMap((name, at) => [String(at), name])],
    ['ZADD', 'zset', ...names.flatMap((name, at) => [String(at % 7), name])],
    ...names.map((name) => ['XADD', 'stream', '*', 'field', name]),
    ['XGROUP', 'CREATE', 'stream', 'group', '0'],
    ['XREADGROUP', 'GROUP', 'group', 'consumer', 'COUNT', '2', 'STREAMS', 'stream', '>'],
  ];
  client.send(Buffer.concat(commands.map((words) => multibulk(...words))));
  assert.ok((await client.replies(commands.length)).every((reply) => !reply.startsWith('-')));
  const afterWait = async (...request: Parameters<typeof http.request>): Promise<Buffer> => {
    await until(() => replyBudget.reservedBytes === 0);
    const free = exhaust(replyBudget);
    const waiting = http.request(...request);
    await until(() => replyBudget.waiterCount === 1);
    free();
    return (await waiting).body;
  };
  for (const [kind, { contentType }] of Object.entries(collectionCodecs)) {
    const read = await node.get({ key: Buffer.from(kind) });
    const whole = openLargeValue({ trees: node.pagesOf(read)?.trees ?? [], contentType });
    assert.ok(whole.kind !== 'string');
    assert.ok((await afterWait('GET', `/kv/${kind}`)).toString() === collectionToJson(whole), kind);
    const stored = await afterWait('GET', `/kv/${kind}`, { headers: { Accept: contentType } });
    assert.ok(stored.equals(encodeCollection(whole, Infinity).value), kind);
  }
  const body = JSON.stringify({
    commands: [
      ['INCR', 'runs'],
      ['LPOP', 'list', 599],
      ['LPOP', 'list'],
      ['GET', 'runs'],
    ],
  });
  const { replies } = JSON.parse((await afterWait('POST', '/commands', { body })).toString()) as {
    replies: unknown;
  };
  assert.deepEqual(replies, [1, names.slice(0, 599), names[599], '1']);
});

test('no reply contains the value of an expired hash field', async (context) => {
  const node = await startTestNode(context, { siblings: [{ prefix: 'cart:', redis: 'refuse' }] });
  const redis = await startRedisHarness(context, { node });
  const http = await startHarness(context, { node });
  const client = await redis.connect();
  const { contentType } = collectionCodecs.hash;
  const commands = Object.entries({ small: 1, large: 9 }).flatMap(([key, count]) => [
    ['HSET', key, ...names.slice(0, count).flatMap((name, at) => [`lasting${at}`, name])],
    ['HSETEX', key, 'PX', '10', 'FIELDS', '1', 'brief', 'secret'],
  ]);
  client.send(Buffer.concat(commands.map((words) => multibulk(...words))));
  await client.replies(commands.length);
  const brief = new Hash().set('brief', 'secret').expireAt('brief', node.wallMs + 10);
  const put = (key: string, hash: Hash): Promise<unknown> =>
    http.request('PUT', `/kv/${key}`, {
      headers: { 'Content-Type': contentType },
      body: encodeCollection(hash).value,
    });
  await put('empty', brief);
  await put('cart:1', brief.set('lasting0', 'x'));
  node.wallMs += 10;

  const [stored, range] = [{ Accept: contentType }, { Range: 'items=0-' }];
  for (const key of ['small', 'large', 'cart:1']) {
    for (const headers of [{}, stored, range, { ...stored, ...range }]) {
      const { body } = await http.request('GET', `/kv/${key}`, { headers });
      assert.deepEqual(
        [body.includes('lasting0'), body.includes('secret')],
        [true, false],
        `${key} ${Object.keys(headers).join()}`,
      );
    }
  }
  const part = await http.request('GET', '/kv/large', { headers: range });
  assert.equal(part.headers['content-range'], 'items 0-9/10');
  assert.equal(decodeCollection({ value: part.body, contentType })?.size, 10);
  assert.equal((await http.request('GET', '/kv/empty', { headers: stored })).status, 404);
});
