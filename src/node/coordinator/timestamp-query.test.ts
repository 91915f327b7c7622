/** The timestamp query of a strict write (rules Q1 to Q5 in docs/internals/consensus.md), on simulated clusters of real nodes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apply, join } from '../../../test/support/node/membership-helpers.ts';
import {
  apiOf,
  bytes,
  keyOf,
  kill,
  readText,
  second,
  someValue,
  withSimCluster,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';
import type { NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { withOverrides } from '../../sim/with-overrides.ts';
import type { Store } from '../../storage/store.ts';
import { ClientPresence } from '../requests/admission/departed-clients.ts';
import { createWrite, type WriteRequest } from '../requests/api/client-request.ts';

/** The clock of n1 is ahead by far more than a write takes. */
const fastN1 = (id: NodeId): number => (id === 'n1' ? 200 : 0);
const key = keyOf(0);

/** Writes each key through n1, and at once again through `number`. Returns how many of the later writes were lost. */
async function countLostWrites(harness: SimHarness, number: number): Promise<number> {
  let lostCount = 0;
  for (let index = 0; index < 20; index++) {
    // The clocks of nodes that talk to each other stay close, until the fast one runs ahead again.
    await harness.world.sleep(30_000);
    assert.equal((await harness.node(1).put({ key: keyOf(index), value: bytes('first') })).kind, 'stored');
    assert.equal(
      (await harness.node(number).put({ key: keyOf(index), value: bytes('last') })).kind,
      'stored',
    );
    if (readText(await harness.node(2).get({ key: keyOf(index) })) !== 'last') lostCount++;
  }
  return lostCount;
}

for (const nodes of [3, 5]) {
  for (const quorumMode of ['strict', 'sloppy'] as const) {
    const title = quorumMode === 'strict' ? 'the later write wins' : 'the later timestamp wins';
    test(`with ${quorumMode} quorums on ${nodes} nodes, ${title}`, () =>
      withSimCluster({ nodes, quorumMode, clockOffsetMs: fastN1 }, async (harness) => {
        if (nodes === 3) harness.slowDown(3, 20);
        assert.equal((await countLostWrites(harness, 3)) > 0, quorumMode === 'sloppy');
      }));
  }

  test(`on ${nodes} nodes, a strict write takes two round trips, and a sloppy one takes one`, () =>
    withSimCluster({ nodes }, async (harness) => {
      harness.slowDown(1, 40);
      const countRoundTrips = async (options: object): Promise<number> =>
        Math.floor(
          (await harness.timeMs(() => harness.node(1).put({ key, value: someValue, ...options }))) / 40,
        );
      assert.equal(await countRoundTrips({}), 2);
      assert.equal(await countRoundTrips({ quorumMode: 'sloppy' }), 1);
    }));
}

test('a write finds a version that only the replicas know, after they have restarted with slow clocks', () =>
  withSimCluster(
    { timing: { clockSkewMsMax: 60_000 }, clockOffsetMs: (id) => (id === 'n1' ? 20_000 : 0) },
    async (harness) => {
      const { cluster, machine, node, world } = harness;
      kill(machine(3));
      await node(1).put({ key, value: bytes('first') });
      kill(machine(1));
      kill(machine(2));
      await cluster.startAll(60 * second, [machine(2), machine(3)]);
      await world.sleep(100_000);
      assert.equal((await node(3).put({ key, value: bytes('last') })).kind, 'stored');
      assert.equal(readText(await node(2).get({ key })), 'last');
    },
  ));

test('a write without a quorum is refused, and never takes effect', () =>
  withSimCluster({ nodes: 5 }, async ({ cluster, nodes, node, world }) => {
    const { owners } = node(1).placementOf(key);
    const [survivor, ...dead] = nodes.filter(({ id }) => owners.includes(id));
    for (const machine of dead) kill(machine);
    const outcome = await apiOf(survivor).put({ key, value: someValue });
    assert.ok(outcome.kind === 'refused');
    assert.deepEqual(
      outcome.silence?.replicas,
      dead.map(({ id }) => id),
    );
    await cluster.startAll(10 * second);
    await world.sleep(15 * second);
    assert.equal(readText(await node(1).get({ key, r: 3 })), 'missing');
  }));

