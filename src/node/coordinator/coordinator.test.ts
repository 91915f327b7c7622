/** Batched requests, on a simulated cluster of real nodes. Each has the same outcome as if it had come alone. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultTiming } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { limits } from '../../core/limits.ts';
import { formatDot } from '../../core/record/dot.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { NodeApi } from '../node-api.ts';
import type { DirectRequest } from '../requests/api/client-api.ts';
import type { PutRequest, ReadOutcome, WriteOutcome } from '../requests/api/request-outcomes.ts';
import type { WaitingClient } from '../requests/admission/departed-clients.ts';
import type { Decision } from '../requests/api/update-request.ts';
import { createRead, createWrite, type KeyRequest } from '../requests/api/client-request.ts';
import {
  readText,
  keyOf,
  withSimCluster,
  second,
  someValue,
} from '../../../test/support/node/sim-harness.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder();

function putsOf(count: number, text = 'a'): DirectRequest<PutRequest>[] {
  return Array.from({ length: count }, (_, index) => ({ key: keyOf(index), value: encoder.encode(text) }));
}

function keysOf(count: number): KeyRequest[] {
  return Array.from({ length: count }, (_, index) => ({ key: keyOf(index) }));
}

/** All outcomes in the order of the requests. Fails if a request has two. */
function gathered<Outcome, Asked, Request>(
  asked: readonly Asked[],
  requestFor: (asked: Asked, onOutcome: (outcome: Outcome) => void) => Request,
  start: (requests: readonly Request[]) => void,
): Promise<Outcome[]> {
  const outcomes: Outcome[] = [];
  let missing = asked.length;
  return new Promise((resolve) => {
    const requests = asked.map((one, index) =>
      requestFor(one, (outcome) => {
        assert.equal(outcomes[index], undefined, `request ${index} is answered once`);
        outcomes[index] = outcome;
        missing--;
        if (missing === 0) resolve(outcomes);
      }),
    );
    start(requests);
  });
}

function put(node: NodeApi, requests: readonly DirectRequest<PutRequest>[]): Promise<WriteOutcome[]> {
  return gathered(
    requests,
    (request, onOutcome) => createWrite(murmur3, { client: undefined, ...request }, onOutcome),
    (writes) => node.requests.put(writes),
  );
}

function get(node: NodeApi, requests: readonly KeyRequest[]): Promise<ReadOutcome[]> {
  return gathered(
    requests,
    (...call) => createRead(murmur3, ...call),
    (reads) => node.requests.get(reads),
  );
}

/** Counts the outcomes of each kind. */
function kindsOf(outcomes: readonly { readonly kind: string }[]): Record<string, number> {
  const kinds: Record<string, number> = {};
  for (const { kind } of outcomes) kinds[kind] = (kinds[kind] ?? 0) + 1;
  return kinds;
}

async function held(node: NodeApi, index: number): Promise<string | undefined> {
  const record = await node.local.get(keyOf(index));
  return record === undefined ? undefined : decoder.decode(record.version.value);
}

test('writes of one batch are stored by all replicas, each under a dot of its own', () =>
  withSimCluster({}, async ({ world, node }) => {
    const outcomes = await put(node(1), putsOf(40));
    assert.deepEqual(kindsOf(outcomes), { stored: 40 });
    const dots = outcomes.map((outcome) => (outcome.kind === 'stored' ? formatDot(outcome.dot) : ''));
    assert.equal(new Set(dots).size, 40);
    await world.sleep(second);
    for (const number of [1, 2, 3]) assert.equal(await held(node(number), 39), 'a');
    assert.equal(node(1).hints().count, 0);
  }));

test('reads of one batch are answered one by one, found or missing', () =>
  withSimCluster({}, async ({ node }) => {
    await put(node(1), putsOf(3));
    const outcomes = await get(node(2), keysOf(5));
    assert.deepEqual(outcomes.map(readText), ['a', 'a', 'a', 'missing', 'missing']);
    for (const outcome of outcomes) assert.ok(outcome.kind !== 'unavailable' && outcome.answered >= 2);
  }));

