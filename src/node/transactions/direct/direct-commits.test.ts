/** Direct commits on three simulated nodes. n1 coordinates a transaction on x and y, which is in doubt if only n2 has it. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { corruptValue } from '../../../../test/support/node/corrupt-value.ts';
import {
  bytes,
  kill,
  readText,
  second,
  withSimCluster,
  type SimHarness,
  type SimHarnessOptions,
} from '../../../../test/support/node/sim-harness.ts';
import { SimulatedRedis } from '../../../../test/support/redis/simulated-redis.ts';
import type { NodeId } from '../../../core/config.ts';
import type { Dot } from '../../../core/record/dot.ts';
import { allTokens } from '../../../core/ring/token.ts';
import type { NodeApi } from '../../node-api.ts';
import type { ScanPosition } from '../../requests/api/request-outcomes.ts';
import type { CurrentValue, UpdateOutcome } from '../../requests/api/update-request.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as unknown as [NodeId, NodeId, NodeId];
const millisecond = second / 1_000;

const textOf = (current: Pick<CurrentValue, 'value'> | undefined): string =>
  new TextDecoder().decode(current?.value);

/** Appends a letter to each key of `writes`, and returns what it found in `reads`. */
function append(
  node: NodeApi,
  letter: string,
  writes: readonly string[],
  {
    reads = [],
    retryOf = [],
  }: { readonly reads?: readonly string[]; readonly retryOf?: readonly Dot[] } = {},
): Promise<UpdateOutcome<string>> {
  const [key = bytes(''), ...keys] = [...writes, ...reads].map(bytes);
  return node.updateKeys({
    key,
    keys,
    retryOf,
    decide: (values) => ({
      mutations: writes.map((name) => ({
        key: bytes(name),
        mutation: { kind: 'put', value: bytes(textOf(values(bytes(name))) + letter) },
      })),
      result: reads.map((name) => textOf(values(bytes(name)))).join(),
    }),
  });
}

const count = (node: NodeApi, counter: string): number => node.counters()[counter] ?? 0;

async function read(node: NodeApi, ...keys: readonly string[]): Promise<string> {
  const texts = [];
  for (const key of keys) texts.push(readText(await node.get({ key: bytes(key) })));
  return texts.join();
}

/** Undefined if the scan fails. */
async function listKeys(
  node: NodeApi,
  from: ScanPosition = allTokens.first,
): Promise<readonly string[] | undefined> {
  const page = await node.scan({ limit: 100, from });
  if (page.kind !== 'page') return undefined;
  const rest = page.next === undefined ? [] : await listKeys(node, page.next);
  return rest && [...page.entries.map(({ key }) => new TextDecoder().decode(key)), ...rest];
}

/** Runs transactions on keys of its own until one commits directly. Resolves to false if none does within three seconds. */
async function takeGrants({ world, node }: SimHarness, number: number): Promise<boolean> {
  const before = count(node(number), 'commit-path.direct');
  for (let tries = 0; tries < 30 && count(node(number), 'commit-path.direct') === before; tries++) {
    await append(node(number), '.', [`left ${number}`, `right ${number}`]);
    await world.sleep(100 * millisecond);
  }
  return count(node(number), 'commit-path.direct') > before;
}

/** n1 holds the grants, and x and y are "0". Only the commit's own messages bring its versions to other nodes. */
function withGrants(
  run: (harness: SimHarness) => Promise<void>,
  options: SimHarnessOptions = {},
): Promise<void> {
  return withSimCluster(
    { hintedHandoff: false, antiEntropy: false, checksRules: true, ...options },
    async (harness) => {
      assert.ok(await takeGrants(harness, 1));
      assert.equal((await append(harness.node(1), '0', ['x', 'y'])).kind, 'done');
      await harness.world.sleep(50 * millisecond);
      await run(harness);
    },
  );
}

/** Only n2 gets the transaction, and n1 hears nothing from it. */
async function leaveInDoubt<Result>(
  { cluster, world }: SimHarness,
  begin: () => Promise<Result>,
): Promise<{ readonly outcome: Promise<Result> }> {
  cluster.network.block(n1, n3);
  cluster.network.block(n2, n1);
  const outcome = begin();
  await world.sleep(20 * millisecond);
  return { outcome };
}

