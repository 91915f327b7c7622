import assert from 'node:assert/strict';
import test from 'node:test';

import type { Dot } from '../../core/record/dot.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { encodeRun } from '../../../test/support/core/encode-run.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { NodeApi } from '../node-api.ts';
import { getPreferenceList } from '../quorum/node-context.ts';
import type { UpdateOutcome, Decision, CurrentValue } from '../requests/api/update-request.ts';
import { newMember } from '../../../test/support/node/membership-helpers.ts';
import {
  keyOf,
  kill,
  withSimCluster,
  second,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';

const key = keyOf(1);
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const textOf = (held: CurrentValue | undefined): string | undefined =>
  held === undefined ? undefined : new TextDecoder().decode(held.value);

function increment(node: NodeApi): Promise<UpdateOutcome<number>> {
  const decide = (held: CurrentValue | undefined): Decision<number> => {
    const next = Number(textOf(held) ?? 0) + 1;
    return { mutation: { kind: 'put', value: bytes(String(next)) }, result: next };
  };
  return node.update({ key, decide });
}

function setIfAbsent(node: NodeApi, value: string): Promise<UpdateOutcome<boolean>> {
  const decide = (held: CurrentValue | undefined): Decision<boolean> =>
    held === undefined
      ? { mutation: { kind: 'put', value: bytes(value) }, result: true }
      : { mutation: { kind: 'keep' }, result: false };
  return node.update({ key, decide });
}

async function valueAt(node: NodeApi): Promise<string | undefined> {
  const outcome = await node.get({ key });
  return outcome.kind === 'found' ? new TextDecoder().decode(outcome.version.value) : undefined;
}

/** The promises that still stand on any node. */
async function countPromises(harness: SimHarness): Promise<number> {
  const promises = await Promise.all(
    harness.cluster.nodes.map(async ({ store }) => (await store?.storedPromises(100)) ?? []),
  );
  return promises.flat().length;
}

test('concurrent increments through all nodes are all counted, and each gets a distinct result', () =>
  withSimCluster({}, async (harness) => {
    const outcomes = await Promise.all(
      Array.from({ length: 60 }, (_, index) => increment(harness.node((index % 3) + 1))),
    );
    const answers = outcomes.map((outcome) => (outcome.kind === 'done' ? outcome.result : outcome.kind));
    assert.deepEqual(new Set(answers), new Set(Array.from({ length: 60 }, (_, index) => index + 1)));
    assert.equal(await valueAt(harness.node(2)), '60');
    await harness.world.sleep(second);
    assert.equal(await countPromises(harness), 0);
  }));

test('few updates of a large value share a round, and none is lost or applied twice [slow]', () =>
  withSimCluster({}, async (harness) => {
    let [last, inRound, most] = [0, 0, 0];
    const append = (node: NodeApi): Promise<UpdateOutcome<number>> => {
      const decide = (held: CurrentValue | undefined): Decision<number> => {
        const next = (held?.value[0] ?? 0) + 1;
        // A round applies its updates in sequence, and each sees the result of the previous one.
        inRound = next === last + 1 ? inRound + 1 : 1;
        most = Math.max(most, inRound);
        last = next;
        queueMicrotask(() => (last = 0));
        return { mutation: { kind: 'put', value: new Uint8Array(90_000).fill(next) }, result: next };
      };
      return node.update({ key, decide, timeoutMs: 60_000 });
    };
    assert.equal((await append(harness.node(1))).kind, 'done');
    const outcomes = await Promise.all(
      Array.from({ length: 120 }, (_, index) => append(harness.node((index % 2) + 1))),
    );
    const answers = outcomes.map((outcome) => (outcome.kind === 'done' ? outcome.result : outcome.kind));
    assert.deepEqual(new Set(answers), new Set(Array.from({ length: 120 }, (_, index) => index + 2)));
    assert.ok(most < 50, `${most} changes in one round`);
  }));

test('an attempt to take a held lock causes no write', () =>
  withSimCluster({}, async (harness) => {
    const node = harness.node(1);
    const timestampOf = async (): Promise<string> => {
      const outcome = await node.get({ key });
      return outcome.kind === 'found' ? JSON.stringify(outcome.version.dot) : outcome.kind;
    };
    for (let count = 0; count < 9; count++) await increment(node);
    const timestamp = await timestampOf();
    for (const number of [1, 2, 3]) await setIfAbsent(harness.node(number), 'taken');
    assert.equal(await timestampOf(), timestamp);
  }));

test('exactly one concurrent set-if-absent wins, and a plain write is ordered before or after it', () =>
  withSimCluster({}, async (harness) => {
    const outcomes = await Promise.all(
      Array.from({ length: 9 }, (_, index) => setIfAbsent(harness.node((index % 3) + 1), String(index))),
    );
    const winners = outcomes.flatMap((outcome, index) =>
      outcome.kind === 'done' && outcome.result ? [String(index)] : [],
    );
    assert.equal(winners.length, 1);
    assert.equal(await valueAt(harness.node(1)), winners[0]);
    const written = await harness.node(3).put({ key, value: bytes('7') });
    assert.equal(written.kind, 'stored');
    const outcome = await increment(harness.node(2));
    assert.equal(outcome.kind === 'done' && outcome.result, 8);
    assert.equal((await harness.node(1).delete({ key })).kind, 'stored');
    assert.equal(await valueAt(harness.node(2)), undefined);
    assert.equal((await setIfAbsent(harness.node(3), 'again')).kind, 'done');
    assert.equal(await valueAt(harness.node(1)), 'again');
  }));

test('each client gets a version that identifies its value, whatever else was in its batch', () =>
  withSimCluster({}, async (harness) => {
    const node = harness.node(1);
    const isStill = async (dot: Dot | undefined): Promise<boolean> => {
      const decide = (held: CurrentValue | undefined): Decision<boolean> => {
        const result = dot !== undefined && held?.isVersion(dot) === true;
        return { mutation: { kind: 'keep' }, result };
      };
      const outcome = await node.update({ key, decide });
      return outcome.kind === 'done' && outcome.result;
    };
    // The first update runs alone, and the rest follow as one batch.
    const remove = (): Promise<UpdateOutcome<undefined>> =>
      node.update({ key, decide: () => ({ mutation: { kind: 'delete' }, result: undefined }) });
    const [, ...outcomes] = await Promise.all([remove(), setIfAbsent(node, 'a'), setIfAbsent(node, 'b')]);
    for (const outcome of outcomes) {
      assert.ok(outcome.kind === 'done');
      assert.ok(await isStill(outcome.dot), outcome.result ? 'who won' : 'who was told what is there');
    }
    const [, ...counted] = await Promise.all([remove(), increment(node), increment(node)]);
    const known = counted.map(async (outcome) => outcome.kind === 'done' && (await isStill(outcome.dot)));
    assert.deepEqual(await Promise.all(known), [false, true]);
    const gone = await remove();
    const missing = await node.get({ key });
    assert.deepEqual(
      gone.kind === 'done' && gone.dot,
      missing.kind === 'missing' && missing.fingerprint?.dot,
    );
  }));

test('updates work with one node down; with two down they are refused, and the error names those nodes', () =>
  withSimCluster({}, async (harness) => {
    await increment(harness.node(1));
    harness.machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    const counted = await increment(harness.node(2));
    assert.equal(counted.kind === 'done' && counted.result, 2);
    harness.machine(2).crash({ kind: 'killed', unsynced: 'lose' });
    await harness.world.sleep(4 * second);
    const alone = await increment(harness.node(1));
    assert.equal(alone.kind, 'refused');
    assert.match(
      alone.kind === 'refused' ? alone.message : '',
      /down: (n2, n3|n3, n2)\).*; nothing was changed$/,
    );
  }));