test('in a larger cluster each key goes to its own replicas', () =>
  withSimCluster({ nodes: 6 }, async ({ node }) => {
    assert.deepEqual(kindsOf(await put(node(1), putsOf(60))), { stored: 60 });
    for (const number of [1, 4, 6]) {
      assert.deepEqual(kindsOf(await get(node(number), keysOf(60))), { found: 60 });
    }
    const copies = await Promise.all([1, 2, 3, 4, 5, 6].map((number) => held(node(number), 7)));
    assert.equal(copies.filter((copy) => copy === 'a').length, 3);
  }));

test('if a key is written twice at once, the later write wins', () =>
  withSimCluster({}, async ({ node }) => {
    await put(node(1), [...putsOf(1, 'first'), ...putsOf(1, 'last')]);
    assert.equal(readText((await get(node(3), keysOf(1)))[0]), 'last');
  }));

test('an imported version keeps its time, or gets a time that loses to all recent writes', () =>
  withSimCluster({}, async ({ world, node }) => {
    const nowMs = node(1).wallNow();
    const dotOf = async (index: number, wallMs: number): Promise<number> => {
      const originalVersion = { wallMs, counter: 7, actor: 'n9.other' };
      const outcome = await node(2).put({ key: keyOf(index), value: someValue, originalVersion });
      assert.ok(outcome.kind === 'stored', JSON.stringify(outcome));
      return outcome.dot.wallMs;
    };
    assert.equal(await dotOf(1, nowMs - 1_000), nowMs - 1_000);
    const { requestTimeoutMs, clockSkewMsMax } = defaultTiming;
    const fromLongAgo = await dotOf(2, 1);
    const beforeMs = nowMs - 2 * requestTimeoutMs - clockSkewMsMax;
    assert.ok(fromLongAgo < beforeMs + 100 && fromLongAgo > beforeMs - 2_100);

    await put(node(1), [{ key: keyOf(3), value: encoder.encode('newer') }]);
    await dotOf(3, 1);
    assert.equal(readText((await get(node(3), [{ key: keyOf(3) }]))[0]), 'newer');

    // This key is under consensus.
    const value = encoder.encode('agreed');
    const decide = () => ({ mutation: { kind: 'put', value } as const, result: undefined });
    assert.equal((await node(1).update({ key: keyOf(4), decide })).kind, 'done');
    await dotOf(4, 1);
    assert.equal(readText((await get(node(3), [{ key: keyOf(4) }]))[0]), 'agreed');
    await world.sleep(second);
    for (const number of [1, 2, 3]) assert.equal(await held(node(number), 1), 'a value');
  }));

test('an invalid write is refused without affecting its batch', () =>
  withSimCluster({}, async ({ node }) => {
    const value = encoder.encode('a');
    const outcomes = await put(node(1), [
      { key: new Uint8Array(0), value },
      { key: keyOf(0), value },
      { key: new Uint8Array(limits.keyBytesMax + 1), value },
      { key: keyOf(1), value: new Uint8Array(100_001) },
      { key: keyOf(2), value, contentType: 'x'.repeat(300) },
      { key: keyOf(3), value: new Uint8Array(50_000) },
    ]);
    assert.deepEqual(
      outcomes.map((outcome) => (outcome.kind === 'refused' ? outcome.code : outcome.kind)),
      ['MISSING_KEY', 'stored', 'KEY_TOO_LARGE', 'VALUE_TOO_LARGE', 'RECORD_INVALID', 'stored'],
    );
    const [unnamed, small, missing, long] = await get(node(2), [
      { key: new Uint8Array(0) },
      { key: keyOf(0) },
      { key: keyOf(1) },
      { key: keyOf(3) },
    ]);
    assert.ok(unnamed?.kind === 'unavailable' && unnamed.code === 'MISSING_KEY');
    assert.equal(readText(small), 'a');
    assert.equal(readText(missing), 'missing');
    assert.ok(long?.kind === 'found' && long.version.value.length === 50_000);
  }));

