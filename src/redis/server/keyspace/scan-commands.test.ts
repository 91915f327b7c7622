/** The keys that `SCAN` returns over many pages, and the number formats in which clients store its cursors. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { compareTokens, murmurHash, type Token } from '../../../core/ring/token.ts';
import { call, startRedisHarness, type RedisHarness } from '../../../../test/support/redis/test-harness.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { encodeCursor, isCursorAfter, decodeCursor } from './scan-cursor.ts';
import { quorumNotMet } from '../../../../test/support/node/intercepted-requests.ts';

const arg = fc.integer({ min: 0, max: 0xffff_ffff });
const token: fc.Arbitrary<Token> = fc.record({ high: arg, low: arg });

/** One page: the next cursor and the keys. */
async function scan(harness: RedisHarness, ...args: readonly string[]): Promise<readonly [string, string[]]> {
  const reply = await harness.call('SCAN', ...args);
  const [cursor = '', ...keys] = [...reply.matchAll(/\$\d+\r\n(.*?)\r\n/g)].map((match) => match[1] ?? '');
  return [cursor, keys];
}

test('a cursor is below 2^53, resumes at or before its token, and preserves the order of tokens', async () => {
  await fc.assert(
    fc.property(token, token, (one, other) => {
      const cursor = encodeCursor(one);
      assert.ok(Number(cursor) > 0 && Number.isSafeInteger(Number(cursor)), cursor);
      assert.ok(compareTokens(decodeCursor(cursor), one) <= 0);
      assert.equal(encodeCursor(decodeCursor(cursor)), cursor);
      assert.equal(isCursorAfter(one, other), Number(cursor) > Number(encodeCursor(other)));
    }),
  );
});

test('a cursor of the first release, which is a full token, resumes at that token', () => {
  for (const cursor of [0n, 1n, 12_345_678_901n, 2n ** 53n, 11_858_690_481_981_000_289n, 2n ** 64n - 1n]) {
    const { high, low } = decodeCursor(String(cursor));
    assert.equal((BigInt(high) << 32n) | BigInt(low), cursor);
  }
});

test('pages of any size return every key once, and deleted keys do not count toward a page', async (context) => {
  const harness = await startRedisHarness(context);
  const keys = Array.from({ length: 120 }, (_, index) => `scan:${index}`);
  await harness.call('MSET', ...keys.flatMap((key) => [key, 'x']));
  await harness.call('DEL', ...keys.slice(0, 60));
  for (const count of ['1', '7', '1000']) {
    const found: string[] = [];
    let cursor = '0';
    let pages = 0;
    do {
      const [next, page] = await scan(harness, cursor, 'COUNT', count);
      assert.ok(page.length > 0 || next === '0');
      found.push(...page);
      cursor = next;
      pages++;
    } while (cursor !== '0');
    assert.deepEqual(found.toSorted(), keys.slice(60).toSorted());
    assert.ok(pages <= Math.ceil(60 / Number(count)) + 1);
  }
});

test('keys at the same cursor position come in one page, and the scan continues after them', async (context) => {
  const harness = await startRedisHarness(context);
  await harness.call('MSET', 'a', '1', 'b', '2', 'c', '3', 'd', '4');
  const { records } = harness.node;
  const placed = ['a', 'b', 'c', 'd'].toSorted((left, right) =>
    compareTokens(murmurHash(Buffer.from(left)), murmurHash(Buffer.from(right))),
  );
  // All pages of the node but the last end at a token with the same cursor position as the requested one.
  const from = decodeCursor(encodeCursor(murmurHash(Buffer.from(placed[1] ?? ''))));
  const pages = [placed.slice(1, 2), placed.slice(2, 3), placed.slice(3)];
  harness.node.scanOverride = () => {
    const entries = (pages.shift() ?? []).flatMap((name) => {
      const record = records.get(name);
      return record === undefined ? [] : [{ key: record.key, fingerprint: record.version }];
    });
    const next = pages.length > 0 ? { high: from.high, low: from.low + 1 } : undefined;
    return Promise.resolve({ kind: 'page', entries, next });
  };
  const [next, page] = await scan(harness, encodeCursor(from), 'COUNT', '1');
  assert.deepEqual([next, page], ['0', placed.slice(1)]);
});

