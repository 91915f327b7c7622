/** The last of a client's pipelined writes to a key wins, even if Paxos rounds have to complete the writes (rule W6). */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  bytes,
  readText,
  second,
  withSimCluster,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';
import { jointReplicaSet } from '../../core/ring/quorum.ts';
import { createWrite } from '../requests/api/client-request.ts';
import type { WriteOutcome } from '../requests/api/request-outcomes.ts';
import { WriteOrder } from './write-order.ts';

/** The first key with this prefix that is stored on exactly these nodes. */
function keyOn(harness: SimHarness, prefix: string, owners: string): Uint8Array {
  for (let at = 0; at < 10_000; at++) {
    const key = bytes(`${prefix}${at}`);
    if (harness.node(1).placementOf(key).owners.toSorted().join() === owners) return key;
  }
  return assert.fail(`no key is stored on ${owners}`);
}

async function putUnderConsensus({ node, world }: SimHarness, key: Uint8Array): Promise<void> {
  await node(1).update({
    key,
    decide: () => ({ mutation: { kind: 'put', value: bytes('initial') }, result: undefined }),
  });
  await world.sleep(second / 50);
}

/** Sends a second write `gapMicros` after the first, without waiting for the first one's outcome. */
async function assertLaterWriteWins(
  { node, world }: SimHarness,
  key: Uint8Array,
  earlier: Promise<WriteOutcome>,
  gapMicros: number,
): Promise<void> {
  await world.sleep(gapMicros);
  const outcomes = await Promise.all([earlier, node(1).put({ key, value: bytes('later') })]);
  assert.deepEqual(
    outcomes.map(({ kind }) => kind),
    ['stored', 'stored'],
  );
  assert.equal(readText(await node(1).get({ key })), 'later');
}

test('a later write wins although the replicas refuse it before they refuse the earlier write', () =>
  withSimCluster({ nodes: 4 }, async (harness) => {
    const { partitioner, requests } = harness.node(1);
    const key = keyOn(harness, 'key', 'n2,n3,n4');
    await putUnderConsensus(harness, key);
    for (let round = 0; round < 10; round++) {
      // The replicas answer this batch only once its other write is durable.
      const other = { key: keyOn(harness, 'other', 'n2,n3,n4'), value: bytes('other') };
      const earlier = new Promise<WriteOutcome>((resolve) =>
        requests.put([
          createWrite(partitioner, { ...other, client: undefined }, () => undefined),
          createWrite(partitioner, { key, value: bytes('earlier'), client: undefined }, resolve),
        ]),
      );
      await assertLaterWriteWins(harness, key, earlier, 50);
    }
  }));

test('a later write wins although the earlier write arrived together with a slow transaction [slow]', () =>
  withSimCluster({ nodes: 5 }, async (harness) => {
    const node = harness.node(1);
    const key = keyOn(harness, 'key', 'n1,n2,n3');
    const far = keyOn(harness, 'far', 'n3,n4,n5');
    await putUnderConsensus(harness, key);
    for (const number of [4, 5]) harness.slowDown(number, 300);
    const mutation = { kind: 'put', value: bytes('far') } as const;
    const transaction = node.updateKeys({
      key: far,
      keys: [key],
      decide: () => ({ mutations: [{ key: far, mutation }], result: undefined }),
    });
    await assertLaterWriteWins(harness, key, node.put({ key, value: bytes('earlier') }), second / 10);
    await transaction;
  }));

test('a later write wins although the earlier write does not fit into a round that changes nothing', () =>
  withSimCluster({}, async (harness) => {
    const node = harness.node(1);
    const key = bytes('key');
    await putUnderConsensus(harness, key);
    const noChange = { mutations: [], result: undefined };
    let slicesLeft = 2;
    const updates = [
      node.updateKeys({ key, decide: () => noChange }),
      node.updateKeys({ key, decide: () => (slicesLeft-- > 0 ? 'unfinished' : noChange) }),
    ];
    await assertLaterWriteWins(harness, key, node.put({ key, value: bytes('earlier') }), 50);
    await Promise.all(updates);
  }));

test('a later write that only hints could store wins although the earlier write is in its Paxos round [slow]', async () => {
  // A message takes 10 ms. The links to the replicas are reset during the earlier write's accept phase.
  for (const gapMs of [42, 45, 48]) {
    await withSimCluster({ quorumMode: 'sloppy', nodes: 6 }, async (harness) => {
      const { world, cluster } = harness;
      const key = keyOn(harness, 'key', 'n2,n3,n4');
      await putUnderConsensus(harness, key);
      for (const number of [2, 3, 4]) harness.slowDown(number, 20);
      const earlier = harness.node(1).put({ key, value: bytes('earlier') });
      await world.sleep(gapMs * 1_000);
      const later = harness.node(1).put({ key, value: bytes('later') });
      for (const number of [2, 3, 4])
        cluster.network.reset(harness.machine(1).id, harness.machine(number).id);
      const kinds = (await Promise.all([earlier, later])).map(({ kind }) => kind);
      await world.sleep(5 * second);
      assert.deepEqual(
        [gapMs, ...kinds, readText(await harness.node(1).get({ key }))],
        [gapMs, 'stored', 'stored', 'later'],
      );
    });
  }
});

test('a write starts no round once hints have acknowledged a later write of its key', () => {
  const order = new WriteOrder();
  const token = { high: 1, low: 2 };
  const earlier = { wallMs: 1, counter: 0, actor: 'n1.a' };
  const later = { ...earlier, counter: 1 };
  order.begin(token);
  order.begin(token);
  assert.equal(order.admitHinted(token, later, assert.fail), 'acknowledge');
  order.end(token);
  assert.equal(order.precedesHintedWrite(token, earlier), true);
  assert.equal(order.precedesHintedWrite({ ...token, high: 3 }, earlier), false);
  order.end(token);
  assert.equal(order.precedesHintedWrite(token, earlier), false);
});

test('ending a write or closing a batch twice is a bug', () => {
  const order = new WriteOrder();
  const token = { high: 1, low: 2 };
  const batch = { replicaSet: jointReplicaSet([]), completeWritesOf: () => undefined };
  order.begin(token);
  order.openBatch(batch);
  order.end(token);
  order.closeBatch(batch);
  assert.throws(() => order.end(token), /only a write in flight/);
  assert.throws(() => order.closeBatch(batch), /must be open/);
});