test('a replica that hangs gets a hint for each write at the deadline', () =>
  withSimCluster({}, async ({ world, node, machine }) => {
    machine(3).scope?.pause();
    assert.deepEqual(kindsOf(await put(node(1), putsOf(20))), { stored: 20 });
    assert.equal(node(1).hints().count, 0);
    await world.sleep(2.5 * second);
    assert.equal(node(1).hints().count, 20);
    machine(3).scope?.resume();
    await world.sleep(12 * second);
    assert.equal(node(1).hints().count, 0);
    assert.equal(await held(node(3), 19), 'a');
  }));

test('acknowledgements that come after the deadline cancel the hints', () =>
  withSimCluster({ timing: { requestTimeoutMs: 400 } }, async ({ world, node, slowDown }) => {
    slowDown(3, 600);
    await put(node(1), putsOf(5));
    await world.sleep(second);
    const { count, written, cancelled } = node(1).hints();
    assert.deepEqual({ count, written, cancelled }, { count: 0, written: 5, cancelled: 5 });
  }));

test('a replica that is down gets a hint for each write', () =>
  withSimCluster({}, async ({ world, cluster, node, machine }) => {
    machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await world.sleep(3 * second);
    assert.deepEqual(kindsOf(await put(node(1), putsOf(20))), { stored: 20 });
    await world.sleep(second);
    assert.equal(node(1).hints().count, 20);
    await cluster.startAll(10 * second);
    await cluster.waitUntil(() => node(1).hints().count === 0, 10 * second);
    assert.equal(await held(node(3), 19), 'a');
  }));

test('writes that only one replica acknowledges are unknown, each with its own details', () =>
  withSimCluster({ quorumMode: 'sloppy', hintedHandoff: false }, async ({ node, machine }) => {
    machine(2).scope?.pause();
    machine(3).scope?.pause();
    const outcomes = await put(node(1), putsOf(5));
    assert.deepEqual(kindsOf(outcomes), { unknown: 5 });
    for (const outcome of outcomes) assert.ok(outcome.kind === 'unknown' && outcome.acknowledged === 1);
  }));

test('a replica that refuses records has not acknowledged them, and the client is told why', () =>
  withSimCluster({ hintedHandoff: false }, async ({ world, node, machine }) => {
    machine(3).disk.failNext({ operation: 'write', code: 'DISK_FULL', times: Infinity });
    machine(2).scope?.pause();
    const outcomes = await put(node(1), putsOf(5));
    assert.deepEqual(kindsOf(outcomes), { unknown: 5 });
    assert.ok(
      outcomes.every((outcome) => outcome.kind === 'unknown' && /disk of a replica/.test(outcome.message)),
    );
    machine(2).scope?.resume();
    await world.sleep(5 * second);
    assert.equal(await held(node(2), 4), 'a');
    assert.equal(await held(node(3), 4), undefined);
  }));

test('a node with timestamps far ahead of the others refuses each write, and stores nothing', () =>
  withSimCluster({}, async ({ world, cluster, node, machine }) => {
    await put(node(1), putsOf(20));
    for (const number of [1, 2, 3]) machine(number).crash({ kind: 'killed', unsynced: 'lose' });
    machine(1).hardware.setOffset(3_600_000);
    cluster.start(machine(1));
    await world.sleep(4 * second);
    await node(1).put({ key: keyOf(100), value: encoder.encode('alone'), w: 1 });
    machine(1).hardware.setOffset(0);
    assert.equal(await cluster.startAll(10 * second), true);
    await world.sleep(3 * second);
    const refuseAll = async (): Promise<void> => {
      const outcomes = await put(node(1), putsOf(20, 'b'));
      assert.deepEqual(
        outcomes.map((outcome) => outcome.kind === 'refused' && outcome.code),
        outcomes.map(() => 'CLOCK_AHEAD'),
      );
    };
    await refuseAll();
    // While a replica is missing, each write is handled by itself.
    machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await world.sleep(3 * second);
    await refuseAll();
    assert.equal(await held(node(2), 4), 'a');
  }));

