import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createAccess, createUsers } from '../../../../test/support/access/known-users.ts';
import { SimulatedRedis } from '../../../../test/support/redis/simulated-redis.ts';
import { call, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';
import { second, withSimCluster } from '../../../../test/support/node/sim-harness.ts';
import { GroupTree } from '../../../node/groups/group-tree.ts';
import type { ScanRequest } from '../../../node/requests/api/request-outcomes.ts';
import type { Session } from '../session.ts';
import { estimateDatabaseSizes } from './database-size.ts';
import type { KeyCounts } from './key-counts.ts';
import { countTaggedKeys } from './tagged-key-counts.ts';

const names = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, index) => `${prefix}${index}`);
const mset = (keys: readonly string[]): string => `MSET ${keys.join(' x ')} x`;

/** Checks the size of database 1 in a reply of `INFO`. */
function assertAbout(info: unknown, expected: number): void {
  const actual = /db1:keys=(\d+)/.exec(String(info))?.[1];
  assert.ok(Math.abs(Number(actual) / expected - 1) < 0.08, `${actual} is not about ${expected}`);
}

test('DBSIZE counts a large database exactly, and INFO keyspace estimates it [slow]', async (context) => {
  const { access } = createAccess({
    default: { isAdmin: true, read: [''], write: [''] },
    alice: { read: ['@db1/a:'] },
  });
  const harness = await startRedisHarness(context, { access, groups: ['{}'] });
  const { node } = harness;
  const [client, alice] = [await harness.connect(), await harness.connect()];
  for (const name of [...names('@db1/a:', 14_000), ...names('@db1/b:', 14_000)])
    await node.put({ key: Buffer.from(name), value: new Uint8Array(1), expiresAtMs: node.wallMs + 1_000 });
  await call(client, 'MSET plain x cart:1 x @home/1 x {g}zero x');
  await call(client, 'SELECT 1');
  assert.equal(await call(client, 'DBSIZE'), 28_000);
  await call(client, mset(names('{g}', 5_000)));
  assert.equal(await call(client, 'DBSIZE'), 33_000);
  assertAbout(await call(client, 'INFO keyspace'), 33_000);
  await call(alice, 'AUTH alice alice-token');
  await call(alice, 'SELECT 1');
  assert.equal(await call(alice, 'DBSIZE'), 14_000);
  assertAbout(await call(alice, 'INFO keyspace'), 14_000);
  await call(client, 'SELECT 0');
  assert.equal(await call(client, 'DBSIZE'), 4);
  node.wallMs += 1_000;
  await call(client, 'SELECT 1');
  assert.equal(await call(client, 'DBSIZE'), 5_000);
});

test('INFO keyspace lists every readable database of a large store', async (context) => {
  const { access } = createAccess({
    default: { isAdmin: true, read: [''], write: [''] },
    alice: { read: ['@db2/a:mine'] },
  });
  const harness = await startRedisHarness(context, { access, groups: ['{}'] });
  const { node } = harness;
  const client = await harness.connect();
  const storage = { ...node.storage(), keys: 1_000_000 };
  context.mock.method(node, 'storage', () => storage);
  for (const name of names('@db1/a:', 900))
    await node.put({ key: Buffer.from(name), value: new Uint8Array(1), expiresAtMs: node.wallMs + 1_000 });
  for (const request of ['SET plain x', 'SELECT 2', 'MSET a:mine x a:other x', 'SELECT 3', 'SET b x'])
    await call(client, request);
  const list = async (): Promise<string> =>
    String(await call(client, 'INFO keyspace'))
      .match(/^db\d+:keys=\d+,expires=\d+/gm)
      ?.join(' ') ?? '';
  const all = /^db0:keys=1,\S+ db1:keys=900,expires=900 db2:keys=2,\S+ db3:keys=1,\S+$/;
  assert.match(await list(), all);
  const branches = context.mock.method(node, 'branches', () =>
    Promise.resolve({ branches: [], isComplete: false }),
  );
  assert.match(await list(), all);
  branches.mock.restore();
  await call(client, 'AUTH alice alice-token');
  assert.equal(await list(), 'db2:keys=1,expires=0');
});

test('INFO keyspace lists a large database of which the user may read only one key [slow]', async (context) => {
  const { access } = createAccess({ default: { read: ['a:mine', 'a:min'] } });
  const harness = await startRedisHarness(context, { access });
  const { node } = harness;
  const storage = { ...node.storage(), keys: 1_000_000 };
  context.mock.method(node, 'storage', () => storage);
  for (const name of [...names('a:', 30_000), 'a:mine', '@db1/b'])
    await node.put({ key: Buffer.from(name), value: new Uint8Array(1) });
  const info = String(await call(await harness.connect(), 'INFO keyspace'));
  assert.deepEqual(info.match(/^db\d+:keys=\d+/gm), ['db0:keys=1']);
});

