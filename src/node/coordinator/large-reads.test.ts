/** Reads of large records, through replicas and through other nodes. The client's memory is asked before the record is fetched. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import {
  apiOf,
  bytes,
  keyOf,
  kill,
  second,
  withSimCluster,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { healthyLink } from '../../sim/network/link-conditions.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { NodeApi } from '../node-api.ts';
import { ReplicaReads } from '../replica/replica-reads.ts';
import { Replica } from '../replica/replica.ts';
import { createRead, type ReadRequest } from '../requests/api/client-request.ts';
import type { ReadMemoryBudget, ReadOutcome } from '../requests/api/request-outcomes.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';

const sizes = { small: 100, large: 100_000, larger: 200_000, '{g}large': 150_000, '{g}small': 200 };
const refusal = { code: 'OVERLOADED', message: 'no memory' } as const;

test('on every node, a batch fetches a large value only if its client admits the size, and small values regardless', () =>
  withSimCluster({ nodes: 5, groups: ['{}'], valueBytesMax: 1 << 20 }, async ({ cluster }) => {
    const apis = cluster.nodes.map(apiOf);
    for (const [name, size] of Object.entries(sizes))
      assert.equal(
        (await apis[0]?.put({ key: bytes(name), value: new Uint8Array(size), w: 3 }))?.kind,
        'stored',
      );
    for (const api of apis) {
      for (const admits of [false, true]) {
        const asked = new Map<string, number>();
        const outcomes = await new Promise<readonly ReadOutcome[]>((resolve) => {
          const all: ReadOutcome[] = [];
          let missing = Object.keys(sizes).length;
          const reads = Object.keys(sizes).map((name, at) => {
            const memory: ReadMemoryBudget = {
              admit: (_, size) => (asked.set(name, size), admits ? undefined : refusal),
            };
            return createRead(murmur3, { key: bytes(name), memory }, (outcome) => {
              all[at] = outcome;
              if (--missing === 0) resolve(all);
            });
          });
          api.requests.get(reads);
        });
        assert.deepEqual(
          outcomes.map((outcome) =>
            outcome.kind === 'found'
              ? outcome.version.value.length
              : outcome.kind === 'unavailable' && outcome.message,
          ),
          Object.values(sizes).map((size) => (admits || size < 1_000 ? size : refusal.message)),
          `through ${api.id}`,
        );
        for (const [name, size] of Object.entries(sizes))
          assert.equal(Math.floor((asked.get(name) ?? 0) / 50_000), Math.floor(size / 50_000), name);
      }
    }
  }));

const keys = Array.from({ length: 60 }, (_, index) => keyOf(index));
const lengthOf = (outcome: ReadOutcome): number | string =>
  outcome.kind === 'found' ? outcome.version.value.length : JSON.stringify(outcome);

/** Reads the keys in one batch. */
function readTogether(api: NodeApi, batchKeys: readonly Uint8Array[]): Promise<readonly ReadOutcome[]> {
  const reads: ReadRequest[] = [];
  const outcomes = batchKeys.map(
    (key) => new Promise<ReadOutcome>((resolve) => void reads.push(createRead(murmur3, { key }, resolve))),
  );
  api.requests.get(reads);
  return Promise.all(outcomes);
}

test('concurrent reads of a large value succeed while it is being rewritten [slow]', () =>
  withSimCluster({}, async ({ node }) => {
    const write = { key: keyOf(0), value: new Uint8Array(70_000) };
    await node(1).put(write);
    const writer = { isDone: false };
    const rewrite = async (): Promise<void> => {
      for (let count = 0; count < 10; count++) await node(1).put(write);
      writer.isDone = true;
    };
    const read = async (api: NodeApi): Promise<void> => {
      while (!writer.isDone)
        for (const outcome of await readTogether(api, [write.key, write.key, write.key]))
          assert.equal(lengthOf(outcome), write.value.length);
    };
    await Promise.all([rewrite(), read(node(2)), read(node(3))]);
  }));

for (const size of [10_000, 60_000]) {
  test(`values of ${size} bytes that overflow a reply are fetched again, by reads and by atomic updates [slow]`, () =>
    withSimCluster({ nodes: 5 }, async ({ node }) => {
      const value = new Uint8Array(size);
      await Promise.all(keys.map((key) => node(1).put({ key, value, w: 3 })));
      for (const outcome of await readTogether(node(2), keys)) assert.equal(lengthOf(outcome), size);
      const updates = keys.map((key) =>
        node(2).updateKeys({
          key,
          decide: (values) => ({
            mutations: [{ key, mutation: { kind: 'delete' } }],
            result: values(key)?.value.length,
          }),
        }),
      );
      for (const outcome of await Promise.all(updates))
        assert.equal(outcome.kind === 'done' ? outcome.result : JSON.stringify(outcome), size);
    }));
}

