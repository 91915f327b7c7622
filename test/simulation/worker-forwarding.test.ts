/** An atomic update runs on the worker of its node that is a replica of the key. */

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';

import { murmur3 } from '../../src/core/ring/partitioner.ts';
import { Users } from '../../src/serving/access/users.ts';
import { decodeMessage } from '../../src/protocol/message-codec.ts';
import type { SimNode } from '../../src/sim/sim-node.ts';
import { collectPushes, type SimulatedRedisClient } from '../support/redis/simulated-redis.ts';
import { withWorkers, type Workers } from '../support/redis/simulated-workers.ts';
import { apiOf, bytes, kill, second } from '../support/node/sim-harness.ts';

interface Pair extends Workers {
  /** The worker that is a replica of the key. */
  readonly replica: SimNode;
  /** The other worker, and a client of it. */
  readonly other: SimNode;
  readonly client: SimulatedRedisClient;
}

function withPair(key: string, story: (harness: Pair) => Promise<void>): Promise<void> {
  return withWorkers(2, {}, async (harness) => {
    const { owners } = harness.node(1).placementOf(bytes(key));
    const replica = harness.workers.find(({ id }) => owners.includes(id));
    const other = harness.workers.find((worker) => worker !== replica);
    assert.ok(replica !== undefined && other !== undefined);
    await story({ ...harness, replica, other, client: harness.connect(other) });
  });
}

test('commands, scripts and transactions on one key group are forwarded, and reads and blocking commands are not [slow]', () =>
  withPair('{q}a', async ({ client, count, connect, replica }) => {
    const script = 'return(redis.call([[incrby]],KEYS[1],ARGV[1]))';
    const sha = createHash('sha1').update(script).digest('hex');
    const expect = async (request: string, reply: unknown, forwarded: number): Promise<void> => {
      const before = count('workers.forwarded');
      assert.deepEqual(await client.call(request), reply, request);
      assert.equal(count('workers.forwarded') - before, forwarded, request);
    };
    await expect('SET {q}a 1', 'OK', 1);
    await expect('INCRBY {q}a 9007199254740990', 2 ** 53 - 1, 1);
    await expect(`EVAL ${script} 1 {q}n 2`, 2, 1);
    await expect(`EVALSHA ${sha} 1 {q}n 3`, 5, 1);
    await expect('RPUSH {q}list x y', 2, 1);
    await expect('LMPOP 1 {q}list LEFT', ['{q}list', ['x']], 1);
    await expect('BLPOP {q}list 1', ['{q}list', 'y'], 0);
    await expect('GET {q}n', '5', 0);
    for (const isDisturbed of [false, true]) {
      await expect('WATCH {q}n', 'OK', 0);
      if (isDisturbed) await connect(replica).call('INCR {q}n');
      for (const request of ['MULTI', 'INCR {q}n', 'GET {q}n']) await client.call(request);
      await expect('EXEC', isDisturbed ? null : [6, '6'], 1);
    }
    assert.equal(count('workers.declined'), 0);
  }));

test("beside other writes, a forwarded script's own TRYAGAIN arrives unchanged [slow]", () =>
  withPair('{q}a', async ({ client, count }) => {
    const script = `EVAL "redis.call('INCR', KEYS[1]) return redis.error_reply('TRYAGAIN mine')" 1 {q}a`;
    const replies = await Promise.all(
      ['INCR {q}a', script, script, 'INCR {q}a'].map((request) => client.call(request)),
    );
    assert.deepEqual(replies, [1, '-TRYAGAIN mine', '-TRYAGAIN mine', 4]);
    assert.ok(count('workers.forwarded') > 0);
  }));

test('nothing is forwarded by a replica, by a tracking client, or for keys in several records', () =>
  withPair('k', async ({ client, connect, replica, count }) => {
    assert.equal(await connect(replica).call('INCR k'), 1);
    assert.equal(await client.call('RENAME k other'), 'OK');
    await client.call('HELLO 3');
    const pushed = collectPushes(client);
    assert.equal(await client.call('CLIENT TRACKING ON BCAST NOLOOP'), 'OK');
    assert.equal(await client.call('INCR k'), 1);
    assert.deepEqual([count('workers.served'), pushed], [0, []]);
  }));

test('a forwarded update counts for WAIT, and runs in the selected database', () =>
  withPair('k', async ({ client, count }) => {
    await client.call('INCR k');
    assert.ok((client.session.takeMinAckCount() ?? 0) >= 2);
    await client.call('SELECT 3');
    for (let at = 0; at < 10; at++) assert.equal(await client.call(`INCR k${at}`), 1);
    assert.ok(count('workers.forwarded') > 1);
    assert.equal(await client.call('DBSIZE'), 10);
  }));

