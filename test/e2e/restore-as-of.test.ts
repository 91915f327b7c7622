/** `restore --as-of` on five real nodes, with Redis clients and a BullMQ queue. */

import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';

import { callRoute, toInspectedNode } from '../../src/program/api-client/typed-request.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { markTime, restoreAsOf } from './as-of-commands.ts';
import { runCommand, startCommand } from './run-command.ts';
import { readCodeBlocks } from './runbooks/manual.ts';
import { patientTiming } from './wait-timeout.ts';

let cluster: TemporaryCluster;
const connections: Redis[] = [];

before(async () => {
  const settings = { timing: patientTiming, groups: ['{}'], siblings: ['@db9/carts/'], redisFlush: true };
  cluster = await TemporaryCluster.create({ nodes: 5, settings });
  await cluster.start();
});
after(async () => {
  for (const connection of connections) connection.disconnect();
  await cluster.remove();
});

function connect(db: number): Redis {
  const connection = new Redis({ ...cluster.node('n2').address, db, maxRetriesPerRequest: null });
  connections.push(connection);
  return connection;
}

/** Everything that a client can see of a database. */
async function dump(redis: Redis): Promise<Readonly<Record<string, unknown>>> {
  const read = async (key: Buffer): Promise<unknown> => {
    const type = await redis.type(key);
    if (type === 'string') return await redis.getBuffer(key);
    if (type === 'list') return await redis.lrange(key, 0, -1);
    if (type === 'set') return (await redis.smembers(key)).toSorted();
    if (type === 'zset') return await redis.call('ZRANGE', key, 0, -1, 'WITHSCORES');
    if (type === 'hash')
      return [await redis.hgetall(key), await redis.call('HPEXPIRETIME', key, 'FIELDS', 1, 'f')];
    return [await redis.xrange(key, '-', '+'), await redis.xinfo('GROUPS', key)];
  };
  const keys = await redis.keysBuffer('*');
  const entries = keys.map(
    async (key) => [key.toString('hex'), [await read(key), await redis.pexpiretime(key)]] as const,
  );
  return Object.fromEntries(await Promise.all(entries));
}

async function fill(redis: Redis, text: string): Promise<void> {
  const many = Array.from({ length: 7_000 }, (_, index) => `${text} ${index}`);
  for (const tag of ['', '{t}']) {
    await redis.mset(`${tag}string`, text, `${tag}empty`, '');
    await redis.set(`${tag}session`, text, 'EX', 3_600);
    await redis.set(Buffer.from([0xfe, 0, 0x2f, ...Buffer.from(tag)]), Buffer.from([0xff, text.length]));
    await redis.call('HSETEX', `${tag}fields`, 'EX', 3_600, 'FIELDS', 1, 'f', text);
    await redis.hset(`${tag}big hash`, ...many.flatMap((name) => [name, text]));
    await redis.sadd(`${tag}set`, text, 'b');
    await redis.zadd(`${tag}scores`, '1.5', text, '+inf', 'top');
    await redis.rpush(`${tag}big list`, ...many);
    const pipeline = redis.pipeline();
    for (const entry of many.slice(0, 600)) pipeline.xadd(`${tag}stream`, '*', 'entry', entry.padEnd(500));
    await pipeline.exec();
    await redis.xgroup('CREATE', `${tag}stream`, text, '0');
    await redis.xreadgroup('GROUP', text, 'reader', 'COUNT', 2, 'STREAMS', `${tag}stream`, '>');
  }
}

test('the runbook brings a flushed database back with all types and expiries, and that can be undone', async () => {
  const [shop, other] = [connect(3), connect(0)];
  await fill(shop, 'first');
  await other.mset('string', 'first', '{t}string', 'first');
  const expected = await dump(shop);
  await shop.set('brief', 'gone', 'PX', 1_200);
  const time = await markTime(cluster);
  await shop.flushdb();
  await fill(shop, 'second');
  await shop.del('string', '{t}string', 'set');
  await shop.mset('new', '1', '{t}new', '1', 'set', 'now a string');
  await other.mset('string', 'second', '{t}string', 'second');
  const damaged = await dump(shop);

  const [preview = [], recover = []] = readCodeBlocks('operations/runbooks.md', 'Undo a mistake', 2).map(
    (block) => block.trim().replace('14:02', time).split(' ').slice(3),
  );
  const previewed = await restoreAsOf(cluster, ...preview);
  assert.match(
    previewed.stdout,
    /^2 keys would be brought back: .*\n\d+ keys would be set back.*\n2 keys would be deleted: /m,
  );
  assert.deepEqual(await dump(shop), damaged);

  const { code, stdout, stderr } = await restoreAsOf(cluster, ...recover);
  assert.equal(code, 0, stderr);
  assert.equal(new Date(/^As of (\S+),/m.exec(stderr)?.[1] ?? '').toISOString(), time);
  assert.match(stdout, /^1 key expired since then: "@db3\/brief"$/m);
  assert.deepEqual(await dump(shop), expected);
  assert.deepEqual(await other.mget('string', '{t}string'), ['second', 'second']);

  const repeated = await restoreAsOf(cluster, ...recover);
  assert.match(repeated.stdout, /^0 keys brought back\n0 keys set back\n0 keys deleted\n/);
  const undone = await restoreAsOf(
    cluster,
    /To undo this recovery, use --as-of (\S+)$/m.exec(stderr)?.[1] ?? '',
    '--db',
    '3',
  );
  assert.equal(undone.code, 0, undone.stderr);
  assert.deepEqual(await dump(shop), damaged);
});

