/** Real nodes with the partitioner `redis-slots`: a cluster-mode client, a changed nodes file, and backups across partitioners. */

import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';

import { Cluster, Redis } from 'ioredis';

import { slotOf } from '../../src/core/ring/partitioner.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { numberedKeys } from './load.ts';
import { fetchOwners } from './placement-check.ts';
import { runCommand, type CommandResult } from './run-command.ts';

const keys = [...numberedKeys('counter', 40), ...numberedKeys('{shop}:item', 5)];
const largeHash = Object.fromEntries(numberedKeys('field', 2_000).map((field) => [field, field]));

let slots: TemporaryCluster;
let plain: TemporaryCluster;

before(async () => {
  slots = await TemporaryCluster.create({
    nodes: 5,
    settings: { partitioner: 'redis-slots', groups: ['{}'] },
  });
  plain = await TemporaryCluster.create({ nodes: 1, settings: { n: 1, r: 1, w: 1, groups: ['{}'] } });
  await Promise.all([slots.start(), plain.start()]);
});
after(() => Promise.all([slots.remove(), plain.remove()]));

function run({ local }: TemporaryCluster, ...args: readonly string[]): Promise<CommandResult> {
  return runCommand([...args, '--config', local.configPath]);
}

async function succeed(...call: Parameters<typeof run>): Promise<void> {
  const { code, stderr } = await run(...call);
  assert.equal(code, 0, stderr);
}

async function withRedis(cluster: TemporaryCluster, use: (redis: Redis) => Promise<unknown>): Promise<void> {
  const redis = new Redis(cluster.node('n1').address);
  await use(redis).finally(() => redis.disconnect());
}

function assertData(cluster: TemporaryCluster): Promise<void> {
  return withRedis(cluster, async (redis) => {
    // Restored nodes answer once they have compared their data.
    const readAll = (): Promise<unknown> => Promise.all([redis.mget(keys), redis.hgetall('large')]);
    await until(() => readAll().then(Boolean, () => false));
    assert.deepEqual(await readAll(), [keys.map(() => '1'), largeHash]);
  });
}

test('a cluster-mode client sends each key to its first replica, and lists each key once', async (t) => {
  const client = new Cluster([slots.node('n1').address], {
    redisOptions: { connectionName: 'cluster-mode' },
  });
  t.after(() => client.disconnect());
  for (const key of keys) assert.equal(await client.incr(key), 1);
  await client.hset('large', largeHash);
  for (const key of keys) {
    const [first = ''] = await fetchOwners(slots.node('n2').address, key);
    assert.deepEqual(
      client.slots[slotOf(Buffer.from(key))],
      [`127.0.0.1:${slots.node(first).address.port}`],
      key,
    );
  }
  const listed = await Promise.all(client.nodes('master').map((node) => node.keys('*')));
  assert.deepEqual(listed.flat().toSorted(), [...keys, 'large'].toSorted());
});

test('a backup merges into a cluster with the other partitioner, in both directions', async () => {
  await succeed(slots, 'backup', join(slots.folder, 'backup'));
  await succeed(plain, 'restore', join(slots.folder, 'backup'), '--merge');
  await assertData(plain);
  await withRedis(plain, (redis) => redis.set('from the other', 'value'));
  await succeed(plain, 'backup', join(plain.folder, 'backup'));
  await succeed(slots, 'restore', join(plain.folder, 'backup'), '--merge');
  await withRedis(slots, async (redis) => assert.equal(await redis.get('from the other'), 'value'));
});

test('without the partitioner in the nodes file, neither the data nor its backup is opened', async () => {
  const { configPath, dataRoot } = slots.local;
  const restore = ['restore', join(slots.folder, 'backup'), '--replace', '--data-dir', dataRoot];
  await Promise.all(slots.ids.map((id) => slots.stop(id)));
  const text = await readFile(configPath, 'utf8');
  await writeFile(configPath, text.replace('redis-slots', 'murmur3'));
  const refusals = [await run(slots, 'up', '--data-dir', dataRoot), await run(slots, ...restore)];
  for (const { code, stderr } of refusals) {
    assert.notEqual(code, 0);
    assert.match(stderr, /the partitioner redis-slots, .*murmur3/);
  }

  await writeFile(configPath, text);
  await succeed(slots, ...restore);
  await slots.start();
  await assertData(slots);
});
