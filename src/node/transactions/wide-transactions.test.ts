/** Transactions on thousands of keys outside key groups. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  bytes,
  kill,
  readText,
  second,
  withSimCluster,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { isLedgerKey } from '../../core/transactions/ledger.ts';
import { sleep, type Clock } from '../../ports/clock.ts';
import type { World } from '../../sim/kernel/simulation.ts';
import { withOverrides } from '../../sim/with-overrides.ts';
import type { Store } from '../../storage/store.ts';
import type { NodeApi } from '../node-api.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { UpdateOutcome } from '../requests/api/update-request.ts';

const valueBytesMax = 500_000;
const { recordsPerTransaction, recordsPerBatch } = replicaLimits;

function createKeys(count: number, prefix = 'token:'): readonly Uint8Array[] {
  return Array.from({ length: count }, (_, index) => bytes(`${prefix}${100_000 + index}`));
}

function increment(node: NodeApi, keys: readonly Uint8Array[]): Promise<UpdateOutcome<undefined>> {
  return node.updateKeys({
    key: keys[0] ?? assert.fail(),
    keys,
    decide: (values) => ({
      mutations: keys.map((key) => {
        const count = Number(new TextDecoder().decode(values(key)?.value));
        return { key, mutation: { kind: 'put', value: bytes(String(count + 1)) } };
      }),
      result: undefined,
    }),
  });
}

async function readDistinct(node: NodeApi, keys: readonly Uint8Array[]): Promise<readonly string[]> {
  const read = await node.readSnapshot({ key: keys[0] ?? assert.fail(), keys });
  assert.equal(read.kind, 'read');
  return [...new Set(keys.map((key) => new TextDecoder().decode(read.stored(key)?.value)))];
}

async function holdsIntent({ node, machine }: SimHarness, number: number, key: Uint8Array): Promise<boolean> {
  return (await machine(number).store?.get(key, node(number).partitioner.tokenOf(key)))?.isIntent === true;
}

test('a transaction on 5,000 keys commits in its first round, and a small one does not rewrite its record [slow]', () => {
  let largeLedgerWrites = 0;
  const wrapStore = (store: Store): Store =>
    withOverrides(store, {
      mergeRun: (run, path) => {
        if (run.records.some((record) => isLedgerKey(record) && record.length > 10_000)) largeLedgerWrites++;
        return store.mergeRun(run, path);
      },
    });
  return withSimCluster({ valueBytesMax, wrapStore }, async ({ node }) => {
    const keys = createKeys(5_000);
    assert.equal((await increment(node(1), keys)).kind, 'done');
    for (let index = 0; index < 5; index++)
      assert.equal((await increment(node(1), createKeys(2, `other${index}:`))).kind, 'done');
    assert.equal(largeLedgerWrites, 3, 'one write at each replica');
    assert.equal(node(1).counters()['steps.repeated'], undefined);
    assert.deepEqual(
      await readDistinct(
        node(2),
        keys.filter((_, index) => index % 50 === 49),
      ),
      ['1'],
    );
  });
});

test('a transaction with too many keys, or too long names, is refused before any round trip, and names their prefix', () =>
  withSimCluster({}, async (harness) => {
    harness.slowDown(1, 100);
    await increment(harness.node(1), [bytes('warm')]);
    for (const [keys, message] of [
      [
        [bytes('index'), ...createKeys(recordsPerTransaction)],
        /at most 12500 keys.* "token:".*redis-clients.md#key-groups/,
      ],
      [createKeys(30, `page:${'0'.repeat(4_000)}`), /must fit in valueBytesMax.* "page:"/],
    ] as const) {
      const refusing = increment(harness.node(1), keys);
      assert.ok((await harness.timeMs(() => refusing)) < 50);
      const outcome = await refusing;
      assert.ok(outcome.kind === 'refused' && outcome.code === 'LIMIT_EXCEEDED');
      assert.match(outcome.message, message);
    }
  }));

test('concurrent transactions commit although their records do not fit in one ledger [slow]', () =>
  withSimCluster({}, async ({ node }) => {
    const outcomes = await Promise.all(
      ['a', 'b', 'c'].map((letter) => increment(node(1), createKeys(15, letter.repeat(4_000)))),
    );
    assert.deepEqual(
      outcomes.map(({ kind }) => kind),
      ['done', 'done', 'done'],
    );
    assert.equal(node(1).counters()['steps.repeated'], undefined);
  }));

/** Many prepares take a while to encode and send. */
function delayWidePrepares(store: Store, clock: Clock): Store {
  return withOverrides(store, {
    prepare: async (prepares) => {
      if (prepares.length > 1) await sleep(clock, 100);
      return await store.prepare(prepares);
    },
  });
}

