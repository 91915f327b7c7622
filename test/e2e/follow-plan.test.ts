/** `follow --plan` with a real Redis, and the next steps that `follow` names for a source with TLS. */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test, type TestContext } from 'node:test';
import { Queue } from 'bullmq';
import { Redis } from 'ioredis';

import { startRedis } from '../support/servers/redis-process.ts';
import { pinnedRedisFolder } from '../../scripts/test/environment.mjs';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { readSourceSettings } from '../../src/tools/redis-migration/plan/source-settings.ts';
import { RedisClient } from '../../src/tools/redis-migration/redis-client.ts';
import { temporaryFolder } from '../support/frontends/stored-node.ts';
import { withoutReferenceRedis } from '../support/redis/reference-redis.ts';
import { withoutProgram } from '../support/skips.ts';
import { followUntilCaughtUp } from './run-follow.ts';
import { repositoryRoot, runCommand } from './run-command.ts';
import { eventually } from '../support/wait.ts';
import { patientTiming } from './wait-timeout.ts';

const limit = 8 * 1024 * 1024;
const guide = readFileSync(join(repositoryRoot, 'docs/guides/migrating-from-redis.md'), 'utf8');
/** Without a nodes file, the plan looks for no cluster. */
const planAlone = ['--plan', '--config', 'missing.json'];

interface Report {
  readonly refused: readonly { readonly database: number; readonly key: string }[];
  readonly unread: readonly { readonly subject: string }[];
  readonly groups: readonly string[];
  readonly ungrouped: readonly { readonly prefix: string }[];
}

/** Starts Redis with the user that the migration guide describes for a plan. `url` logs in as that user, and `address` as the default one. */
async function startSource(
  context: TestContext,
  ...settings: readonly string[]
): Promise<{ readonly redis: Redis; readonly address: string; readonly url: string }> {
  const server = await startRedis(join(pinnedRedisFolder, 'redis-server'), settings);
  const address = server.urls[0]?.host ?? '';
  const redis = new Redis(`redis://${address}`);
  context.after(() => {
    redis.disconnect();
    return server.stop();
  });
  const [, rules = ''] = /^\| `follow --plan` \| `(.*)`/m.exec(guide) ?? [];
  await redis.call('ACL', 'SETUSER', 'ada', 'on', '>secret', ...rules.split(' '));
  await redis.config('RESETSTAT');
  return { redis, address, url: `redis://ada:secret@${address}` };
}

async function plan(url: string, expectedCode: number): Promise<Report> {
  const { code, stdout, stderr } = await runCommand(['follow', url, ...planAlone, '--json']);
  assert.equal(code, expectedCode, stdout + stderr);
  return JSON.parse(stdout) as Report;
}

/** Starts one node, and returns the path of its nodes file. */
async function startTarget(context: TestContext): Promise<string> {
  const cluster = await TemporaryCluster.create({
    nodes: 1,
    settings: { n: 1, r: 1, w: 1, timing: patientTiming },
  });
  context.after(() => cluster.remove());
  await cluster.start();
  return cluster.local.configPath;
}

function listRefused({ refused }: Report): readonly string[] {
  return refused.map(({ database, key }) => `${database}/${key.slice(0, 8)}`).toSorted();
}

