import assert from 'node:assert/strict';
import test from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

import { jointReplicaSet } from '../../core/ring/quorum.ts';
import { defaultTiming, type NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { encodeIntent } from '../../core/record/write-intent.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { InFlightWrites } from '../replica/closed-timestamp.ts';
import type { RemoteCalls } from '../peers/rpc/remote-calls.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { PaxosPhases } from './paxos-phases.ts';
import { quorumSizes } from '../quorum/quorum-sizes.ts';

const atOnce = (work: () => void): void => work();

const replicaIds = ['n1', 'n2', 'n3'] as NodeId[];
const dot = { wallMs: 5, counter: 0, actor: 'n9.a' };
const record = encodeRecord({ key: new TextEncoder().encode('a'), dot }, crc32, murmur3);

/** Each replica's reply to an accept, as seen from a node that is no replica. */
type ScriptedReply = 'holds' | 'refuses' | 'is down' | 'is silent';

async function write(
  ...answers: readonly ScriptedReply[]
): Promise<{ result: string; hints: NodeId[]; ended: boolean }> {
  const clock = new ManualClock();
  const answerOf = (owner: NodeId): ScriptedReply | undefined => answers[replicaIds.indexOf(owner)];
  const hints: NodeId[] = [];
  const call: RemoteCalls['call'] = (peers, _, timeoutMs, onResult) => {
    const refusal = { index: 0, code: 'CLAIMED', message: '' } as const;
    for (const peer of peers) {
      const refusals = answerOf(peer) === 'refuses' ? [refusal] : [];
      if (answerOf(peer) !== 'is silent') onResult(peer, { kind: 'stored', count: 1, refusals });
      else clock.startTimer(timeoutMs, () => onResult(peer, { kind: 'timeout' }));
    }
  };
  const store = (_: unknown, { hintFor }: { readonly hintFor: NodeId }): Promise<[]> => {
    hints.push(hintFor);
    return Promise.resolve([]);
  };
  const config = { id: 'n9', quorum: { n: 3, r: 2, w: 2 }, timing: defaultTiming };
  const nodeContext = {
    clock,
    config,
    checksum: crc32,
    rpc: { call, flushAfter: atOnce, batch: atOnce },
    inFlightWrites: new InFlightWrites(),
    hintAdmission: { admit: () => true },
    isUp: (node: NodeId) => answerOf(node) !== 'is down',
    silentMs: () => 0,
    suspicion: { hasHungDisk: () => false, isSuspect: () => false },
    replica: { store, arrivals: { encodeOrigin: () => 0 } },
  } as unknown as NodeContext;
  let result = '';
  const onResult = (told: string): void => void (result = told);
  const rounds = new PaxosPhases(nodeContext, () => Promise.resolve(undefined));
  rounds.accept({ record, pages: [], replicaSet: jointReplicaSet(replicaIds), onResult }, 'write');
  for (let turn = 0; turn < 20; turn++) {
    await Promise.resolve();
    clock.advance(defaultTiming.requestTimeoutMs / 10);
  }
  return { result, hints, ended: nodeContext.inFlightWrites.oldestMs === undefined };
}

test('a version is chosen once a majority has it; the other replicas get hints, which never count', async () => {
  assert.deepEqual(await write('holds', 'holds', 'is down'), {
    result: 'chosen',
    hints: ['n3'],
    ended: true,
  });
  assert.deepEqual(await write('holds', 'is silent', 'holds'), {
    result: 'chosen',
    hints: ['n2'],
    ended: true,
  });
  assert.deepEqual(await write('holds', 'is down', 'is down'), { result: 'missed', hints: [], ended: true });
  assert.deepEqual(await write('is down', 'is silent', 'holds'), {
    result: 'missed',
    hints: [],
    ended: true,
  });
});

test('a proposal certainly has no effect only if all replicas refused it', async () => {
  assert.deepEqual(await write('refuses', 'refuses', 'refuses'), {
    result: 'refused',
    hints: [],
    ended: true,
  });
  assert.equal((await write('refuses', 'refuses', 'is silent')).result, 'missed');
  assert.equal((await write('refuses', 'refuses', 'holds')).result, 'missed');
});

test('the prepare quorum intersects every plain write, and the accept quorum every read and every prepare', () => {
  for (let n = 1; n <= 7; n++) {
    for (let r = 1; r <= n; r++) {
      for (let w = n - r + 1; w <= n; w++) {
        const { prepare, accept } = quorumSizes({ n, r, w });
        assert.ok(prepare + w > n && prepare + accept > n && accept + r > n && 2 * prepare > n);
        assert.ok(prepare <= n && accept <= n);
      }
    }
  }
});

/** The context of a node that is no replica, with all replicas up. */
function createProposerContext(clock: ManualClock, call: RemoteCalls['call']): NodeContext {
  return {
    clock,
    config: { id: 'n9', quorum: { n: 3, r: 2, w: 2 }, timing: defaultTiming },
    checksum: crc32,
    siblingKeys: new SiblingKeys(),
    rpc: { call, batch: atOnce },
    isUp: () => true,
  } as unknown as NodeContext;
}

test('a proposer resolves an intent first, even below a later plain version', async () => {
  const { key } = record;
  const intent = encodeIntent(
    { key, token: murmurHash(key), dot },
    { ledger: key, before: undefined, after: record },
    crc32,
  );
  const late = encodeRecord({ key, dot: { ...dot, wallMs: 7 } }, crc32, murmur3);
  const claimed = async (...held: readonly StoredRecord[]): Promise<unknown> => {
    const call: RemoteCalls['call'] = (peers, _, __, onResult) => {
      for (const [index, peer] of peers.entries()) {
        const records = [held[index]];
        onResult(peer, {
          kind: 'claimed',
          records,
          refusals: [],
          tombstoneFloorsMs: [0],
          nonAuthoritativeIndexes: new Set(),
        });
      }
    };
    const clock = new ManualClock();
    const ended: StoredRecord[] = [];
    const rounds = new PaxosPhases(createProposerContext(clock, call), (each) => {
      ended.push(each);
      return Promise.resolve('after');
    });
    const prepare = encodeRecord({ key, dot: { ...dot, wallMs: 9 } }, crc32, murmur3);
    const preparing = rounds.prepare(prepare, jointReplicaSet(replicaIds));
    clock.advance(1);
    const promised = await preparing;
    return { held: promised?.newest?.wallMs, isIntent: promised?.newest?.isIntent, ended: ended.length };
  };
  assert.deepEqual(await claimed(intent, intent, intent), { held: 5, isIntent: false, ended: 1 });
  assert.deepEqual(await claimed(late, intent, intent), { held: 7, isIntent: false, ended: 1 });
  assert.deepEqual(await claimed(late, late, late), { held: 7, isIntent: false, ended: 0 });
});

test('a prepare on fewer replicas than its quorum ends without asking for a promise', async () => {
  const clock = new ManualClock();
  const askedPeers: NodeId[] = [];
  const call: RemoteCalls['call'] = (peers) => void askedPeers.push(...peers);
  const phases = new PaxosPhases(createProposerContext(clock, call), () => Promise.resolve(undefined));
  const preparing = phases.prepare(record, jointReplicaSet(replicaIds.slice(0, 1)));
  clock.advance(1);
  assert.deepEqual(askedPeers, []);
  assert.equal(await preparing, undefined);
});

test('a prepare writes no local promise once its epoch has ended, since the next epoch waits for an idle replica', async () => {
  const call: RemoteCalls['call'] = (peers, _, __, onResult) => {
    for (const peer of peers) onResult(peer, { kind: 'timeout' });
  };
  for (const isStopped of [false, true]) {
    const clock = new ManualClock();
    const context = createProposerContext(clock, call);
    let promiseCount = 0;
    const prepare = (): Promise<never> => new Promise(() => promiseCount++);
    const replicaContext = {
      ...context,
      config: { ...context.config, id: replicaIds[0] },
      rpc: { call, batch: atOnce, isStopped },
      replica: { prepare },
    } as unknown as NodeContext;
    const phases = new PaxosPhases(replicaContext, () => Promise.resolve(undefined));
    const preparing = phases.prepare(record, jointReplicaSet(replicaIds));
    clock.advance(1);
    assert.equal(await preparing, undefined);
    assert.equal(promiseCount, isStopped ? 0 : 1);
  }
});

test('a decided prepare does not keep its round in memory while a replica has yet to reply', async () => {
  const clock = new ManualClock();
  const lateReplies: (() => void)[] = [];
  const call: RemoteCalls['call'] = (peers, _, __, onResult) => {
    for (const peer of peers) {
      const reply = (): void =>
        onResult(peer, {
          kind: 'claimed',
          records: [undefined],
          refusals: [],
          tombstoneFloorsMs: [0],
          nonAuthoritativeIndexes: new Set(),
        });
      if (peer === 'n3') lateReplies.push(reply);
      else reply();
    }
  };
  const phases = new PaxosPhases(createProposerContext(clock, call), () => Promise.resolve(undefined));
  const runPrepare = async (): Promise<WeakRef<() => void>> => {
    const onIntent = (): void => undefined;
    const preparing = phases.prepare(record, jointReplicaSet(replicaIds), { onIntent });
    clock.advance(1);
    assert.notEqual(await preparing, undefined);
    return new WeakRef(onIntent);
  };
  const roundCallback = await runPrepare();
  await setImmediate();
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
  assert.equal(roundCallback.deref(), undefined);
  assert.equal(lateReplies.length, 1);
  for (const reply of lateReplies) reply();
});

test('a fast-path accept for a moving partition is a bug', () => {
  const nodeContext = createProposerContext(new ManualClock(), () => assert.fail('nothing may be sent'));
  const phases = new PaxosPhases(nodeContext, () => Promise.resolve(undefined));
  const replicaSet = jointReplicaSet(replicaIds, replicaIds.slice(1));
  const request = { record, pages: [], replicaSet, onResult: () => undefined };
  assert.throws(() => phases.accept(request, 'change'), /two replicas must be a prepare quorum/);
});

test('a prepare ends even if a replica goes down while the prepare is being sent', async () => {
  const clock = new ManualClock();
  const call: RemoteCalls['call'] = (peers, _, __, onResult) => {
    for (const peer of peers) onResult(peer, { kind: 'timeout' });
  };
  // Liveness depends on the time, so each replica is up only at the first look.
  const seen = new Set<NodeId>();
  const isUp = (id: NodeId): boolean => !seen.has(id) && seen.add(id).has(id);
  const nodeContext = { ...createProposerContext(clock, call), isUp };
  const phases = new PaxosPhases(nodeContext, () => Promise.resolve(undefined));
  const preparing = phases.prepare(record, jointReplicaSet(replicaIds));
  clock.advance(1);
  assert.equal(await Promise.race([preparing, setImmediate('still waiting')]), undefined);
});