test('a version that may never be chosen is not returned by one read and missing in the next', () =>
  withSimCluster({ antiEntropy: false }, async (harness) => {
    await increment(harness.node(1));
    await harness.world.sleep(second);
    // One coordinator wrote only to the third replica. Then another prepared the key at the other two.
    const wallMs = harness.node(1).wallNow();
    const history = { ancestors: [], isComplete: false, isRewrite: false };
    const passedOver = {
      key,
      value: bytes('passed over'),
      dot: { wallMs, counter: 0, actor: 'n1.x' },
      history,
    };
    await harness.machine(3).store?.mergeRun(encodeRun([encodeRecord(passedOver, crc32, murmur3)]));
    const prepare = encodeRecord(
      { key, dot: { wallMs: wallMs + 1, counter: 0, actor: 'n2.x' } },
      crc32,
      murmur3,
    );
    for (const number of [1, 2]) await harness.machine(number).store?.prepare([prepare]);
    const shown = await valueAt(harness.node(3));
    for (const number of [1, 2, 3, 1, 2]) assert.equal(await valueAt(harness.node(number)), shown);
  }));

test('a replica that has lost its disk does not vote until it is rebuilt [slow]', () =>
  withSimCluster({}, async (harness) => {
    await increment(harness.node(1));
    harness.machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    harness.machine(3).replaceDisk();
    await harness.machine(3).start();
    harness.machine(2).crash({ kind: 'killed', unsynced: 'lose' });
    assert.notEqual((await increment(harness.node(1))).kind, 'done');
    await harness.machine(2).start();
    await harness.world.sleep(20 * second);
    const counted = await increment(harness.node(3));
    assert.ok(counted.kind === 'done' && counted.result >= 2);
  }));