test('the estimates of the databases include the keys in key groups, and a lone empty key', () =>
  withSimCluster({ groups: ['{}'] }, async (harness) => {
    await harness.world.sleep(5 * second);
    const client =
      new SimulatedRedis(harness.world).connect(harness.machine(1)) ?? assert.fail('the node serves');
    for (const request of ['SET plain x', mset(names('{g}', 20)), 'SELECT 3', mset(names('{g}', 30))])
      await client.call(request);
    for (const request of ['SELECT 4', 'SET "" x']) await client.call(request);
    assert.equal(formatSizes(await estimateDatabaseSizes(client.session)), 'db0=21 db3=30 db4=1');
  }));

test('the estimates read each hash-tag group once, and count its keys in their own databases [slow]', (context) =>
  withSimCluster({ groups: ['{}', 'bull:'] }, async (harness) => {
    await harness.world.sleep(5 * second);
    const client =
      new SimulatedRedis(harness.world).connect(harness.machine(1)) ?? assert.fail('the node serves');
    const tagged = names('cart:{', 1_002).map((name) => `${name}}`);
    for (const request of [
      ...[mset(tagged), mset(names('{large}', 600)), 'MSET plain x {open:1 x @home/1 x'],
      ...['SELECT 2', mset(names('{large}', 700)), 'SELECT 3', 'SET cart:{7} x', 'SELECT 4', 'SET bull:1 x'],
      ...['SELECT 5', 'SET {9}expired x PX 1'],
    ])
      await client.call(request);
    await harness.world.sleep(second);
    const opened = context.mock.method(GroupTree, 'open');
    for (const [read, expected] of [
      [[''], 'db0=1605 db2=700 db3=1 db4=1'],
      [['@'], 'db0=1 db2=700 db3=1 db4=1'],
      [['cart:', 'cart:{1', '@db2/{large}69', '@db4/', '@db6/none'], 'db0=1002 db2=11 db4=1'],
    ] as const) {
      client.session.server.access.users = createUsers({ default: { read } });
      opened.mock.resetCalls();
      assert.equal(formatSizes(await estimateDatabaseSizes(client.session)), expected);
      assert.ok(opened.mock.callCount() < 1_100, `${opened.mock.callCount()} groups were opened`);
    }
  }));

test('hash-tag groups whose keys have expired count towards the limit of a pass, but not as keys [slow]', (context) =>
  withSimCluster({ groups: ['{}'] }, async ({ world, machine, node }) => {
    await world.sleep(5 * second);
    const client = new SimulatedRedis(world).connect(machine(1)) ?? assert.fail('the node serves');
    for (const request of ['SET {a}1 x PX 1', 'SET {b}1 x PX 1']) await client.call(request);
    await world.sleep(second);
    const scan = node(1).scan.bind(node(1));
    // Each page repeats the two groups, as if there were 100,000.
    const { mock } = context.mock.method(node(1), 'scan', async (request: ScanRequest) => {
      const page = await scan({ ...request, from: { high: 0, low: 0 } });
      assert.ok(page.kind === 'page');
      const high = request.from.high + 2 ** 32 / 100;
      const entries = Array.from({ length: 500 }, () => page.entries).flat();
      return { ...page, entries, next: high < 2 ** 32 ? { high, low: 0 } : undefined };
    });
    assert.equal(formatSizes(await countTaggedKeys(client.session, [Buffer.alloc(0)])), '');
    assert.equal(mock.callCount(), 2);
  }));

for (const { groupCount, keysPerGroup, pagesMax } of [
  { groupCount: 1_000_000, keysPerGroup: 1, pagesMax: 2 },
  { groupCount: 10_000, keysPerGroup: 500, pagesMax: 30 },
]) {
  test(`${groupCount} hash-tag groups of ${keysPerGroup} keys are counted in ${pagesMax} pages`, async () => {
    const step = 2 ** 32 / groupCount;
    const entry = { key: Buffer.from('a'), fingerprint: { tombstone: false, expiresAtMs: 0 } };
    let pageCount = 0;
    const scan = ({ from, limit, summarizesGroupsAbove = Infinity }: ScanRequest): unknown => {
      assert.ok(++pageCount <= pagesMax);
      const entries: object[] = [];
      let group = Math.round(from.high / step);
      for (; group < groupCount && entries.length < limit; group++) {
        const groupToken = { high: group, low: 0 };
        if (keysPerGroup > summarizesGroupsAbove) entries.push({ ...entry, prefixKeyCounts: [keysPerGroup] });
        else entries.push(...Array.from({ length: keysPerGroup }, () => ({ ...entry, groupToken })));
      }
      return { kind: 'page', entries, next: group < groupCount ? { high: group * step, low: 0 } : undefined };
    };
    const session = { node: { scan }, server: { wallNow: () => 0, nextSlice: () => undefined } };
    const sizes = await countTaggedKeys(session as unknown as Session, [Buffer.alloc(0)]);
    assert.equal(formatSizes(sizes), `db0=${groupCount * keysPerGroup}`);
  });
}

function formatSizes(sizes: ReadonlyMap<number, KeyCounts>): string {
  return [...sizes].flatMap(([index, { keys }]) => (keys > 0 ? `db${index}=${keys}` : [])).join(' ');
}
