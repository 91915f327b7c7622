/** Rounds whose replies are lost, and other rare cases, with scripted replicas. */

import assert from 'node:assert/strict';
import test from 'node:test';

import { jointReplicaSet } from '../../core/ring/quorum.ts';
import { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { defaultTiming, type NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { nextHistory } from '../../core/record/history.ts';
import { noPages, BTree } from '../../core/btree/btree.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { latestLevel } from '../../core/cluster/cluster-level.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { silentObserver } from '../../ports/observer.ts';
import { SimRandom } from '../../sim/kernel/sim-random.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { InFlightWrites } from '../replica/closed-timestamp.ts';
import { NodeClock } from '../peers/clock/node-clock.ts';
import {
  toMultiKeyRequest,
  type UpdateOutcome,
  type UpdateRequest,
  type Decision,
  type CurrentValue,
} from '../requests/api/update-request.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { TreePages } from '../pages/tree-pages.ts';
import type { TransactionLedgers } from '../transactions/transaction-ledgers.ts';
import { KeyQueues } from './key-queues.ts';
import { KeyLeases } from '../consensus/key-leases.ts';
import type { PrepareResult, PaxosPhases, AcceptRequest } from '../consensus/paxos-phases.ts';
import { type UpdateContext, PendingUpdate, type UpdateOptions } from '../consensus/pending-update.ts';
import type { RoundDependencies } from './round.ts';
import { BatchRounds } from './batch-rounds.ts';
import { LeaseKeeper } from '../replica/lease-keeper.ts';
import type { DirectRequest } from '../requests/api/client-api.ts';

const key = new TextEncoder().encode('hits');
const replicaIds = ['n1', 'n2', 'n3'] as NodeId[];
const replicasOf = (): string => replicaIds.join(', ');
const timeoutMs = 1_000;

/** The fate of an accept: the replicas store it, they store it but their reply is lost, or it never arrives. */
type Fate = 'chosen' | 'held unheard' | 'lost';

type QueuedUpdate = Omit<DirectRequest<UpdateRequest<unknown>>, 'key'> &
  Pick<UpdateOptions, 'timeoutMs' | 'onOutcome'>;

class ScriptedReplicas {
  readonly clock = new ManualClock();
  readonly siblingKeys = new SiblingKeys();
  readonly #queues: KeyQueues<PendingUpdate>;
  /** The versions that took effect. */
  readonly versions: StoredRecord[] = [];
  /** The fates of the next accepts. All later accepts succeed. */
  fates: Fate[] = [];
  /** Runs before the next promise, as other nodes may act then. */
  beforePromise: (() => void) | undefined;
  /** Runs while the next round waits for pages. */
  whileLacking: (() => void) | undefined;
  isClientAbandoned = (): boolean => false;
  floorMs = 0;
  /** The number of prepare phases so far. */
  prepares = 0;
  fastPathTries = 0;

  constructor() {
    const { clock } = this;
    const config = { id: replicaIds[0], timing: defaultTiming, valueBytesMax: 100 };
    const nodeClock = new NodeClock({
      awaitSave: (save) => save,
      clock,
      clockSkewMsMax: 500,
      boundAtStartMs: 0,
      saveBound: () => Promise.resolve(),
    });
    const nodeContext = {
      clock,
      config,
      placement: { level: latestLevel },
      nodeClock,
      checksum: crc32,
      siblingKeys: this.siblingKeys,
      pages: { pagesOf: () => this.#pages() },
      observer: silentObserver,
      random: new SimRandom(1),
      inFlightWrites: new InFlightWrites(),
      isUp: () => true,
      suspicion: { hasHungDisk: () => false, isSuspect: () => false, rank: () => 0, latencyMs: () => 0 },
      hasPeerOfEarlierRelease: () => false,
      silentMs: () => 0,
      replica: {
        reads: {
          storedRecords: () => {
            this.fastPathTries++;
            return { records: [undefined], nonAuthoritativeIndexes: new Set([0]) };
          },
        },
        promises: { promisedBallot: () => undefined, stagedRecord: () => undefined },
      },
      leases: new LeaseKeeper(clock, defaultTiming),
    } as unknown as NodeContext;
    const rounds = {
      nodeContext,
      quorums: { prepare: 2, accept: 2 },
      prepare: (): Promise<PrepareResult> => {
        this.prepares++;
        const before = this.beforePromise;
        this.beforePromise = undefined;
        before?.();
        return Promise.resolve({ newest: this.newest, floorMs: this.floorMs });
      },
      presendPages: (pages: unknown) => Promise.resolve(pages),
      accept: ({ record, onResult }: AcceptRequest): void => {
        const fate = this.fates.shift() ?? 'chosen';
        if (fate !== 'lost') this.versions.push(record);
        onResult(fate === 'chosen' ? 'chosen' : 'missed');
      },
    } as unknown as PaxosPhases;
    const holders = jointReplicaSet(replicaIds);
    const options: RoundDependencies = {
      phases: () => rounds,
      replicaSetOf: () => holders,
      describeReplicas: replicasOf,
      actor: 'n1.a',
      ledgers: {} as TransactionLedgers,
      directCommits: { hasGrants: false, canCommit: () => false, commit: () => Promise.resolve('unsent') },
      deferredIntents: { onChosen: () => undefined } as unknown as RoundDependencies['deferredIntents'],
      ledgerPool: {} as RoundDependencies['ledgerPool'],
      leases: new KeyLeases(
        () => nodeContext,
        () => holders,
      ),
      read: () => assert.fail('this node is never sure of its own copy'),
      validateKey: () => undefined,
      admitGrowth: () => true,
      stallDetector: { watchSave: () => undefined, dropIfAbandoned: () => this.isClientAbandoned() },
    };
    this.#queues = new KeyQueues(clock, (batch) => new BatchRounds(batch, options).start());
  }

  /** Pages that are missing once. */
  #pages(): Pick<TreePages, 'hasMissing' | 'load' | 'trees' | 'value' | 'cacheWritten'> | undefined {
    const { whileLacking } = this;
    if (whileLacking === undefined) return undefined;
    this.whileLacking = undefined;
    let isLacking = true;
    const load = (): Promise<boolean> => {
      whileLacking();
      isLacking = false;
      return Promise.resolve(true);
    };
    return {
      get hasMissing() {
        return isLacking;
      },
      load,
      trees: [],
      value: { createdBy: new Uint8Array(12), roots: [] },
      cacheWritten: () => {},
    };
  }

  get newest(): StoredRecord | undefined {
    return this.versions.at(-1);
  }

  get value(): string {
    return new TextDecoder().decode(this.newest?.version.value);
  }

  /** Adds one to the number, as another coordinator would. */
  addByOthers(): void {
    const value = new TextEncoder().encode(String(Number(this.value) + 1));
    const dot = { wallMs: this.clock.wallNow() + this.versions.length, counter: 0, actor: 'n2.b' };
    this.versions.push(encodeRecord({ key, value, dot, history: nextHistory(this.newest) }, crc32, murmur3));
  }

  get #updateContext(): UpdateContext {
    return {
      clock: this.clock,
      partitioner: murmur3,
      describeReplicas: replicasOf,
      findSilentReplicas: () => [],
      isOnlyContended: () => false,
      onQueueTimeout: () => {},
    };
  }

  add(change: QueuedUpdate): void {
    const wanted = {
      ...change,
      request: toMultiKeyRequest({ client: undefined, ...change, key }),
      purpose: 'request',
    } as const;
    this.#queues.add(new PendingUpdate(wanted, this.#updateContext));
  }

  addTogether(decide: UpdateOptions['request']['decide']): void {
    const wanted = {
      request: { key, decide, client: undefined },
      purpose: 'request',
      timeoutMs,
      onOutcome: () => {},
    } as const;
    this.#queues.add(new PendingUpdate(wanted, this.#updateContext));
  }

  /** Adds one to the number, and lets time pass until the queue is empty. */
  async increment(
    retryOf: CurrentValue['dot'][] = [],
    others: Partial<QueuedUpdate> = {},
  ): Promise<UpdateOutcome<unknown>> {
    let outcome: UpdateOutcome<unknown> | undefined;
    this.add({
      decide: addOne,
      retryOf,
      timeoutMs,
      ...others,
      onOutcome: (told) => (outcome = told),
    });
    for (let turn = 0; outcome === undefined && turn < 5_000; turn++) {
      await Promise.resolve();
      if (turn % 50 === 49) this.clock.advance(20);
    }
    return outcome ?? assert.fail('no outcome');
  }
}

function addOne(held: CurrentValue | undefined): Decision<number> {
  const next = Number(held === undefined ? 0 : new TextDecoder().decode(held.value)) + 1;
  return { mutation: { kind: 'put', value: new TextEncoder().encode(String(next)) }, result: next };
}

test('a chosen write whose reply was lost is found, and not applied again', async () => {
  const scripted = new ScriptedReplicas();
  scripted.fates = ['held unheard', 'held unheard', 'chosen'];
  const outcome = await scripted.increment();
  assert.equal(outcome.kind === 'done' && outcome.result, 1);
  assert.equal(scripted.value, '1');
  // Only a prepared round finds the earlier attempt.
  assert.equal(scripted.fastPathTries, 1);
});

test('an update that waits while its key starts to keep siblings is refused, and changes nothing more', async () => {
  const scripted = new ScriptedReplicas();
  scripted.siblingKeys.follow([{ prefix: 'hits', redis: 'refuse' }]);
  const refused = await scripted.increment();
  assert.equal(refused.kind === 'refused' && refused.code, 'BAD_REQUEST');
  const tried = { wallMs: 1, counter: 0, actor: 'n1.a' };
  assert.equal(
    (await scripted.increment([tried])).kind,
    'unknown',
    'an earlier attempt may have taken effect',
  );
  assert.deepEqual([scripted.prepares, scripted.versions], [0, []]);
});

test('a write that never arrived is applied again, on top of the updates of other nodes', async () => {
  const scripted = new ScriptedReplicas();
  scripted.fates = ['lost', 'chosen'];
  scripted.addByOthers();
  const outcome = await scripted.increment();
  assert.equal(outcome.kind === 'done' && outcome.result, 2);
  assert.equal(scripted.value, '2');
});

test('a write that other nodes have built on is found in the history, and returns its original answer', async () => {
  const scripted = new ScriptedReplicas();
  scripted.fates = ['held unheard', 'chosen'];
  let promisedByName = 0;
  const buildOn = (): void => {
    if (++promisedByName === 2) for (let other = 0; other < 5; other++) scripted.addByOthers();
    else scripted.beforePromise = buildOn;
  };
  scripted.beforePromise = buildOn;
  const outcome = await scripted.increment();
  assert.equal(outcome.kind === 'done' && outcome.result, 1);
  assert.equal(scripted.value, '6');
});

test('a retry that lists its earlier attempts is applied once', async () => {
  const scripted = new ScriptedReplicas();
  scripted.fates = Array.from({ length: 2_000 }, (_, index) => (index === 0 ? 'held unheard' : 'lost'));
  const first = await scripted.increment();
  assert.equal(first.kind, 'unknown');
  scripted.fates = [];
  const attempts = first.kind === 'unknown' ? [...first.attempts] : [];
  const second = await scripted.increment(attempts);
  assert.equal(second.kind, 'repeated');
  assert.equal(scripted.value, '1');
  // The other write never arrived, so the update is applied now.
  const other = new ScriptedReplicas();
  other.fates = Array.from({ length: 2_000 }, () => 'lost');
  const lost = await other.increment();
  other.fates = [];
  const again = await other.increment(lost.kind === 'unknown' ? [...lost.attempts] : []);
  assert.equal(again.kind === 'done' && again.result, 1);
});

test('a request that changed nothing is not reported as applied, although other updates in its round changed the key', async () => {
  const scripted = new ScriptedReplicas();
  scripted.fates = Array.from({ length: 2_000 }, (_, index) => (index === 0 ? 'held unheard' : 'lost'));
  const waiting = { retryOf: [], timeoutMs };
  let asked: UpdateOutcome<unknown> | undefined;
  const decide = (): Decision<boolean> => ({ mutation: { kind: 'keep' }, result: false });
  scripted.add({ ...waiting, decide, onOutcome: (told) => (asked = told) });
  const changed = await scripted.increment();
  assert.equal(changed.kind, 'unknown');
  assert.equal(asked?.kind, 'refused', 'there is no attempt that could have taken effect');
});

test('an update with more pages than a version can reference does not fail other updates [slow]', async () => {
  const scripted = new ScriptedReplicas();
  const item = { key: new Uint8Array(0), value: new Uint8Array(2), expiresAtMs: 0 };
  const limits = { pageBytesMax: 1_024, inlineBytesMax: 1 };
  const trees = [
    BTree.of(
      Array.from({ length: 70_000 }, () => item),
      noPages,
      limits,
    ),
  ];
  let long: UpdateOutcome<unknown> | undefined;
  const incremented = scripted.increment();
  scripted.add({
    retryOf: [],
    timeoutMs,
    decide: () => ({ mutation: { kind: 'put-trees', trees, contentType: 'list' }, result: undefined }),
    onOutcome: (told) => (long = told),
  });
  assert.equal((await incremented).kind, 'done');
  for (let turn = 0; long === undefined && turn < 500; turn++) {
    await Promise.resolve();
    scripted.clock.advance(0);
  }
  assert.equal(long?.kind === 'refused' && long.code, 'VALUE_TOO_LARGE');
});

test('an update that is reported as "nothing was changed" is never applied', async () => {
  const scripted = new ScriptedReplicas();
  scripted.beforePromise = () => scripted.clock.advance(timeoutMs);
  const outcome = await scripted.increment();
  assert.equal(outcome.kind, 'refused');
  for (let turn = 0; turn < 100; turn++) await Promise.resolve();
  assert.equal(scripted.value, '');
});

test('an update that was refused while its round waited for pages is never applied', async () => {
  const scripted = new ScriptedReplicas();
  scripted.addByOthers();
  let early: UpdateOutcome<unknown> | undefined;
  const change = { decide: addOne, retryOf: [], timeoutMs: 100 };
  scripted.add({ ...change, onOutcome: (told) => (early = told) });
  scripted.whileLacking = () => scripted.clock.advance(100);
  const outcome = await scripted.increment();
  assert.equal(early?.kind, 'refused');
  assert.equal(outcome.kind === 'done' && outcome.result, 2);
  assert.equal(scripted.value, '2');
});

test('a failed condition is reported only after its rewrite is chosen', async () => {
  const scripted = new ScriptedReplicas();
  scripted.addByOthers();
  scripted.fates = ['lost', 'lost', 'chosen'];
  let outcome: UpdateOutcome<unknown> | undefined;
  const decide = (): Decision<boolean> => ({ mutation: { kind: 'keep' }, result: false });
  scripted.add({
    decide,
    retryOf: [],
    timeoutMs,
    onOutcome: (told) => (outcome = told),
  });
  for (let turn = 0; outcome === undefined && turn < 5_000; turn++) {
    await Promise.resolve();
    if (turn % 50 === 49) scripted.clock.advance(20);
  }
  assert.equal(outcome?.kind, 'done');
  assert.equal(scripted.fates.length, 0);
  assert.equal(scripted.versions.length, 2);
  assert.equal(scripted.newest?.history?.isRewrite, true);
});

test('an answer from before other updates of its round carries the version that it describes', async () => {
  const scripted = new ScriptedReplicas();
  scripted.addByOthers();
  const before = scripted.newest?.version.dot;
  const ask = (): Decision<undefined> => ({ mutation: { kind: 'keep' }, result: undefined });
  let asked: UpdateOutcome<unknown> | undefined;
  const waiting = { retryOf: [], timeoutMs };
  scripted.add({ ...waiting, decide: ask, onOutcome: (told) => (asked = told) });
  await scripted.increment();
  assert.deepEqual(asked?.kind === 'done' && asked.dot, before);
  assert.equal(scripted.value, '2');
});

test('an update whose client deadline has passed is not applied, even under an earlier ballot', async () => {
  const scripted = new ScriptedReplicas();
  await scripted.increment();
  scripted.clock.advance(100);
  const late = await scripted.increment([], {
    client: { isDisconnected: false, clientDeadlineMs: scripted.clock.wallNow() - 1 },
  });
  assert.equal(late.kind, 'refused');
  assert.equal(scripted.value, '1');
});

/** A change function that takes this many slices of 50 ms, and restarts on a different value. */
function inParts(
  clock: ManualClock,
  parts: number,
): { readonly decide: QueuedUpdate['decide']; begun: number } {
  let [base, left] = ['', 0];
  const long = {
    begun: 0,
    decide: (held: CurrentValue | undefined): Decision<number> | 'unfinished' => {
      const value = new TextDecoder().decode(held?.value);
      if (long.begun === 0 || base !== value) [base, left, long.begun] = [value, parts, long.begun + 1];
      if (left === 0) return addOne(held);
      left--;
      clock.stall(50);
      return 'unfinished';
    },
  };
  return long;
}

test('an update may take several request timeouts, and so may the updates queued after it', async () => {
  const scripted = new ScriptedReplicas();
  await scripted.increment();
  const [before, prepares] = [scripted.clock.monotonicNow(), scripted.prepares];
  const { decide } = inParts(scripted.clock, 60);
  const outcomes = await Promise.all([
    scripted.increment([], { decide }),
    scripted.increment(),
    scripted.increment(),
  ]);
  assert.deepEqual(
    outcomes.map((outcome) => outcome.kind === 'done' && outcome.result),
    [2, 3, 4],
  );
  assert.ok(scripted.clock.monotonicNow() - before > 2 * timeoutMs);
  assert.ok(scripted.prepares - prepares > 10, 'it looks whether others have changed the key');
});

test('a slow update queued after a fast one starts from its result', async () => {
  const scripted = new ScriptedReplicas();
  const long = inParts(scripted.clock, 10);
  const short = scripted.increment();
  await Promise.all([short, scripted.increment([], { decide: long.decide })]);
  assert.equal(scripted.value, '2');
  assert.ok(long.begun <= 2, `it has begun ${long.begun} times`);
});

test('a slow update soon learns that other nodes have changed the key, and restarts', async () => {
  const scripted = new ScriptedReplicas();
  const long = inParts(scripted.clock, 40);
  const changing = scripted.increment([], { decide: long.decide });
  scripted.beforePromise = () => {
    scripted.beforePromise = () => scripted.addByOthers();
  };
  assert.equal((await changing).kind, 'done');
  assert.deepEqual([scripted.value, long.begun], ['2', 2]);
});

test('only stored values have a version by which a change function may resume', async () => {
  const scripted = new ScriptedReplicas();
  scripted.addByOthers();
  const versions: (string | undefined)[] = [];
  const note = (): void =>
    scripted.addTogether((held) => {
      versions.push(held.fingerprint?.());
      return { mutations: [], result: undefined };
    });
  note();
  const incremented = scripted.increment();
  note();
  await incremented;
  assert.deepEqual(
    versions.map((version) => typeof version),
    ['string', 'undefined'],
  );
});

test('an update whose client left during a stall stays refused if its round is repeated after the stall', async () => {
  const replicas = new ScriptedReplicas();
  replicas.addByOthers();
  replicas.fates = ['lost'];
  replicas.isClientAbandoned = () => replicas.prepares === 1;
  assert.equal((await replicas.increment()).kind, 'refused');
  assert.deepEqual([replicas.prepares, replicas.value], [2, '1']);
});
