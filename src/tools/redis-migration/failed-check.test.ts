import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { until, type Harness } from '../../../test/support/frontends/test-harness.ts';
import { FakePrimary } from '../../../test/support/redis/fake-primary.ts';
import {
  bothSides,
  compare,
  startFollower,
  syncOnce,
  valueIn,
} from '../../../test/support/redis/test-follower.ts';
import { UnconfirmedLossError } from './collisions.ts';
import { ScopeCrossedError } from './command-effects.ts';
import { judgeFollow } from './follow-verdict.ts';
import type { FollowResult } from './follower.ts';
import { KeyScope } from './key-scope.ts';

/** Both sides after a run of the follower, which has copied the key `a`. */
async function syncBothSides(t: TestContext): Promise<readonly [FakePrimary, Harness]> {
  const [server, cluster] = await bothSides(t);
  await server.write('SET', 'a', 'old');
  await syncOnce(startFollower(t, server, cluster));
  return [server, cluster];
}

function isCaughtUp(result: FollowResult): boolean {
  return judgeFollow(result, { skips: false }).isCaughtUp;
}

test('after a failed check, the next run copies all keys again, and the one after it does not', async (t) => {
  const [server, cluster] = await syncBothSides(t);
  await server.run('SET', 'a', 'new');
  assert.equal((await compare(server, cluster)).different, 1);
  for (const copiedCount of [1, 0]) {
    const result = await syncOnce(startFollower(t, server, cluster));
    assert.deepEqual(
      [isCaughtUp(result), valueIn(cluster, 'a'), result.copiedCount],
      [true, 'new', copiedCount],
    );
  }
});

test('after a failed check, the next run deletes a key that only the cluster has [slow]', async (t) => {
  const [server, cluster] = await syncBothSides(t);
  await server.write('SET', 'b', '1');
  await syncOnce(startFollower(t, server, cluster));
  await server.run('DEL', 'a');
  await compare(server, cluster);
  const result = await syncOnce(startFollower(t, server, cluster));
  assert.deepEqual([isCaughtUp(result), valueIn(cluster, 'a')], [true, undefined]);
});

for (const [cause, prepare] of [
  ['a failed check', compare],
  ['an overflow of the backlog', (server: FakePrimary): void => server.trimBacklog()],
] as const) {
  test(`${cause} does not let the next run delete flushed keys`, async (t) => {
    const [server, cluster] = await syncBothSides(t);
    await server.run('DEL', 'a');
    server.propagate('FLUSHALL');
    await prepare(server, cluster);
    await assert.rejects(syncOnce(startFollower(t, server, cluster)), /has 0 keys, but is missing 1/);
    assert.equal(valueIn(cluster, 'a'), 'old');
  });
}

test('a failed check does not let the next run pass a command that crosses the scope [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const scope = KeyScope.parse({ prefix: ['shop:'] });
  for (const key of ['shop:a', 'shop:b']) await server.write('SET', key, '1');
  await syncOnce(startFollower(t, server, cluster, true, false, scope));
  await server.write('RENAME', 'shop:a', 'other');
  assert.equal((await compare(server, cluster, { scope })).different, 1);
  await assert.rejects(syncOnce(startFollower(t, server, cluster, true, false, scope)), ScopeCrossedError);
});

test('a collision that a check has found does not keep the next run from copying other keys [slow]', async (t) => {
  const [server, cluster] = await syncBothSides(t);
  await cluster.request('PUT', '/kv/shared', { body: 'theirs' });
  await server.write('SET', 'shared', 'ours');
  await compare(server, cluster);
  await server.write('SET', 'a', 'new');
  const { refused } = await syncOnce(startFollower(t, server, cluster));
  assert.deepEqual(
    [[...refused.keys()], valueIn(cluster, 'shared'), valueIn(cluster, 'a')],
    [['0/shared'], 'theirs', 'new'],
  );
});

test('a check with --skip causes no copy', async (t) => {
  const [server, cluster] = await syncBothSides(t);
  await server.run('SET', 'a', 'new');
  assert.equal((await compare(server, cluster, { skips: true })).different, 1);
  assert.equal((await syncOnce(startFollower(t, server, cluster))).copiedCount, 0);
});

test('a run that ends before it has copied all keys again leaves that to the next [slow]', async (t) => {
  const [server, cluster] = await syncBothSides(t);
  await server.run('SET', 'a', 'new');
  await compare(server, cluster);
  const { stop } = startFollower(t, server, cluster);
  let hasStartedCopy = false;
  server.intercept = ([name]) => {
    hasStartedCopy ||= name === 'DUMP';
    return name === 'DUMP' ? Promise.reject(new Error('drops the connection')) : undefined;
  };
  await until(() => hasStartedCopy);
  assert.equal((await stop()).isSynced, false);
  server.intercept = undefined;
  await syncOnce(startFollower(t, server, cluster));
  assert.equal(valueIn(cluster, 'a'), 'new');
});

test('a check that fails while all keys are copied again still counts [slow]', async (t) => {
  const [server, cluster] = await syncBothSides(t);
  await server.run('SET', 'a', 'new');
  await compare(server, cluster);
  server.intercept = ([name]) => {
    if (name !== 'DUMP') return undefined;
    server.intercept = undefined;
    return compare(server, cluster).then(() => undefined);
  };
  assert.equal((await syncOnce(startFollower(t, server, cluster))).hasFailedCheck, true);
});

test('a check counts although it has compared another address, such as the master of the followed replica [slow]', async (t) => {
  const [server, cluster] = await syncBothSides(t);
  const master = await FakePrimary.start(t);
  for (const each of [master, server]) await each.run('SET', 'a', 'new');
  await compare(master, cluster);
  await syncOnce(startFollower(t, server, cluster));
  assert.equal(valueIn(cluster, 'a'), 'new');
});

test('a follower that runs during a failed check has not caught up, unless a later check passes [slow]', async (t) => {
  for (const passesLater of [false, true]) {
    const [server, cluster] = await syncBothSides(t);
    const { shown, stop } = startFollower(t, server, cluster);
    await until(() => shown() !== '');
    await server.run('SET', 'a', 'new');
    await compare(server, cluster);
    await server.run('SET', 'a', 'old');
    if (passesLater) await compare(server, cluster);
    assert.equal(isCaughtUp(await stop()), passesLater);
  }
});

test('a failed check does not let the next run replace the writes of other clients', async (t) => {
  const [server, cluster] = await syncBothSides(t);
  await cluster.request('PUT', '/kv/a', { body: 'after the cut-over' });
  await compare(server, cluster);
  await assert.rejects(syncOnce(startFollower(t, server, cluster)), UnconfirmedLossError);
  assert.equal(valueIn(cluster, 'a'), 'after the cut-over');
});

test('keys that keep changing cause no copy [slow]', async (t) => {
  const [server, cluster] = await syncBothSides(t);
  server.intercept = ([name]) =>
    name === 'DUMP' ? server.run('APPEND', 'a', '+').then(() => undefined) : undefined;
  assert.deepEqual(await compare(server, cluster), { equal: 0, different: 0, inconclusive: 1 });
  server.intercept = undefined;
  assert.equal((await syncOnce(startFollower(t, server, cluster))).copiedCount, 0);
});
