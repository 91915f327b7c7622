/** A slow request records its main reason, its time queued, its runs and its Paxos rounds. Each test causes one reason. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { RequestTimeline, type RequestExplanation } from '../../src/core/latency/request-timeline.ts';
import { serveForwardedRequests } from '../../src/http/kv/home-exchange.ts';
import { KeyHandler } from '../../src/http/kv/key-handler.ts';
import { alwaysNext, ReplyAccount, Reservation } from '../../src/serving/memory/reservation.ts';
import { executeOperation } from '../../src/serving/operations/execute-operation.ts';
import { AdmissionGate } from '../../src/node/requests/admission/admission-gate.ts';
import { TransactionLedgers } from '../../src/node/transactions/transaction-ledgers.ts';
import { healthyLink } from '../../src/sim/network/link-conditions.ts';
import type { SimNode } from '../../src/sim/sim-node.ts';
import { exhaust } from '../support/frontends/reply-budgets.ts';
import type { SimulatedRedisClient } from '../support/redis/simulated-redis.ts';
import { withWorkers, type Workers } from '../support/redis/simulated-workers.ts';
import { bytes } from '../support/node/sim-harness.ts';
import { ClientPresence } from '../../src/node/requests/admission/departed-clients.ts';

const millisecond = 1_000;

/** Sends one request through a node on a new connection, and resolves to its explanation. */
type Sender = (harness: Workers, node: SimNode) => Promise<RequestExplanation>;

function listSlow({ session }: SimulatedRedisClient): readonly string[] {
  const { slow } = session.server.history.recent;
  return slow.map(({ args, explanation }) => `${args.join(' ')}: ${explanation?.reason}`).toReversed();
}

function overRedis(...requests: readonly string[]): Sender {
  return async ({ connect }, node) => {
    const client = connect(node);
    client.session.name = `client-${client.session.id}`;
    const { recent } = client.session.server.history;
    recent.slowerThanMs = 0;
    await Promise.all(requests.map((request) => client.call(request)));
    const { explanation } = recent.slow.find(({ name }) => name === client.session.name) ?? {};
    return explanation ?? assert.fail('the request is not in the slow log');
  };
}

function createKeyHandler({ connect }: Workers, node: SimNode): KeyHandler {
  const load = { requests: 0, outputBytes: 0, bodyBytes: 0, stopping: false };
  const bodyLimits = { bodyBytesMax: 1 << 20, bodyBytesInFlightMax: 1 << 20 };
  return new KeyHandler({ ...connect(node).session.server, load, bodyLimits });
}

function overHttp(method: string, key: string, query = ''): Sender {
  return (harness, node) =>
    new Promise((resolve, reject) => {
      const { monotonicNow, replyBudget } = harness.connect(node).session.server;
      const timeline = new RequestTimeline(monotonicNow, 'replicas');
      const fail = ({ message }: { readonly message: string }): void => reject(new Error(message));
      const exchange = {
        ...{ method, timeline, requestHeaders: {}, remoteAddress: '', isDisconnected: false },
        presence: new ClientPresence(),
        clientDeadlineMs: undefined,
        bufferedBody: bytes(method === 'PUT' ? '1' : ''),
        reservation: new Reservation(new ReplyAccount(replyBudget), alwaysNext, { timeline }),
        receiveBody: () => assert.fail('the body is buffered'),
        send: () => resolve(timeline.explain()),
        sendError: fail,
        refuse: fail,
      };
      createKeyHandler(harness, node).handle(exchange, { path: `/kv/${key}`, query });
    });
}

const increments = [
  ['Redis', overRedis('INCR n')],
  ['HTTP', overHttp('POST', 'n', 'add=1')],
] as const;

/** Each with its number of Paxos rounds. */
const requests = [
  [overRedis('SET plain 1'), 0],
  [overRedis('GET plain'), 0],
  [overRedis('STRLEN plain'), 0],
  [overRedis('SCAN 0'), 0],
  [overRedis('KEYS *'), 0],
  [overRedis('RANDOMKEY'), 0],
  [overRedis('DBSIZE'), 0],
  [overRedis('INCR n'), 1],
  [overRedis('SET {group}a 1'), 1],
  [overRedis('MULTI', 'INCR a', 'INCR b', 'EXEC'), 1],
  [overHttp('PUT', 'plain'), 0],
  [overHttp('GET', 'plain'), 0],
  [overHttp('POST', 'm', 'add=1'), 1],
  [overHttp('PUT', '{group}b'), 1],
] as const;

test('replicas: every kind of request waits for slow peers, in one run', () =>
  withWorkers(1, {}, async (harness) => {
    harness.slowDown(1, 150);
    for (const [index, [send, expectedRounds]] of requests.entries()) {
      const { reason, runs, rounds, queuedMs } = await send(harness, harness.machine(1));
      assert.deepEqual([reason, runs, rounds], ['replicas', 1, expectedRounds], `request ${index}`);
      assert.ok(queuedMs < 10);
    }
  }));