test('a replica that has lost its disk does not prove that a key is missing', () =>
  withSimCluster({ antiEntropy: false }, async ({ world, cluster, node, machine }) => {
    await put(node(1), putsOf(20));
    await world.sleep(second);
    machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    machine(3).replaceDisk();
    cluster.start(machine(3));
    assert.equal(await cluster.waitUntil(() => machine(3).isServing, 10 * second), true);
    await world.sleep(2 * second);
    machine(1).crash({ kind: 'killed', unsynced: 'lose' });
    await world.sleep(3 * second);
    const others = await get(
      node(3),
      Array.from({ length: 5 }, (_, index) => ({ key: keyOf(100 + index) })),
    );
    // Of the two nodes that are up, only n2 is authoritative for its records.
    assert.deepEqual(kindsOf(others), { unavailable: 5 });
  }));

test('replicas that have all lost their disks do not prove that a key is missing', () =>
  withSimCluster({ antiEntropy: false }, async ({ world, cluster, node, machine }) => {
    await put(node(1), putsOf(5));
    await world.sleep(second);
    for (const lost of [machine(2), machine(3)]) {
      lost.crash({ kind: 'killed', unsynced: 'lose' });
      lost.replaceDisk();
      cluster.start(lost);
    }
    // The node that stayed up shows the others that they had earlier incarnations.
    const areServing = (): boolean => machine(2).isServing && machine(3).isServing;
    assert.equal(await cluster.waitUntil(areServing, 10 * second), true);
    await world.sleep(2 * second);
    machine(1).crash({ kind: 'killed', unsynced: 'lose' });
    await world.sleep(3 * second);
    assert.deepEqual(kindsOf(await get(node(3), keysOf(5))), { unavailable: 5 });
  }));

test('a version with a timestamp far ahead of the clock of this node is rejected', () =>
  withSimCluster({}, async ({ node, machine }) => {
    const dot = { wallMs: node(1).wallNow() + 60_000, counter: 0, actor: 'n1.aaaaaa' };
    for (const number of [1, 2, 3]) {
      for (const { key } of keysOf(5)) {
        const ahead = encodeRecord(
          { key: Buffer.from(key ?? ''), value: encoder.encode('a'), dot },
          crc32,
          murmur3,
        );
        await machine(number).store?.merge(ahead);
      }
    }
    assert.deepEqual(kindsOf(await get(node(1), keysOf(5))), { unavailable: 5 });
  }));

test('reads that too few replicas answer are unavailable at the deadline, and not before', () =>
  withSimCluster({}, async ({ node, machine, timeMs }) => {
    await put(node(1), putsOf(5));
    machine(2).scope?.pause();
    machine(3).scope?.pause();
    const tookMs = await timeMs(async () => {
      assert.deepEqual(kindsOf(await get(node(1), keysOf(5))), { unavailable: 5 });
    });
    assert.ok(tookMs >= 1_900 && tookMs < 2_200, `${tookMs} ms`);
  }));

test('a replica that hangs is replaced by the next one', () =>
  withSimCluster({}, async ({ world, node, machine, timeMs }) => {
    await put(node(1), putsOf(40));
    await world.sleep(second);
    machine(3).scope?.pause();
    const tookMs = await timeMs(async () => {
      assert.deepEqual(kindsOf(await get(node(1), keysOf(40))), { found: 40 });
    });
    assert.ok(tookMs < 200, `${tookMs} ms`);
  }));

test('if replicas differ, the newest version is returned, and no later read returns an older one', () =>
  withSimCluster({ antiEntropy: false }, async ({ world, node }) => {
    await put(node(1), putsOf(10));
    await world.sleep(second);
    const wallMs = Date.UTC(2001, 0, 1);
    const before = await node(2).local.get(keyOf(4));
    assert.ok(before !== undefined && before.version.dot.wallMs > wallMs);
    // Only n2 has this version, as if the write's coordinator had died.
    await node(2).local.put({
      key: keyOf(4),
      value: encoder.encode('newer'),
      deleted: false,
      writerId: 'n2',
      wallMs: before.version.dot.wallMs + 1,
      counter: 0,
    });
    const seen = new Set<string | undefined>();
    for (let round = 0; round < 8; round++) {
      for (const number of [1, 3, 2]) {
        const outcomes = await get(node(number), keysOf(10));
        assert.deepEqual(kindsOf(outcomes), { found: 10 });
        const value = readText(outcomes[4]);
        assert.ok(!seen.has('newer') || value === 'newer', `${value} after the newer one`);
        seen.add(value);
      }
    }
    assert.ok(seen.has('newer'));
  }));

