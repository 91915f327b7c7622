/** Many records in one RPC: each is validated separately, and refusals name the right records. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { noPages, BTree } from '../../core/btree/btree.ts';
import { pushToken } from '../../core/record/fingerprint.ts';
import { createPlacement } from '../../core/ring/placement.ts';
import { partitionOf } from '../../core/ring/token.ts';
import { withOverrides } from '../../sim/with-overrides.ts';
import { encodeRun } from '../../../test/support/core/encode-run.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { openTestStore } from '../../../test/support/storage/log-store-harness.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { pairConfig, createReplica, wallMs } from '../../../test/support/node/replica-harness.ts';
import { buildBTreeRun } from '../../../test/support/pages/tree-run.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { Arrival } from './record-validator.ts';

test('refused records are named, whether the replica or its store refused them, and the rest is stored', async () => {
  const store = await openTestStore(new SimDisk().session(), { valueBytesMax: 64 });
  const replica = createReplica(store);
  const records = [
    createRecord({ key: 'ahead', wallMs: wallMs + 1_000_000 }),
    createRecord({ key: 'first', wallMs }),
    createRecord({ key: 'too long', wallMs, value: 'x'.repeat(10_000) }),
    createRecord({ key: 'ahead too', wallMs: wallMs + 1_000_000 }),
    createRecord({ key: 'second', wallMs }),
  ];
  const refusals = await replica.put(encodeRun(records), { origin: 0, path: 'write' });
  assert.deepEqual(refusals.map(({ index, code }) => `${index} ${code}`).toSorted(), [
    '0 CLOCK_SKEW',
    '2 VALUE_TOO_LARGE',
    '3 CLOCK_SKEW',
  ]);
  const held = await Promise.all(records.map(({ key, token }) => store.get(key, token)));
  assert.deepEqual(
    held.map((record) => record !== undefined),
    [false, true, false, false, true],
  );
});

test('a plain write of a key in a group is refused, but an older record from anti-entropy is accepted', async () => {
  const replica = createReplica(await openTestStore(new SimDisk().session()), { groups: ['{}'] });
  const run = encodeRun([createRecord({ key: '{a}1', wallMs }), createRecord({ key: 'a', wallMs })]);
  const refusals = await replica.put(run, { origin: 0, path: 'write' });
  assert.deepEqual(
    refusals.map(({ index, code }) => [index, code]),
    [[0, 'NOT_OWNER']],
  );
  assert.deepEqual(await replica.put(run, { origin: 0, path: 'handoff' }), []);
});

test('a replica reports fingerprints only where it is authoritative', async () => {
  const store = await openTestStore(new SimDisk().session());
  const records = Array.from({ length: 40 }, (_, index) => createRecord({ key: `key ${index}`, wallMs }));
  await store.mergeRun(encodeRun(records));
  // One copy of each key: this node owns half of them, and is authoritative for half of those.
  const config = { ...pairConfig, quorum: { n: 1, r: 1, w: 1 } };
  const isAuthoritative = (partition: number): boolean => partition % 4 < 2;
  const replica = createReplica(store, { config, isAuthoritative });
  const tokens: number[] = [];
  for (const { token } of records) pushToken(tokens, token);
  const fingerprints = await replica.reads.fingerprints(tokens);
  const vouched = records.filter(
    ({ token }) => replica.owns(token) && isAuthoritative(partitionOf(token, config.partitions)),
  );
  assert.ok(vouched.length > 2 && vouched.length < 20);
  assert.deepEqual(
    records.filter((_, index) => fingerprints.isAuthoritative(index)),
    vouched,
  );
  const held = await replica.reads.records(records);
  assert.deepEqual(
    records.filter((_, index) => !held.nonAuthoritativeIndexes.has(index)),
    vouched,
  );
  // Records are returned even from partitions where the node may have lost data.
  assert.equal(
    held.records.filter((record) => record !== undefined).length,
    records.filter(({ token }) => replica.owns(token)).length,
  );
  await store.close();
  const afterwards = await replica.reads.fingerprints(tokens);
  assert.ok(records.every((_, index) => !afterwards.isAuthoritative(index)));
});

test('a read is not authoritative if its replica became authoritative only during the read', async () => {
  const store = await openTestStore(new SimDisk().session());
  const slow = withOverrides(store, {
    fingerprints: (tokens) => Promise.resolve(store.fingerprints(tokens)),
  });
  let isAuthoritative = false;
  const replica = createReplica(slow, { isAuthoritative: () => isAuthoritative });
  const fingerprints = replica.reads.fingerprints([1, 1]);
  isAuthoritative = true;
  assert.equal((await fingerprints).isAuthoritative(0), false);
  assert.equal((await replica.reads.fingerprints([1, 1])).isAuthoritative(0), true);
});

test('in a run that was corrupted in transit only the corrupt records are refused', async () => {
  const store = await openTestStore(new SimDisk().session());
  const replica = createReplica(store);
  const records = ['a', 'b', 'c'].map((key) => createRecord({ key, wallMs, value: 'as it was written' }));
  const run = encodeRun(records);
  const second = run.records[1];
  assert.ok(second !== undefined);
  run.source[second.end - 1] = 0;
  const refusals = await replica.put(run, { origin: 0, ageMsMax: 1_000 });
  assert.deepEqual(
    refusals.map(({ index, code }) => [index, code]),
    [[1, 'RECORD_CORRUPT']],
  );
  const held = await Promise.all(records.map(({ key, token }) => store.get(key, token)));
  assert.deepEqual(
    held.map((record) => record !== undefined),
    [true, false, true],
  );
});

test('an accept is refused by a replica that has lost data, and when it arrives too late', async () => {
  const store = await openTestStore(new SimDisk().session());
  let isAuthoritative = false;
  const replica = createReplica(store, { isAuthoritative: () => isAuthoritative });
  const codeOf = async (arrival: Omit<Arrival, 'origin'>): Promise<string | undefined> => {
    const run = encodeRun([createRecord({ key: 'a', wallMs, isConsensus: true })]);
    return (await replica.put(run, { origin: 0, ageMsMax: 1_000, ...arrival }))[0]?.code;
  };
  assert.equal(await codeOf({ path: 'write' }), 'NOT_READY');
  assert.equal(await codeOf({ path: 'read' }), 'NOT_READY');
  isAuthoritative = true;
  assert.equal(await codeOf({ path: 'write', waitedMs: 60_000 }), 'REQUEST_TIMEOUT');
  assert.equal(await codeOf({ path: 'write' }), undefined);
  // Repair fills the gap, and no coordinator counts the reply.
  isAuthoritative = false;
  assert.equal(await codeOf({ path: 'handoff' }), undefined);
});

test('a pending owner promises and accepts, but returns its records only once it is authoritative', async () => {
  const store = await openTestStore(new SimDisk().session());
  const { members, partitions } = pairConfig;
  const [self, other] = members.map(({ id }) => [id]);
  assert.ok(self !== undefined && other !== undefined);
  const replicaIds = Array.from({ length: partitions }, () => other);
  const placement = createPlacement({
    epoch: 2,
    replicationFactor: 1,
    members,
    replicaIds,
    nextReplicaIds: replicaIds.map(() => self),
  });
  let isAuthoritative = false;
  const replica = createReplica(store, { placement, isAuthoritative: () => isAuthoritative });
  // It may have kept this record from an earlier time as a replica.
  await store.merge(createRecord({ key: 'a', wallMs: wallMs - 1, isConsensus: true }));
  const toldOf = async (counter: number): Promise<unknown> => {
    const prepare = createRecord({ key: 'a', wallMs, counter });
    const { refusals, records, nonAuthoritativeIndexes } = await replica.prepare(encodeRun([prepare]), {
      ageMsMax: 1_000,
    });
    assert.deepEqual([refusals, nonAuthoritativeIndexes.size], [[], 0]);
    return records[0]?.wallMs;
  };
  assert.equal(await toldOf(1), undefined);
  const version = encodeRun([createRecord({ key: 'a', wallMs, counter: 1, isConsensus: true })]);
  assert.deepEqual(await replica.put(version, { origin: 0, ageMsMax: 1_000, path: 'write' }), []);
  isAuthoritative = true;
  assert.equal(await toldOf(2), wallMs);
});

test('a write that loses to a version which reads reject is not acknowledged', async () => {
  const store = await openTestStore(new SimDisk().session());
  const replica = createReplica(store);
  await store.merge(
    createRecord({ key: 'a', wallMs: wallMs + 60_000, value: 'stamped by a clock that was ahead' }),
  );
  const refusals = await replica.put(encodeRun([createRecord({ key: 'a', wallMs })]), {
    origin: 0,
    ageMsMax: 1_000,
  });
  assert.deepEqual(
    refusals.map(({ code }) => code),
    ['CLOCK_SKEW'],
  );
});

test('while a replica fetches a large value, few of its next versions wait, and the rest are refused immediately', async () => {
  const store = await openTestStore(new SimDisk().session());
  const fetched = Promise.withResolvers<readonly []>();
  const replica = createReplica(store, { fetch: () => fetched.promise });
  const entries = Array.from({ length: 2_000 }, (_, number) => {
    const value = new TextEncoder().encode(`item ${number}`);
    return { key: new Uint8Array(0), value, expiresAtMs: 0 };
  });
  const trees = [BTree.of(entries, noPages)];
  const refused: string[] = [];
  const arrive = async (counter: number): Promise<void> => {
    const dot = { wallMs, counter, actor: 'n1.a' };
    const run = buildBTreeRun(new TextEncoder().encode('list'), dot, { trees }, (page) => page > 0);
    for (const { code } of await replica.store(run, { origin: 0 })) refused.push(code);
  };
  const { btreeVersionsQueuedMax } = replicaLimits;
  const waiting = Array.from({ length: btreeVersionsQueuedMax }, (_, counter) => arrive(counter));
  await arrive(btreeVersionsQueuedMax);
  assert.deepEqual(refused, ['NOT_READY']);
  fetched.resolve([]);
  await Promise.all(waiting);
});