test('a keyspace event is raised even right after the events were enabled [slow]', () =>
  withPair('k', async ({ client, connect, other, world }) => {
    const listener = connect(other);
    const pushed = collectPushes(listener);
    await listener.call('SUBSCRIBE __keyevent@0__:incrby');
    await client.call('CONFIG SET notify-keyspace-events EA');
    for (let round = 0; round < 2; round++) {
      await client.call('INCR k');
      await world.sleep(second);
    }
    assert.equal(pushed.filter(([kind]) => kind === 'message').length, 2);
  }));

test('the updates of one tick share a message, and later ones keep their order on a network that reorders', () =>
  withPair('k', async ({ client, cluster, count, world }) => {
    const first = await Promise.all(Array.from({ length: 50 }, () => client.call('INCR k')));
    assert.deepEqual([count('workers.served'), count('workers.forwarded')], [1, 50]);
    cluster.network.conditions = {
      ...cluster.network.conditions,
      delayMicrosMax: 3_000,
      reorderPerMillion: 300_000,
      duplicatePerMillion: 300_000,
    };
    const later: Promise<unknown>[] = [];
    while (later.length < 100) {
      later.push(client.call('INCR k'));
      await world.sleep(100);
    }
    assert.deepEqual(
      [...first, ...(await Promise.all(later))],
      Array.from({ length: 150 }, (_, at) => at + 1),
    );
    assert.equal(await client.call('GET k'), '150');
  }));

test('an update that must run locally waits for the forwarded updates of its key, and the reverse', () =>
  withPair('k', async ({ client, slowDown, nodes, replica, count }) => {
    await client.call('SADD k 0');
    slowDown(nodes.indexOf(replica) + 1, 20);
    const tooMany = Array.from({ length: 11_000 }, () => '1').join(' ');
    const replies = await Promise.all(
      ['SADD k 1', `SREM k ${tooMany}`, 'SADD k 1'].map((request) => client.call(request)),
    );
    assert.deepEqual([replies, count('workers.forwarded')], [[1, 1, 1], 3]);
  }));

test('a script that also uses a key outside its group waits for the forwarded scripts of that group', () =>
  withPair('{q}list', async ({ client, slowDown, nodes, replica }) => {
    slowDown(nodes.indexOf(replica) + 1, 20);
    const push = 'EVAL return(redis.call([[rpush]],KEYS[1],0))';
    const requests = [`${push} 1 {q}list`, `${push} 2 {q}list outside`, `${push} 1 {q}list`];
    assert.deepEqual(await Promise.all(requests.map((request) => client.call(request))), [1, 2, 3]);
  }));

test("a forwarded script's messages are sent by the client's own worker, also if the script shared a batch", () =>
  withPair('{q}n', async ({ client, connect, replica, other, world, count }) => {
    const listener = connect(replica);
    const pushed = collectPushes(listener);
    await listener.call('SUBSCRIBE events');
    const senders = new Map<string, SimNode>();
    for (const worker of [replica, other]) {
      const { messages } = apiOf(worker);
      const publish = messages.publish.bind(messages);
      messages.publish = (message) => {
        senders.set(Buffer.from(message.content).toString().slice(0, 6), worker);
        return publish(message);
      };
    }
    const script = 'EVAL redis.call([[incr]],KEYS[1]);redis.call([[publish]],[[events]],ARGV[1]) 1 {q}n';
    const local = connect(replica);
    const replies: Promise<unknown>[] = [];
    for (let round = 0; round < 10; round++) {
      replies.push(client.call(`${script} other${round}`), local.call(`${script} local${round}`));
      await world.sleep(500);
    }
    await Promise.all(replies);
    // Messages that are too large for a response make the script run on the client's worker.
    await client.call(
      `EVAL "for _ = 1, 10 do redis.call('publish', 'events', ARGV[1]) end" 1 {q}n other${'x'.repeat(30_000)}`,
    );
    await world.sleep(second);
    assert.deepEqual([count('workers.forwarded'), senders.size], [11, 21]);
    for (const [text, worker] of senders)
      assert.equal(worker.id, (text.startsWith('local') ? replica : other).id, text);
    assert.equal(pushed.filter(([kind]) => kind === 'message').length, 30);
  }));

