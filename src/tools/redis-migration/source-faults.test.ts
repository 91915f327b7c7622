/** The follower and the comparison conclude nothing from a source that redirects, is busy, or has lost its master. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { until } from '../../../test/support/frontends/test-harness.ts';
import type { FakePrimary } from '../../../test/support/redis/fake-primary.ts';
import {
  bothSides,
  compare,
  startFollower,
  syncOnce,
  valueIn,
} from '../../../test/support/redis/test-follower.ts';
import { judgeCheck, judgeFollow } from './follow-verdict.ts';
import { KeyScope } from './key-scope.ts';
import { SlotMigrationError } from './redis-client.ts';

const host = '127.0.0.1';
const busyReply = '-BUSY Redis is busy running a script.';

/** Makes the server a Redis Cluster master. The key `b` is in slot 3300, and `a` is in slot 15495. */
function serveSlots(server: FakePrimary, slots: string, intercept?: FakePrimary['intercept']): void {
  server.infoLines = ['cluster_enabled:1'];
  server.intercept = (args) =>
    args[0] === 'CLUSTER' ? `+id :1@2 myself,master - 0 0 1 connected ${slots}` : intercept?.(args);
}

/** Gives the reply to the first command that starts with `words`. Returns a function that tells whether that has happened. */
function replyOnce(server: FakePrimary, words: string, reply: string): () => boolean {
  let hasReplied = false;
  server.intercept = (args) => {
    if (hasReplied || !args.join(' ').startsWith(words)) return undefined;
    hasReplied = true;
    return reply;
  };
  return () => hasReplied;
}

test('the keys of other shards are neither deleted nor compared', async (t) => {
  const [server, cluster] = await bothSides(t);
  serveSlots(server, '0-8191');
  await server.write('SET', 'b', '1');
  await cluster.request('PUT', '/kv/a', { body: '1' });
  assert.equal((await syncOnce(startFollower(t, server, cluster))).extraCount, 0);
  assert.deepEqual([valueIn(cluster, 'a'), valueIn(cluster, 'b')], ['1', '1']);
  assert.deepEqual(await compare(server, cluster), { equal: 1, different: 0, inconclusive: 0 });
});

test('a redirect ends the follower and the comparison', async (t) => {
  for (const redirect of ['MOVED', 'ASK']) {
    const [server, cluster] = await bothSides(t);
    serveSlots(server, '0-8191', ([, key]) => (key === 'b' ? `-${redirect} 3300 ${host}:1` : undefined));
    const { shown, stop } = startFollower(t, server, cluster);
    await until(() => shown() !== '');
    await server.write('SET', 'b', '1');
    await assert.rejects(stop(), SlotMigrationError);
    await assert.rejects(compare(server, cluster), SlotMigrationError);
  }
});

test('a key that arrives from another shard ends the follower, and is not written', async (t) => {
  const [server, cluster] = await bothSides(t);
  serveSlots(server, '0-8191');
  const { shown, stop } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  await server.write('SET', 'a', '1');
  await assert.rejects(stop(), /"a" has arrived from another shard/);
  assert.equal(valueIn(cluster, 'a'), undefined);
});

test('a change of the slots ends the follower, and the next run is a full sync [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  serveSlots(server, '0-8191');
  await server.write('SET', 'b', '1');
  await syncOnce(startFollower(t, server, cluster));
  const { shown, stop } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  assert.equal(server.snapshots, 1);
  // An atomic slot migration needs neither a redirect nor a command with keys.
  await server.run('SET', 'a', '1');
  serveSlots(server, '0-16383');
  await assert.rejects(stop(), /the slots of .* have changed/);
  await syncOnce(startFollower(t, server, cluster));
  assert.equal(valueIn(cluster, 'a'), '1');
});

test('a change of the slots during a comparison ends it', async (t) => {
  const [server, cluster] = await bothSides(t);
  serveSlots(server, '0-8191', ([name]) => void (name === 'SCAN' && serveSlots(server, '0-16383')));
  await assert.rejects(compare(server, cluster), SlotMigrationError);
});

test('a Redis Cluster replica is asked to serve reads', async (t) => {
  const [server, cluster] = await bothSides(t);
  await server.run('SET', 'b', '1');
  let isReadOnly = false;
  serveSlots(server, '0-8191', ([name, key]) => {
    isReadOnly ||= name === 'READONLY';
    return key === 'b' && !isReadOnly ? `-MOVED 3300 ${host}:1` : undefined;
  });
  assert.deepEqual(await compare(server, cluster), { equal: 0, different: 1, inconclusive: 0 });
});

