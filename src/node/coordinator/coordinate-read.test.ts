/** Which replies a coordinator trusts. The flows themselves are in node-context.test.ts. */

import { LeaseKeeper } from '../replica/lease-keeper.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { defaultTiming, type NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { decodeRecord, encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import type { Random } from '../../ports/random.ts';
import type { Transport } from '../../ports/transport.ts';
import { decodeMessage } from '../../protocol/message-codec.ts';
import type { ErrorCode } from '../../core/errors.ts';
import { Fingerprints } from '../../core/record/fingerprint.ts';
import type { Reply, Request } from '../../protocol/messages.ts';
import {
  createConfig,
  createNodeClock,
  createReplica,
  silentCounters,
} from '../../../test/support/node/replica-harness.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import type { LogStore } from '../../storage/log-store.ts';
import { openTestStore } from '../../../test/support/storage/log-store-harness.ts';
import { readText } from '../../../test/support/node/sim-harness.ts';
import { createRead } from '../requests/api/client-request.ts';
import { LargeFetchLimiter } from '../requests/admission/large-fetch-limiter.ts';
import { coordinateReads } from './coordinate-read.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import { BatchedCalls } from '../peers/rpc/batched-calls.ts';
import { HedgePolicy } from '../quorum/hedge-policy.ts';
import type { ReadKind } from '../quorum/read-fan-out.ts';
import { RequestRoutes } from '../quorum/request-routes.ts';
import { HintRateLimiter } from '../requests/admission/hint-admission.ts';
import { placementFor } from '../../../test/support/core/placement-for.ts';
import { InFlightWrites } from '../replica/closed-timestamp.ts';
import { PeerSuspicion } from '../peers/liveness/peer-suspicion.ts';
import { jointReplicaSet, type ReplicaSet } from '../../core/ring/quorum.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { ReadRepair } from '../quorum/read-repair.ts';
import { RemoteCalls } from '../peers/rpc/remote-calls.ts';
import { TaskList } from '../base/background-task.ts';

const [n1, n2, n3] = ['n1' as NodeId, 'n2' as NodeId, 'n3' as NodeId];
/** A peer to which no frame can be sent. */
const disconnected = 'n4' as NodeId;
const key = new TextEncoder().encode('cart/1');
const wallMs = 1_000_000;

const config = createConfig({ n: 3, r: 3, w: 2 });

function recordAt(counter: number, value: string): StoredRecord {
  const dot = { wallMs, counter, actor: 'n2.abcdef' };
  return encodeRecord({ key, dot, value: new TextEncoder().encode(value) }, crc32, murmur3);
}

interface Harness {
  readonly store: LogStore;
  readonly clock: ManualClock;
  readonly suspicion: PeerSuspicion;
  /** True if reads ask all three nodes, as at the start, and false if only as many as they need. */
  ask(whom: 'all' | 'required'): void;
  read(r: number, holders?: ReplicaSet, nodes?: readonly NodeId[]): Promise<ReadOutcome>;
}

type MaybeLater<Value> = Value | Promise<Value>;

/**
 * Starts a coordinator n1 that owns the key too. `held` gives what its peers n2 and n3 hold, `refusal` why
 * they refuse to store a record.
 */