test('an update with a large reply changes nothing on the replica, and runs locally before the later ones', () =>
  withPair('k', async ({ client, cluster }) => {
    const element = 'x'.repeat(20_000);
    for (let at = 0; at < 30; at++) await client.call(`RPUSH k ${element}`);
    let frameBytesMax = 0;
    cluster.network.beforeSend = (_, frame) => {
      const message = decodeMessage(frame, murmur3);
      if (message.type === 'reply' && message.reply.kind === 'forwarded')
        frameBytesMax = Math.max(frameBytesMax, frame.length);
    };
    const replies = await Promise.all(
      ['RPUSH k a', 'LPOP k 20', 'RPUSH k b'].map((request) => client.call(request)),
    );
    assert.deepEqual(replies, [31, Array.from({ length: 20 }, () => element), 12]);
    assert.equal(await client.call('LLEN k'), 12);
    assert.ok(frameBytesMax > 0 && frameBytesMax < 1_000, `a response of ${frameBytesMax} bytes`);
  }));

test('an update is never resent if its worker dies, and the next one runs locally', () =>
  withPair('k', async ({ client, cluster, replica, world, count }) => {
    assert.equal(await client.call('INCR k'), 1);
    cluster.network.beforeSend = (from, frame) => {
      const message = decodeMessage(frame, murmur3);
      if (from !== replica.id || message.type !== 'request' || message.request.kind !== 'put') return;
      cluster.network.beforeSend = undefined;
      world.scheduler.after(1, () => kill(replica));
    };
    assert.match(String(await client.call('INCR k')), /UNKNOWN outcome unknown/);
    assert.equal(count('workers.unknown'), 1);
    assert.match(String(await client.call('INCR k')), /^[23]$/);
    assert.equal(count('workers.forwarded'), 1);
  }));

test('a frozen worker is given up, and does not run the update when it resumes', () =>
  withPair('k', async (harness) => {
    const { client, replica, world } = harness;
    assert.equal(await client.call('INCR k'), 1);
    replica.scope?.pause();
    const tookMs = await harness.timeMs(async () =>
      assert.match(String(await client.call('INCR k')), /UNKNOWN /),
    );
    assert.ok(tookMs < 5_000, `${tookMs} ms`);
    assert.equal(await client.call('SET k 100'), 'OK');
    replica.scope?.resume();
    await world.sleep(5 * second);
    assert.equal(await client.call('GET k'), '100');
  }));

test('an update that has waited for a stalled worker is declined, and runs once', () =>
  withPair('k', async ({ client, replica, world, count }) => {
    replica.scope?.pause();
    const reply = client.call('INCR k');
    await world.sleep(0.4 * second);
    replica.scope?.resume();
    assert.deepEqual([await reply, count('workers.declined')], [1, 1]);
  }));

test('a worker that has stalled does not forward the update of a client that has left meanwhile', () =>
  withPair('k', async ({ client, connect, other, world, count }) => {
    const staying = connect(other);
    other.scope?.pause();
    await world.sleep(1.2 * second);
    const replies = [client.call('INCRBY k 100'), staying.call('INCR k')];
    other.scope?.resume();
    await world.sleep(1_000);
    client.close();
    await Promise.all(replies);
    assert.deepEqual([await staying.call('GET k'), count('workers.forwarded')], ['1', 1]);
  }));

test('a suspected worker gets no updates', () =>
  withPair('k', async ({ client, cluster, nodes, other, replica, slowDown, count }) => {
    slowDown(nodes.indexOf(replica) + 1, 200);
    const isSuspect = (): boolean =>
      apiOf(other)
        .peers()
        .some(({ id, up, suspect }) => id === replica.id && up && suspect);
    assert.ok(await cluster.waitUntil(isSuspect, 60 * second));
    assert.deepEqual([await client.call('INCR k'), count('workers.served')], [1, 0]);
  }));

test('a worker that is stopped finishes the updates that it has begun', () =>
  withPair('k', async ({ client, cluster, replica, count }) => {
    replica.diskLatency = { operationMicrosMax: 1, syncMicrosMin: 100_000, syncMicrosMax: 100_001 };
    const reply = client.call('INCR k');
    assert.ok(await cluster.waitUntil(() => count('workers.served') === 1, second));
    await replica.stop();
    assert.deepEqual([await reply, await client.call('INCR k')], [1, 2]);
  }));

test('a script that is forwarded after its user was removed has no permissions', () =>
  withPair('k', async ({ client, connect, replica, count, cluster }) => {
    const { session } = client;
    const rights = { read: [], write: ['k'], isMonitor: false, isAdmin: false };
    const users = new Users([{ name: 'shop', token: 'hash', ...rights }]);
    session.server.access.users = users;
    session.user = users.findByName('shop');
    const reply = client.call('EVAL return(redis.call([[set]],[[secret]],1)) 1 k');
    await cluster.waitUntil(() => session.lastCommand === 'eval', second, 1);
    session.server.access.users = new Users([]);
    assert.match(String(await reply), /NOPERM/);
    assert.equal(count('workers.forwarded'), 1);
    assert.equal(await connect(replica).call('EXISTS secret'), 0);
  }));
