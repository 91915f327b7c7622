/** The setting `redisUnordered` on whole clusters: which order it lifts, which it keeps, and the work that it saves. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { DirectCommits } from '../../src/node/transactions/direct/direct-commits.ts';
import { LedgerPool } from '../../src/node/transactions/ledger-pool.ts';
import { clientLimits } from '../../src/serving/client-limits.ts';
import { SimulatedRedis, type SimulatedRedisClient } from '../support/redis/simulated-redis.ts';
import { withWorkers, type Workers } from '../support/redis/simulated-workers.ts';
import { withTwoRegions } from '../support/sim/two-regions.ts';

type Limiter = (key: string) => string[];

const unorderedPrefixes = ['rl:', 'cache:'];
const byScript: Limiter = (key) => [
  `EVAL "return {redis.call('INCR', KEYS[1]), redis.call('EXPIRE', KEYS[1], 600)}" 1 ${key}`,
];
const byMulti: Limiter = (key) => ['MULTI', `INCR ${key}`, `EXPIRE ${key} 600`, 'EXEC'];
const limiters = { script: byScript, MULTI: byMulti };
const webRequestCount = 320;
const largeKeys = ['large1', 'large2', 'large3', 'large4'];
const largeValue = 'x'.repeat(clientLimits.mergeBytesMax / 2);

/** Resolves to the replies, without the acknowledgements. */
async function pipeline(client: SimulatedRedisClient, requests: readonly string[]): Promise<unknown[]> {
  const replies = await Promise.all(requests.map((request) => client.call(request)));
  return replies.filter((reply) => reply !== 'OK' && reply !== 'QUEUED');
}

/** Whether `observer` sees a limiter's hit before the end of a long chain of writes that `client` has pipelined first. */
async function overtakes(
  { client, observer }: Readonly<Record<'client' | 'observer', SimulatedRedisClient>>,
  limit: Limiter,
  key: string,
): Promise<boolean> {
  await pipeline(client, ['DEL slow', `DEL ${key}`]);
  // One merge could finish as soon as the limiter does. No two deletes of these values fit into one.
  for (const large of largeKeys) assert.equal(await client.call(`SET ${large} ${largeValue}`), 'OK');
  const chain = Array.from({ length: 8 }, () => ['SET slow 0', 'GET slow']).flat();
  chain.push(...largeKeys.map((large) => `DEL ${large}`));
  const replies = pipeline(client, [...chain, 'SET slow done', ...limit(key)]);
  while ((await observer.call(`GET ${key}`)) === null);
  const isOvertaken = (await observer.call('GET slow')) !== 'done';
  await replies;
  return isOvertaken;
}

async function assertKeptOrder(client: SimulatedRedisClient, key: string): Promise<void> {
  const mget = `MGET cache:none ${key}`;
  const otherScript = `EVAL "return redis.call('INCR', '${key}')" 1 lock`;
  const hits = [...byScript(key), ...byMulti(key)];
  assert.deepEqual(
    await pipeline(client, [
      `SET ${key} 10`,
      ...hits,
      mget,
      `INCR ${key}`,
      ...hits,
      mget,
      ...hits,
      otherScript,
    ]),
    [[11, 1], [12, 1], [null, '12'], 13, [14, 1], [15, 1], [null, '15'], [16, 1], [17, 1], 18],
  );
}

for (const { title, workers = 1, database = 0, groups = ['{}'], key = 'rl:a', isGrouped = false } of [
  { title: 'in another database [slow]', database: 1 },
  { title: 'with workers [slow]', workers: 2 },
  { title: 'with a hash tag and workers [slow]', workers: 2, key: 'rl:{a}', isGrouped: true },
  { title: 'in the catch-all group of another database [slow]', groups: [''], database: 2, isGrouped: true },
])
  test(`a limiter leaves the order of its connection, but not that of its key, ${title}`, () =>
    withWorkers(workers, { groups, unorderedPrefixes, valueBytesMax: largeValue.length }, async (harness) => {
      for (const worker of harness.workers) {
        const clients = { client: harness.connect(worker), observer: harness.connect(worker) };
        for (const client of Object.values(clients)) await client.call(`SELECT ${database}`);
        assert.equal(await overtakes(clients, byMulti, key), true);
        // A script may use any key of its group.
        assert.equal(await overtakes(clients, byScript, key), !isGrouped);
        for (const limit of [byScript, byMulti]) assert.equal(await overtakes(clients, limit, 'lock'), false);
        await assertKeptOrder(clients.client, key);
      }
    }));