async function startCoordinator(
  held: (peer: NodeId, want: ReadKind, timeoutMs: number) => MaybeLater<StoredRecord | undefined>,
  refusal: (peer: NodeId) => MaybeLater<ErrorCode | undefined> = () => undefined,
  isUnsure: (peer: NodeId) => boolean = () => false,
): Promise<Harness> {
  const answer = async (peer: NodeId, request: Request): Promise<Reply> => {
    if (request.kind === 'get') {
      const records = [await held(peer, 'records', request.timeoutMs)];
      return { kind: 'got', records, nonAuthoritativeIndexes: new Set(isUnsure(peer) ? [0] : []) };
    }
    if (request.kind !== 'get-fingerprints') {
      const code = await refusal(peer);
      const refusals = code === undefined ? [] : [{ index: 0, code, message: '' }];
      return { kind: 'stored', count: 1, refusals };
    }
    const fingerprints = new Fingerprints();
    const record = await held(peer, 'fingerprints', request.timeoutMs);
    if (record === undefined) fingerprints.addAbsent();
    else fingerprints.addVersion(record, record.checksum);
    return { kind: 'fingerprints', fingerprints };
  };
  const clock = new ManualClock(wallMs);
  const observer = silentCounters();
  const nodeClock = createNodeClock(clock);
  const transport: Pick<Transport, 'send'> = {
    send(to, frame) {
      const message = decodeMessage(frame, murmur3);
      if (message.type !== 'request' || to === disconnected) return false;
      void answer(to, message.request).then((reply) =>
        setImmediate(() => calls.onReply({ id: to, incarnation: 1, life: 1 }, message.header, reply)),
      );
      return true;
    },
  };
  const calls = new RemoteCalls({
    transport: transport as Transport,
    clock,
    epoch: 1,
    incarnation: 1,
    clockReading: () => nodeClock.last,
    peerIncarnation: () => 1,
  });
  const store = await openTestStore(new SimDisk());
  const replica = createReplica(store, { config, clock: nodeClock, observer });
  // Drawing 0 makes a read ask all three nodes.
  let drawn = 0;
  const random: Random = { below: () => drawn };
  const suspicion = new PeerSuspicion({ peers: [n2, n3], onChange: () => undefined });
  const nodeContext: NodeContext = {
    tasks: new TaskList(),
    config,
    placement: placementFor(config),
    replica,
    rpc: new BatchedCalls(calls, { checksum: crc32 }),
    pages: { pagesOf: () => undefined },
    nodeClock,
    clock,
    random,
    checksum: crc32,
    partitioner: murmur3,
    siblingKeys: new SiblingKeys(),
    groupKeys: { has: () => false, isGroupRecordKey: () => false, isMigrated: true },
    observer,
    isUp: () => true,
    silentMs: () => 0,
    suspicion,
    hedgePolicy: new HedgePolicy({ delayMsMax: 50, tailLatencyMs: () => suspicion.tailLatencyMs }),
    hintAdmission: new HintRateLimiter(),
    inFlightWrites: new InFlightWrites(),
    leases: new LeaseKeeper(clock, defaultTiming),
    consensus: {
      hasCommitted: () => false,
      grantDirectCommits: () => false,
      completePlainWrite: () => assert.fail('nothing is agreed on here'),
      replay: () => assert.fail('there are no hints'),
      adopt: () => assert.fail('nothing comes from another region'),
      settle: () => assert.fail('nothing is agreed on here'),
    },
  };
  const readRepair = new ReadRepair(nodeContext);
  const routes = new RequestRoutes(nodeContext);
  return {
    store,
    clock,
    suspicion,
    ask(whom) {
      drawn = whom === 'all' ? 0 : 1;
    },
    read: (r, holders, nodes) =>
      new Promise((resolve) => {
        const read = createRead(murmur3, { key }, resolve);
        routes.refresh();
        const route = routes.routeOf(read.token);
        coordinateReads(nodeContext, readRepair, {
          reads: [read],
          largeFetchLimiter: new LargeFetchLimiter(),
          nodes: nodes ?? routes.nextOrder(route),
          replicaSet: holders ?? route.replicaSet,
          r,
          strict: false,
          timeoutMs: 1_000,
          onOutcome: (_, outcome) => resolve(outcome),
        });
      }),
  };
}