test('a reply reports the sizes of the records that do not fit, even if the replica is not authoritative', () =>
  withSimCluster({}, async ({ node, machine, cluster }) => {
    for (const [index, size] of [30_000, 30_000, 10].entries())
      await node(1).put({ key: keyOf(index), value: new Uint8Array(size), w: 3 });
    const requested = keys.slice(0, 3).map((key) => createRead(murmur3, { key }, () => undefined));
    for (const isAuthoritative of [true, false]) {
      const reads = new ReplicaReads({
        store: machine(1).store ?? assert.fail(),
        partitionCount: cluster.placement.partitions,
        owns: () => true,
        isAuthoritative: () => isAuthoritative,
        onReadError: assert.ifError,
      });
      const { records, omittedSizes } = await reads.recordsForPeer(requested, { omitsLargeValues: true });
      assert.deepEqual(
        records.map((record) => record?.version.value.length),
        [30_000, undefined, 10],
      );
      assert.deepEqual(omittedSizes, new Map([[1, records[0]?.length]]));
      const forEarlierRelease = await reads.recordsForPeer(requested);
      assert.equal(forEarlierRelease.omittedSizes, undefined);
      assert.ok(forEarlierRelease.nonAuthoritativeIndexes.has(1));
    }
  }));

test('a large value is fetched only if one of its readers still has its memory', () =>
  withSimCluster({}, async ({ node }) => {
    const key = keyOf(0);
    await node(1).put({ key, value: new Uint8Array(70_000), w: 3 });
    const read = (revocations: readonly boolean[]): Promise<readonly string[]> => {
      const reads: ReadRequest[] = [];
      const kinds = revocations.map(
        (isRevoked) =>
          new Promise<string>((resolve) => {
            const memory = { isRevoked, admit: () => undefined };
            reads.push(createRead(murmur3, { key, memory }, ({ kind }) => resolve(kind)));
          }),
      );
      node(1).requests.get(reads);
      return Promise.all(kinds);
    };
    assert.deepEqual(await read([true, true]), ['unavailable', 'unavailable']);
    assert.equal((await read([true, false]))[1], 'found');
  }));

const withoutRepair = { hintedHandoff: false, antiEntropy: false, valueBytesMax: 900_000 } as const;

/** Writes a value that n1 misses. */
async function writeWithoutN1(harness: SimHarness, key: Uint8Array, size: number): Promise<void> {
  const { cluster, world, node, machine } = harness;
  kill(machine(1));
  assert.equal((await node(2).put({ key, value: new Uint8Array(size) })).kind, 'stored');
  await world.sleep(3 * second);
  assert.ok(await cluster.startAll(10 * second));
  await world.sleep(3 * second);
}

for (const replicas of ['agree', 'differ'])
  test(`a slow replica keeps no large value in memory once its read is answered, if the others ${replicas}`, () =>
    withSimCluster({ valueBytesMax: 1 << 20 }, async (harness) => {
      const [api, key, value] = [harness.node(1), bytes('large'), new Uint8Array(70_000)];
      await api.put({ key, value, w: 3 });
      harness.slowDown(3, 1_800);
      const read = async (): Promise<WeakRef<object>> => {
        const outcome = await api.get({ key, memory: { admit: () => undefined } });
        assert.ok(outcome.kind === 'found' && outcome.record !== undefined);
        return new WeakRef(outcome.record);
      };
      const records: WeakRef<object>[] = [];
      // Some reads query all replicas, and some probe the slow one.
      for (let count = 1; count <= 100; count++) {
        const version = { wallMs: api.timestampNow(), counter: count, writerId: 'n1', deleted: false };
        if (replicas === 'differ') await api.local.put({ key, value, ...version });
        records.push(await read());
      }
      await api.get({ key: bytes('small') });
      await harness.world.sleep(second / 100);
      setFlagsFromString('--expose-gc');
      (runInNewContext('gc') as () => void)();
      // V8 itself may keep a stray object, for example while it compiles. Each RPC that kept its value would add one, about 10 to 30 in all.
      assert.ok(records.filter((record) => record.deref() !== undefined).length <= 3);
    }));

test('a coordinator that lacks a large value fetches it only if its client admits the size', () =>
  withSimCluster(withoutRepair, async (harness) => {
    const key = keyOf(0);
    await writeWithoutN1(harness, key, 100_000);
    const refused = await harness.node(1).get({ key, memory: { admit: () => refusal } });
    assert.equal(refused.kind === 'unavailable' && refused.message, refusal.message);
    assert.equal(await harness.node(1).local.get(key), undefined);
    assert.equal(lengthOf(await harness.node(1).get({ key, memory: { admit: () => undefined } })), 100_000);
  }));