test('FLUSHALL and FLUSHDB delete every key where allowed, with ASYNC, SYNC or no option [slow]', async (context) => {
  const harness = await startRedisHarness(context, { mayFlush: true });
  for (const args of [['FLUSHALL'], ['flushdb'], ['FLUSHALL', 'async'], ['FLUSHDB', 'SYNC']]) {
    await harness.call('MSET', ...Array.from({ length: 3_000 }, (_, index) => `flush:${index >> 1}`));
    assert.equal(await harness.call(...args), '+OK\r\n');
    assert.equal(await harness.call('DBSIZE'), ':0\r\n');
    assert.equal(await harness.call('SCAN', '0'), '*2\r\n$1\r\n0\r\n*0\r\n');
  }
  assert.equal(await harness.call('FLUSHALL', 'now'), '-ERR syntax error\r\n');
});

test('a FLUSHALL that misses a quorum reports its progress, and continues when repeated', async (context) => {
  const harness = await startRedisHarness(context, { mayFlush: true });
  const { node } = harness;
  await harness.call('MSET', ...Array.from({ length: 4_000 }, (_, index) => `flush:${index >> 1}`));
  let left = 1_500;
  const scan = node.scan.bind(node);
  node.scan = async (request) => {
    const page = await scan(request);
    left -= page.kind === 'page' ? page.entries.length : 0;
    return left >= 0 ? page : quorumNotMet;
  };
  const progress = /^-NOQUORUM No\. \((\d+) keys were deleted; send FLUSHALL again to continue\)\r\n$/;
  const deletedCount = Number(progress.exec(await harness.call('FLUSHALL'))?.[1]);
  assert.ok(deletedCount > 0 && deletedCount <= 1_500, `${deletedCount} keys were deleted`);
  node.scan = scan;
  assert.equal(await harness.call('DBSIZE'), `:${2_000 - deletedCount}\r\n`);
  assert.equal(await harness.call('FLUSHALL'), '+OK\r\n');
  assert.equal(await harness.call('DBSIZE'), ':0\r\n');
});

test('a scan lists the keys of a key group, resumes within the group, and restarts the group at another node [slow]', async (context) => {
  const names = [
    ...Array.from({ length: 30 }, (_, number) => `{a}${number}`),
    ...Array.from({ length: 9 }, (_, number) => `plain ${number}`),
  ].toSorted();
  const harness = await startRedisHarness(context, { groups: ['{}'] });
  for (const name of names) await harness.call('SET', name, 'x');
  const found: string[] = [];
  let [cursor, within] = ['0', ''];
  do {
    const [next, keys] = await scan(harness, cursor, 'COUNT', '7');
    assert.ok(keys.length <= 14, `${keys.length} keys`);
    assert.ok(Number.isSafeInteger(Number(next)));
    found.push(...keys);
    if (within === '' && keys.at(-1)?.startsWith('{') === true && next !== '0') within = next;
    cursor = next;
  } while (cursor !== '0');
  assert.deepEqual(found.toSorted(), names);
  assert.equal(await harness.call('DBSIZE'), `:${names.length}\r\n`);
  // A node that did not issue the cursor knows only the position of the key group.
  const other = await startRedisHarness(context, { groups: ['{}'] });
  for (const name of names) await other.call('SET', name, 'x');
  const rest: string[] = [];
  for (cursor = within; cursor !== '0';) {
    const [next, keys] = await scan(other, cursor, 'COUNT', '7');
    rest.push(...keys);
    cursor = next;
  }
  assert.ok(names.filter((name) => name.startsWith('{')).every((name) => rest.includes(name)));
  assert.equal(await harness.call('DEL', '{a}1', '{a}2', '{a}99'), ':2\r\n');
  assert.equal(await harness.call('EXISTS', '{a}1', '{a}3', '{a}3'), ':2\r\n');
});

