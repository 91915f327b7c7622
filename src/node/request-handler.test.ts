import { LeaseKeeper } from './replica/lease-keeper.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultTiming, type NodeId } from '../core/config.ts';
import { crc32 } from '../core/bytes/crc32.ts';
import { limits } from '../core/limits.ts';
import { decodeRecord, encodeRecord, type StoredRecord } from '../core/record/record.ts';
import { keyBytes } from '../core/record/key-bytes.ts';
import { murmurHash } from '../core/ring/token.ts';
import type { Transport } from '../ports/transport.ts';
import { decodeMessage, encodeRequest } from '../protocol/message-codec.ts';
import type { PutRequest, Reply, Request } from '../protocol/messages.ts';
import { largeTail } from '../protocol/request-codec.ts';
import { encodeRun } from '../../test/support/core/encode-run.ts';
import { ManualClock } from '../../test/support/sim/manual-clock.ts';
import { SimDisk } from '../sim/disk/sim-disk.ts';
import { openTestStore } from '../../test/support/storage/log-store-harness.ts';
import type { LogStore } from '../storage/log-store.ts';
import type { Counters } from './base/counters.ts';
import { initialVersion } from '../core/cluster/cluster-record.ts';
import { murmur3 } from '../core/ring/partitioner.ts';
import { RemoteCalls } from './peers/rpc/remote-calls.ts';
import type { Replica } from './replica/replica.ts';
import { RequestAge, toTick } from './peers/rpc/request-age.ts';
import { RequestHandler } from './request-handler.ts';
import {
  createNodeClock,
  createReplica,
  silentCounters,
  wallMs,
} from '../../test/support/node/replica-harness.ts';

const n2 = 'n2' as NodeId;
const key = new TextEncoder().encode('cart/1');
const status = {
  epoch: initialVersion,
  partitionsToFetch: 0,
  recordsToHandOff: 0,
  wallMs,
  isAuthoritative: true,
  isWritable: true,
};

interface Node {
  readonly store: LogStore;
  readonly handler: RequestHandler;
  readonly counters: Counters;
  readonly replica: Replica;
  /** Sends a request as n2 and waits for the reply. */
  ask(request: Request, epoch?: number, sentMs?: number): Promise<Reply>;
  readonly clock: ManualClock;
  /** Frames of later epochs. */
  readonly early: readonly Uint8Array[];
}

async function startHandler(disk = new SimDisk()): Promise<Node> {
  const clock = new ManualClock(wallMs);
  const replies: ((reply: Reply) => void)[] = [];
  const early: Uint8Array[] = [];
  const transport: Pick<Transport, 'send'> = {
    send(_to, frame, tail) {
      const message = decodeMessage(wholeOf(frame, tail), murmur3);
      if (message.type === 'reply') replies.shift()?.(message.reply);
      return true;
    },
  };
  const counters = silentCounters();
  const store = await openTestStore(disk);
  const nodeClock = createNodeClock(clock);
  const shared = { transport: transport as Transport, nodeClock, observer: counters, epoch: initialVersion };
  const rpc = new RemoteCalls({
    ...shared,
    clock,
    incarnation: 1,
    clockReading: () => nodeClock.last,
    peerIncarnation: () => 1,
  });
  const replica = createReplica(store, {
    clock: nodeClock,
    observer: counters,
    isAuthoritative: () => store.status().lossReason !== 'damaged',
  });
  const antiEntropy = {
    onPing: () => ({ kind: 'pong' }) as const,
    handle: (): Promise<Reply> => Promise.resolve({ kind: 'refused', code: 'NOT_SUPPORTED', message: '' }),
  };
  const handler = new RequestHandler({
    partitioner: murmur3,
    ...shared,
    replica,
    store,
    checksum: crc32,
    consensus: { grantDirectCommits: () => false },
    rpc,
    antiEntropy,
    floor: { handle: antiEntropy.handle },
    pages: { handle: () => Promise.resolve({ kind: 'pages', records: [] }) },
    leases: new LeaseKeeper(clock, defaultTiming),
    messages: { handle: () => ({ kind: 'published', deliveries: 2 }), onReply: () => undefined },
    keyWatch: {
      handle: ({ known }) => Promise.resolve({ kind: 'fingerprints', fingerprints: known }),
      onReply: () => undefined,
    },
    clock,
    status: () => status,
    onSuspectGossip: () => undefined,
    isReturningMember: () => false,
    requestAge: new RequestAge(),
    crossEpoch: {
      onNewerEpoch: () => undefined,
      defer: (_, frame) => void early.push(frame),
      handleRecordRequest: antiEntropy.handle,
    },
  });
  const ask = (request: Request, epoch = initialVersion, sentMs = clock.monotonicNow()): Promise<Reply> =>
    new Promise((resolve) => {
      replies.push(resolve);
      const sentTick = toTick(sentMs);
      const header = { epoch, incarnation: 1, sequence: 1, sentTick, clock: { wallMs, counter: 0 } };
      handler.onFrame(
        { id: n2, incarnation: 1, life: 1 },
        wholeOf(encodeRequest(header, request), largeTail(request)),
      );
    });
  return { store, handler, counters, ask, replica, clock, early };
}

function wholeOf(frame: Uint8Array, tail: Uint8Array | undefined): Uint8Array {
  return tail === undefined ? frame : new Uint8Array(Buffer.concat([frame, tail]));
}

function putOf(record: StoredRecord, path: PutRequest['path'] = 'read', ageMsMax?: number): Request {
  return { kind: 'put', hintFor: undefined, path, ageMsMax, run: encodeRun([record]) };
}

const stored: Reply = { kind: 'stored', count: 1, refusals: [] };

