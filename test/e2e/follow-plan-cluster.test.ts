/** `follow --plan` for a second server, whose application will share the cluster with a first one. */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { Redis } from 'ioredis';

import { pinnedRedisFolder } from '../../scripts/test/environment.mjs';
import { formatAddress } from '../../src/program/address.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { withoutReferenceRedis } from '../support/redis/reference-redis.ts';
import { startRedis } from '../support/servers/redis-process.ts';
import { runCommand } from './run-command.ts';
import { patientTiming } from './wait-timeout.ts';

test(
  'a plan compares what the databases of a cluster share',
  { skip: withoutReferenceRedis() },
  async (t) => {
    const settings = { n: 1, r: 1, w: 1, timing: patientTiming, caches: { 'page:': '64MB' } };
    const nodes = await TemporaryCluster.create({ nodes: 1, settings });
    t.after(() => nodes.remove());
    await nodes.start();
    const options = '--notify-keyspace-events Ex --maxmemory 4mb --maxmemory-policy allkeys-lru'.split(' ');
    const server = await startRedis(join(pinnedRedisFolder, 'redis-server'), [
      ...options,
      '--rename-command',
      'FLUSHALL',
      '',
    ]);
    t.after(() => server.stop());
    const [source, cluster] = [server.urls[0]?.host ?? '', formatAddress(nodes.node('n1').address)];
    const connectTo = (address: string): Redis => {
      const redis = new Redis(`redis://${address}`).on('error', () => undefined);
      t.after(() => redis.disconnect());
      return redis;
    };
    const plan = async (words: string): Promise<string> => {
      const { code, stdout, stderr } = await runCommand([
        'follow',
        source,
        '--plan',
        '--addr',
        cluster,
        ...words.split(' '),
      ]);
      assert.equal(code, 0, stdout + stderr);
      return stdout;
    };
    const admin = connectTo(source);
    await admin.pipeline().mset('jobs:1', 1, 'sio:1', 1, 'sio:2', 1).select(1).set('a', 1).exec();
    await connectTo(cluster).config('SET', 'notify-keyspace-events', 'KA');
    const events = ['__keyevent@0__:expired', '__keyevent@1__:expired', '__sentinel__:hello'];
    await connectTo(cluster).subscribe('news', 'first', ...events.slice(0, 2));
    await connectTo(source).subscribe('news', 'second', ...events);
    for (const address of [source, cluster]) await connectTo(address).ssubscribe('shard');

    assert.partialDeepStrictEqual(JSON.parse(await plan('--db 0:3 --prefix jobs: --json')), {
      renamed_channels: [{ channel: events[0], new_name: '__keyevent@3__:expired' }],
      left_behind: [
        { database: 0, prefix: 'sio:', count: 2 },
        { database: 1, prefix: '', count: 1 },
      ],
    });
    const text = await plan('--db 0:3');
    assert.match(text, /subscribers in the cluster too:\n {2}"news"\n {2}"shard"\nAll databases/);
    assert.match(text, /CONFIG SET notify-keyspace-events AKE\n[^]*'page:=64000000,@db3\/<prefix>=4MiB'/);
    assert.doesNotMatch(text, /--app-flush|Not checked|has disabled/);
    assert.match(
      await plan('--prefix @db1/a'),
      /cluster too:\n {2}"__keyevent@1__:expired"\n[^]*behind:\n {2}database 0: 3 keys\n/,
    );

    await connectTo(source).psubscribe('socket.io#*');
    assert.match(
      await plan('--skip'),
      /disabled:\n {2}FLUSHALL\n.*--db 0 --db 1\.[^]*Not checked:\n {2}pattern subscriptions/,
    );
    await admin.call('ACL', 'SETUSER', 'default', '-pubsub');
    assert.match(await plan('--db 0:3 --skip'), /Not checked:\n {2}the server's channels: NOPERM/);
  },
);