test('DBSIZE counts the keys of a large key group without listing them', async (context) => {
  const harness = await startRedisHarness(context, { groups: ['{}'] });
  const names = Array.from({ length: 1_500 }, (_, number) => `{long}${number}`);
  await harness.call('MSET', ...names.flatMap((name) => [name, 'x']));
  await harness.call('MSET', '{short}1', 'x', '{short}2', 'x');
  await harness.call('SET', 'plain', 'x');
  await harness.call('SET', '{long}brief', 'x', 'PX', '10');
  await harness.call('SET', '{short}brief', 'x', 'PX', '10');
  harness.node.wallMs += 10;
  assert.equal(await harness.call('DBSIZE'), ':1503\r\n');
  // `INFO` still counts the expired key of the large group, since no command has accessed it.
  assert.match(await harness.call('INFO', 'keyspace'), /db0:keys=1504,/);
});

test('INFO counts the keys of a large key group in their own databases', async (context) => {
  const client = await (await startRedisHarness(context, { groups: ['{}', 'bull:'] })).connect();
  for (const [database, prefix, count] of [
    [3, 'asynq:{default}:', 1_200],
    [0, 'other:{default}:', 2],
    [12, 'bull:', 1_100],
  ] as const) {
    await call(client, `SELECT ${database}`);
    await call(
      client,
      `MSET ${Array.from({ length: count }, (_, number) => `${prefix}${number} x`).join(' ')}`,
    );
  }
  for (const request of ['INFO keyspace', 'INFO']) {
    const counts = String(await call(client, request)).match(/db\d+:keys=\d+/g);
    assert.deepEqual(counts, ['db0:keys=2', 'db3:keys=1200', 'db12:keys=1100'], request);
  }
});

test('RANDOMKEY can return any key of a key group, however large the group is', async (context) => {
  const harness = await startRedisHarness(context, { groups: ['{}'] });
  const names = Array.from({ length: 1_500 }, (_, number) => `{long}${number}`).toSorted();
  await harness.call('MSET', ...names.flatMap((name) => [name, 'x']));
  const places: number[] = [];
  for (let round = 0; round < 12; round++) {
    const [, key = ''] = /\r\n(.*)\r\n/.exec(await harness.call('RANDOMKEY')) ?? [];
    places.push(names.indexOf(key));
  }
  assert.ok(new Set(places).size > 6 && Math.min(...places) >= 0, String(places));
  assert.ok(Math.max(...places) >= 1_000, 'also keys behind the first page');
});

test('KEYS returns as many keys as fit in a reply, and a script that lists more changes nothing [slow]', async (context) => {
  const { call, node } = await startRedisHarness(context);
  const fingerprint = {
    dot: { wallMs: 1, counter: 0, actor: 'n1.test' },
    tombstone: false,
    expiresAtMs: 0,
    checksum: 0,
  };
  const list = (count: number, keyBytes: number): void => {
    const entries = Array.from({ length: count }, (_, index) => ({
      key: Buffer.from(String(index).padEnd(keyBytes)),
      fingerprint,
    }));
    node.scanOverride = () => Promise.resolve({ kind: 'page', entries, next: undefined });
  };
  list(12_000, 8);
  assert.match(await call('KEYS', '*'), /^\*12000\r\n/);
  assert.equal(await call('EVAL', "return #redis.call('KEYS', '*')", '0'), ':12000\r\n');
  list(clientLimits.clientOutputBytesMax / 4_096, 4_096);
  const refusal = /^-ERR KEYS found more than 32 MiB of keys/;
  assert.match(await call('KEYS', '*'), refusal);
  const script = "redis.call('RPUSH', KEYS[1], 'job') return redis.pcall('KEYS', '*')";
  assert.match(await call('EVAL', script, '1', 'ready'), refusal);
  assert.equal(await call('EXISTS', 'ready'), ':0\r\n');
});
