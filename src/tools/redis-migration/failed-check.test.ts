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
import { judgeFollow } from './follow-verdict.ts';
import type { FollowResult } from './follower.ts';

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

test('after a failed check, the next run copies all keys again, and the one after it resumes', async (t) => {
  const [server, cluster] = await syncBothSides(t);
  await server.run('SET', 'a', 'new');
  assert.equal((await compare(server, cluster)).different, 1);
  for (let run = 0; run < 2; run++) {
    const result = await syncOnce(startFollower(t, server, cluster));
    assert.deepEqual([isCaughtUp(result), valueIn(cluster, 'a'), server.snapshots], [true, 'new', 2]);
  }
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

test('keys that keep changing cause no full sync [slow]', async (t) => {
  const [server, cluster] = await syncBothSides(t);
  server.intercept = ([name]) =>
    name === 'DUMP' ? server.run('APPEND', 'a', '+').then(() => undefined) : undefined;
  assert.deepEqual(await compare(server, cluster), { equal: 0, different: 0, inconclusive: 1 });
  server.intercept = undefined;
  await syncOnce(startFollower(t, server, cluster));
  assert.equal(server.snapshots, 1);
});