test('replicas: rounds that fail for lack of a quorum are not blamed on contention', () =>
  withWorkers(1, {}, async (harness) => {
    harness.cluster.network.partition(
      [harness.machine(1).id],
      [harness.machine(2).id, harness.machine(3).id],
    );
    assert.equal((await overRedis('INCR n')(harness, harness.machine(1))).reason, 'replicas');
  }));

test('overload: every kind of request waits for admission', (context) =>
  withWorkers(1, {}, async (harness) => {
    const { mock } = context.mock.method(AdmissionGate.prototype, 'tryEnter');
    await harness.connect(harness.machine(1)).call('GET plain');
    const gate = mock.calls[0]?.this as AdmissionGate;
    for (const [index, [send]] of requests.entries()) {
      gate.close('switching');
      const sending = send(harness, harness.machine(1));
      await harness.world.sleep(300 * millisecond);
      gate.open('switching');
      const { reason, queuedMs } = await sending;
      assert.deepEqual([reason, Math.round(queuedMs / 100)], ['overload', 3], `request ${index}`);
    }
  }));

test('overload: reads that share one read of their key group all get its wait', (context) =>
  withWorkers(1, {}, async (harness) => {
    const { mock } = context.mock.method(AdmissionGate.prototype, 'tryEnter');
    await harness.connect(harness.machine(1)).call('SET {group}a 1');
    const gate = mock.calls[0]?.this as AdmissionGate;
    gate.close('switching');
    const reads = ['a', 'b', 'c'].map((key) => overRedis(`GET {group}${key}`)(harness, harness.machine(1)));
    await harness.world.sleep(300 * millisecond);
    gate.open('switching');
    for (const { reason } of await Promise.all(reads)) assert.equal(reason, 'overload');
  }));

test('pipeline: the wait for an earlier request counts in SLOWLOG, for the first of those that waited together', () =>
  withWorkers(1, {}, async (harness) => {
    const client = harness.connect(harness.machine(1));
    harness.slowDown(1, 300);
    await Promise.all(['INCR n', 'CLIENT ID', 'CLIENT GETNAME'].map((request) => client.call(request)));
    assert.deepEqual(listSlow(client), ['INCR n: replicas', 'CLIENT ID: pipeline']);
    const [entry = []] = (await client.call('SLOWLOG GET 1')) as unknown[][];
    assert.deepEqual([entry.length, Math.round(Number(entry[2]) / 100_000)], [6, 3]);
  }));

test('pipeline: of many writes that wait in the scheduler, few are recorded', () =>
  withWorkers(1, {}, async (harness) => {
    const client = harness.connect(harness.machine(1));
    harness.slowDown(1, 40);
    const calls = Array.from({ length: 30 }, () => [client.call('INCR n'), client.call('GET n')]);
    await Promise.all(calls.flat());
    const slow = listSlow(client);
    assert.ok(
      slow.length > 0 && slow.length < 10 && slow.every((line) => line.endsWith('pipeline')),
      slow.join(),
    );
  }));

test('a blocked command is not slow, and neither is a request that waits behind it', () =>
  withWorkers(1, {}, async (harness) => {
    const client = harness.connect(harness.machine(1));
    await Promise.all(['BLPOP q 1', 'INCR n', 'GET n'].map((request) => client.call(request)));
    assert.deepEqual(listSlow(client), []);
  }));

test('memory: a large reply waits for the reply budget', () =>
  withWorkers(1, { valueBytesMax: 1 << 20 }, async (harness) => {
    const client = harness.connect(harness.machine(1));
    await client.call('SETRANGE big 500000 x');
    for (const send of [overRedis('GET big'), overRedis('GETSET big 1'), overHttp('GET', 'big')]) {
      const free = exhaust(client.session.server.replyBudget);
      const sending = send(harness, harness.machine(1));
      await harness.world.sleep(300 * millisecond);
      free();
      const { reason, queuedMs } = await sending;
      assert.deepEqual([reason, Math.round(queuedMs / 100)], ['memory', 3]);
      await client.call('SETRANGE big 500000 x');
    }
  }));