/** Leaves the transaction "T" in doubt, and kills n1. */
async function crashInDoubt(harness: SimHarness): Promise<void> {
  await leaveInDoubt(harness, () => append(harness.node(1), 'T', ['x', 'y']));
  harness.cluster.network.heal();
  kill(harness.machine(1));
}

async function restart({ cluster, machine, world }: SimHarness, number: number): Promise<void> {
  assert.ok(await cluster.startAll(10 * second, [machine(number)]));
  await world.sleep(3 * second);
}

test('a direct commit logs one entry for each changed key on a peer, and none for a key that is only read', () =>
  withGrants(async ({ node, world }) => {
    const entries = (): readonly number[] => [1, 2, 3].map((number) => node(number).storage().logEntries);
    const before = entries();
    assert.equal(
      (await append(node(1), 'T', ['x', 'new a', 'new b'], { reads: ['y', 'absent'] })).kind,
      'done',
    );
    await world.sleep(100 * millisecond);
    assert.deepEqual(
      entries().map((after, index) => after - (before[index] ?? 0)),
      [5, 3, 3],
    );
    assert.equal(await read(node(3), 'x', 'y', 'new a'), '0T,0,T');
  }));

test('a delete of large values does not write them again', () =>
  withGrants(async ({ node, world }) => {
    for (const key of ['big a', 'big b'])
      await node(1).put({ key: bytes(key), value: new Uint8Array(90_000) });
    await world.sleep(100 * millisecond);
    const before = node(2).storage().logBytes;
    const [key = bytes(''), ...keys] = ['big a', 'big b'].map(bytes);
    const mutations = [key, ...keys].map((each) => ({ key: each, mutation: { kind: 'delete' } as const }));
    assert.equal(
      (await node(1).updateKeys({ key, keys, decide: () => ({ mutations, result: 0 }) })).kind,
      'done',
    );
    await world.sleep(second);
    assert.ok(node(2).storage().logBytes - before < 2_000);
  }));

test('the other two nodes serve the keys of a crashed coordinator at once', () =>
  withGrants(async (harness) => {
    await crashInDoubt(harness);
    await harness.world.sleep(20 * millisecond);
    const tookMs = await harness.timeMs(async () => {
      assert.equal(await read(harness.node(3), 'x'), '0T');
      assert.equal((await append(harness.node(3), 'U', ['x', 'y'])).kind, 'done');
    });
    assert.ok(tookMs < 100, `${tookMs} ms`);
    assert.equal(await read(harness.node(2), 'x', 'y'), '0TU,0TU');
  }));

test('a restarted coordinator completes a transaction from its trace in one key, however often that key has changed', () =>
  withGrants(async (harness) => {
    await crashInDoubt(harness);
    for (let index = 0; index < 20; index++)
      assert.equal((await append(harness.node(3), '+', ['x'])).kind, 'done');
    assert.equal((await append(harness.node(3), '+', ['x', 'z'])).kind, 'done');
    kill(harness.machine(2));
    await restart(harness, 1);
    assert.equal(await read(harness.node(3), 'x', 'y'), `0T${'+'.repeat(21)},0T`);
  }));

test('without a trace, the coordinator and one peer supersede the copy of the silent peer, all keys at once', () =>
  withGrants(async (harness) => {
    await crashInDoubt(harness);
    kill(harness.machine(2));
    await restart(harness, 1);
    assert.equal(count(harness.node(1), 'direct.recovery-rewrite'), 1);
    assert.equal(await read(harness.node(3), 'x'), '0');
    kill(harness.machine(1));
    await restart(harness, 2);
    assert.equal(await read(harness.node(2), 'y', 'x'), '0,0');
  }));

test('a rewrite whose fate is unknown is replaced in turn, with the transaction that the other peer has', () =>
  withGrants(async (harness) => {
    const { cluster, machine, node, world } = harness;
    await crashInDoubt(harness);
    kill(machine(2));
    cluster.start(machine(1));
    const hasPlanned = (): boolean =>
      machine(1).api !== undefined && count(node(1), 'direct.recovery-rewrite') > 0;
    assert.ok(await cluster.waitUntil(hasPlanned, 10 * second, 50));
    const before = node(3).storage().logEntries;
    assert.ok(await cluster.waitUntil(() => node(3).storage().queuedBytes > 0, second, 20));
    cluster.network.block(n3, n1);
    await world.sleep(50 * millisecond);
    assert.equal(node(3).storage().logEntries, before + 2, 'n3 has the rewrite');
    kill(machine(3));
    cluster.network.heal();
    await restart(harness, 2);
    assert.equal(await read(node(2), 'x'), '0T');
    kill(machine(1));
    await restart(harness, 3);
    assert.equal(await read(node(3), 'y', 'x'), '0T,0T');
  }));

