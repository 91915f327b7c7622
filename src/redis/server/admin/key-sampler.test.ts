import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type RedisHarness, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';

/** An `MSET` would also store a ledger, which would show in the estimates. */
async function putKeys({ node }: RedisHarness, length: number): Promise<void> {
  const value = Buffer.from('x');
  await Promise.all(
    Array.from({ length }, (_, number) => node.put({ key: Buffer.from(`key${number}`), value })),
  );
}

test('a bare INFO lists no keys, and reads a sample of the same size for any number of keys', async (context) => {
  const harness = await startRedisHarness(context, { groups: ['{}'] });
  const { node } = harness;
  let [scans, sampled] = [0, 0];
  const [scan, keys] = [node.scan.bind(node), node.local.keys.bind(node.local)];
  node.scan = (request) => (scans++, scan(request));
  node.local.keys = (options) => ((sampled += options.limit), keys(options));
  await harness.call('MSET', '{a}1', 'x', '{a}2', 'x', '{a}3', 'x');
  await harness.call('SET', 'brief', 'x', 'PX', '5000');
  await harness.call('SET', '@db2/other', 'x');
  await harness.call('DEL', 'gone');
  assert.match(
    await harness.call('INFO'),
    /db0:keys=4,expires=1,avg_ttl=5000\r\ndb2:keys=1,expires=0,avg_ttl=0\r\n/,
  );
  await node.records.reset();
  await putKeys(harness, 2_000);
  sampled = 0;
  for (const sections of [[], ['all'], ['default'], ['everything']])
    assert.match(await harness.call('INFO', ...sections), /db0:keys=2000,expires=0,/);
  assert.deepEqual({ scans, sampled }, { scans: 0, sampled: 64 });
});

test('INFO counts the keys of the whole cluster from the share that one node owns', async (context) => {
  const harness = await startRedisHarness(context);
  const ring = harness.node.ring();
  const [own] = ring.partitionsPerNode;
  assert.ok(own !== undefined);
  const partitionsPerNode = Array.from({ length: 9 }, () => own);
  harness.node.ring = () => ({ ...ring, quorum: { n: 3, r: 2, w: 2 }, partitionsPerNode });
  await putKeys(harness, 100);
  assert.match(await harness.call('INFO'), /db0:keys=300,.*keys_on_this_node:100\r\n/s);
});
