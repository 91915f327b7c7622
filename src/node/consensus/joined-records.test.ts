/** Undeclared keys join the running round (J1, J2), or cause a rerun under its leases (J3). */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  bytes,
  readText,
  second,
  withSimCluster,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';
import type { NodeApi } from '../node-api.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { MultiKeyUpdateRequest, UpdateOutcome } from '../requests/api/update-request.ts';

/** Returns the values to write, by key. An absent key reads as the empty string. */
type Script = (read: (name: string) => string) => Record<string, string>;

/** Runs a script that declares the keys `id` and `list`. */
function run(
  node: NodeApi,
  script: Script,
  options: Partial<MultiKeyUpdateRequest<undefined>> = {},
): Promise<UpdateOutcome<undefined>> {
  return node.updateKeys({
    key: bytes('id'),
    keys: [bytes('list')],
    decide: (values) => ({
      mutations: Object.entries(script((name) => new TextDecoder().decode(values(bytes(name))?.value))).map(
        ([name, text]) => ({ key: bytes(name), mutation: { kind: 'put', value: bytes(text) } }),
      ),
      result: undefined,
    }),
    ...options,
  });
}

const addJob: Script = (read) => {
  const id = String(Number(read('id')) + 1);
  return { id, [`job${id}`]: `${read(`job${id}`)}added` };
};

/** Makes the first three nodes wait for each other's leases. */
async function contend(harness: SimHarness): Promise<void> {
  for (let count = 0; count < 4; count++)
    await Promise.all([1, 2, 3].map((number) => run(harness.node(number), addJob)));
}

/** Returns a script that fails on another undeclared key in each run, and so never finishes. */
function discoverForever(idsSeen: string[] = []): Script {
  return (read) => assert.fail(read(`new${idsSeen.push(read('id'))}`));
}

test('N waiting scripts that compute their key names cost N runs', () =>
  withSimCluster({}, async ({ node }) => {
    let runCount = 0;
    const counted: Script = (read) => {
      runCount++;
      return addJob(read);
    };
    await Promise.all(Array.from({ length: 16 }, () => run(node(1), counted)));
    assert.equal(runCount, 16);
    for (let id = 1; id <= 16; id++)
      assert.equal(readText(await node(2).get({ key: bytes(`job${id}`) })), 'added');
  }));

test('a stale copy that joins a prepared round decides nothing', () =>
  withSimCluster({ antiEntropy: false, hintedHandoff: false }, async ({ node, machine, cluster, world }) => {
    cluster.network.partition([machine(1).id], [machine(2).id, machine(3).id]);
    await run(node(2), () => ({ id: '7', job8: 'reserved, ' }));
    await world.sleep(second / 10);
    cluster.network.heal();
    // The stale counter fails the first round, so the second is prepared.
    await run(node(1), addJob);
    assert.equal(readText(await node(3).get({ key: bytes('job8') })), 'reserved, added');
  }));

test('a retry finds its earlier attempt in an undeclared key', () =>
  withSimCluster({}, async ({ node, world }) => {
    const append: Script = (read) => ({ log: `${read('log')}x` });
    const first = await run(node(1), append, { key: bytes('log'), keys: [] });
    assert.ok(first.kind === 'done' && first.dot !== undefined);
    await world.sleep(second / 10);
    assert.equal((await run(node(1), append, { retryOf: [first.dot] })).kind, 'repeated');
  }));

test('an undeclared key is checked like a declared one, and its refusal spares the rest of the batch', () =>
  withSimCluster({}, async ({ node }) => {
    const outcomes = await Promise.all([
      run(node(1), () => ({ id: '7', '@db0/steps/n9/0': 'x' })),
      run(node(1), addJob),
    ]);
    assert.deepEqual(
      outcomes.map(({ kind }) => kind),
      ['refused', 'done'],
    );
    assert.equal(readText(await node(2).get({ key: bytes('id') })), '1');
  }));

test('a rerun keeps its leases four times, and a timeout then names contention', () =>
  withSimCluster({}, async (harness) => {
    await contend(harness);
    const idsSeen: string[] = [];
    const ended = new AbortController();
    const outcome = run(harness.node(1), discoverForever(idsSeen), { timeoutMs: 100 }).finally(() =>
      ended.abort(),
    );
    while (!ended.signal.aborted) assert.equal((await run(harness.node(2), addJob)).kind, 'done');
    const runCounts = [...new Set(idsSeen)].map((id) => idsSeen.filter((each) => each === id).length);
    assert.ok(runCounts.includes(1 + replicaLimits.rerunsPerLease), runCounts.join());
    assert.match(JSON.stringify(await outcome), /"QUORUM_NOT_MET".*timed out after \d+ ms under contention/);
  }));

test('a timeout on contended keys names the quorum if none is answering', () =>
  withSimCluster({}, async (harness) => {
    const { cluster, machine, node } = harness;
    await contend(harness);
    const outcome = run(node(1), discoverForever(), { timeoutMs: 600 });
    await harness.world.sleep(second / 20);
    cluster.network.partition([machine(1).id], [machine(2).id, machine(3).id]);
    assert.match(JSON.stringify(await outcome), /timed out after \d+ ms without a quorum/);
  }));

test('scripts that keep using its keys undeclared do not starve a waiting transaction', () =>
  withSimCluster({}, async ({ node, world }) => {
    let scriptCount = 0;
    const ended = new AbortController();
    const names = Array.from({ length: 16 }, (_, index) => `k${index}`);
    const clients = names.map(async (name, index) => {
      await world.sleep(index * 700);
      for (; !ended.signal.aborted && scriptCount < 500; scriptCount++)
        await run(node(1), () => ({ [name]: 'x' }), { key: bytes(`own${name}`), keys: [] });
    });
    await world.sleep(second / 80);
    scriptCount = 0;
    const outcome = await run(node(1), () => ({ id: '1' }), { keys: names.map((name) => bytes(name)) });
    ended.abort();
    assert.equal(outcome.kind, 'done');
    assert.ok(scriptCount <= 3 * names.length, `${scriptCount} scripts went first`);
    await Promise.all(clients);
  }));
