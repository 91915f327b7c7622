/** A sorted set can lose any share of its members in one command. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { StoredPages } from '../../../../test/support/pages/stored-pages.ts';
import { call, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';
import { runUnsliced } from '../../../core/async/time-slicing.ts';
import { pageLimits } from '../../../core/btree/btree.ts';
import { SortedSet, type ScoredMember } from '../../../values/collections/sorted-set.ts';

const nameOf = (rank: number): string => String(rank).padStart(5, '0');

test('both trees of a sorted set lose exactly the range, also if it ends among equal scores', () => {
  const members = Array.from({ length: 1_100 }, (_, rank): ScoredMember => [nameOf(rank), (rank >> 4) - 9]);
  const pages = new StoredPages(pageLimits);
  const trees = new SortedSet(new Map(members)).trees.map((tree) => pages.commit(tree).tree);
  for (const [start, end] of [
    [0, 1],
    [5, 25],
    [3, 555],
    [555, 1_100],
    [1, 1_099],
  ] as const) {
    const zset = new SortedSet(trees);
    runUnsliced(zset.deleteRange({ start, end }));
    const stored = new SortedSet(zset.trees.map((tree) => pages.commit(tree).tree));
    const survivors = members.toSpliced(start, end - start);
    assert.deepEqual([zset.size, stored.size], [survivors.length, survivors.length]);
    assert.deepEqual([...stored], survivors);
    assert.deepEqual(
      members.filter(([name, score]) => stored.get(name) === score),
      survivors,
    );
  }
});

test('long members are removed with pauses, though they are few', () => {
  const members = Array.from({ length: 300 }, (_, rank): ScoredMember => [nameOf(rank).padEnd(2_000), rank]);
  const zset = new SortedSet(new SortedSet(new Map(members)).trees);
  assert.ok([...zset.deleteRange({ start: 0, end: 100 })].length > 0);
  assert.deepEqual(
    [...zset.keys()].sort(),
    members.slice(100).map(([name]) => name),
  );
});

test('every command removes over 50,000 members: alone, in a transaction, in a script and in a key group [slow]', async (context) => {
  const harness = await startRedisHarness(context, { groups: ['{}'] });
  const client = await harness.connect();
  await call(
    client,
    `ZADD {g}all ${Array.from({ length: 50_010 }, (_, rank) => `0 ${nameOf(rank)}`).join(' ')}`,
  );
  const script = (body: string): string => `EVAL "local k = KEYS[1] ${body}" 1 @`;
  for (const [key, requests, reply, size] of [
    ['z', ['ZREMRANGEBYRANK @ 0 50000'], 50_001, 9],
    ['{g}z', ['ZREMRANGEBYLEX @ - [50000'], 50_001, 9],
    ['z', ['MULTI', 'ZADD @ 1 new', 'ZREMRANGEBYSCORE @ 0 0', 'INCR count', 'EXEC'], [1, 50_010, 1], 1],
    ['{g}z', ['ZREMRANGEBYSCORE @ -inf +inf'], 50_010, 0],
    ['z', [script("return redis.call('ZPOPMIN', k, 50001)[100001]")], '50000', 9],
    ['{g}z', [script("return redis.call('ZPOPMAX', k, 50001)[100001]")], '00009', 9],
    ['{g}z', [script("return #redis.call('ZMPOP', 1, k, 'MIN', 'COUNT', 50001)[2]")], 50_001, 9],
  ] as const) {
    assert.equal(await call(client, `COPY {g}all ${key} REPLACE`), 1);
    let lastReply: unknown;
    for (const request of requests) lastReply = await call(client, request.replace('@', key));
    assert.deepEqual([lastReply, await call(client, `ZCARD ${key}`)], [reply, size], requests.join());
  }
});
