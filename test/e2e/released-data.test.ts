/** Data stored by released versions (test/fixtures) opens completely, also after the compatibility level has risen. */

import assert from 'node:assert/strict';
import { cp, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';

import { Redis } from 'ioredis';

import { FileDisk } from '../../src/platform/disk/file-disk.ts';
import { callRouteOrUndefined } from '../../src/program/api-client/typed-request.ts';
import { ClusterFile } from '../../src/storage/node-files/cluster-file.ts';
import { waitUntilSettled } from '../../src/testing/cluster-readiness.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { latestLevel } from '../../src/core/cluster/cluster-level.ts';
import { until } from '../support/wait.ts';
import { patientTiming } from './wait-timeout.ts';

const script = "return redis.call('GET',KEYS[1])";

/** Opens the data of a fixture, and lets `look` at it once the cluster has the current compatibility level and an id. */
async function withFormerData(
  fixture: string,
  others: Readonly<Record<string, unknown>>,
  look: (redis: Redis, cluster: TemporaryCluster) => Promise<void>,
  beforeStart?: (cluster: TemporaryCluster) => Promise<void>,
): Promise<void> {
  const settings = {
    clusterName: 'fixture',
    partitions: 4,
    n: 1,
    r: 1,
    w: 1,
    groups: ['{}', 'bull:'],
    timing: patientTiming,
    ...others,
  };
  const root = join(import.meta.dirname, '../fixtures', fixture);
  const ids = (await readdir(root)).filter((name) => /^n\d$/.test(name));
  const cluster = await TemporaryCluster.create({ nodes: ids.length, settings });
  try {
    for (const id of ids) {
      const [from, folder] = [join(root, id), cluster.dataDirectory(id)];
      await mkdir(folder, { recursive: true });
      await cp(from, folder, { recursive: true });
      for (const name of await readdir(join(folder, 'log'))) {
        const packed = join(folder, 'log', name);
        await writeFile(packed.replace(/\.gz$/, ''), gunzipSync(await readFile(packed)));
        await rm(packed);
      }
    }
    await beforeStart?.(cluster);
    // The key groups of some fixtures migrate, which lasts for two request timeouts. They are read meanwhile.
    await cluster.launch();
    await waitUntilSettled({
      settings: cluster.local.settings,
      running: cluster.nodes,
      skipsMigration: true,
    });
    const { host, port } = cluster.node('n1').address;
    const redis = new Redis({ host, port });
    const hasRisen = async (): Promise<boolean> => {
      const pages = await Promise.all(
        cluster.nodes.map(({ address }) => callRouteOrUndefined(address, 'GET /cluster')),
      );
      return pages.every((page) => page?.level === latestLevel);
    };
    await until(hasRisen);
    try {
      await look(redis, cluster);
    } finally {
      redis.disconnect();
    }
  } finally {
    await cluster.remove();
  }
}

test('a node opens the data of commit 8048b195, and continues with it', () =>
  withFormerData('level-2', {}, async (redis) => {
    assert.deepEqual(await redis.mget('plain', 'counter', '{shop}stock', '{shop}sold', 'gone'), [
      'hello',
      '2',
      '12',
      '3',
      null,
    ]);
    assert.deepEqual([await redis.hlen('long'), await redis.hget('long', 'f1499')], [1_500, 'v1499']);
    assert.deepEqual(await redis.zrevrange('{shop}scores', 0, 0, 'WITHSCORES'), ['m1199', '1199']);
    assert.deepEqual(await redis.xpending('jobs', 'workers'), [1, '1-1', '1-1', [['w1', '1']]]);
    assert.equal(await redis.evalsha('620cd258c2c9c88c9d10db67812ccf663d96bdc6', 1, 'plain'), 'hello');
    assert.equal(await redis.eval(script, 1, '{shop}stock'), '12');
    assert.equal(await redis.pexpiretime('later'), 4_102_444_800_000);
    const moved = await redis
      .multi()
      .incr('counter')
      .hset('long', 'f0', 'new')
      .zadd('{shop}scores', 9_999, 'last')
      .exec();
    assert.deepEqual(
      moved?.map(([, answer]) => answer),
      [3, 0, 1],
    );
    assert.deepEqual([await redis.hlen('long'), await redis.zcard('{shop}scores')], [1_500, 1_201]);
    await redis.select(3);
    assert.equal(await redis.get('elsewhere'), '3');
  }));

test('a node opens the data of commit db3acec4, with an unresolved transaction', () =>
  withFormerData('level-3', { caches: { 'cache:': '10 MB' } }, async (redis) => {
    const keys = ['plain', 'counter', '{shop}stock', 'from', 'to', 'cache:a', 'gone'];
    assert.deepEqual(await redis.mget(keys), ['hello', '2', '12', '0', '2', '1', null]);
    assert.equal(await redis.call('FCALL', 'stock', 1, '{shop}stock'), '12');
    const moved = await redis.multi().incr('from').decr('to').hset('hash', 'f', 'w').incr('counter').exec();
    assert.deepEqual(
      moved?.map(([, answer]) => answer),
      [1, 1, 0, 3],
    );
    assert.deepEqual(await redis.mget(keys.slice(3, 5)), ['1', '1']);
    assert.equal(await redis.pexpiretime('later'), 4_102_444_800_000);
  }));

test('three nodes open the data of commit 4a021705, deliver its hints, and get a cluster id [slow]', () =>
  withFormerData(
    'level-4',
    { n: 3, r: 2, w: 2, caches: { 'cache:': '10 MB' } },
    async (redis, cluster) => {
      const values = {
        plain: 'hello',
        counter: '2',
        overwritten: 'plain',
        '{shop}stock': '12',
        later: '1',
        session: 's',
        expired: null,
        gone: null,
        dropped: null,
        'cache:a': '1',
        imported: 'old',
        hinted: '1',
        plain2: 'x',
        from: '0',
        to: '2',
      };
      assert.deepEqual(await redis.mget(Object.keys(values)), Object.values(values));
      for (const key of ['later', 'session']) assert.equal(await redis.pexpiretime(key), 4_102_444_800_000);
      await until(async () => (await cluster.client('n1').fetchHintCount()) === 0);
      const held = await cluster
        .client('n3')
        .request('POST', '/internal/get', Buffer.from('{"key":"hinted"}'));
      assert.ok(held.kind === 'answered' && JSON.parse(held.body.toString()).found);
      const changes = redis.multi().incr('from').decr('to').hset('hash', 'f', 'w').incr('counter');
      const changed = await changes.incr('hinted').append('imported', '!').incr('gone').exec();
      assert.deepEqual(
        changed?.map(([, answer]) => answer),
        [1, 1, 0, 3, 2, 4, 1],
      );
      await redis.set('counter', '7');
      assert.deepEqual(await redis.mget('counter', 'from', 'to'), ['7', '1', '1']);
    },
    async (cluster) => {
      await cluster.launch('n1');
      assert.ok((await cluster.client('n1').fetchHintCount()) > 0);
    },
  ));

test('three nodes open the data of commit c19ced35, with its field expiries, hints and cluster id [slow]', () =>
  withFormerData('level-5', { n: 3, r: 2, w: 2, caches: { 'cache:': '10 MB' } }, async (redis, cluster) => {
    const laterMs = 4_102_444_800_000;
    const values = {
      plain: 'hello',
      counter: '2',
      '{shop}stock': '12',
      'cache:a': '1',
      session: 's',
      hinted: '1',
      from: '0',
      to: '2',
      expired: null,
      gone: null,
    };
    assert.deepEqual(await redis.mget(Object.keys(values)), Object.values(values));
    assert.equal(await redis.pexpiretime('session'), laterMs);
    assert.deepEqual([await redis.hlen('short'), await redis.hlen('long')], [2, 1_499]);
    for (const key of ['short', 'long']) {
      assert.deepEqual(await redis.hmget(key, 'f0', 'f1', 'f2'), ['v0', 'v1', null]);
      assert.deepEqual(await redis.call('HPEXPIRETIME', key, 'FIELDS', 3, 'f0', 'f1', 'f2'), [
        -1,
        laterMs,
        -2,
      ]);
    }
    const stored = await readFile(join(import.meta.dirname, '../fixtures/level-5/n1/cluster.json'), 'utf8');
    const page = await callRouteOrUndefined(cluster.node('n3').address, 'GET /cluster');
    assert.ok(stored.includes(`"id":"${page?.cluster_id}"`));
    await until(async () => (await cluster.client('n1').fetchHintCount()) === 0);
    const changed = await redis
      .multi()
      .incr('from')
      .hset('long', 'f2', 'w')
      .incr('counter')
      .incr('gone')
      .exec();
    assert.deepEqual(
      changed?.map(([, answer]) => answer),
      [1, 1, 3, 1],
    );
  }));

test('three nodes open the data of commit 1eae66eb, with its stubs, long histories, expiry updates and hash slots', () =>
  withFormerData(
    'level-6',
    { n: 3, r: 2, w: 2, partitioner: 'redis-slots', siblings: [{ prefix: 'cart:', redis: 'newest' }] },
    async (redis, cluster) => {
      const values = {
        plain: 'hello',
        contended: '300',
        '{shop}stock': '12',
        hinted: '1',
        from: '0',
        to: '2',
        gone: null,
      };
      assert.deepEqual(await redis.mget(Object.keys(values)), Object.values(values));
      assert.deepEqual(
        [await redis.get('cart:1'), await redis.pexpiretime('cart:1')],
        ['apples', 4_102_444_800_000],
      );
      assert.deepEqual([await redis.hlen('long'), await redis.hget('long', 'f1499')], [1_500, 'v1499']);
      await until(async () => (await cluster.client('n1').fetchHintCount()) === 0);
      // n3 has an older value of this key, which the stub must supersede.
      await cluster.kill('n2');
      assert.equal(await redis.get('stub'), null);
      const changed = await redis
        .multi()
        .incr('from')
        .incr('contended')
        .incr('stub')
        .incr('{shop}stock')
        .exec();
      assert.deepEqual(
        changed?.map(([, answer]) => answer),
        [1, 301, 1, 13],
      );
    },
  ));

test('three nodes open the data of commit 21cc6ea4c, and store their members and n', () =>
  withFormerData('listed-members', { n: 3, r: 2, w: 2 }, async (redis, cluster) => {
    assert.deepEqual(await redis.mget('plain', '{shop}stock', 'counter'), ['hello', '12', '7']);
    assert.equal(await redis.incr('counter'), 8);
    const { state } = await ClusterFile.open(new FileDisk({ root: cluster.dataDirectory('n1') }));
    assert.deepEqual([state?.record?.members.map(({ id }) => id), state?.record?.n], [['n1', 'n2', 'n3'], 3]);
  }));

test('three nodes open the data of commit 18a5d8f68, with its deletes of missing keys [slow]', () =>
  withFormerData('level-7', { n: 3, r: 2, w: 2 }, async (redis) => {
    const missing = ['gone', 'never', '{shop}never'];
    assert.deepEqual(await redis.mget('plain', '{shop}stock', 'counter'), ['hello', '12', '7']);
    assert.deepEqual(await redis.mget(missing), [null, null, null]);
    await redis.watch(missing);
    assert.equal(await redis.del(missing), 0);
    assert.deepEqual(await redis.multi().incr('gone').exec(), [[null, 1]]);
  }));
