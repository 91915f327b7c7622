/**
 * The Redis protocol on real nodes, with the clients that people use, unmodified: `ioredis`, `@redis/client`, `redis-cli`
 * and `redis-benchmark`. The last two are Debian's redis-tools; where they are missing their tests say so and are
 * skipped.
 */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { after, before, describe, test, type TestContext } from 'node:test';
import { createClient } from '@redis/client';
import { Redis } from 'ioredis';

import { withoutProgram } from '../support/skips.ts';
import { hasStatus, formatStatus } from '../../src/program/api-client/key-client.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { until } from '../support/wait.ts';
import { numberedKeys } from './load.ts';
import { waitTimeoutMs } from './wait-timeout.ts';
import { clusterClients, incrementAcrossCrash } from './redis-cluster.ts';

const host = '127.0.0.1';

describe('three nodes, asked by Redis clients', () => {
  let cluster: TemporaryCluster;
  before(async () => {
    cluster = await TemporaryCluster.create({ nodes: 3, settings: { redisFlush: true } });
    await cluster.start();
  });
  after(() => cluster.remove());

  function portOf(id: string): number {
    return cluster.node(id).address.port;
  }

  /** A client of ioredis, closed when the test ends. */
  function ioredis(context: TestContext, id: string, autoPipelining = false): Redis {
    const client = new Redis({ host, port: portOf(id), enableAutoPipelining: autoPipelining });
    context.after(() => client.disconnect());
    return client;
  }

  test('ioredis reads at one node what it wrote at another', async (context) => {
    const first = ioredis(context, 'n1');
    const second = ioredis(context, 'n2');
    assert.equal(await first.set('io:a', 'ä'), 'OK');
    assert.equal(await second.get('io:a'), 'ä');
    assert.equal(await first.get('io:nothing'), null);
    assert.equal(await first.mset({ 'io:b': '2', 'io:c': '' }), 'OK');
    assert.deepEqual(await second.mget('io:a', 'io:nothing', 'io:b', 'io:c'), ['ä', null, '2', '']);
    const bytes = Buffer.from([0, 13, 10, 255]);
    await first.set(bytes, bytes);
    assert.deepEqual(await second.getBuffer(bytes), bytes);
    assert.equal(await first.set('io:a', 'new', 'EX', 100), 'OK');
    const ttl = await second.ttl('io:a');
    assert.ok(ttl >= 95 && ttl <= 100, `${ttl} s`);
    assert.equal(await first.persist('io:a'), 1);
    assert.equal(await second.ttl('io:a'), -1);
    assert.equal(await first.getdel('io:a'), 'new');
    assert.equal(await second.exists('io:a', 'io:b'), 1);
    assert.equal(await first.del('io:b', 'io:c', 'io:nothing'), 2);
  });

  test('of many clients that want a lock one gets it, and no increment is lost', async (context) => {
    const clients = ['n1', 'n2', 'n3', 'n1', 'n2', 'n3'].map((id) => ioredis(context, id));
    const first = ioredis(context, 'n1');
    const locks = await answersOf(clients.map((client, index) => client.set('lock', index, 'EX', 60, 'NX')));
    assert.ok(locks.answers.filter((answer) => answer === 'OK').length <= 1);
    assert.match((await first.get('lock')) ?? '', /^[0-5]$/);

    // As rate limiters send it.
    const counted = clients.flatMap((client) =>
      numberedKeys('call', 20).map(async () => {
        const answers = await client.multi().set('rate', 0, 'EX', 60, 'NX').incr('rate').pttl('rate').exec();
        return Number(answers?.[1]?.[1]);
      }),
    );
    const { answers, unknown } = await answersOf(counted);
    const value = Number(await first.get('rate'));
    assert.equal(new Set(answers).size, answers.length, 'two clients got the same number');
    assert.ok(value >= answers.length && value <= answers.length + unknown, `${value} of ${answers.length}`);
  });

  test('ioredis pipelines, manually and automatically', async (context) => {
    const client = ioredis(context, 'n1', true);
    const keys = numberedKeys('pipelined', 200);
    await Promise.all(keys.map((key) => client.set(key, `value of ${key}`)));
    const pipeline = client.pipeline();
    for (const key of keys) pipeline.get(key);
    const answers = (await pipeline.exec()) ?? [];
    assert.deepEqual(
      answers.map(([error, value]) => [error, value]),
      keys.map((key) => [null, `value of ${key}`]),
    );
    const large = 'x'.repeat(2_000_000);
    await client.set('pipelined large', large);
    const values = await Promise.all(Array.from({ length: 12 }, () => client.get('pipelined large')));
    assert.ok(values.every((value) => value === large));
  });

  test('ioredis scans every key that is there', async (context) => {
    const client = ioredis(context, 'n1');
    const keys = numberedKeys('scanned', 150);
    await Promise.all(keys.map((key) => client.set(key, 'x')));
    const [removed = '', ...expected] = keys.toSorted();
    assert.equal(await client.del(removed), 1);
    const complete = await waitUntil(
      async () => {
        const found = new Set<string>();
        for await (const page of client.scanStream({ match: 'scanned*', count: 50 })) {
          for (const key of page as string[]) found.add(key);
        }
        return [...found].toSorted().join() === expected.join();
      },
      { timeoutMs: waitTimeoutMs },
    );
    assert.ok(complete, 'the scan lacks a key, or has one too many');
  });

  test('FLUSHALL on one node empties all nodes, and later writes stay', async (context) => {
    const first = ioredis(context, 'n1');
    const second = ioredis(context, 'n2');
    await first.mset(Object.fromEntries(numberedKeys('flushed', 100).map((key) => [key, 'x'])));
    assert.ok((await second.dbsize()) >= 100);
    assert.equal(await second.flushall(), 'OK');
    assert.deepEqual(await first.scan(0), ['0', []]);
    assert.equal(await second.set('flushed 1', 'new'), 'OK');
    assert.equal(await first.get('flushed 1'), 'new');
    assert.equal(await first.dbsize(), 1);
  });

  test('@redis/client speaks RESP3', async (context) => {
    const client = createClient({ socket: { host, port: portOf('n3') }, RESP: 3, name: 'tester' });
    client.on('error', () => {});
    await client.connect();
    context.after(() => client.destroy());
    assert.equal(await client.set('node:a', '1', { expiration: { type: 'PX', value: 60_000 } }), 'OK');
    assert.equal(await client.get('node:a'), '1');
    assert.equal(await client.set('node:a', '2', { expiration: 'KEEPTTL', GET: true }), '1');
    assert.ok((await client.pTTL('node:a')) > 50_000);
    assert.equal(await client.get('node:nothing'), null);
    assert.deepEqual(await client.mGet(['node:a', 'node:nothing']), ['2', null]);
    assert.deepEqual({ ...(await client.configGet('appendonly')) }, { appendonly: 'yes' });
    assert.equal(await client.clientGetName(), 'tester');
    const all = await Promise.all(numberedKeys('node', 150).map((key) => client.set(key, key)));
    assert.ok(all.every((answer) => answer === 'OK'));
    const found = new Set<string>();
    for await (const page of client.scanIterator({ MATCH: 'node:*', COUNT: 100 })) {
      for (const key of page) found.add(key);
    }
    assert.ok(found.has('node:a'));
    assert.equal(await client.del('node:a'), 1);
    assert.match(await client.info('replication'), /quorum_w:2/);
    // As caches send it.
    const cached = await client
      .multi()
      .set('node:x', '1')
      .set('node:y', '2', { PX: 60_000 })
      .del('node:a')
      .exec();
    assert.deepEqual(cached, ['OK', 'OK', 0]);
    assert.deepEqual(await client.multi().incr('node:x').incr('node:y').exec(), [2, 3]);
  });

  test('clients of different nodes change one hash and one queue, and lose nothing', async (context) => {
    const first = ioredis(context, 'n1');
    const port = portOf('n2');
    const second = createClient({ socket: { host, port }, RESP: 3 });
    second.on('error', () => {});
    await second.connect();
    context.after(() => second.destroy());
    const jobs = Array.from({ length: 20 }, (_, index) => `job ${index}`);
    assert.equal(await first.rpush('queue', ...jobs), 20);
    const taken = await Promise.all(
      jobs.map(async (_, index) => {
        await (index % 2 === 0 ? first.hincrby('counts', 'a', 1) : second.hIncrBy('counts', 'a', 1));
        return await (index % 2 === 0 ? first.lpop('queue') : second.lPop('queue'));
      }),
    );
    assert.deepEqual(new Set(taken), new Set(jobs));
    assert.equal(await second.exists('queue'), 0);
    await second.hSet('counts', 'b', 'x');
    assert.deepEqual(await first.hgetall('counts'), { a: '20', b: 'x' });
    await first.zadd('board', 1.5, 'ada', 12, 'grace');
    assert.deepEqual(await second.zRangeWithScores('board', 0, -1), [
      { value: 'ada', score: 1.5 },
      { value: 'grace', score: 12 },
    ]);
    assert.equal(await second.type('board'), 'zset');
    await assert.rejects(first.get('board'), /^ReplyError: WRONGTYPE /);
    const words = Array.from({ length: 2_000 }, (_, index) => `word number ${index}`);
    assert.equal(await first.sadd('words', ...words), words.length);
    assert.equal(await second.sAdd('words', ['word number 7', 'another']), 1);
    assert.deepEqual(new Set(await first.smembers('words')), new Set([...words, 'another']));
    const shown = await fetch(`http://${host}:${port}/kv/board`);
    assert.equal(shown.headers.get('content-type'), 'application/json');
    assert.deepEqual(await shown.json(), [
      ['ada', 1.5],
      ['grace', 12],
    ]);
  });

  test('a key is the same by HTTP and by Redis', async (context) => {
    const redis = ioredis(context, 'n1');
    const http = cluster.client('n2');
    assert.ok(hasStatus(await http.put('both/1', 'by http'), 204));
    assert.equal(await redis.get('both/1'), 'by http');
    await redis.set('both/1', 'by redis');
    const reply = await http.get('both/1');
    assert.ok(hasStatus(reply, 200), formatStatus(reply));
    assert.equal(reply.body.toString(), 'by redis');
    await redis.set('both/empty', '');
    const empty = await http.get('both/empty');
    assert.ok(hasStatus(empty, 200) && empty.body.length === 0, formatStatus(empty));
    const longest = 'k'.repeat(4_096);
    await redis.set(longest, 'x');
    assert.ok(hasStatus(await http.get(longest), 200));
    await assert.rejects(redis.set(`${longest}k`, 'x'), /KEY_TOO_LARGE/);
    assert.equal(await redis.get(''), null);
    await assert.rejects(redis.set('', 'x'), /ERR missing key/);

    // What was put with a type and a time to live keeps the type when only its expiry changes.
    const url = `http://${host}:${portOf('n2')}/kv/both%2Ftyped`;
    const [ttlMs, putAtMs] = [3_600_000, Date.now()];
    await fetch(`${url}?ttl=${ttlMs}`, {
      method: 'PUT',
      body: '{}',
      headers: { 'Content-Type': 'application/json' },
    });
    const pttl = await redis.pttl('both/typed');
    const elapsedMs = Date.now() - putAtMs;
    assert.ok(pttl >= ttlMs - elapsedMs - 1_000 && pttl <= ttlMs, `${pttl} ms, after ${elapsedMs} ms`);
    assert.equal(await redis.expire('both/typed', 100), 1);
    assert.equal((await fetch(url)).headers.get('content-type'), 'application/json');
    assert.equal(await redis.pexpire('both/typed', 10), 1);
    await until(async () => (await fetch(url)).status === 404);
    assert.equal(await redis.get('both/typed'), null);
    assert.equal(await redis.del('both/1'), 1);
    assert.ok(hasStatus(await http.get('both/1'), 404));
  });

  test('redis-cli works, with commands, mass insertion, scans and RESP3', async (context) => {
    if (!hasTool(context, 'redis-cli')) return;
    const port = portOf('n1');
    assert.equal(
      await tool('redis-cli', port, [], 'set cli:a "1 2"\nget cli:a\nttl cli:a\n'),
      'OK\n1 2\n-1\n',
    );
    assert.equal(await tool('redis-cli', port, ['-3', '--json', 'config', 'get', 'save']), '{"save":""}\n');
    assert.match(await tool('redis-cli', port, ['info']), /redis_version:7/);
    assert.match(await tool('redis-cli', port, ['setnx', 'cli:a', 'b']), /^0$/m);
    assert.equal(await tool('redis-cli', port, ['-c', 'append', 'cli:a', '3']), '4\n');
    const lines = numberedKeys('cli', 500).map((key) => `SET "${key}" x\r\n`);
    assert.match(await tool('redis-cli', port, ['--pipe'], lines.join('')), /errors: 0, replies: 500/);
    const complete = await waitUntil(
      async () => {
        const listed = new Set((await tool('redis-cli', port, ['--scan', '--pattern', 'cli*'])).split('\n'));
        return numberedKeys('cli', 500).every((key) => listed.has(key));
      },
      { timeoutMs: waitTimeoutMs },
    );
    assert.ok(complete, 'redis-cli --scan lacks a key');
    assert.match(await tool('redis-cli', port, ['client', 'list']), /addr=127\.0\.0\.1/);
  });

  test('redis-benchmark runs to its end, pipelined or not', async (context) => {
    if (!hasTool(context, 'redis-benchmark')) return;
    const port = portOf('n1');
    const tests = ['-t', 'ping,set,get,mset', '-n', '100', '-c', '16', '-d', '100', '-r', '100', '--csv'];
    for (const pipeline of ['1', '16']) {
      const output = await tool('redis-benchmark', port, [...tests, '-P', pipeline]);
      for (const name of ['PING_INLINE', 'PING_MBULK', 'SET', 'GET', 'MSET (10 keys)']) {
        assert.ok(output.includes(`"${name}"`), output);
      }
      assert.doesNotMatch(output, /[Ee]rror/);
    }
  });

  for (const client of clusterClients) {
    test(`${client.name} in cluster mode keeps counting when ${client.victim} is killed`, () =>
      incrementAcrossCrash(cluster, client));
  }

  test('a dead majority makes writes and reads fail, and changes nothing', async (context) => {
    const client = ioredis(context, 'n1');
    await client.set('majority', 'before');
    await cluster.kill('n2', 'n3');
    await assert.rejects(client.set('majority', 'after'), /^ReplyError: TRYAGAIN .*no answer from n2, n3/);
    await assert.rejects(client.incr('majority count'), /^ReplyError: (?:TRYAGAIN|UNKNOWN) /);
    await assert.rejects(client.get('majority'), /^ReplyError: NOQUORUM /);
    await assert.rejects(client.mget('majority', 'b'), /^ReplyError: NOQUORUM /);
    await cluster.start('n2', 'n3');
    const answered = await waitUntil(
      async () => (await client.get('majority').catch(() => '')) === 'before',
      { timeoutMs: waitTimeoutMs },
    );
    assert.ok(answered, 'the key cannot be read although all nodes are up again');
  });
});