test('reads succeed beside a stale replica whose disk hangs, and their repairs do not pile up there [slow]', (context) =>
  withSimCluster(withoutRepair, async (harness) => {
    const [key, size, stale] = [keyOf(0), withoutRepair.valueBytesMax, harness.machine(1)];
    await writeWithoutN1(harness, key, size);
    const { mock } = context.mock.method(stale.store ?? assert.fail(), 'mergeRun');
    stale.diskHang.begin('fsyncs');
    const reads = Array.from({ length: 100 }, () =>
      harness.node(1).get({ key, memory: { admit: () => undefined } }),
    );
    for (const outcome of await Promise.all(reads)) assert.equal(lengthOf(outcome), size);
    assert.equal(mock.callCount(), Math.floor(replicaLimits.pendingReadRepairBytesMax / size));

    stale.diskHang.end();
    await harness.world.sleep(3 * second);
    const record = encodeRecord(
      {
        key,
        dot: { wallMs: harness.node(2).wallNow(), counter: 0, actor: 'n9.gone' },
        value: new Uint8Array(size - 1),
      },
      crc32,
      murmur3,
    );
    await harness.machine(2).store?.merge(record);
    kill(harness.machine(3));
    assert.equal(lengthOf(await harness.node(1).get({ key })), size - 1, 'a read that needs the repair');
  }));

for (const r of [2, 3]) {
  test(`reads with r=${r} that need a replica with too many repairs wait for it until their timeout [slow]`, () =>
    withSimCluster(withoutRepair, async (harness) => {
      const [key, size, { diskHang }] = [keyOf(0), withoutRepair.valueBytesMax, harness.machine(1)];
      await writeWithoutN1(harness, key, size);
      if (r === 2) kill(harness.machine(3));
      diskHang.begin('fsyncs');
      const reads = Array.from({ length: 80 }, () => harness.node(1).get({ key, r }));
      await harness.world.sleep(second / 2);
      assert.equal((await harness.node(1).get({ key, r, timeoutMs: 200 })).kind, 'unavailable');
      diskHang.end();
      for (const outcome of await Promise.all(reads)) assert.equal(lengthOf(outcome), size);
    }));
}

for (const r of [2, 3]) {
  test(`reads with r=${r} that wait for a hung disk do not hold up a large read of another key [slow]`, () =>
    withSimCluster(withoutRepair, async (harness) => {
      const [staleKey, key, size] = [keyOf(0), keyOf(1), withoutRepair.valueBytesMax];
      const memory = { admit: () => undefined };
      await harness.node(1).put({ key, value: new Uint8Array(size), w: 3 });
      await writeWithoutN1(harness, staleKey, size);
      if (r === 2) kill(harness.machine(3));
      await harness.world.sleep(5 * second);
      harness.machine(1).diskHang.begin('fsyncs');
      const reads = Array.from({ length: 60 }, () => harness.node(1).get({ key: staleKey, r, memory }));
      await harness.world.sleep(second / 10);
      assert.equal(lengthOf(await harness.node(1).get({ key, memory, timeoutMs: 1_000 })), size);
      for (const outcome of await Promise.all(reads)) assert.equal(outcome.kind, 'unavailable');
    }));
}

test('reads of many values that a peer lacks succeed over a thin link to it [slow]', () =>
  withSimCluster(withoutRepair, async (harness) => {
    const size = withoutRepair.valueBytesMax;
    kill(harness.machine(1));
    for (const key of keys.slice(1)) await harness.node(2).put({ key, value: new Uint8Array(size) });
    await writeWithoutN1(harness, keyOf(0), size);
    kill(harness.machine(3));
    await harness.world.sleep(5 * second);
    const thinLink = { ...healthyLink, bytesPerSecond: 15e6 };
    harness.cluster.network.setLink(harness.node(2).id, harness.node(1).id, thinLink);
    const reads = keys.map((key) => harness.node(2).get({ key, memory: { admit: () => undefined } }));
    for (const outcome of await Promise.all(reads)) assert.equal(lengthOf(outcome), size);
  }));

test('a read backs off from a replica with too many repairs [slow]', (context) =>
  withSimCluster(withoutRepair, async (harness) => {
    const [key, readCount] = [keyOf(0), 100];
    await writeWithoutN1(harness, key, withoutRepair.valueBytesMax);
    harness.machine(1).diskHang.begin('fsyncs');
    const { mock } = context.mock.method(Replica.prototype, 'store');
    await Promise.all(Array.from({ length: readCount }, () => harness.node(1).get({ key, r: 3 })));
    const copyCount = mock.calls.filter((call) => call.arguments[1].path === 'read').length;
    assert.ok(copyCount > readCount && copyCount <= 5 * readCount, `${copyCount} copies`);
  }));

for (const staleSize of [100, 70_000, 300_000]) {
  test(`a coordinator with a stale version of ${staleSize} bytes reserves enough for the newest one`, () =>
    withSimCluster(withoutRepair, async (harness) => {
      const [key, size] = [keyOf(0), 200_000];
      await harness.node(1).put({ key, value: new Uint8Array(staleSize), w: 3 });
      await writeWithoutN1(harness, key, size);
      const memory: ReadMemoryBudget = { admit: (_, needed) => (needed < size ? undefined : refusal) };
      // Together they exceed the limit on bytes in flight, so each must free its share.
      const reads = Array.from({ length: 300 }, () => harness.node(1).get({ key, memory }));
      for (const outcome of await Promise.all(reads))
        assert.equal(outcome.kind === 'unavailable' && outcome.message, refusal.message);
      assert.equal(lengthOf(await harness.node(1).get({ key, memory: { admit: () => undefined } })), size);
    }));
}