test('a position of 0.12.0, which may lie after a missed change, leads to a full sync [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const body = readFileSync(
    new URL('../../../test/fixtures/tools-0.12.0/position.txt', import.meta.url),
    'utf8',
  );
  server.resetReplicationId(/"id":"(\w+)"/.exec(body)?.[1]);
  await server.run('SET', 'balance', 'old');
  await syncOnce(startFollower(t, server, cluster));
  await cluster.request('PUT', `/kv/@db0/follow/${host}:${server.port}`, { body });
  await server.run('SET', 'balance', 'new');
  await syncOnce(startFollower(t, server, cluster));
  assert.equal(valueIn(cluster, 'balance'), 'new');
});

test('the changes of a replica start in the database that its snapshot names', async (t) => {
  const [server, cluster] = await bothSides(t);
  server.infoLines = ['master_link_status:up'];
  await assert.rejects(syncOnce(startFollower(t, server, cluster)), /does not name the database/);
  server.streamDatabase = 2;
  const { shown, stop } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  await server.run('SET', 'a', '1');
  await server.run('MOVE', 'a', '2');
  server.propagate('SET', 'a', '1');
  await until(() => valueIn(cluster, '@db2/a') === '1');
  assert.equal((await stop()).isConfirmed, true);
});

test('a replica whose link is down confirms nothing', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { shown, stop } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  server.infoLines = ['master_link_status:down'];
  assert.equal((await stop()).isConfirmed, false);
  await assert.rejects(compare(server, cluster), /is a replica that has lost its master/);
});

test('a replica, which may lag, neither has caught up nor passes a comparison', async (t) => {
  const [server, cluster] = await bothSides(t);
  await server.run('SET', 'a', '1');
  const { shown, stop } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  server.infoLines = ['master_link_status:up', 'master_host:primary', 'master_port:6379'];
  // A heartbeat may have been on its way for any time.
  const timer = setInterval(() => server.propagate('PING'), 20);
  t.after(() => clearInterval(timer));
  const verdicts = [
    judgeFollow(await stop(), { skips: true }),
    judgeCheck(await compare(server, cluster), { skips: true }),
  ];
  for (const { isSuccess, problems } of verdicts) {
    assert.equal(isSuccess, false);
    assert.match(problems.join(), /^The server is a replica of primary:6379,/);
  }
});

test('the offset of another replication id confirms nothing', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { shown, stop } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  server.resetReplicationId();
  assert.equal((await stop()).isConfirmed, false);
});

test('a server that is busy during the search for lost keys confirms nothing', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { shown, stop } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  replyOnce(server, 'SCAN', busyReply);
  assert.equal((await stop()).isConfirmed, false);
});

test('a change is copied although the server does not name its keys [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { shown, stop } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  for (const [index, reply] of [busyReply, '-ERR Invalid arguments specified for command'].entries()) {
    const hasReplied = replyOnce(server, 'COMMAND GETKEYS', reply);
    await server.run('ZADD', 'day', '1', 'ada');
    await server.write('ZUNIONSTORE', `week${index}`, '1', 'day');
    await until(() => hasReplied() && cluster.node.records.has(`week${index}`));
  }
  await server.run('SET', 'a', '1');
  server.propagate('RENAMED-COMMAND', 'a');
  await until(() => valueIn(cluster, 'a') === '1');
  assert.equal((await stop()).isSynced, true);
});

test('an unknown error ends the follower', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { shown, stop } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  replyOnce(server, 'DUMP', '-NOVEL reason');
  await server.write('SET', 'a', '1');
  await assert.rejects(stop(), /rejected DUMP: NOVEL reason/);
});

test('function libraries are read again if the server was busy [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { shown, stop } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  for (const name of ['LIST', 'DUMP']) {
    replyOnce(server, `FUNCTION ${name}`, busyReply);
    await server.write(
      'FUNCTION',
      'LOAD',
      `#!lua name=${name}\nredis.register_function('${name}', function() end)`,
    );
    await until(() => valueIn(cluster, '@db0/functions')?.includes(`name=${name}`) === true);
  }
  const { refused, isSynced } = await stop();
  assert.deepEqual([refused.size, isSynced], [0, true]);
});

test('a transaction that writes on both sides of the scope ends the follower, also in the next run [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const start = (): ReturnType<typeof startFollower> =>
    startFollower(t, server, cluster, true, false, KeyScope.parse({ prefix: ['shop:'] }));
  const propagate = (lines: string): void => {
    for (const line of lines.split(', ')) server.propagate(...line.split(' '));
  };
  const first = start();
  await until(() => first.shown() !== '');
  propagate('MULTI, DEL shop:a, DEL shop:b, EXEC, MULTI, DEL billing:a, EXEC, DEL shop:c');
  assert.equal((await first.stop()).isConfirmed, true);
  const second = start();
  await until(() => second.shown() !== '');
  propagate('MULTI, DEL billing:jobs');
  // The position that is saved in the middle of the transaction lies before it.
  assert.equal((await second.stop()).isConfirmed, false);
  propagate('DEL shop:stock, EXEC');
  await assert.rejects(
    syncOnce(start()),
    /a script or transaction on "shop:stock", .* and on "billing:jobs"/,
  );
});