for (const [api, increment] of increments) {
  test(`key-queue: an update over ${api} waits for the round of an earlier one`, () =>
    withWorkers(1, {}, async (harness) => {
      harness.slowDown(1, 600);
      const earlier = increment(harness, harness.machine(1));
      await harness.world.sleep(100 * millisecond);
      harness.slowDown(1, 0);
      const { reason, queuedMs, rounds } = await increment(harness, harness.machine(1));
      assert.deepEqual([(await earlier).reason, reason, rounds], ['replicas', 'key-queue', 1]);
      assert.ok(queuedMs > 100);
    }));

  test(`contention: updates over ${api} through three nodes lose rounds to each other`, () =>
    withWorkers(1, {}, async (harness) => {
      for (const number of [1, 2]) harness.slowDown(number, 40);
      const explanations = await Promise.all(harness.nodes.map((node) => increment(harness, node)));
      const loser = explanations.find(({ reason }) => reason === 'contention');
      assert.ok(loser !== undefined && loser.rounds > 1 && loser.runs > 1, JSON.stringify(explanations));
    }));

  test(`contention: an update over ${api} waits for another node's transaction`, (context) =>
    withWorkers(1, {}, async (harness) => {
      context.mock.method(TransactionLedgers.prototype, 'commit', () => new Promise(() => {}));
      const rival = harness.connect(harness.machine(2));
      for (const request of ['MULTI', 'INCR n', 'INCR other', 'EXEC']) void rival.call(request);
      await harness.world.sleep(50 * millisecond);
      assert.equal((await increment(harness, harness.machine(1))).reason, 'contention');
    }));

  test(`with workers, an update over ${api} gets the reason from the worker that ran it, or else forwarding`, () =>
    withWorkers(2, {}, async (harness) => {
      const { owners } = harness.node(1).placementOf(bytes('n'));
      const replica = harness.workers.find(({ id }) => owners.includes(id)) ?? assert.fail();
      const other = harness.workers.find((worker) => worker !== replica) ?? assert.fail();
      const { node, replyBudget } = harness.connect(replica).session.server;
      const handler = createKeyHandler(harness, replica);
      serveForwardedRequests(node, replyBudget, (exchange, target) =>
        handler.handleLocally(exchange, target),
      );
      const delay = (peers: readonly SimNode[], delayMs: number): void => {
        const link = {
          ...healthyLink,
          delayMicrosMin: delayMs * millisecond,
          delayMicrosMax: delayMs * millisecond,
        };
        for (const { id } of harness.nodes) harness.cluster.network.setLink(replica.id, id, undefined);
        for (const { id } of peers) harness.cluster.network.setLink(replica.id, id, link);
      };
      delay(harness.nodes.slice(2), 150);
      const { reason, runs, rounds } = await increment(harness, other);
      assert.deepEqual([reason, runs, rounds], ['replicas', 1, 1]);
      delay([other], 150);
      assert.equal((await increment(harness, other)).reason, 'forwarding');
      assert.equal(harness.count('workers.forwarded'), 2);
    }));
}

test('forwarding: a quick update waits for a slow one in the same message to a worker', (context) =>
  withWorkers(2, {}, async (harness) => {
    const [replica = assert.fail(), other = assert.fail()] = harness.workers;
    const [slowKey, quickKey] = Array.from({ length: 20 }, (_, index) => `k${index}`).filter((key) =>
      harness.node(1).placementOf(bytes(key)).owners.includes(replica.id),
    );
    context.mock.method(TransactionLedgers.prototype, 'commit', () => new Promise(() => {}));
    const rival = harness.connect(harness.machine(2));
    for (const request of ['MULTI', `INCR ${slowKey}`, 'INCR other', 'EXEC']) void rival.call(request);
    await harness.world.sleep(50 * millisecond);
    const client = harness.connect(other);
    client.session.server.history.recent.slowerThanMs = 0;
    Object.assign(client.session.server, { unorderedPrefixes: [bytes('k')] });
    await Promise.all([slowKey, quickKey].map((key) => client.call(`INCR ${key}`)));
    assert.deepEqual(listSlow(client), [`INCR ${slowKey}: contention`, `INCR ${quickKey}: forwarding`]);
  }));

test('undeclared-keys: a script that follows a chain of keys on other nodes runs again for each', () =>
  withWorkers(1, { nodes: 6 }, async (harness) => {
    const client = harness.connect(harness.machine(1));
    for (let index = 0; index < 8; index++) await client.call(`SET k${index} k${index + 1}`);
    harness.slowDown(1, 30);
    const script =
      "local key = KEYS[1] for i = 1, 8 do key = redis.call('GET', key) end redis.call('SET', key, 1)";
    const { reason, runs, rounds } = await overRedis(`EVAL "${script}" 1 k0`)(harness, harness.machine(1));
    assert.equal(reason, 'undeclared-keys');
    assert.ok(runs > 2 && rounds > 1);
  }));

test('execution: an update function that needs many time slices has one run', () =>
  withWorkers(1, {}, async (harness) => {
    const { server } = harness.connect(harness.machine(1)).session;
    const timeline = new RequestTimeline(server.monotonicNow, 'replicas');
    const endMs = server.monotonicNow() + 30;
    await executeOperation(server, {
      mode: 'update',
      key: bytes('n'),
      client: { isDisconnected: false, timeline },
      decide: () => (server.monotonicNow() < endMs ? 'unfinished' : { mutations: [], result: undefined }),
    });
    const { reason, runs } = timeline.explain();
    assert.deepEqual([reason, runs], ['execution', 1]);
  }));