test('an expired value reads as missing', () =>
  withSimCluster({}, async ({ world, node }) => {
    await put(node(1), [...putsOf(1), { key: keyOf(1), value: encoder.encode('b'), expiresAtMs: 1 }]);
    await world.sleep(second);
    assert.deepEqual((await get(node(2), keysOf(2))).map(readText), ['a', 'missing']);
  }));

test('requests beyond the concurrency limit are queued, and all are answered [slow]', () =>
  withSimCluster({}, async ({ node }) => {
    const count = limits.admissionLimitStart + 200;
    assert.deepEqual(kindsOf(await put(node(1), putsOf(count))), { stored: count });
    assert.deepEqual(kindsOf(await get(node(1), keysOf(count))), { found: count });
    const { inFlight, queued } = node(1).admission();
    assert.deepEqual([inFlight, queued], [0, 0]);
  }));

test('the last write of a client to a key wins, even if the writes are queued', () =>
  withSimCluster({}, async ({ world, node }) => {
    const client = { isDisconnected: false };
    const waiting = limits.admissionLimitStart - 5;
    // Nothing is stored before the concurrency limit is reached. The remaining writes wait until the queue switches to LIFO.
    const others = put(node(1), putsOf(waiting));
    const writes = Array.from({ length: 40 }, (_, index) => ({
      key: keyOf(9_999),
      value: encoder.encode(`${index}`),
      client,
    }));
    const outcomes = await put(node(1), writes);
    await others;
    assert.deepEqual(kindsOf(outcomes), { stored: 40 });
    const stamps = outcomes.map((outcome) => (outcome.kind === 'stored' ? formatDot(outcome.dot) : ''));
    assert.equal(new Set(stamps).size, 40);
    await world.sleep(second);
    for (const number of [1, 2, 3]) assert.equal(await held(node(number), 9_999), '39');
  }));

test('a write gets no timestamp after the deadline of its client, with or without consensus', () =>
  withSimCluster({}, async (harness) => {
    const node = harness.node(1);
    const key = keyOf(1);
    const waiting = (ms: number): WaitingClient => ({
      isDisconnected: false,
      clientDeadlineMs: node.wallNow() + ms,
    });
    const decide = (): Decision<undefined> => ({
      mutation: { kind: 'put', value: encoder.encode('agreed') },
      result: undefined,
    });
    // The second time the key is under consensus.
    for (const expected of ['plain', 'agreed']) {
      const late = await node.put({ key, value: encoder.encode('late'), client: waiting(-1) });
      assert.equal(late.kind === 'refused' && late.code, 'REQUEST_TIMEOUT');
      const inTime = await node.put({ key, value: encoder.encode(expected), client: waiting(1_000) });
      assert.equal(inTime.kind, 'stored');
      const lateChange = await node.update({ key, decide, client: waiting(-1) });
      assert.equal(lateChange.kind === 'refused' && lateChange.code, 'REQUEST_TIMEOUT');
      const held = await harness.node(2).get({ key });
      assert.equal(held.kind === 'found' && decoder.decode(held.version.value), expected);
      assert.equal((await node.update({ key, decide, client: waiting(1_000) })).kind, 'done');
    }
  }));

test('a replica that refuses one write of a batch acknowledges only the others', () =>
  withSimCluster({}, async ({ node, machine, world }) => {
    const refusedKey = keyOf(1);
    // A promise makes the peers refuse plain writes of this key. The coordinator does not know of it.
    const dot = { wallMs: Math.floor(node(1).wallNow()), counter: 0, actor: 'n2.test' };
    const ballot = encodeRecord({ key: refusedKey, dot }, crc32, murmur3);
    for (const number of [2, 3]) await machine(number).store?.prepare([ballot]);
    for (const { kind } of await put(node(1), putsOf(3))) assert.equal(kind, 'stored');
    assert.deepEqual(
      ['puts.acknowledged', 'puts.agreed'].map((name) => world.coverage.read(name)),
      [2, 1],
    );
  }));
