import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCountedCluster, type CountedCluster } from '../../../test/support/sim/counted-cluster.ts';

const refusal =
  /^-ERR a script may not both list ".*" and create ".*".* nothing was changed\. Keep the names in a set/;
const takeSlot =
  "if #redis.call('KEYS', ARGV[1]) >= 3 then return 0 end redis.call('SET', KEYS[1], 1) return 1";

function withCluster(run: (counted: CountedCluster) => Promise<void>): Promise<void> {
  return withCountedCluster({ nodes: 3, config: { groups: ['{}'] } }, run);
}

test('a script that creates a key that matches its own listing is refused, and changes nothing', () =>
  withCluster(async (counted) => {
    const client = counted.connect();
    const create = "redis.call('SET', 'slot:1', 1)";
    await client.call('SET spare 1');
    for (const body of [
      `redis.call('KEYS', 'slot:*') ${create}`,
      `${create} redis.call('KEYS', 'slot:*')`,
      `redis.call('SCAN', 0, 'MATCH', 'slot:?') ${create}`,
      `redis.call('SCAN', 0) ${create}`,
      `redis.pcall('KEYS', 'slot:*') pcall(function() ${create} end)`,
      `redis.call('KEYS', 'slot:*') ${create} error('failed')`,
      "redis.call('KEYS', 'slot:*') redis.call('RENAME', 'spare', 'slot:1')",
    ]) {
      for (const keys of ['0', '1 slot:1', '1 {group}key']) {
        const reply = await client.call(`EVAL "redis.call('INCR', 'runs') ${body}" ${keys}`);
        assert.match(String(reply), refusal, `${body} ${keys}`);
      }
    }
    const take = `function(KEYS, ARGV) ${takeSlot} end`;
    await client.call(`FUNCTION LOAD "#!lua name=slots\\nredis.register_function('take', ${take})"`);
    assert.match(String(await client.call('FCALL take 1 slot:1 slot:*')), refusal);
    const transaction = ['MULTI', 'INCR runs', `EVAL "${takeSlot}" 1 slot:1 slot:*`, 'EXEC'];
    assert.match(
      String((await Promise.all(transaction.map((request) => client.call(request)))).at(-1)),
      refusal,
    );
    assert.deepEqual(await client.call('KEYS *'), ['spare']);
  }));

test('a script may change and delete the keys that it lists, and create others', () =>
  withCluster(async (counted) => {
    const client = counted.connect();
    await client.call('MSET slot:1 1 slot:2 1');
    for (const body of [
      "redis.call('INCR', 'slot:1')",
      "redis.call('DEL', 'slot:1') redis.call('SET', 'slot:1', 1)",
      "redis.call('SET', 'slot:3', 1) redis.call('DEL', 'slot:3')",
      "redis.call('DEL', 'slot:2')",
      "redis.call('SET', 'cursor', 1)",
    ])
      assert.equal(await client.call(`EVAL "redis.call('KEYS', 'slot:*') ${body} return 1" 0`), 1, body);
  }));

test('a key that has expired counts as new', () =>
  withCluster(async (counted) => {
    const client = counted.connect();
    await client.call('SET slot:1 1 PX 100');
    await counted.world.sleep(2_000_000);
    assert.match(String(await client.call(`EVAL "${takeSlot}" 1 slot:1 slot:*`)), refusal);
  }));

test('scripts that count the keys of their key group admit no more clients than there are slots', () =>
  withCluster(async (counted) => {
    const clients = [0, 1, 2].flatMap(() => counted.cluster.nodes.map((node) => counted.connect(node)));
    const replies = await Promise.all(
      clients.map((client, id) => client.call(`EVAL "${takeSlot}" 1 {slot}:${id} {slot}:*`)),
    );
    assert.deepEqual(replies.map(String).toSorted().join(''), '000000111');
  }));

test("a script's listing and its refusal do not affect the other scripts of its pipeline, batch or transaction", () =>
  withCluster(async (counted) => {
    const client = counted.connect();
    const send = (...requests: string[]): Promise<unknown[]> =>
      Promise.all(requests.map((request) => client.call(request)));
    const list = (key: string): string =>
      `EVAL "redis.call('KEYS', '*') redis.call('DEL', KEYS[1]) return 0" 1 ${key}`;
    const create = (key: string): string => `EVAL "return redis.call('INCR', KEYS[1])" 1 ${key}`;
    for (const prefix of ['', '{group}']) {
      const requests = [create(`${prefix}a`), create(`${prefix}b`), list(`${prefix}c`), create(`${prefix}d`)];
      const replies = await send(
        ...requests,
        `EVAL "${takeSlot}" 1 ${prefix}slot *slot`,
        create(`${prefix}e`),
      );
      assert.deepEqual(replies.toSpliced(4, 1), [1, 1, 0, 1, 1]);
      assert.match(String(replies[4]), refusal);
    }
    assert.deepEqual((await send('MULTI', create('x'), list('y'), create('z'), 'EXEC')).at(-1), [1, 0, 1]);
  }));

test('a listing within a key group has a key once if the script has replaced an expired one', () =>
  withCluster(async (counted) => {
    const client = counted.connect();
    await client.call('SET {slot}:1 1 PX 100');
    await counted.world.sleep(200_000);
    const script = "redis.call('SET', KEYS[1], 1) return redis.call('KEYS', '{slot}:*')";
    assert.deepEqual(await client.call(`EVAL "${script}" 1 {slot}:1`), ['{slot}:1']);
    await client.call('SET {slot}:2 1');
    await client.call('PEXPIRE {slot}:1 100');
    await counted.world.sleep(200_000);
    const scan =
      "redis.call('SET', KEYS[1], 1) local cursor, names = '0', '' repeat " +
      "local page = redis.call('SCAN', cursor, 'MATCH', '{slot}:*', 'COUNT', 1) " +
      "cursor, names = page[1], names .. table.concat(page[2]) until cursor == '0' return names";
    assert.equal(await client.call(`EVAL "${scan}" 1 {slot}:1`), '{slot}:1{slot}:2');
  }));

test("KEYS within a key group reads only the pages of its pattern's prefix, and finds all of their keys", () =>
  withCountedCluster({ nodes: 4, config: { groups: ['{}'] } }, async (counted) => {
    const replicas = counted.replicasOf('{g}');
    const fill = "for i = 1, 3000 do redis.call('SET', '{g}' .. i, string.rep('x', 100)) end";
    await counted.connect(replicas[0]).call(`EVAL "${fill}" 1 {g}`);
    const outsider = counted.cluster.nodes.find((node) => !replicas.includes(node));
    const client = counted.connect(outsider);
    const count = (pattern: string): Promise<unknown> =>
      client.call(
        `EVAL "redis.call('SET', KEYS[1], 1) return #redis.call('KEYS', ARGV[1])" 1 {g}20x ${pattern}`,
      );
    const countFetchedPages = (): number => outsider?.api?.counters()['pages.fetched'] ?? 0;
    assert.equal(await count('{g}20*'), 112);
    const narrowPages = countFetchedPages();
    assert.equal(await count('{g}*'), 3001);
    assert.ok(narrowPages < countFetchedPages() / 3, `${narrowPages} of ${countFetchedPages()} pages`);
    for (const [pattern, expected] of Object.entries({ '{g}1*': 1111, '{g}999': 1, '{g}2?': 10, '{g}x*': 0 }))
      assert.equal(await count(pattern), expected, pattern);
  }));
