/** The files that pass between a real Redis and a cluster: a snapshot on the way in, and the commands of a rollback on the way out. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Redis } from 'ioredis';

import { pinnedRedisFolder } from '../../scripts/test/environment.mjs';
import { formatAddress } from '../../src/program/address.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { withoutReferenceRedis } from '../support/redis/reference-redis.ts';
import { startRedis } from '../support/servers/redis-process.ts';
import { eventually } from '../support/wait.ts';
import { runCommand, type CommandResult } from './run-command.ts';
import { patientTiming } from './wait-timeout.ts';

function connectTo(t: TestContext, address: string): Redis {
  const redis = new Redis(`redis://${address}`).on('error', () => undefined);
  t.after(() => redis.disconnect());
  return redis;
}

async function startServer(t: TestContext, ...settings: readonly string[]): Promise<Redis> {
  const server = await startRedis(join(pinnedRedisFolder, 'redis-server'), settings);
  t.after(() => server.stop());
  return connectTo(t, server.urls[0]?.host ?? '');
}

/** Returns the summary of `redis-cli --pipe`. */
function pipeInto({ options }: Redis, file: string): string {
  const args = ['-p', String(options.port), '--pipe'];
  return String(spawnSync(join(pinnedRedisFolder, 'redis-cli'), args, { input: readFileSync(file) }).stdout);
}

/** Writes a key of each type. The collections are large enough to be read and written in parts. */
async function writeAllTypes(redis: Redis): Promise<void> {
  const names = Array.from({ length: 9_000 }, (_, index) => `e${index}`);
  const pairs = names.flatMap((name, index) => [String(index), name]);
  const writes = redis
    .pipeline()
    .set('string', 'x')
    .rpush('list', ...names)
    .sadd('set', names);
  writes.zadd('zset', ...pairs).hset('hash', pairs);
  writes.call(
    'HPEXPIREAT',
    'hash',
    Date.UTC(2200),
    'FIELDS',
    8_500,
    ...names.slice(0, 8_500).map((name) => name.slice(1)),
  );
  for (const name of names.slice(0, 6_000)) writes.xadd('stream', '*', 'f', name);
  writes.xadd('stream', '*', ...pairs.slice(0, 7_800)).xgroup('CREATE', 'stream', 'g', 0);
  await writes.xreadgroup('GROUP', 'g', 'ada', 'COUNT', 2, 'STREAMS', 'stream', '>').exec();
}