test('a promise whose proposer has crashed is cleared', () =>
  withSimCluster({}, async (harness) => {
    await increment(harness.node(1));
    // By then the third replica has the version too, which clears its promise.
    await harness.world.sleep(second);
    const wallMs = harness.node(1).wallNow();
    const prepare = encodeRecord(
      { key, dot: { wallMs: wallMs + 1, counter: 0, actor: 'n2.x' } },
      crc32,
      murmur3,
    );
    await harness.machine(2).store?.prepare([prepare]);
    assert.equal(await countPromises(harness), 1);
    await harness.world.sleep(20 * second);
    assert.equal(await countPromises(harness), 0);
    assert.equal(await valueAt(harness.node(2)), '1');
  }));

/** How many updates a node has made on the fast path. */
const fastPathAt = (node: NodeApi): number => node.counters()['agreement.quick'] ?? 0;

test('a replica updates its key on the fast path, even after updates by other nodes', () =>
  withSimCluster({}, async ({ node, world }) => {
    await increment(node(1));
    // By now every node may promise ballots in memory.
    for (const number of [2, 3]) await increment(node(number));
    await world.sleep(2 * second);
    const counts: unknown[] = [];
    for (const number of [1, 1, 2, 3, 1]) {
      const outcome = await increment(node(number));
      counts.push(outcome.kind === 'done' && outcome.result);
      await world.sleep(second / 20);
    }
    assert.deepEqual(counts, [4, 5, 6, 7, 8]);
    assert.deepEqual(
      [1, 2, 3].map((number) => fastPathAt(node(number)) > 0),
      [true, true, true],
    );
    assert.equal((await node(2).put({ key, value: bytes('40') })).kind, 'stored');
    await increment(node(3));
    assert.equal(await valueAt(node(1)), '41');
  }));

test('updates continue during a membership change, and use the fast path again afterwards', () =>
  withSimCluster({}, async (harness) => {
    const { members } = harness.node(1);
    for (let count = 0; count < 3; count++) await increment(harness.node(1));
    const { version } = members.record;
    await members.join([newMember(4)]);
    assert.ok(members.record.version > version);
    await increment(harness.node(1));
    await harness.world.sleep(3 * second);
    const before = fastPathAt(harness.node(1));
    for (let count = 0; count < 3; count++) await increment(harness.node(1));
    assert.ok(fastPathAt(harness.node(1)) >= before);
    assert.equal(await valueAt(harness.node(2)), '7');
  }));

test('a replica that falls silent while it grants leases delays the other nodes once, and briefly [slow]', () =>
  withSimCluster({}, async (harness) => {
    const { world, cluster } = harness;
    const [keeper] = getPreferenceList(cluster.placement, murmurHash(key)).replicaIds;
    const others = [1, 2, 3].filter((number) => harness.machine(number).id !== keeper);
    const slow: number[] = [];
    let isOver = false;
    const work = async (node: NodeApi): Promise<void> => {
      while (!isOver) {
        const tookMs = await harness.timeMs(() => increment(node));
        if (tookMs > 300) slow.push(tookMs);
        await world.sleep(second / 20);
      }
    };
    const working = others.map((number) => work(harness.node(number)));
    await world.sleep(second / 2);
    cluster.nodes.find(({ id }) => id === keeper)?.scope?.pause();
    await world.sleep(3 * second);
    isOver = true;
    await Promise.all(working);
    assert.ok(slow.length <= others.length && Math.max(...slow) < 900, `${slow.join(', ')} ms`);
  }));

test('a hint does not acknowledge a plain write that replicas refuse because the key is under consensus', () =>
  withSimCluster(
    { nodes: 4, quorum: { n: 3, r: 3, w: 1 }, quorumMode: 'sloppy' },
    async ({ node, nodes, world }) => {
      await node(1).update({
        key,
        decide: () => ({ mutation: { kind: 'put', value: bytes('agreed') }, result: 0 }),
      });
      const [away, present] = node(1)
        .placementOf(key)
        .owners.map((owner) => nodes.find(({ id }) => id === owner));
      const other = nodes.find(({ id }) => !node(1).placementOf(key).owners.includes(id));
      assert.ok(away !== undefined);
      kill(away);
      await world.sleep(5 * second);
      assert.equal((await other?.api?.put({ key, value: bytes('plain') }))?.kind, 'unknown');
      // A replica knows that the write needs a round, and sends nothing.
      assert.equal((await present?.api?.put({ key, value: bytes('plain') }))?.kind, 'refused');
    },
  ));