/** The replies, and the number of unknown outcomes; fails for any other error. */
async function answersOf<Answer>(
  requests: readonly Promise<Answer>[],
): Promise<{ readonly answers: readonly Answer[]; readonly unknown: number }> {
  const outcomes = await Promise.allSettled(requests);
  for (const outcome of outcomes) {
    if (outcome.status === 'rejected') assert.match(String(outcome.reason), /^ReplyError: UNKNOWN /);
  }
  const answers = outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []));
  return { answers, unknown: outcomes.length - answers.length };
}

/** Whether a program is there; without it the test is skipped with a reason. */
function hasTool(context: TestContext, name: string): boolean {
  const reason = withoutProgram(name);
  if (reason !== false) context.skip(reason);
  return reason === false;
}

/** The output of a program of redis-tools; throws when it fails. */
async function tool(name: string, port: number, options: readonly string[], input = ''): Promise<string> {
  const child = spawn(name, ['-h', host, '-p', String(port), ...options], { timeout: waitTimeoutMs });
  let output = '';
  let errors = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (errors += text));
  // A program that reads nothing may have exited already.
  child.stdin.on('error', () => {});
  child.stdin.end(input);
  const code = await new Promise<number | null>((resolve, reject) =>
    child.on('close', resolve).on('error', reject),
  );
  assert.equal(code, 0, `${name} ${options.join(' ')}: ${output}${errors}`);
  return output;
}