/** The simulator charges nothing for CPU time, so each run of an update function is made to take as long as on a real node. */
function withSlowFunction(node: NodeApi, world: World, runMicros: number): NodeApi {
  const untilMicrosByValues = new Map<string | undefined, number>();
  return withOverrides(node, {
    updateKeys: (request) =>
      node.updateKeys({
        ...request,
        decide: (values, time, dot) => {
          const [{ nowMicros }, fingerprint] = [world.scheduler, values.fingerprint?.()];
          const untilMicros = untilMicrosByValues.get(fingerprint) ?? nowMicros + runMicros;
          untilMicrosByValues.set(fingerprint, untilMicros);
          assert.ok(untilMicrosByValues.size <= 4, 'the transaction starves');
          return nowMicros < untilMicros ? 'unfinished' : request.decide(values, time, dot);
        },
      }),
  });
}

for (const nodes of [3, 5]) {
  test(`on ${nodes} nodes, a wide transaction whose function takes longer than a ballot lives commits at its first attempt [slow]`, () =>
    withSimCluster({ valueBytesMax, nodes, timing: { requestTimeoutMs: 500 } }, async ({ node, world }) => {
      const keys = createKeys(2 * recordsPerBatch);
      assert.equal((await increment(withSlowFunction(node(1), world, 0.6 * second), keys)).kind, 'done');
      assert.equal(node(1).counters()['steps.repeated'], undefined);
      // Without a prepare phase, the ballot is simply taken later.
      if (nodes === 3) assert.equal(node(1).counters()['agreement.rounds'], undefined);
      assert.deepEqual(await readDistinct(node(2), keys.slice(0, 20)), ['1']);
    }));
}

test('a slow transaction whose result can never be reused still commits [slow]', () =>
  withSimCluster({ valueBytesMax, nodes: 5, timing: { requestTimeoutMs: 800 } }, async ({ node, world }) => {
    // Each round starts the function again, as when one of its keys has expired.
    const restartingNode = withOverrides(node(1), {
      updateKeys: (request) => {
        const untilMicrosByBallot = new Map<number, number>();
        return node(1).updateKeys({
          ...request,
          decide: (values, time, dot) => {
            const { nowMicros } = world.scheduler;
            const untilMicros = untilMicrosByBallot.get(dot.wallMs) ?? nowMicros + 0.3 * second;
            assert.ok(
              untilMicrosByBallot.set(dot.wallMs, untilMicros).size <= 2,
              'the function keeps running',
            );
            return nowMicros < untilMicros ? 'unfinished' : request.decide(values, time, dot);
          },
        });
      },
    });
    assert.equal((await increment(restartingNode, createKeys(2 * recordsPerBatch))).kind, 'done');
  }));

for (const rivalNumber of [1, 2]) {
  test(`a wide transaction through n1 outlasts a lease, and commits beside a rival writer through n${rivalNumber} [slow]`, () =>
    withSimCluster({ valueBytesMax, wrapStore: delayWidePrepares }, async ({ node, world }) => {
      const [hotKey = bytes(''), ...keys] = createKeys(2 * recordsPerBatch);
      const slowNode = withSlowFunction(node(1), world, 0.4 * second);
      const outcomes: string[] = [];
      void increment(slowNode, [hotKey, ...keys]).then(({ kind }) => outcomes.push(kind));
      let rivalCount = 0;
      for (; outcomes.length === 0; rivalCount++) {
        await world.sleep(second / 20);
        assert.equal((await increment(node(rivalNumber), [hotKey])).kind, 'done');
      }
      assert.deepEqual(outcomes, ['done']);
      assert.equal(readText(await node(3).get({ key: hotKey })), String(rivalCount + 1));
      assert.deepEqual(await readDistinct(node(3), keys), ['1']);
    }));
}