test('once one key shows the transaction, its coordinator helps no read, update or scan to miss another', () =>
  withGrants(async (harness) => {
    const { cluster, node } = harness;
    const { outcome } = await leaveInDoubt(harness, () => append(node(1), 'T', ['x', 'y', 'new']));
    assert.equal(await read(node(2), 'x'), '0T');
    kill(harness.machine(2));
    cluster.network.unblock(n1, n3);
    const [text, ownText, update, scan] = await Promise.all([
      read(node(3), 'new'),
      read(node(1), 'new'),
      append(node(3), 'U', ['y']),
      listKeys(node(3)),
    ]);
    for (const each of [text, ownText]) assert.match(each, /^(T|unavailable)$/);
    assert.notEqual(scan?.includes('new'), false);
    await outcome;
    await harness.world.sleep(2 * second);
    assert.equal(await read(node(3), 'y'), update.kind === 'done' ? '0TU' : '0T');
  }));

test('the coordinator casts no vote on a key that its transaction only reads', () =>
  withGrants(async (harness) => {
    const { cluster, node, world } = harness;
    cluster.network.partition([n2], [n1, n3], 'hold');
    cluster.network.block(n1, n3);
    const transaction = append(node(1), 'T', ['x'], { reads: ['y'] });
    await world.sleep(20 * millisecond);
    cluster.network.unblock(n1, n3);
    let isUpdated = false;
    void append(node(3), 'U', ['y']).then(({ kind }) => (isUpdated = kind === 'done'));
    await world.sleep(200 * millisecond);
    assert.equal(isUpdated, false);
    cluster.network.heal();
    assert.equal((await transaction).kind, 'done');
  }));

for (const staleKey of ['x', 'y']) {
  test(`the peers refuse all of a transaction that has ${staleKey === 'x' ? 'changed' : 'read'} a stale copy, and it runs again`, () =>
    withGrants(async ({ cluster, node, world }) => {
      cluster.network.block(n2, n1);
      assert.equal((await append(node(2), 'U', [staleKey])).kind, 'done');
      cluster.network.heal();
      await world.sleep(50 * millisecond);
      const outcome = await append(node(1), 'T', ['x', 'z'], { reads: ['y'] });
      assert.equal(outcome.kind === 'done' && outcome.result, staleKey === 'y' ? '0U' : '0');
      assert.equal(await read(node(3), 'x', 'z'), staleKey === 'x' ? '0UT,T' : '0T,T');
      assert.equal(count(node(1), 'direct.recovery-discard'), 1);
    }));
}

test('a peer that has refused a chosen transaction gets its versions as a repair', () =>
  withGrants(async ({ cluster, node, world }) => {
    cluster.network.block(n1, n3);
    await append(node(1), 'U', ['y']);
    cluster.network.heal();
    await append(node(1), 'T', ['x'], { reads: ['y'] });
    await world.sleep(50 * millisecond);
    assert.equal(textOf((await node(3).local.get(bytes('x')))?.version), '0T');
  }));

/** Hangs the disk of n1 as soon as it has logged the next transaction. */
async function hangAfterLogging({ cluster, machine, node }: SimHarness): Promise<void> {
  const before = node(1).storage().logEntries;
  assert.ok(
    await cluster.waitUntil(
      () => node(1).storage().logEntries > before && node(1).storage().queuedBytes === 0,
      second,
      10,
    ),
  );
  machine(1).diskHang.begin('all operations');
}

test('one acceptance is not acknowledged until the coordinator has stored its versions', () =>
  withGrants(async (harness) => {
    harness.cluster.network.block(n1, n3);
    let outcome = 'none';
    void append(harness.node(1), 'T', ['x', 'y']).then(({ kind }) => (outcome = kind));
    await hangAfterLogging(harness);
    await harness.world.sleep(300 * millisecond);
    assert.equal(outcome, 'none');
    harness.machine(1).diskHang.end();
    await harness.world.sleep(50 * millisecond);
    assert.equal(outcome, 'done');
  }));