test('the writes of one key keep their order, whether or not they share a query', () =>
  withSimCluster({ nodes: 5 }, async (harness) => {
    harness.slowDown(1, 10);
    const writes = [];
    for (let index = 0; index < 50; index++) {
      writes.push(
        harness.node(1).put({ key, value: bytes(String(index)), timeoutMs: 1_000 + (index % 3) * 500 }),
      );
      await harness.world.sleep(700);
    }
    assert.ok((await Promise.all(writes)).every(({ kind }) => kind === 'stored'));
    assert.equal(readText(await harness.node(2).get({ key })), '49');
  }));

test('a write with a short timeout ends on time, and does not hold up the writes that share its query', () =>
  withSimCluster({}, async (harness) => {
    harness.slowDown(1, 100);
    const patient = [1, 2].map((index) => harness.node(1).put({ key: keyOf(index), value: someValue }));
    const tookMs = await harness.timeMs(async () => {
      const outcome = await harness.node(1).put({ key, value: someValue, timeoutMs: 20 });
      assert.deepEqual(outcome.kind === 'refused' && outcome.silence, {
        isTimeout: true,
        replicas: ['n2', 'n3'],
      });
    });
    assert.ok(tookMs < 25, `${tookMs} ms`);
    assert.deepEqual(
      (await Promise.all(patient)).map(({ kind }) => kind),
      ['stored', 'stored'],
    );
    assert.equal(readText(await harness.node(2).get({ key })), 'missing');
  }));

test('a sloppy write does not wait for the query of a strict one', () =>
  withSimCluster({ nodes: 5 }, async (harness) => {
    const { owners } = harness.node(1).placementOf(key);
    const [coordinator, ...others] = harness.nodes.filter(({ id }) => owners.includes(id));
    for (const { id } of others) harness.slowDown(Number(id.slice(1)), 1_000);
    const strict = apiOf(coordinator).put({ key, value: someValue });
    const tookMs = await harness.timeMs(() =>
      apiOf(coordinator).put({ key, value: someValue, quorumMode: 'sloppy', w: 1 }),
    );
    assert.ok(tookMs < 500, `${tookMs} ms`);
    await strict;
  }));

for (const hasLeftAtOnce of [false, true]) {
  test(`a write that waits long for its query ${hasLeftAtOnce ? 'runs if its client closed right after sending' : 'is dropped if its client has left'}`, () =>
    withSimCluster({}, async (harness) => {
      harness.slowDown(1, 400);
      const client = {
        isDisconnected: false,
        presence: Object.assign(new ClientPresence(), { hasLeftAtOnce }),
      };
      const abandoned = harness.node(1).put({ key, value: bytes('abandoned'), client });
      await harness.world.sleep(100_000);
      client.isDisconnected = true;
      await harness.node(2).put({ key, value: bytes('newer') });
      assert.equal((await abandoned).kind, hasLeftAtOnce ? 'stored' : 'refused');
      assert.equal(readText(await harness.node(2).get({ key })), hasLeftAtOnce ? 'abandoned' : 'newer');
    }));
}

test('a write whose node pauses during the query is refused after its timeout, even if its client still waits', () =>
  withSimCluster({}, async (harness) => {
    harness.slowDown(1, 20);
    const late = harness.node(1).put({ key, value: bytes('late') });
    await harness.world.sleep(5_000);
    harness.machine(1).scope?.pause();
    await harness.world.sleep(3 * second);
    await harness.node(2).put({ key, value: bytes('newer') });
    harness.machine(1).scope?.resume();
    assert.equal((await late).kind, 'refused');
    await harness.world.sleep(5 * second);
    assert.equal(readText(await harness.node(2).get({ key, r: 3 })), 'newer');
  }));