test('two wide transactions on the same keys both commit, on five nodes [slow]', () =>
  withSimCluster({ valueBytesMax, nodes: 5 }, async ({ node }) => {
    const keys = createKeys(recordsPerBatch + 1);
    const outcomes = await Promise.all([1, 2].map((number) => increment(node(number), keys)));
    assert.deepEqual(
      outcomes.map(({ kind }) => kind),
      ['done', 'done'],
    );
    assert.deepEqual(await readDistinct(node(3), keys), ['2']);
  }));

for (const [moment, before, after] of [
  ['before', '', '1'],
  ['after', '1', '2'],
] as const) {
  test(`if its coordinator is killed ${moment} the commit, all keys agree, and their lookups of the ledger are shared [slow]`, () => {
    let ledgerReads = 0;
    const wrapStore = (store: Store): Store =>
      withOverrides(store, {
        get: (key, token) => {
          if (isLedgerKey(keyBytes(key))) ledgerReads++;
          return store.get(key, token);
        },
      });
    return withSimCluster({ valueBytesMax, wrapStore }, async (harness) => {
      const { node, machine, world } = harness;
      const keys = createKeys(recordsPerBatch + 1);
      const lastKey = keys.at(-1) ?? assert.fail();
      harness.slowDown(1, 40);
      const committing = increment(node(1), keys);
      if (moment === 'after') await committing;
      while (!(await holdsIntent(harness, 2, lastKey))) await world.sleep(1_000);
      kill(machine(1));
      await world.sleep(3 * second);
      assert.deepEqual(await readDistinct(node(2), keys), [before]);
      assert.equal((await increment(node(3), keys)).kind, 'done');
      assert.deepEqual(await readDistinct(node(2), keys), [after]);
      assert.ok(ledgerReads < keys.length / 2, `${ledgerReads} reads of ledgers`);
    });
  });
}

/** Increments many keys in one transaction. For `slowMs`, each phase of its rounds is in time, but together they outlast the ballot. */
function withSlowRounds(
  {
    slowMs,
    timeoutMs,
    phaseMs = 1_200,
  }: { readonly slowMs: number; readonly timeoutMs: number; readonly phaseMs?: number },
  check: (outcome: Awaited<ReturnType<typeof increment>>, values: unknown) => void,
): Promise<void> {
  let delayMs = 0;
  const wrapStore = (store: Store, clock: Clock): Store =>
    withOverrides(store, {
      prepare: async (prepares) => {
        if (prepares.length > 1) await sleep(clock, delayMs);
        return await store.prepare(prepares);
      },
      mergeRun: async (run, path) => {
        if (run.records.some(({ isIntent }) => isIntent)) await sleep(clock, delayMs);
        return await store.mergeRun(run, path);
      },
    });
  return withSimCluster({ nodes: 6, workers: 2, valueBytesMax, wrapStore }, async (harness) => {
    const node = harness.node(1);
    const keys = createKeys(recordsPerBatch + 1);
    delayMs = phaseMs;
    const incrementing = increment(
      withOverrides(node, { updateKeys: (request) => node.updateKeys({ ...request, timeoutMs }) }),
      keys,
    );
    await harness.world.sleep(1_000 * slowMs);
    delayMs = 0;
    const outcome = await incrementing;
    await harness.world.sleep(2_000_000);
    check(outcome, await readDistinct(harness.node(3), keys.slice(0, 20)));
  });
}

test('a wide transaction commits if its intents were sent in time, and their replies take only a little longer [slow]', () =>
  withSlowRounds({ slowMs: 20_000, timeoutMs: 2_000, phaseMs: 1_050 }, (outcome, values) =>
    assert.deepEqual([outcome.kind, values], ['done', ['1']]),
  ));

test('a wide transaction whose rounds are too slow is refused with its cause [slow]', () =>
  withSlowRounds({ slowMs: 20_000, timeoutMs: 2_000 }, (outcome, values) => {
    assert.ok(outcome.kind === 'refused' && outcome.code === 'QUORUM_NOT_MET');
    assert.match(outcome.message, /too busy to commit 1001 keys.*"token:".*Split the transaction/);
    assert.deepEqual(values, ['']);
  }));

test('a wide transaction commits if its nodes recover before its timeout, however many ballots have expired [slow]', () =>
  withSlowRounds({ slowMs: 15_000, timeoutMs: 30_000 }, (outcome, values) =>
    assert.deepEqual([outcome.kind, values], ['done', ['1']]),
  ));