test('a BullMQ queue that was obliterated runs each of its jobs once afterwards, with a node down', async (t) => {
  const connection = connect(4);
  const queue = new Queue('mail', { connection });
  t.after(() => queue.close());
  await queue.addBulk(
    Array.from({ length: 40 }, (_, index) => ({
      name: `job ${index}`,
      data: {},
      opts: { priority: index % 3 },
    })),
  );
  const time = await markTime(cluster);
  await queue.obliterate();
  await queue.add('added later', {});
  await cluster.kill('n5');
  t.after(() => cluster.start('n5'));
  const { code, stderr } = await restoreAsOf(cluster, time, '--db', '4', '--prefix', 'bull:mail:');
  assert.equal(code, 0, stderr);
  await queue.add('job 40', {});
  const names: string[] = [];
  const worker = new Worker('mail', ({ name }) => Promise.resolve(names.push(name)), { connection });
  t.after(() => worker.close());
  await until(async () => (await queue.getCompletedCount()) === 41, 'the jobs do not complete');
  assert.deepEqual(names.toSorted(), Array.from({ length: 41 }, (_, index) => `job ${index}`).toSorted());
});

for (const key of ['counter', '{t}counter']) {
  test(`a client that writes ${key} meanwhile is reported, and nothing is written`, async () => {
    const redis = connect(key === 'counter' ? 5 : 6);
    await redis.set('kept', 'old');
    const time = await markTime(cluster);
    await redis.set('kept', 'new');
    let isOver = false;
    const writer = (async (): Promise<void> => {
      for (; !isOver; await sleep(20)) await redis.incr(key);
    })();
    const { code, stdout, stderr } = await restoreAsOf(cluster, time, '--db', String(redis.options.db));
    isOver = true;
    await writer;
    assert.equal(code, 1);
    assert.match(stdout, /^1 key not restored, written or deleted by a client .*counter"$/m);
    assert.match(
      stderr,
      /Clients are writing to these keys\. Stop them, and repeat this command with --as-of 2/,
    );
    assert.equal(await redis.get('kept'), 'new');
  });
}

test('an interrupted recovery can be repeated, and a write behind its back is found', async () => {
  const redis = connect(7);
  const keys = Array.from({ length: 3_000 }, (_, index) => `key ${index}`);
  await Promise.all(keys.map((key) => redis.set(key, key)));
  const time = await markTime(cluster);
  await redis.flushdb();
  const start = (): ReturnType<typeof startCommand> =>
    startCommand(['restore', '--as-of', time, '--db', '7', '--config', cluster.local.configPath]);
  const first = start();
  await until(async () => (await redis.dbsize()) > 0, 'nothing is restored');
  first.child.kill('SIGINT');
  assert.match((await first.result).stderr, /Interrupted\.\nThe keys may be restored only in part/);
  const [restored = ''] = await redis.keys('*');
  const countBefore = await redis.dbsize();
  const second = start();
  await until(async () => (await redis.dbsize()) > countBefore, 'nothing more is restored');
  await redis.set(restored, 'behind its back');
  const { code, stdout } = await second.result;
  assert.equal(code, 1);
  assert.match(stdout, new RegExp(`^1 key not restored, written .*"@db7/${restored}"$`, 'm'));
  assert.equal((await start().result).code, 0);
  assert.deepEqual(await redis.mget(keys), keys);
});

test('a delete in a key group meanwhile is reported, although it leaves no tombstone', async () => {
  const redis = connect(10);
  await redis.mset('{u}session', '1', '{u}other', '1');
  const time = await markTime(cluster);
  const countCopies = async (): Promise<number> =>
    (await callRoute(toInspectedNode(cluster.node('n1').address), 'GET /debug/backup')).number;
  const copiesBefore = await countCopies();
  const result = restoreAsOf(cluster, time, '--db', '10');
  await until(async () => (await countCopies()) > copiesBefore, 'no copy starts');
  await redis.del('{u}session');
  assert.match((await result).stdout, /^1 key not restored, written or deleted .*session"$/m);
});

test('an option whose keys an earlier run has deleted does not stop the others', async () => {
  const redis = connect(11);
  await redis.set('old:1', 'kept');
  const time = await markTime(cluster);
  await redis.del('old:1');
  const { code, stderr } = await restoreAsOf(
    cluster,
    time,
    '--db',
    '11',
    '--key',
    'old:1',
    '--prefix',
    'new:',
  );
  assert.equal(code, 0, stderr);
  assert.match(stderr, /No key matches --prefix "new:"/);
  assert.equal(await redis.get('old:1'), 'kept');
});

test('--keys-from takes the listed keys, unless they have changed since the export', async () => {
  const redis = connect(8);
  await redis.mset('damaged', 'good', 'changed', 'good', 'deleted', 'good', 'unlisted', 'good');
  const time = await markTime(cluster);
  await redis.mset('damaged', 'bad', 'changed', 'bad', 'created', 'bad', 'unlisted', 'fine');
  await redis.del('deleted');
  const exported = await runCommand(['export', '--db', '8', '--config', cluster.local.configPath]);
  const lines = exported.stdout.split('\n').filter((line) => line.includes('"bad"'));
  const path = join(cluster.folder, 'damaged.jsonl');
  await writeFile(path, [...lines, '{"key":"@db8/deleted"}', '{"key":"@db8/recreated"}'].join('\r\n'));
  await redis.mset('changed', 'mended', 'recreated', 'new');
  const { code, stdout, stderr } = await restoreAsOf(cluster, time, '--keys-from', path, '--json');
  assert.equal(code, 1);
  assert.match(
    stderr,
    /list the keys with their new versions.*\n(?:.*\n)*.*2 of the keys cannot be restored/,
  );
  const { changed } = JSON.parse(stdout) as { changed: { examples: string[] } };
  assert.deepEqual(changed.examples.toSorted(), ['@db8/changed', '@db8/recreated']);
  const values = await redis.mget('damaged', 'changed', 'deleted', 'created', 'unlisted', 'recreated');
  assert.deepEqual(values, ['good', 'mended', 'good', null, 'fine', 'new']);
});

test('keys with siblings are named if they differ, and the others are restored', async () => {
  const client = cluster.client('n1');
  for (const key of ['carts/1', 'carts/2', 'plain']) await client.put(`@db9/${key}`, 'old');
  const time = await markTime(cluster);
  for (const key of ['carts/1', 'plain']) await client.put(`@db9/${key}`, 'new');
  for (const flags of [['--dry-run'], []]) {
    const { code, stdout } = await restoreAsOf(cluster, time, '--db', '9', ...flags);
    assert.equal(code, 1);
    assert.match(stdout, /^1 key not restored, with siblings, .*: "@db9\/carts\/1"$/m);
  }
  assert.equal(await connect(9).get('plain'), 'old');
});

test('it refuses a missing scope, a scope without keys, and a time before the history', async () => {
  for (const [args, message] of [
    [['1s ago'], /needs one choice of keys/],
    [['1s ago', '--all', '--db', '1'], /needs one choice of keys/],
    [['1s', 'ago', '--all'], /in quotes/],
    [['1s ago', '--prefix', 'typo:'], /No key matches --prefix "typo:"/],
    [['2h ago', '--all'], /The earliest time that works is 2/],
  ] as const) {
    const { code, stderr } = await restoreAsOf(cluster, ...args);
    assert.notEqual(code, 0);
    assert.match(stderr, message);
  }
});

test('status and the metrics show how far back the history reaches, and compact says that it ends it', async () => {
  const time = await markTime(cluster);
  const run = (...args: readonly string[]): ReturnType<typeof runCommand> =>
    runCommand([...args, '--config', cluster.local.configPath]);
  const { nodes } = JSON.parse((await run('status', '--json')).stdout) as {
    nodes: { history_start_ms: number }[];
  };
  assert.ok(nodes.every(({ history_start_ms: startMs }) => startMs > 0 && startMs < Date.parse(time)));
  const metrics = await cluster.client('n1').request('GET', '/metrics');
  assert.match(
    metrics.kind === 'answered' ? metrics.body.toString() : '',
    /^mini_dynamo_history_seconds\S* [1-9]/m,
  );
  assert.match((await run('compact')).stderr, /This ends the history/);
  await markTime(cluster);
  const { stderr } = await restoreAsOf(cluster, time, '--all');
  const [, earliest = ''] = /The earliest time that works is (\S+)$/m.exec(stderr) ?? [];
  await sleep(Math.max(0, Date.parse(earliest) - Date.now()));
  assert.equal((await restoreAsOf(cluster, earliest, '--all')).code, 0, stderr);
});