test('a write is refused if a replica reports a version that its clock cannot pass', () =>
  withSimCluster(
    { quorum: { n: 2, r: 2, w: 2 }, nodes: 2, antiEntropy: false },
    async ({ machine, node }) => {
      const dot = { wallMs: node(1).wallNow() + 3_600_000, counter: 0, actor: 'n2.ahead' };
      await machine(2).store?.merge(
        encodeRecord({ key, dot, value: someValue, contentType: '', tombstone: false }, crc32, murmur3),
      );
      const [behind, other] = await Promise.all(
        [key, keyOf(1)].map((each) => node(1).put({ key: each, value: someValue })),
      );
      assert.equal(behind?.kind === 'refused' && behind.code, 'CLOCK_SKEW');
      assert.equal(other?.kind, 'stored');
    },
  ));

/** Restarts n2 on an empty disk. Without anti-entropy, it is never rebuilt. */
async function emptyN2({ cluster, machine, node, world }: SimHarness): Promise<void> {
  await node(1).put({ key, value: bytes('first') });
  kill(machine(2));
  machine(2).replaceDisk();
  await cluster.startAll(10 * second);
  await world.sleep(second);
  assert.equal((await node(2).get({ key: keyOf(1), r: cluster.nodes.length })).kind, 'unavailable');
}

test('with two copies, writes go on while one is being rebuilt, and the later one wins', () =>
  withSimCluster(
    { quorum: { n: 2, r: 2, w: 2 }, nodes: 2, antiEntropy: false, clockOffsetMs: fastN1 },
    async (harness) => {
      await emptyN2(harness);
      assert.equal((await harness.node(1).put({ key, value: bytes('second') })).kind, 'stored');
      assert.equal((await harness.node(2).put({ key, value: bytes('last') })).kind, 'stored');
      assert.equal(readText(await harness.node(1).get({ key, r: 1 })), 'last');
    },
  ));

test('with three copies, a rebuild stops writes only while another replica is down', () =>
  withSimCluster({ antiEntropy: false }, async (harness) => {
    await emptyN2(harness);
    assert.equal((await harness.node(2).put({ key, value: someValue })).kind, 'stored');
    kill(harness.machine(3));
    const outcome = await harness.node(2).put({ key, value: someValue });
    assert.match(outcome.kind === 'refused' ? outcome.message : '', /no answer from n3; n2 may have lost/);
    assert.equal(harness.node(2).readiness().write, false);
  }));

test('a causal context does not lift a write above the saved clock bound (B1)', () =>
  withSimCluster({ checksRules: true, timing: { clockSkewMsMax: 10_000 } }, async ({ node }) => {
    await node(1).put({ key, value: someValue });
    const context = { wallMs: node(1).wallNow() + 5_000, counter: 7, actor: 'n2' };
    assert.equal((await node(1).put({ key, value: someValue, context })).kind, 'stored');
  }));

test('writes that wait for their query survive a change of placement, in their order', () =>
  withSimCluster({}, async (harness) => {
    const { node, world } = harness;
    await join(harness, 4);
    harness.slowDown(1, 100);
    const rebalance = apply(harness, 2);
    const writes = [];
    for (let index = 0; index < 300; index++) {
      writes.push(node(1).put({ key, value: bytes(String(index)) }));
      await world.sleep(10_000);
    }
    await rebalance;
    assert.deepEqual(new Set((await Promise.all(writes)).map(({ kind }) => kind)), new Set(['stored']));
    assert.equal(readText(await node(2).get({ key })), '299');
  }));