for (const [where, [ofHome, ofFollower]] of Object.entries({
  'both regions': [unorderedPrefixes, unorderedPrefixes],
  'the home region': [unorderedPrefixes, []],
  'the follower region': [[], unorderedPrefixes],
} as const))
  test(`with the setting in ${where}, keys keep their order through either region [slow]`, () =>
    withTwoRegions({}, async (regions) => {
      await regions.join();
      const [home, follower] = [ofHome, ofFollower].map(
        (prefixes) => new SimulatedRedis(regions.world, { unorderedPrefixes: prefixes }),
      );
      const [client, observer] = regions.eu.nodes.map((node) => home?.connect(node));
      const [remote] = regions.us.nodes.map((node) => follower?.connect(node));
      assert.ok(client !== undefined && observer !== undefined && remote !== undefined);
      for (const limit of [byScript, byMulti]) {
        assert.equal(await overtakes({ client, observer }, limit, 'rl:a'), ofHome.length > 0);
        assert.equal(await overtakes({ client: remote, observer }, limit, 'lock'), false);
      }
      await assertKeptOrder(client, 'rl:b');
      await assertKeptOrder(remote, 'rl:c');
      await remote.call('READWRITE');
      await assertKeptOrder(remote, 'rl:d');
    }));

/** The load of benchmark/suite/sections/web.ts: 32 requests at a time, over one connection. */
async function serveWebRequests({ connect, machine, world }: Workers, limit: Limiter): Promise<void> {
  const [client, random] = [connect(machine(1)), world.random.fork('users')];
  const hitCounts = new Map<string, number>();
  let startedCount = 0;
  const serve = async (): Promise<void> => {
    while (startedCount++ < webRequestCount) {
      const [key = '', session, page] = ['rl:', 'sess:', 'cache:'].map(
        (prefix) => prefix + random.below(2_000),
      );
      const hitCount = (hitCounts.get(key) ?? 0) + 1;
      hitCounts.set(key, hitCount);
      assert.deepEqual(await pipeline(client, limit(key)), [[hitCount, 1]]);
      await client.call(`GET ${session}`);
      await client.call(`GET ${page}`);
      if (random.below(20) === 0) await client.call(`SET ${page} page EX 600`);
      await client.call(random.below(10) === 0 ? `SET ${session} cart EX 600` : `EXPIRE ${session} 600`);
    }
  };
  await pipeline(
    client,
    Array.from({ length: 2_000 }, (_, user) => `SET sess:${user} cart`),
  );
  await Promise.all(Array.from({ length: 32 }, serve));
}

/** A transaction writes intents on the keys of its direct commit, or on those for which it reserves room in a ledger. */
async function countIntents(
  context: TestContext,
  limit: Limiter,
  prefixes: readonly string[],
): Promise<number> {
  const reservations = context.mock.method(LedgerPool.prototype, 'reserve').mock;
  const commits = context.mock.method(DirectCommits.prototype, 'commit').mock;
  await withWorkers(1, { unorderedPrefixes: prefixes }, (harness) => serveWebRequests(harness, limit));
  context.mock.restoreAll();
  return (
    reservations.calls.flatMap(({ arguments: [, keys] }) => keys).length +
    commits.calls.flatMap(({ arguments: [proposal] }) => proposal.roundRecords).length
  );
}

for (const [name, limit] of Object.entries(limiters)) {
  test(`a web request with unordered sessions and an unordered limiter by ${name} writes at most 0.01 intents [slow]`, async (context) => {
    const ordered = (await countIntents(context, limit, [])) / webRequestCount;
    const unordered = (await countIntents(context, limit, [...unorderedPrefixes, 'sess:'])) / webRequestCount;
    context.diagnostic(`${ordered} intents per request without the setting, ${unordered} with it`);
    assert.ok(ordered > 0.5);
    assert.ok(unordered <= 0.01);
  });

  test(`the hits of a limiter by ${name} on one hot unordered key share their rounds`, () =>
    withWorkers(1, { unorderedPrefixes }, async ({ connect, machine, count }) => {
      const countRounds = (): number => count('agreement.rounds') + count('agreement.quick');
      const before = countRounds();
      const requests = Array.from({ length: 20 }, (_, user) => [...limit('rl:all'), `GET sess:${user}`]);
      assert.deepEqual((await pipeline(connect(machine(1)), requests.flat())).at(-2), [20, 1]);
      assert.ok(countRounds() - before <= 4, `${countRounds() - before} rounds`);
    }));
}