/** The record in a reply to a get of one key, and whether the replica is authoritative for it. */
function storedIn(reply: Reply): {
  readonly record: StoredRecord | undefined;
  readonly isAuthoritative: boolean;
} {
  assert.ok(reply.kind === 'got', reply.kind);
  return { record: reply.records[0], isAuthoritative: !reply.nonAuthoritativeIndexes.has(0) };
}

function recordOf(value: string): StoredRecord {
  const dot = { wallMs, counter: 1, actor: 'n2.abcdef' };
  return encodeRecord({ key, dot, value: new TextEncoder().encode(value) }, crc32, murmur3);
}

async function turns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await new Promise((resolve) => setImmediate(resolve));
}

const get: Request = { kind: 'get', timeoutMs: 1_000, keys: [{ ...keyBytes(key), token: murmurHash(key) }] };

test('a record is stored, and read back in an authoritative reply', async () => {
  const { ask } = await startHandler();
  assert.deepEqual(storedIn(await ask(get)), { record: undefined, isAuthoritative: true });
  assert.deepEqual(await ask(putOf(recordOf('apples'))), stored);
  const { record, isAuthoritative } = storedIn(await ask(get));
  assert.ok(record !== undefined && isAuthoritative);
});

test('a large record is sent without a copy, and arrives whole', async () => {
  const { ask } = await startHandler();
  const long = recordOf('x'.repeat(limits.peerFragmentBytes));
  assert.deepEqual(await ask(putOf(long)), stored);
  const { record } = storedIn(await ask(get));
  assert.ok(record !== undefined && Buffer.compare(record.bytes, long.bytes) === 0);
});

test('the first arrival of a version is remembered', async () => {
  const { ask, replica } = await startHandler();
  const record = recordOf('apples');
  const arrivalPath = () => replica.arrivals.find(record)?.path;
  assert.equal(arrivalPath(), undefined);
  await ask(putOf(record, 'handoff'));
  assert.equal(arrivalPath(), 'handoff');
  await ask(putOf(record));
  assert.equal(arrivalPath(), 'handoff');
});

test('a request of an earlier epoch is refused, one of a later epoch waits for it, and nothing is stored', async () => {
  const { store, ask, early } = await startHandler();
  for (const request of [putOf(recordOf('apples')), get]) {
    const reply = await ask(request, initialVersion - 1);
    assert.ok(reply.kind === 'refused' && reply.code === 'PLACEMENT_MISMATCH');
  }
  void ask(get, initialVersion + 1);
  assert.equal(early.length, 1);
  assert.equal(await store.get(key, murmurHash(key)), undefined);
});

test('a query is dropped if its sender has timed out, but a request with a record is executed', async () => {
  const { store, ask, counters, clock } = await startHandler();
  await ask(get);
  clock.advance(5_000);
  const sentMs = clock.monotonicNow() - 1_200;
  const replies = [ask(get, initialVersion, sentMs), ask(putOf(recordOf('apples')), initialVersion, sentMs)];
  const answered = await Promise.race([...replies, turns(1_000)]);
  assert.deepEqual(answered, stored, 'there is one reply, that of the put');
  assert.equal(counters.read('requests.expired'), 1);
  assert.ok((await store.get(key, murmurHash(key))) !== undefined);
});

test('a request that was delayed for less than its timeout is answered', async () => {
  const { ask, counters, clock } = await startHandler();
  await ask(get);
  clock.advance(5_000);
  assert.equal(storedIn(await ask(get, initialVersion, clock.monotonicNow() - 950)).isAuthoritative, true);
  assert.equal(counters.read('requests.expired'), 0);
});

test('an old timestamp counts as a lagging clock only if the write was not delayed in transit', async () => {
  const { ask, clock } = await startHandler();
  await ask(get);
  clock.advance(5_000);
  const write = putOf(recordOf('apples'), 'write', 1_000);
  const lagging = await ask(write);
  assert.equal(lagging.kind === 'stored' && lagging.refusals[0]?.code, 'CLOCK_BEHIND');
  assert.deepEqual(await ask(write, initialVersion, clock.monotonicNow() - 4_000), stored);
});

test('a record that was corrupted in transit is refused, and nothing is stored', async () => {
  const { store, ask } = await startHandler();
  const bytes = recordOf('apples').bytes.slice();
  bytes.set([0x41], bytes.length - 1);
  const reply = await ask(putOf(decodeRecord(bytes, murmur3)));
  assert.equal(reply.kind === 'stored' && reply.refusals[0]?.code, 'RECORD_CORRUPT');
  assert.equal(await store.get(key, murmurHash(key)), undefined);
});

test('a node whose disk has lost data still replies, but is not authoritative', async () => {
  const disk = new SimDisk();
  await disk.makeDirectory('quarantine');
  disk.writeNow('quarantine/evidence-lost', new Uint8Array(0));
  const { ask } = await startHandler(disk);
  assert.deepEqual(storedIn(await ask(get)), { record: undefined, isAuthoritative: false });
  await ask(putOf(recordOf('apples')));
  const { record, isAuthoritative } = storedIn(await ask(get));
  assert.ok(record !== undefined && !isAuthoritative);
});

test('a frame that does not parse is counted and gets no reply', async () => {
  const { handler, counters } = await startHandler();
  handler.onFrame({ id: n2, incarnation: 1, life: 1 }, Uint8Array.of(1, 2, 3));
  assert.equal(counters.read('frames.refused'), 1);
});

test('a node that is stopping refuses requests, and still answers pings', async () => {
  const { handler, ask } = await startHandler();
  handler.stop();
  const reply = await ask(get);
  assert.ok(reply.kind === 'refused' && reply.code === 'STOPPING');
  assert.deepEqual(await ask({ kind: 'ping', logEntries: 7 }), { kind: 'pong', status });
});