test('two acceptances are acknowledged at once, but the coordinator answers no read until it has stored its versions', () =>
  withGrants(async (harness) => {
    const transaction = append(harness.node(1), 'T', ['x', 'y']);
    await hangAfterLogging(harness);
    assert.equal((await transaction).kind, 'done');
    assert.equal(readText(await harness.node(1).get({ key: bytes('x'), r: 1 })), '0T');
  }));

test('the coordinator survives a GET that its peers answer while its own read still waits for the commit', () =>
  withGrants(async (harness) => {
    const { machine, node, world } = harness;
    const client = new SimulatedRedis(world).connect(machine(1)) ?? assert.fail();
    const transaction = append(node(1), 'T', ['x', 'y']);
    await hangAfterLogging(harness);
    assert.equal((await transaction).kind, 'done');
    assert.equal(await client.call('GET x'), '0T');
    machine(1).diskHang.end();
    await world.sleep(second);
    assert.equal(await client.call('GET y'), '0T');
  }));

test('a hung disk on the coordinator delays a transaction only briefly', () =>
  withGrants(async ({ machine, node, timeMs }) => {
    await append(node(1), '1', ['x', 'y']);
    machine(1).diskHang.begin('all operations');
    const tookMs = await timeMs(async () =>
      assert.equal((await append(node(1), 'T', ['x', 'y'])).kind, 'done'),
    );
    assert.ok(tookMs < 300, `${tookMs} ms`);
    assert.equal(await read(node(2), 'x', 'y'), '01T,01T');
  }));

test('a retry finds its update in a commit that several updates have shared', () =>
  withGrants(async (harness) => {
    const { cluster, node } = harness;
    const begin = (): Promise<readonly UpdateOutcome<string>[]> =>
      Promise.all([append(node(1), 'T', ['x', 'y']), append(node(1), 'U', ['y', 'z'])]);
    const { outcome } = await leaveInDoubt(harness, begin);
    cluster.network.partition([n1], [n2, n3]);
    const [first] = await outcome;
    assert.equal(first?.kind, 'unknown');
    assert.equal((await append(node(3), 'T', ['x', 'y'], { retryOf: first.attempts })).kind, 'repeated');
    assert.equal(await read(node(3), 'x', 'y'), '0T,0TU');
  }));

test('no other node commits directly while a coordinator is in doubt, and then one does', () =>
  withGrants(async (harness) => {
    const { cluster, node, world } = harness;
    cluster.network.block(n1, n2);
    await crashInDoubt(harness);
    await node(2).members.wish(new Map([[n3, { weight: 2 }]]));
    cluster.network.partition([n1], [n3]);
    await restart(harness, 1);
    assert.equal(await takeGrants(harness, 2), false);
    assert.ok(count(node(2), 'commit-path.grant') > 10);
    cluster.network.heal();
    await world.sleep(5 * second);
    assert.equal(await takeGrants(harness, 2), true);
  }));

test('a backup waits for the commits in flight, and fails on a node that is in doubt', () =>
  withGrants(async (harness) => {
    const { cluster, node } = harness;
    const before = count(node(1), 'commit-path.direct');
    const [, during] = await Promise.all([
      node(1).operator.backup('backups/first'),
      append(node(1), '1', ['x', 'y']),
    ]);
    assert.deepEqual([during.kind, count(node(1), 'commit-path.direct')], ['done', before]);
    assert.ok(await takeGrants(harness, 1));
    await leaveInDoubt(harness, () => append(node(1), 'T', ['a', 'b']));
    cluster.network.partition([n1], [n2, n3]);
    await assert.rejects(node(1).operator.backup('backups/second'), { code: 'NOT_READY' });
  }));

test('after a change of the cluster record, a missing trace proves nothing, so the coordinator waits for both peers', () =>
  withGrants(async (harness) => {
    await crashInDoubt(harness);
    await harness.node(2).members.wish(new Map([[n3, { weight: 2 }]]));
    await harness.world.sleep(second);
    kill(harness.machine(2));
    await restart(harness, 1);
    assert.equal(await read(harness.node(3), 'x'), 'unavailable');
    await restart(harness, 2);
    assert.equal(await read(harness.node(1), 'x', 'y'), '0T,0T');
  }));