test('a query that waits for a frozen replica asks another one that has come back, and so holds up no later write', () =>
  withSimCluster({}, async (harness) => {
    const { cluster, machine, node, world } = harness;
    kill(machine(2));
    await world.sleep(second);
    machine(3).scope?.pause();
    const patient = node(1).put({ key, value: someValue, timeoutMs: 30_000 });
    assert.ok(await cluster.startAll(second, [machine(2)]));
    const tookMs = await harness.timeMs(async () => {
      assert.equal((await node(1).put({ key: keyOf(1), value: someValue })).kind, 'stored');
      assert.equal((await patient).kind, 'stored');
    });
    assert.ok(tookMs < 500, `${tookMs} ms`);
  }));

test('writes that overlap take two round trips each, however many there are', () =>
  withSimCluster({}, async (harness) => {
    await harness.node(1).put({ key, value: someValue });
    harness.slowDown(1, 40);
    const durationsMs = [];
    for (let index = 0; index < 200; index++) {
      durationsMs.push(harness.timeMs(() => harness.node(1).put({ key: keyOf(index), value: someValue })));
      await harness.world.sleep(500);
    }
    assert.ok(Math.max(...(await Promise.all(durationsMs))) < 115);
  }));

test('an expired write is answered once, even if the answer to another write submits the next one', async () => {
  // The replicas count as down after 1.6 s. From then on, a new query ends at once, and releases those before it.
  for (const timeoutMs of [100, 1_900, 2_500]) {
    await withSimCluster({}, async ({ machine, node, world }) => {
      const { partitioner, requests } = node(1);
      const answered: number[] = [];
      const create = (index: number, timeoutMs: number): WriteRequest =>
        createWrite(
          partitioner,
          { key: keyOf(index), value: someValue, timeoutMs, client: undefined },
          () => {
            answered.push(index);
            if (index === 1) requests.put([create(3, timeoutMs)]);
          },
        );
      for (const number of [2, 3]) machine(number).scope?.pause();
      requests.put([create(0, 20), create(1, timeoutMs), create(2, timeoutMs)]);
      await world.sleep(6 * second);
      assert.deepEqual(
        answered.toSorted((left, right) => left - right),
        [0, 1, 2, 3],
      );
    });
  }
});

test('once a write of a client that has left is dropped, so are its later writes, however briefly they have waited', () =>
  withSimCluster({}, async ({ machine, node, world }) => {
    // The first write saves the clock bound. A wait for that would drop the writes too.
    await node(1).put({ key, value: someValue });
    const client = { isDisconnected: false, presence: new ClientPresence() };
    for (const number of [2, 3]) machine(number).scope?.pause();
    const writes = [];
    for (let index = 0; index < 10; index++) {
      writes.push(node(1).put({ key: keyOf(index), value: someValue, client }));
      await world.sleep(10_000);
    }
    client.isDisconnected = true;
    for (const number of [2, 3]) machine(number).scope?.resume();
    assert.deepEqual(new Set((await Promise.all(writes)).map(({ kind }) => kind)), new Set(['refused']));
  }));

test('a write that skips its query still wins if its key leaves consensus before it is sent', () => {
  // As if n1 were the last replica to purge a tombstone that Paxos has written.
  let holdsTombstone = false;
  const wrapStore = (store: Store): Store =>
    withOverrides(store, {
      consensusDot: (token) =>
        holdsTombstone ? { wallMs: 1, counter: 0, actor: 'n1' } : store.consensusDot(token),
    });
  const clockOffsetMs = (id: NodeId): number => (id === 'n1' ? -400 : 0);
  return withSimCluster({ clockOffsetMs, wrapStore }, async (harness) => {
    const { node, world } = harness;
    harness.slowDown(1, 300);
    await world.sleep(5 * second);
    assert.equal((await node(2).put({ key, value: bytes('first') })).kind, 'stored');
    holdsTombstone = true;
    // The first write through a node waits until the clock bound is saved.
    const last = node(1).put({ key, value: bytes('last') });
    holdsTombstone = false;
    assert.equal((await last).kind, 'stored');
    assert.equal(readText(await node(2).get({ key })), 'last');
  });
});