describe('follow --plan', { skip: withoutReferenceRedis() }, () => {
  test('lists exactly the keys that follow then refuses', async (context) => {
    const { redis, url, address } = await startSource(
      context,
      '--databases',
      '17',
      '--repl-diskless-sync-delay',
      '0',
    );
    const large = 'x'.repeat(limit + 1);
    const small = Array.from({ length: 250 }, (_, index) => `e${index}`);
    const writes = redis.pipeline();
    for (const element of [...small, large])
      writes
        .rpush('list', element)
        .sadd('set', element)
        .zadd('zset', 1, element)
        .hset('hash', element.slice(0, 9), element)
        .xadd('stream', '*', 'f', element);
    writes.mset('string', large, '', 1, 'k'.repeat(4_097), 1, '@db1/a', 1);
    writes
      .mset('fits', large.slice(1), 'f'.repeat(4_096), 1)
      .rpush('halves', large.slice(limit / 2), large.slice(limit / 2));
    await writes
      .sadd('member', ...small, large.slice(0, 100_000))
      .select(16)
      .set('far', 1)
      .exec();
    const planned = listRefused(await plan(url, 1));
    assert.deepEqual(
      planned,
      '0/ 0/@db1/a 0/hash 0/kkkkkkkk 0/list 0/set 0/stream 0/string 0/zset 16/far'.split(' '),
    );

    const { stdout } = await followUntilCaughtUp([address, '--json', '--config', await startTarget(context)]);
    assert.deepEqual(listRefused(JSON.parse(stdout) as Report), planned);
  });

  test('writes nothing and changes no idle time, with and without NO-TOUCH', async (context) => {
    const { redis, url } = await startSource(context);
    await redis
      .pipeline()
      .setrange('large', limit, 'x')
      .rpush('list', 'a')
      .hset('a:b:meta', 'f', 1)
      .set('a:b:stalled-check', 1)
      .hset('a:b:1', 'opts', '{}')
      .exec();
    const keys = await redis.keys('*');
    for (const key of keys)
      await redis.call('RESTORE', key, 0, await redis.dumpBuffer(key), 'REPLACE', 'IDLETIME', 86_400);
    const countWrites = async (): Promise<unknown> =>
      /rdb_changes_since_last_save:\d+/.exec(await redis.info())?.[0] ?? assert.fail();
    const writeCount = await countWrites();
    assert.deepEqual(listRefused(await plan(url, 1)), ['0/large']);
    await redis.call('ACL', 'SETUSER', 'ada', '-client', '-info');
    const { unread, groups } = await plan(url, 1);
    assert.deepEqual(
      unread.map(({ subject }) => subject),
      [
        'INFO commandstats',
        'INFO modules',
        'INFO keyspace',
        `whether the value of "large" exceeds ${limit} bytes`,
      ],
    );
    assert.deepEqual(groups, ['a:']);
    for (const key of keys) assert.ok(Number(await redis.object('IDLETIME', key)) > 86_000, key);
    assert.equal(await countWrites(), writeCount);
  });

  test('reports unsupported commands and flushes, and asks for a missing password', async (context) => {
    const { redis, url, address } = await startSource(context);
    await redis.pipeline().swapdb(1, 2).swapdb(1, 2).memory('DOCTOR').flushdb().get('a').exec();
    await plan(url, 1);
    const { code, stdout } = await runCommand(['follow', url, ...planAlone, '--skip']);
    assert.equal(code, 0);
    assert.deepEqual(stdout.match(/(?<=^ {2}).* calls?$/gm), [
      'SWAPDB: 2 calls',
      'MEMORY DOCTOR: 1 call',
      'FLUSHDB: 1 call',
    ]);
    assert.match(stdout, /"redisFlush": true/);
    await redis.config('SET', 'requirepass', 'secret');
    assert.match((await runCommand(['follow', address, ...planAlone])).stderr, /Set REDISCLI_AUTH/);
  });

  test('does not report its own commands, never starts a sync, and says what it may not check', async (context) => {
    const { redis, url } = await startSource(context);
    const report = async (): Promise<string> => {
      const { code, stdout } = await runCommand(['follow', url, ...planAlone]);
      assert.equal(code, 0);
      return stdout;
    };
    assert.match(await report(), /forbids replication[^]*Not checked:\n {2}keyspace events: NOPERM/);
    await redis.call('ACL', 'SETUSER', 'ada', '+config|get', '+acl|dryrun', '+replconf');
    await redis.config('RESETSTAT');
    const first = await report();
    assert.match(first, /forbids replication.*\n.*psync/);
    assert.doesNotMatch(first, /Not checked/);
    assert.equal(await report(), first);
    await redis.config('GET', 'save');
    assert.match(await report(), /CONFIG GET: 1 call/);
    assert.doesNotMatch(await redis.info('commandstats'), /sync/);
  });

  test("advises the guide's ACL rules for follow, and notices each one that is missing", async (context) => {
    const { redis, url } = await startSource(context);
    const [, rules = ''] = /^\| `follow` \| `(.*)`/m.exec(guide) ?? [];
    assert.ok((await runCommand(['follow', url, ...planAlone])).stdout.includes(`ACL rules ${rules}\n`));
    const { hostname: host, port } = new URL(url);
    using client = await RedisClient.connect({ address: { host, port: Number(port) } });
    for (const missing of [...rules.split(' '), undefined]) {
      await redis.call(
        'ACL',
        'SETUSER',
        'ada',
        'reset',
        ...rules.split(' ').filter((rule) => rule !== missing),
      );
      const { replicationRefusal, unchecked } = await readSourceSettings(client, 'ada');
      assert.deepEqual(
        [replicationRefusal === undefined, unchecked.size],
        [missing === undefined, 0],
        `without ${missing}`,
      );
    }
  });

  test('names the master of a replica, and a missing PSYNC', async (context) => {
    const master = await startSource(context);
    const { address } = await startSource(
      context,
      '--replicaof',
      master.address.replace(':', ' '),
      '--rename-command',
      'PSYNC',
      '',
    );
    const { stdout } = await runCommand(['follow', address, ...planAlone]);
    assert.ok(stdout.includes(`replica of:\n  ${master.address}\n`), stdout);
    assert.match(stdout, /no command PSYNC\n.*\n.*\n.* import dump.rdb/);
  });

  test('names the other shards of a Redis Cluster, as follow and --check do', async (context) => {
    const startShard = async (firstSlot: number): ReturnType<typeof startSource> => {
      const [busPort] = await findFreePorts(1);
      const source = await startSource(
        context,
        ...`--cluster-enabled yes --cluster-port ${busPort} --repl-diskless-sync-delay 0`.split(' '),
      );
      await source.redis.call('CLUSTER', 'ADDSLOTSRANGE', firstSlot, firstSlot + 8_191);
      return source;
    };
    const [{ redis, address }, other] = [await startShard(0), await startShard(8_192)];
    const [, busPort = ''] = /@(\d+)/.exec(String(await other.redis.cluster('NODES'))) ?? [];
    await redis.call('CLUSTER', 'MEET', ...other.address.split(':'), busPort);
    const args = [address, '--config', await startTarget(context)];
    await eventually(() => redis.set('b', 1));
    await redis.config('RESETSTAT');
    for (const { code, stdout } of [
      await runCommand(['follow', ...args, ...planAlone]),
      await followUntilCaughtUp(args),
      await runCommand(['follow', ...args, '--check']),
    ])
      assert.deepEqual(
        [code, /one shard of a Redis Cluster.*\n.*\n {2}(.*)/.exec(stdout)?.[1]],
        [0, other.address],
      );
    await redis.call('ACL', 'SETUSER', 'default', '-readonly');
    assert.match(
      (await runCommand(['follow', ...args, ...planAlone])).stdout,
      /'readonly' command[^]*\+readonly/,
    );
  });

  test(
    'takes the name that the certificate has, and still verifies it',
    { skip: withoutProgram('openssl') },
    async (context) => {
      const folder = await temporaryFolder(context);
      const [cert, key] = [join(folder, 'old.crt'), join(folder, 'old.key')];
      const request = 'req -x509 -newkey rsa:2048 -nodes -subj'.split(' ');
      execFileSync('openssl', [...request, '/CN=Old Redis', '-out', cert, '-keyout', key], {
        stdio: 'ignore',
      });
      const { redis } = await startSource(
        context,
        '--tls-cert-file',
        cert,
        '--tls-key-file',
        key,
        '--tls-auth-clients',
        'no',
      );
      const [port = 0] = await findFreePorts(1);
      await redis.config('SET', 'tls-port', port);
      const args = ['follow', `rediss://127.0.0.1:${port}`, ...planAlone];
      for (const name of [[], ['--tls-name', 'other']])
        assert.match(
          (await runCommand([...args, '--cacert', cert, ...name])).stderr,
          /pass --tls-name 'Old Redis'/,
        );
      args.push('--tls-name', 'Old Redis');
      assert.match((await runCommand(args)).stderr, /self.signed/);
      assert.equal((await runCommand([...args, '--cacert', cert])).code, 0);
    },
  );

  test('proposes a key group only for a prefix that holds nothing but queues, and warns', async (context) => {
    const { redis, url } = await startSource(context);
    for (const prefix of ['bull', '{tagged}', 'clean', 'shared', 'mixed', 'far']) {
      for (const name of ['mails', 'orders']) {
        const queue = new Queue(name, { connection: redis, prefix });
        await (await queue.add('a', {}, { jobId: 'own-id', priority: 1 })).log('a line');
        await queue.add('b', {}, { delay: 60_000, deduplication: { id: 'once' } });
        await queue.upsertJobScheduler('tick', { every: 60_000 });
        await queue.close();
      }
    }
    await redis
      .pipeline()
      .set('shared:sess:1', 1)
      .hset('mixed:orders:77', 'total', 5)
      .hset('user:1:meta', 'f', 1)
      .select(3)
      .set('far:mails:sent', 1)
      .exec();
    const { groups, ungrouped } = await plan(url, 0);
    assert.deepEqual(groups, ['clean:', 'far:orders:', 'mixed:mails:', 'shared:mails:', 'shared:orders:']);
    assert.deepEqual(
      ungrouped.map(({ prefix }) => prefix),
      ['far:mails:', 'mixed:orders:'],
    );
    assert.match(
      (await runCommand(['follow', url, ...planAlone])).stdout,
      /lives on N nodes.*cannot be a cache.*\n"restore --merge" into a new cluster/,
    );
  });

  test('each error about the TLS of the source names a step that leads on', async (context) => {
    const fixture = (file: string): string => join(repositoryRoot, 'test/fixtures/client-tls', file);
    const { redis, address: plain } = await startSource(
      context,
      ...['--tls-ca-cert-file', fixture('ca.crt')],
      ...['--tls-cert-file', fixture('node.crt'), '--tls-key-file', fixture('node.key')],
    );
    const [port = 0] = await findFreePorts(1);
    await redis.config('SET', 'tls-port', port);
    const attempt = async (...args: readonly string[]): Promise<string> => {
      const { stdout, stderr } = await runCommand(['follow', ...planAlone, ...args]);
      return stdout + stderr;
    };
    const withoutTls = attempt(`rediss://${plain}`);
    const [, url = ''] = /use (rediss:\S+)\.$/m.exec(await attempt(`redis://127.0.0.1:${port}`)) ?? [];
    assert.match(await attempt(url), /Set NODE_EXTRA_CA_CERTS/);
    assert.match(
      await attempt(url, '--cacert', fixture('../peer-tls/ca.crt')),
      /Add the certificate of the server's CA to .*peer-tls/,
    );
    const trust = ['--cacert', fixture('ca.crt')];
    assert.match(await attempt(url, ...trust), /pass --cert and --key/);
    assert.match(
      await attempt(url, ...trust, '--cert', fixture('client.crt'), '--key', fixture('client.key')),
      /^0 keys checked/m,
    );
    assert.match(await attempt(plain, ...trust), /For the cluster's TLS, leave out these options and --addr/);
    assert.match(await withoutTls, /leave out https:\/\/ or rediss:\/\//);
  });
});