test('a coordinator that has lost its disk is rebuilt with the whole transaction', () =>
  withGrants(
    async (harness) => {
      await crashInDoubt(harness);
      harness.machine(1).replaceDisk();
      await restart(harness, 1);
      assert.ok(
        await harness.cluster.waitUntil(() => harness.node(1).storage().lossReason === false, 60 * second),
      );
      kill(harness.machine(2));
      assert.equal(await read(harness.node(3), 'x', 'y'), '0T,0T');
    },
    { antiEntropy: true },
  ));

test('keys of a cache take two phases', () =>
  withGrants(
    async ({ node }) => {
      assert.equal((await append(node(1), 'T', ['x', 'cache:page'])).kind, 'done');
      assert.equal(count(node(1), 'commit-path.cache'), 1);
    },
    { caches: [{ prefix: 'cache:', bytes: 1_000_000 }] },
  ));

test("while a peer hangs, the retries of the other peer's clients do not starve the recovery", () =>
  withGrants(async ({ cluster, node, timeMs, world }) => {
    const keys = Array.from({ length: 10 }, (_, index) => `key ${index}`);
    await append(node(1), '0', keys);
    await world.sleep(50 * millisecond);
    cluster.network.block(n2, n1);
    await append(node(2), 'U', keys.slice(0, 1));
    cluster.network.heal();
    cluster.network.partition([n3], [n1, n2], 'hold');
    const transaction = append(node(1), 'T', keys);
    await world.sleep(10 * millisecond);
    const tookMs = await timeMs(async () => {
      const outcomes = await Promise.all([transaction, ...keys.map((key) => append(node(2), 'V', [key]))]);
      assert.deepEqual(new Set(outcomes.map(({ kind }) => kind)), new Set(['done']));
    });
    assert.equal(count(node(1), 'direct.recoveries'), 1);
    assert.ok(tookMs < 600, `${tookMs} ms`);
    assert.match(await read(node(2), 'key 0', 'key 9'), /^0U(TV|VT),0(TV|VT)$/);
  }));

test('a coordinator that cannot read its own old version still ends its doubt, and is repaired', () =>
  withGrants(
    async ({ cluster, machine, node, world }) => {
      await node(1).put({ key: bytes('z'), value: bytes('to be damaged') });
      await world.sleep(50 * millisecond);
      cluster.network.partition([n1], [n2, n3]);
      assert.equal((await append(node(1), 'T', ['x', 'z'])).kind, 'unknown');
      await corruptValue(machine(1), 'to be damaged');
      cluster.network.heal();
      assert.ok(await cluster.waitUntil(() => count(node(1), 'direct.recoveries') === 1, 30 * second));
      assert.equal(await read(node(1), 'x', 'z'), '0,to be damaged');
      await world.sleep(10 * second);
      assert.equal(textOf((await node(1).local.get(bytes('z')))?.version), 'to be damaged');
    },
    { antiEntropy: true },
  ));

test('the recovery logs no rewrites for a peer that would refuse them all', () =>
  withGrants(async (harness) => {
    await crashInDoubt(harness);
    kill(harness.machine(2));
    Object.assign(harness.machine(3).store ?? {}, { syncsBeforeAck: false });
    await restart(harness, 1);
    assert.equal(count(harness.node(1), 'direct.recovery-rewrite'), 0);
    await restart(harness, 2);
    assert.equal(await read(harness.node(1), 'x', 'y'), '0T,0T');
  }));

test('the rewrite that resolves an intent is stored, even if it shares a round with a transaction that only reads the key', () =>
  withGrants(
    async ({ node, world }) => {
      assert.equal((await append(node(1), 'T', ['x', 'cache:page'])).kind, 'done');
      const untilMicros = world.scheduler.nowMicros + 400 * millisecond;
      const keepReading = async (key: string): Promise<void> => {
        while (world.scheduler.nowMicros < untilMicros) await append(node(1), '.', [key], { reads: ['x'] });
      };
      await Promise.all(['a', 'b', 'c'].map(keepReading));
      await world.sleep(15 * second);
      assert.equal(await read(node(2), 'x', 'cache:page'), '0T,T');
    },
    { caches: [{ prefix: 'cache:', bytes: 1_000_000 }] },
  ));
