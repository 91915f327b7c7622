/** `WATCH` of a missing key, which another client creates and deletes before `EXEC`. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { SimulatedRedisClient } from '../support/redis/simulated-redis.ts';
import { withWorkers, type Workers } from '../support/redis/simulated-workers.ts';
import {
  harmlessSteps,
  neighbourSteps,
  runWatchRace,
  seenSteps,
  unseenSteps,
} from '../support/redis/watch-races.ts';
import { bytes, kill, second } from '../support/node/sim-harness.ts';

async function checkRaces(
  { cluster, connect, machine, nodes }: Workers,
  races: readonly string[],
  { prefixes, commits }: { readonly prefixes: readonly string[]; readonly commits: boolean },
): Promise<void> {
  // During a migration, the delete of a missing key stores an entry in its group.
  const isMigrated = (): boolean =>
    nodes.every(
      ({ api }) => api?.members.settings.wholeGroups.length === api?.members.settings.groups.length,
    );
  assert.ok(await cluster.waitUntil(isMigrated, 120 * second));
  const clients = { watcher: connect(machine(1)), other: connect(machine(nodes.length)) };
  const wrong: string[] = [];
  for (const [database, prefix] of prefixes.entries()) {
    for (const client of Object.values(clients)) await client.call(`SELECT ${database}`);
    for (const [index, steps] of races.entries()) {
      const key = `${prefix.replace('#', String(index))}:${commits}`;
      if ((await runWatchRace(clients, key, steps)) !== commits) wrong.push(`${key}: ${steps}`);
    }
  }
  assert.deepEqual(wrong, []);
}

async function exec(client: SimulatedRedisClient): Promise<unknown> {
  return (await Promise.all(['MULTI', 'SET done 1', 'EXEC'].map((request) => client.call(request)))).at(-1);
}

for (const workers of [1, 2]) {
  const prefixes = ['k#', '{g#}k'];
  test(`with ${workers} workers, EXEC fails if the connection has seen the key exist, however it has [slow]`, () =>
    withWorkers(workers, {}, (harness) => checkRaces(harness, seenSteps, { prefixes, commits: false })));

  test(`with ${workers} workers, EXEC commits if the key has stayed missing [slow]`, () =>
    withWorkers(workers, {}, (harness) => checkRaces(harness, harmlessSteps, { prefixes, commits: true })));

  test(`with ${workers} workers, EXEC fails without a read if the key came and went [slow]`, () =>
    withWorkers(workers, {}, (harness) =>
      checkRaces(harness, unseenSteps, { prefixes: ['a#', '{g#}k', 'b#'], commits: false }),
    ));
}

test('a write to another key aborts EXEC only within a hash tag, so that a queue in a group by prefix starves no watcher', () =>
  withWorkers(1, { groups: ['{}', 'queue:'] }, async (harness) => {
    await checkRaces(harness, neighbourSteps, { prefixes: ['k#', 'queue:#'], commits: true });
    await checkRaces(harness, neighbourSteps, { prefixes: ['{g#}k'], commits: false });
  }));

test('in a group by prefix, EXEC fails if the connection has created the key, whichever worker stores it', () =>
  withWorkers(2, { groups: ['queue:'] }, async ({ connect, workers }) => {
    for (const worker of workers) {
      const clients = { watcher: connect(worker), other: connect(worker) };
      assert.equal(await runWatchRace(clients, `queue:${worker.id}`, '>INCR @ | DEL @'), false, worker.id);
    }
  }));

test('EXEC fails for a key that plain writes have created and deleted', () =>
  withWorkers(1, {}, async ({ connect, machine, node }) => {
    const [watcher, key] = [connect(machine(1)), bytes('k')];
    await watcher.call('WATCH k');
    await node(2).put({ key, value: key });
    await node(2).delete({ key });
    assert.equal(await exec(watcher), null);
    await watcher.call('WATCH k');
    assert.deepEqual(await exec(watcher), ['OK']);
  }));

test('EXEC fails for a key that came and expired, but not for one that had expired before WATCH', () =>
  withWorkers(1, {}, async ({ connect, machine, world }) => {
    const watcher = connect(machine(1));
    await watcher.call('WATCH k');
    await connect(machine(2)).call('SET k v PX 10');
    await world.sleep(second / 2);
    assert.equal(await exec(watcher), null);
    await watcher.call('WATCH k');
    assert.deepEqual(await exec(watcher), ['OK']);
  }));

test('EXEC commits although the tombstone was repaired, rewritten or purged since WATCH [slow]', () =>
  withWorkers(
    1,
    { timing: { floorMs: 500, floorLagMs: 5_000 } },
    async ({ connect, machine, node, world, cluster }) => {
      const [early, late] = [connect(machine(1)), connect(machine(1))];
      const key = bytes('k');
      await early.call('SET k v');
      kill(machine(3));
      await early.call('DEL k');
      for (const watcher of [early, late]) await watcher.call('WATCH k');
      assert.ok(await cluster.startAll(10 * second, [machine(3)]));
      await world.sleep(second);
      assert.equal((await node(3).get({ key, r: 3 })).kind, 'missing');
      const decide = () => ({ mutation: { kind: 'keep' }, result: 0 }) as const;
      for (let count = 0; count < 10; count++)
        assert.equal(
          (await node(2).update({ key, decide, isRewrite: true, client: undefined })).kind,
          'done',
        );
      assert.deepEqual(await exec(early), ['OK']);
      await world.sleep(60 * second);
      const read = await node(1).get({ key });
      assert.ok(read.kind === 'missing' && read.fingerprint === undefined, 'the tombstone was purged');
      assert.deepEqual(await exec(late), ['OK']);
    },
  ));
