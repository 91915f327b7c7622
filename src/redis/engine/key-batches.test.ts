import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientLimits } from '../../serving/client-limits.ts';
import { countBatchKeys, distinct, mapInBatches } from './key-batches.ts';
import { multibulk, startRedisHarness } from '../../../test/support/redis/test-harness.ts';

test('results keep the order of the keys, and the number of concurrent requests is limited', async () => {
  const items = Array.from({ length: 500 }, (_, index) => index);
  let running = 0;
  let most = 0;
  const results = await mapInBatches(items, async (item) => {
    most = Math.max(most, ++running);
    for (let turn = 0; turn <= item % 7; turn++) await undefined;
    running--;
    return item * 2;
  });
  assert.deepEqual(
    results,
    items.map((item) => item * 2),
  );
  assert.equal(most, clientLimits.redisKeyConcurrencyMax);
});

test('after a failure no further key is requested, and requests in flight are awaited', async () => {
  const started: number[] = [];
  const ended: number[] = [];
  await assert.rejects(
    mapInBatches(
      Array.from({ length: 500 }, (_, index) => index),
      async (item) => {
        started.push(item);
        await undefined;
        if (item === 3) throw new Error('no quorum');
        await undefined;
        ended.push(item);
      },
    ),
    /no quorum/,
  );
  assert.ok(started.length < 500);
  assert.equal(ended.length, started.length - 1);
});

test('a batch has up to 128 keys, of which at most 16 have large values or values of unknown size', () => {
  const count = (sizeOf: (key: number) => number | undefined, start = 0): number =>
    countBatchKeys(
      Array.from({ length: 500 }, (_, index) => index),
      start,
      sizeOf,
    );
  assert.equal(
    count(() => 100),
    128,
  );
  assert.equal(
    count(() => 100, 450),
    50,
  );
  assert.equal(
    count(() => 1 << 20),
    16,
  );
  assert.equal(
    count(() => undefined),
    16,
  );
  assert.equal(
    count((key) => (key < 30 ? 0 : 1 << 20)),
    46,
  );
});

test('an argument that is given twice counts once', () => {
  const args = ['a', 'b', 'a'].map((text) => Buffer.from(text));
  assert.deepEqual(distinct(args).map(String), ['a', 'b']);
});

test('if MSET names a key twice, only the last value is written', async (context) => {
  const harness = await startRedisHarness(context, { transactions: 'batch' });
  const client = await harness.connect();
  client.send(multibulk('MSET', 'a', '1', 'b', '2', 'a', '3', 'b', '4'));
  assert.equal(await client.reply(), '+OK\r\n');
  const written = harness.node.puts.map(({ key, value }) => `${String(key)}=${String(value)}`);
  assert.deepEqual(written, ['a=3', 'b=4']);
});

test('key by key, MSET sets thousands of keys in batches of the pipeline limit, and stops at a failure', async (context) => {
  const { call, node } = await startRedisHarness(context, { transactions: 'batch' });
  const pairs = Array.from({ length: 5_000 }, (_, index) => [`key-${index}`, 'value']).flat();
  assert.equal(await call('MSET', ...pairs), '+OK\r\n');
  assert.equal(node.puts.length, 5_000);
  assert.equal(Math.max(...node.batchSizes), clientLimits.clientPipelineMax);

  node.write = ({ key }) =>
    Promise.resolve(
      Buffer.from(key).toString() === 'key-200'
        ? { kind: 'refused', code: 'OVERLOADED', message: 'try again later' }
        : { kind: 'stored', dot: { wallMs: 1, counter: 0, actor: 'n1.test' }, acknowledged: 2, required: 2 },
    );
  assert.equal(
    await call('MSET', ...pairs),
    '-BUSY try again later (255 of 5000 keys are known to be set)\r\n',
  );
});

test('a DEL that fails in part reports the keys that it deleted, and never hides an unknown outcome', async (context) => {
  const { call, node } = await startRedisHarness(context, { transactions: 'batch' });
  const updateKeys = node.updateKeys.bind(node);
  node.updateKeys = async (request) => {
    const name = Buffer.from(request.key).toString();
    if (name === 'refused') return { kind: 'refused', code: 'QUORUM_NOT_MET', message: 'too few replicas' };
    if (name === 'unknown')
      return { kind: 'unknown', code: 'QUORUM_NOT_MET', message: 'no reply', attempts: [] };
    return await updateKeys(request);
  };
  await call('SET', 'a', '1');
  assert.equal(await call('DEL', 'refused', 'missing'), '-TRYAGAIN too few replicas\r\n');
  assert.equal(await call('DEL', 'refused', 'unknown'), '-UNKNOWN outcome unknown: no reply\r\n');
  assert.equal(
    await call('DEL', 'refused', 'a'),
    '-TRYAGAIN too few replicas (1 of 2 keys are known to be deleted)\r\n',
  );
});