/** Lets all work finish that needs no time to pass. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
}

const never = new Promise<undefined>(() => undefined);

test('a read returns a newer version that appears while an older one is written back', async () => {
  const [older, newer] = [recordAt(2, 'apples'), recordAt(3, 'pears')];
  let isWrittenBack = (): void => undefined;
  const writtenBack = new Promise<void>((resolve) => {
    isWrittenBack = resolve;
  });
  const { store, read } = await startCoordinator(async (peer, want) => {
    if (peer === n3) {
      await writtenBack;
      return newer;
    }
    // This answer starts the write-back, and n3's answer arrives before the write-back ends.
    if (want === 'records') setImmediate(isWrittenBack);
    return older;
  });
  await store.merge(recordAt(1, 'plums'));
  assert.equal(readText(await read(2)), 'pears');
});

test('a replica that can store nothing does not fail a read while another is about to answer', async () => {
  const held = recordAt(1, 'held');
  const late = Promise.withResolvers<StoredRecord>();
  const harness = await startCoordinator(
    (peer) => (peer === n2 ? undefined : late.promise),
    () => 'DISK_FULL',
  );
  await harness.store.merge(held);
  harness.ask('all');
  const reading = harness.read(2);
  await settle();
  late.resolve(held);
  const outcome = await reading;
  assert.equal(outcome.kind, 'found');
});

test('a replica that answers while another refuses the newest version gets the write-back instead', async () => {
  const held = recordAt(1, 'held');
  const [late, refused] = [Promise.withResolvers<undefined>(), Promise.withResolvers<ErrorCode>()];
  const harness = await startCoordinator(
    (peer) => (peer === n2 ? undefined : late.promise),
    (peer) => (peer === n2 ? refused.promise : undefined),
  );
  await harness.store.merge(held);
  harness.ask('all');
  const reading = harness.read(2);
  await settle();
  late.resolve(undefined);
  await settle();
  refused.resolve('DISK_FULL');
  assert.equal((await reading).kind, 'found');
});

test('a silent replica is replaced after a few milliseconds', async () => {
  const record = recordAt(1, 'apples');
  const asked: NodeId[] = [];
  const { store, clock, ask, read } = await startCoordinator((peer) => {
    asked.push(peer);
    return asked.length === 1 ? never : record;
  });
  await store.merge(record);
  ask('required');
  const reading = read(2);
  await settle();
  assert.equal(asked.length, 1);
  clock.advance(10);
  await settle();
  assert.equal(new Set(asked).size, 2);
  assert.equal(readText(await reading), 'apples');
});

test('a replica that is asked later gets only the remaining time of the read', async () => {
  const record = recordAt(1, 'apples');
  const timesMs: number[] = [];
  const { store, clock, ask, read } = await startCoordinator((_peer, _want, timeoutMs) => {
    timesMs.push(timeoutMs);
    return never;
  });
  await store.merge(record);
  ask('required');
  const reading = read(2);
  await settle();
  for (let step = 0; step < 100; step++) {
    clock.advance(10);
    await settle();
  }
  assert.equal((await reading).kind, 'unavailable');
  assert.equal(timesMs.length, 2);
  assert.equal(timesMs[0], 1_000);
  assert.ok((timesMs[1] ?? 0) <= 995 && (timesMs[1] ?? 0) > 800, `${timesMs[1]} ms`);
});

test('a replica that does not send its record is replaced by another that has it', async () => {
  const [older, newer] = [recordAt(1, 'apples'), recordAt(2, 'pears')];
  const handedOut: NodeId[] = [];
  const { store, clock, ask, read } = await startCoordinator((peer, want) => {
    if (want === 'fingerprints') return newer;
    handedOut.push(peer);
    return handedOut.length === 1 ? never : newer;
  });
  await store.merge(older);
  ask('required');
  const reading = read(2);
  await settle();
  assert.equal(handedOut.length, 1);
  clock.advance(25);
  await settle();
  assert.equal(new Set(handedOut).size, 2);
  assert.equal(readText(await reading), 'pears');
});

test('a replica that has sent its fingerprint is asked for the record, if the first one is silent', async () => {
  const record = recordAt(1, 'apples');
  const { store, clock, read } = await startCoordinator((peer) => (peer === n2 ? never : record));
  await store.merge(record);
  let text: string | undefined;
  void read(2, undefined, [n2, n3, n1]).then((outcome) => (text = readText(outcome)));
  await settle();
  clock.advance(50);
  await settle();
  assert.equal(text, 'apples');
});

test('a read whose request for the record has failed asks again without waiting for a hedge', async () => {
  const record = recordAt(1, 'apples');
  const { store, read } = await startCoordinator(() => record);
  await store.merge(record);
  let text: string | undefined;
  void read(2, undefined, [disconnected, n3, n1]).then((outcome) => (text = readText(outcome)));
  await settle();
  assert.equal(text, 'apples');
});

test('a replica that never answers is asked last after a few reads', async () => {
  const record = recordAt(1, 'apples');
  const asked: NodeId[] = [];
  const { store, clock, ask, read } = await startCoordinator((peer) => {
    asked.push(peer);
    return peer === n2 ? never : record;
  });
  await store.merge(record);
  // Both peers are asked a few times, so that n3 has an average to compare with.
  for (let round = 0; round < 6; round++) {
    const reading = read(2);
    await settle();
    clock.advance(30);
    assert.equal(readText(await reading), 'apples');
  }
  ask('required');
  asked.length = 0;
  assert.equal(readText(await read(2)), 'apples');
  assert.deepEqual(asked.slice(0, 1), [n3]);
});

test('a read during which this node stalled asks no further replica and suspects none', async () => {
  const record = recordAt(1, 'apples');
  const asked: NodeId[] = [];
  const { store, clock, ask, suspicion, read } = await startCoordinator((peer) => {
    asked.push(peer);
    return never;
  });
  await store.merge(record);
  ask('required');
  void read(2);
  await settle();
  clock.stall(300);
  await settle();
  assert.equal(asked.length, 1);
  assert.equal(suspicion.hasDemotedPeers, false);
  clock.advance(2_000);
  await settle();
});

test('a record that was corrupted in transit is requested from the next replica', async () => {
  const record = recordAt(1, 'apples');
  const damagedBytes = record.bytes.slice();
  damagedBytes.set([0x41], damagedBytes.length - 1);
  const damaged = decodeRecord(damagedBytes, murmur3);
  // The first peer that is asked for the record sends a corrupt copy, and the next peer an intact copy.
  const handedOut: NodeId[] = [];
  const { ask, read } = await startCoordinator((peer, want) => {
    if (want === 'fingerprints') return record;
    handedOut.push(peer);
    return handedOut.length === 1 ? damaged : record;
  });
  ask('required');
  const outcome = await read(2);
  assert.ok(outcome.kind === 'found');
  assert.equal(new TextDecoder().decode(outcome.version.value), 'apples');
  assert.equal(new Set(handedOut).size, 2);
});

test('a replica that returned an older version is repaired after the answer', async () => {
  const [older, newer] = [recordAt(1, 'apples'), recordAt(2, 'pears')];
  const { store, read } = await startCoordinator(() => newer);
  await store.merge(older);
  // The two others agree, so the answer needs no write-back.
  const outcome = await read(2);
  assert.ok(outcome.kind === 'found');
  assert.equal(new TextDecoder().decode(outcome.version.value), 'pears');
  await store.sync();
  const held = await store.get(key, newer.token);
  assert.deepEqual(held?.bytes, newer.bytes);
});

test('a replica that has lost data and returns an older version is repaired too', async () => {
  const [older, newer] = [recordAt(1, 'apples'), recordAt(2, 'pears')];
  const repaired: NodeId[] = [];
  const heard = Promise.withResolvers<void>();
  const harness = await startCoordinator(
    async (peer, want) => {
      if (peer === n3) {
        if (want === 'records') setImmediate(heard.resolve);
        return older;
      }
      if (want === 'records') await heard.promise;
      return newer;
    },
    (peer) => {
      repaired.push(peer);
      return undefined;
    },
    (peer) => peer === n3,
  );
  await harness.store.merge(newer);
  harness.ask('all');
  assert.equal(readText(await harness.read(2)), 'pears');
  await settle();
  assert.deepEqual(repaired, [n3]);
  await harness.store.close();
});

test('a read does not return a version with a timestamp too far ahead', async () => {
  const dot = { wallMs: wallMs + 60_000, counter: 0, actor: 'n2.abcdef' };
  const ahead = encodeRecord({ key, dot, value: new TextEncoder().encode('ahead') }, crc32, murmur3);
  const harness = await startCoordinator(() => ahead);
  await harness.store.merge(recordAt(1, 'held'));
  assert.equal((await harness.read(2)).kind, 'unavailable');
  await harness.store.close();
});

test('while a key moves, a pending owner cannot prove that it is missing', async () => {
  const harness = await startCoordinator((peer) => (peer === n2 ? never : undefined));
  const reading = harness.read(2, jointReplicaSet([n1, n2], [n1, n3]));
  for (let waited = 0; waited < 1_200; waited += 50) {
    await settle();
    harness.clock.advance(50);
  }
  assert.equal((await reading).kind, 'unavailable');
});

test('while a key moves, a hint for a replica that is down still counts toward the read quorum', async () => {
  const [leaving, joining] = ['n4' as NodeId, 'n5' as NodeId];
  const held = recordAt(1, 'held');
  const harness = await startCoordinator((peer) => (peer === n2 ? held : never));
  harness.ask('required');
  await harness.store.merge(held);
  const reading = harness.read(2, jointReplicaSet([n1, leaving], [n1, joining]));
  for (let waited = 0; waited < 1_200; waited += 50) {
    await settle();
    harness.clock.advance(50);
  }
  assert.equal(readText(await reading), 'held');
  await harness.store.close();
});

test('a replica that comes up during a read is asked too', async () => {
  const harness = await startCoordinator(
    (peer) => (peer === n2 ? recordAt(1, 'held') : undefined),
    undefined,
    (peer) => peer === n2,
  );
  assert.equal(readText(await harness.read(2, jointReplicaSet([n1, n2, n3]), [n1, n2])), 'held');
  await harness.store.close();
});