test('files between Redis and a cluster', { skip: withoutReferenceRedis() }, async (t) => {
  const nodes = await TemporaryCluster.create({
    nodes: 1,
    settings: { n: 1, r: 1, w: 1, timing: patientTiming },
  });
  t.after(() => nodes.remove());
  await nodes.start();
  const address = formatAddress(nodes.node('n1').address);
  const cluster = connectTo(t, address);
  const run = (...words: readonly string[]): Promise<CommandResult> =>
    runCommand([...words, '--addr', address]);
  let fileCount = 0;
  const exportFile = async (...options: readonly string[]): Promise<string> => {
    const file = join(nodes.folder, `${fileCount++}.resp`);
    const { code, stderr } = await run('export', file, '--format=resp', ...options);
    assert.equal(code, 0, stderr);
    return file;
  };
  const assertEqualTo = async ({ options }: Redis, scope: string): Promise<void> =>
    assert.match(
      (await run('follow', `127.0.0.1:${options.port}`, '--check', scope)).stdout,
      /^6 keys are equal, 0 differ/,
    );

  await t.test(
    'a snapshot collides with exactly the keys that have changed since its import',
    async (context) => {
      const source = await startServer(context, '--dir', nodes.folder);
      await writeAllTypes(source);
      await source.save();
      const importSnapshot = (): Promise<CommandResult> =>
        run('import', join(nodes.folder, 'dump.rdb'), '--db=0:3');
      for (const { code, stderr } of [await importSnapshot(), await importSnapshot()])
        assert.equal(code, 0, stderr);
      await assertEqualTo(source, '--db=0:3');
      const pendingId = (await source.xrange('stream', '-', '+', 'COUNT', 1))[0]?.[0] ?? '';
      await cluster
        .pipeline()
        .select(3)
        .lset('list', -1, 'x')
        .srem('set', 'e1')
        .xack('stream', 'g', pendingId)
        .exec();
      const { stderr } = await importSnapshot();
      assert.deepEqual(stderr.match(/(?<=^ {2}")\w+(?=" in database 3$)/gm)?.toSorted(), [
        'list',
        'set',
        'stream',
      ]);
    },
  );

  await t.test('a hash field that has expired since the snapshot is no collision', async (context) => {
    const source = await startServer(
      context,
      '--dir',
      nodes.folder,
      '--dbfilename',
      'fields.rdb',
      '--enable-debug-command',
      'yes',
    );
    await source
      .pipeline()
      .call('DEBUG', 'SET-ACTIVE-EXPIRE', 0)
      .hset('hash', { stays: 1, expires: 1 })
      .call('HPEXPIRE', 'hash', 20, 'FIELDS', 1, 'expires')
      .save()
      .exec();
    await eventually(async () => assert.equal(await source.hexists('hash', 'expires'), 0));
    await cluster.pipeline().select(5).hset('hash', { stays: 1 }).exec();
    const { code, stderr } = await run('import', join(nodes.folder, 'fields.rdb'), '--db=0:5');
    assert.equal(code, 0, stderr);
  });

  await t.test(
    'a rollback into another database than 0 restores all types, also where FLUSHDB is refused',
    async (context) => {
      const file = await exportFile('--replace', '--db=2:3');
      for (const settings of [
        ['--rename-command', 'FLUSHDB', ''],
        ['--user', 'default', 'on', 'nopass', '~*', '+@all', '-flushdb'],
      ]) {
        const server = await startServer(context, ...settings);
        await server.pipeline().set('other', 1).select(2).set('deleted', 1).select(0).exec();
        assert.match(pipeInto(server, file), /errors: 0/);
        await assertEqualTo(server, '--db=2:3');
        assert.deepEqual(await server.keys('*'), ['other']);
      }
    },
  );

  await t.test(
    'a server that is too old for a key reports an error, and gets no part of it',
    async (context) => {
      const file = await exportFile('--db=2:3');
      for (const [key, newCommands] of [
        ['hash', ['HPEXPIREAT', 'HPEXPIRETIME']],
        ['stream', ['XSETID', 'PEXPIRETIME']],
      ] as const) {
        const server = await startServer(
          context,
          ...newCommands.flatMap((name) => ['--rename-command', name, '']),
        );
        assert.match(pipeInto(server, file), /errors: [1-9]/);
        await server.select(2);
        assert.deepEqual([await server.exists(key), await server.dbsize()], [0, 5]);
      }
    },
  );

  await t.test('a rollback reports each kind of write that its user may not run', async (context) => {
    const file = await exportFile('--db=2:3');
    const server = await startServer(context);
    for (const command of 'del rpush sadd zadd hset hpexpireat xadd xsetid xgroup|createconsumer xclaim xtrim'.split(
      ' ',
    )) {
      await server.call('ACL', 'SETUSER', 'default', '+@all', `-${command}`);
      assert.match(pipeInto(server, file), /errors: [1-9]/, command);
    }
  });

  await t.test('a server that cannot be asked for permissions reports them too', async (context) => {
    const file = await exportFile('--db=2:3', '--prefix=list', '--prefix=set', '--prefix=zset');
    // Redis 6 lacks this function.
    writeFileSync(file, readFileSync(file, 'latin1').replaceAll('acl_check_cmd', 'unknown_field'), 'latin1');
    const server = await startServer(context);
    for (const command of ['del', 'rpush', 'sadd', 'zadd']) {
      await server.call('ACL', 'SETUSER', 'default', '+@all', `-${command}`);
      assert.match(pipeInto(server, file), /errors: [1-9]/, command);
    }
    await server.call('ACL', 'SETUSER', 'default', '+@all');
    assert.match(pipeInto(server, file), /errors: 0/);
    await server.select(2);
    assert.deepEqual((await server.keys('*')).toSorted(), ['list', 'set', 'zset']);
  });

  await t.test('a cluster takes such a file through a pipe, as Redis does', async () => {
    assert.match(pipeInto(cluster, await exportFile('--db=9:3')), /errors: 0/);
    await cluster.select(9);
    assert.deepEqual([await cluster.dbsize(), await cluster.llen('list')], [6, 9_000]);
  });

  await t.test('a stream entry that no script can add is exported only for database 0', async (context) => {
    const fields = Array.from({ length: 9_000 }, String);
    await cluster
      .pipeline()
      .select(7)
      .xadd('wide', '*', ...fields)
      .exec();
    const { code, stderr } = await run('export', join(nodes.folder, 'wide.resp'), '--format=resp', '--db=7');
    assert.equal(code, 1);
    assert.match(stderr, /"wide" in database 7 has an entry with over 3,900 fields/);
    // Another scope would write to, and with --replace empty, another database of the server.
    assert.doesNotMatch(stderr, /--db 0/);
    const server = await startServer(context);
    assert.match(pipeInto(server, await exportFile('--db=0:7')), /errors: 0/);
    assert.deepEqual((await server.xrange('wide', '-', '+'))[0]?.[1], fields);
  });

  await t.test('an import of such a file writes the keys, and is still refused the flush', async () => {
    await cluster.pipeline().select(2).set('stays', 1).exec();
    const { stderr } = await run('import', await exportFile('--replace', '--db=2:3'));
    assert.match(stderr, /^1 entry was not imported/m);
    assert.deepEqual([await cluster.dbsize(), await cluster.llen('list')], [7, 9_000]);
  });

  await t.test('a rollback writes nothing after a refused SELECT', async (context) => {
    const keys = Array.from({ length: 20 }, (_, index) => `k${index}`);
    for (const database of [0, 1]) {
      const writes = cluster.pipeline().select(database);
      for (const key of keys)
        writes.set(`${key}:string`, database).rpush(`${key}:list`, ...Array<number>(501).fill(database));
      await writes.exec();
    }
    const file = await exportFile('--db=0', '--db=1');
    for (const [settings, database] of [
      ['--databases 1', 0],
      ['--user default on nopass ~* +@all -select +select|1', 1],
    ] as const) {
      const server = await startServer(context, ...settings.split(' '));
      assert.match(pipeInto(server, file), /errors: [1-9]/);
      if (database !== 0) await server.select(database);
      for (const key of keys) {
        const values = [await server.get(`${key}:string`), await server.lindex(`${key}:list`, 0)];
        assert.deepEqual(values, [String(database), String(database)]);
      }
    }
  });
});
