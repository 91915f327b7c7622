import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { startCommandHarness } from '../../../test/support/frontends/command-harness.ts';
import {
  collectPushes,
  lost,
  type SimulatedRedisClient,
} from '../../../test/support/redis/simulated-redis.ts';
import { withWorkers } from '../../../test/support/redis/simulated-workers.ts';
import { BTree } from '../../core/btree/btree.ts';
import { KeyState } from '../../node/consensus/key-state.ts';
import { MemberSet } from '../../values/collections/member-set.ts';
import { Transaction } from '../engine/transactions/transaction.ts';
import { computeHeldBytesMax, heldBudget, HeldMemory, QueuedMemory } from './held-memory.ts';

const mebibyte = 2 ** 20;
const refusal = /VALUE_TOO_LARGE one command, script or transaction may hold at most 1 MiB/;

/** Lowers the limit to 1 MiB, and checks that the test returns all that it reserves. */
function lowerLimit(context: TestContext): void {
  const before = { ...heldBudget };
  Object.assign(heldBudget, { operationBytesMax: mebibyte, reservedBytes: 0, queuedBytes: 0 });
  context.after(() => {
    const { reservedBytes } = heldBudget;
    Object.assign(heldBudget, before);
    assert.equal(reservedBytes, 0);
  });
}

function withClients(
  body: (client: SimulatedRedisClient, other: SimulatedRedisClient) => Promise<void>,
): Promise<void> {
  return withWorkers(1, {}, ({ connect, workers: [node = assert.fail()] }) =>
    body(connect(node), connect(node)),
  );
}

/** A script that sets `{g}mark`, and then runs `body` for each `i`. It tries to catch every error. `v` has 50 kB. */
function loop(count: number, body: string): string {
  const start = "local k, v, call = KEYS[1], string.rep('v', 5e4), redis.pcall call('SET', '{g}mark', 1)";
  return `EVAL "${start} for i = 1, ${count} do ${body} end return 'done'" 1 {g}`;
}

async function callAsText(client: SimulatedRedisClient, command: string): Promise<string> {
  return JSON.stringify(await client.call(command));
}

for (const [title, count, body] of [
  ['strings', 30, "call('SET', k .. i, v)"],
  ['padded strings [slow]', 30, "call('SETRANGE', k .. i, 5e4, 'x')"],
  ['copied strings [slow]', 30, "call('SET', k, v) call('COPY', k, k .. i)"],
  ['copied collections [slow]', 30, "call('HSET', k, 'f', v) call('COPY', k, k .. i)"],
  ['unions [slow]', 30, "call('SADD', k, v) call('SUNIONSTORE', k .. i, k)"],
  ['moved items [slow]', 30, "call('RPUSH', k, v) call('RPOPLPUSH', k, k .. 'to')"],
  ['large fields [slow]', 30, "call('HSET', k, i, v)"],
  ['members [slow]', 2_500, "call('ZADD', k, i, i)"],
  ['field expiries [slow]', 1_500, "call('HSET', k, i, i) call('HEXPIRE', k, 99, 'FIELDS', 1, i)"],
  ['stream entries [slow]', 30, "call('XADD', k, '*', 'f', v)"],
  ['keys that it only reads [slow]', 2_500, "call('EXISTS', k .. i)"],
  ['large messages', 30, "call('PUBLISH', 'news', v)"],
  ['empty messages [slow]', 3_000, "call('PUBLISH', 'news', '')"],
] as const)
  test(`a script has no effect if it holds too many ${title}`, (context) =>
    withClients(async (client, subscriber) => {
      lowerLimit(context);
      await subscriber.call('SUBSCRIBE news');
      const messages = collectPushes(subscriber);
      assert.match(await callAsText(client, loop(count, body)), refusal);
      assert.deepEqual([await client.call('EXISTS {g}mark'), messages], [0, []]);
      assert.equal(await client.call(loop(count / 10, body)), 'done');
    }));

test('what a script has overwritten or removed no longer counts [slow]', (context) =>
  withClients(async (client) => {
    lowerLimit(context);
    for (const body of [
      "call('SET', k, v)",
      "call('HSET', k, i, '', 'f', v)",
      "call('SET', k .. i, v) call('DEL', k .. i)",
      "call('RPUSH', k, v) call('LTRIM', k, -2, -1)",
      "call('XADD', k, 'MAXLEN', 2, '*', 'f', v)",
      "call('RPUSH', k .. i, 'kept', v) call('RPOP', k .. i)",
    ]) {
      assert.equal(await client.call(loop(50, body)), 'done', body);
      await client.call('DEL {g}');
    }
  }));

test('the copies of a large string count once, until they are changed [slow]', (context) =>
  withClients(async (client) => {
    await client.call('SETRANGE {g} 50000 x');
    lowerLimit(context);
    const copy = "call('COPY', k, k .. i)";
    assert.match(await callAsText(client, loop(30, `${copy} call('APPEND', k .. i, i)`)), refusal);
    const keepLast = "if i == 30 then for j = 1, 29 do call('DEL', k .. j) end end";
    assert.equal(await client.call(loop(30, `${copy} ${keepLast}`)), 'done');
    assert.equal(await client.call('STRLEN {g}30'), 50_001);
  }));

test('of a stored collection, only the changed pages count [slow]', (context) =>
  withClients(async (client) => {
    await client.call(loop(5_000, "call('HSET', k, i, i)"));
    lowerLimit(context);
    assert.equal(
      await client.call(loop(30, "call('HSET', k, i, 0) call('COPY', k, k .. i % 2, 'REPLACE')")),
      'done',
    );
    assert.match(await callAsText(client, loop(30, "call('HSET', k, i, v)")), refusal);
  }));

test('the stored values that an update reads count [slow]', (context) =>
  withClients(async (client) => {
    for (let at = 1; at <= 30; at++) await client.call(`SETRANGE {g}${at} 50000 x`);
    lowerLimit(context);
    assert.match(await callAsText(client, loop(30, "call('STRLEN', k .. i)")), refusal);
  }));

test('keyspace events count only while they are on [slow]', (context) =>
  withClients(async (client) => {
    lowerLimit(context);
    const script = loop(11_000, "call('INCR', k)");
    assert.equal(await client.call(script), 'done');
    await client.call('CONFIG SET notify-keyspace-events KEA');
    assert.match(await callAsText(client, script), refusal);
  }));

test('RESTORE is refused before it has decoded its whole payload [slow]', (context) =>
  withClients(async (client) => {
    await client.call(loop(8_000, "call('SADD', k, i)"));
    lowerLimit(context);
    const append = context.mock.method(MemberSet.prototype, 'append');
    assert.match(await callAsText(client, loop(1, "call('RESTORE', k .. i, 0, call('DUMP', k))")), refusal);
    assert.ok(append.mock.calls.every((call) => (call.result?.size ?? 0) < 8_000));
  }));

test('copies between records stop at the write limit [slow]', (context) =>
  withClients(async (client) => {
    await client.call(loop(4, "call('RPUSH', k, v)"));
    const within = context.mock.method(BTree.prototype, 'within');
    assert.match(
      await callAsText(client, loop(100, "call('COPY', k, 'copy' .. i)")),
      /can't write more than \d+ bytes; nothing was changed"/,
    );
    assert.ok(within.mock.callCount() < 100);
  }));

test('the copies of a string are encoded only up to the write limit [slow]', (context) =>
  withClients(async (client) => {
    await client.call('SETRANGE {g} 50000 x');
    const encode = context.mock.method(KeyState.prototype, 'encode');
    const copy = "call('COPY', k, 'copy' .. i)";
    assert.match(
      await callAsText(client, loop(100, copy)),
      /one transaction can't write more than \d+ bytes; nothing was changed"/,
    );
    assert.ok(encode.mock.calls.filter(({ result }) => (result?.record.length ?? 0) > 50_000).length < 100);
    assert.equal(await client.call('EXISTS copy1'), 0);
    assert.equal(await client.call(loop(4, copy)), 'done');
  }));

test('the commands of a transaction count, together with its values [slow]', (context) =>
  withClients(async (client) => {
    lowerLimit(context);
    const commands = ['MULTI', 'SETRANGE {g}text 700000 x', ...Array<string>(2_000).fill('INCR {g}'), 'EXEC'];
    const replies = await Promise.all(commands.map((command) => callAsText(client, command)));
    assert.match(replies.at(-1) ?? '', refusal);
    assert.equal(await client.call('EXISTS {g} {g}text'), 0);
  }));

const manyKeyWrites = Array.from({ length: 700 }, (_, at) => `HSET {g}${at} f v`);

test('a transaction of many keys may hold more, unless it has a script [slow]', (context) =>
  withClients(async (client) => {
    lowerLimit(context);
    const execute = async (commands: readonly string[]): Promise<string> =>
      (await Promise.all(['MULTI', ...commands, 'EXEC'].map((command) => callAsText(client, command)))).at(
        -1,
      ) ?? '';
    assert.match(await execute([...manyKeyWrites, loop(0, '')]), refusal);
    assert.equal(await execute(manyKeyWrites), JSON.stringify(manyKeyWrites.map(() => 1)));
  }));

const longQueue = ['MULTI', ...Array<string>(20).fill(`SADD set${' m'.repeat(300)}`)];

async function pipeline(client: SimulatedRedisClient, commands: readonly string[]): Promise<string> {
  return JSON.stringify(await Promise.all(commands.map((command) => client.call(command))));
}

for (const end of ['EXEC', 'DISCARD', 'RESET', 'QUIT']) {
  test(`a transaction of many keys does not take the memory of another client's queued commands until its ${end} [slow]`, (context) =>
    withClients(async (client, other) => {
      lowerLimit(context);
      const transaction = ['MULTI', ...manyKeyWrites, 'EXEC'];
      await pipeline(other, longQueue);
      assert.match(await pipeline(client, transaction), /BUSY .*nothing was changed/);
      assert.equal(await client.call(loop(15, "call('PUBLISH', 'news', v)")), 'done');
      await other.call(end);
      assert.equal(await client.call('EXISTS {g}0'), 0);
      await pipeline(client, transaction);
      assert.equal(await client.call('EXISTS {g}0'), 1);
      assert.equal(heldBudget.queuedBytes, 0);
    }));
}

test('a transaction of many keys is not refused for the commands that its own client pipelines after it [slow]', (context) =>
  withClients(async (client) => {
    lowerLimit(context);
    const next = [...longQueue, ...Array<string>(200).fill('INCR set:count'), 'EXEC'];
    assert.doesNotMatch(await pipeline(client, ['MULTI', ...manyKeyWrites, 'EXEC', ...next]), /BUSY/);
    assert.equal(await client.call('EXISTS {g}0 set'), 2);
  }));

test('a long transaction is not queued while an earlier request runs, since its waiting EXEC would not count [slow]', (context) =>
  withClients(async (client) => {
    lowerLimit(context);
    const add = context.mock.method(Transaction.prototype, 'add');
    let queuedCount = Infinity;
    const earlier = context.mock.method(HeldMemory.prototype, 'charge', () => {
      queuedCount = add.mock.callCount();
      earlier.mock.restore();
    });
    await pipeline(client, ['INCR n', ...longQueue, 'EXEC']);
    assert.equal(queuedCount, 7, 'the commands that fit in 256 KiB');
    assert.equal(await client.call('EXISTS n set'), 2);
  }));

test('short queues of commands count together', (context) => {
  lowerLimit(context);
  for (let count = 0; count < 50; count++) assert.ok(new QueuedMemory().resize(100));
  const running = new HeldMemory();
  running.transactionKeyCount = 1_000;
  assert.throws(() => running.charge(1.5 * mebibyte), { code: 'OVERLOADED' });
});

test('a long queue of commands is refused only while a transaction of many keys holds its memory', (context) =>
  withClients(async (client, other) => {
    lowerLimit(context);
    const running = new HeldMemory();
    running.transactionKeyCount = 1_000;
    running.charge(mebibyte);
    await pipeline(client, longQueue);
    assert.equal(await client.call('DISCARD'), 'OK');
    running.charge(0.75 * mebibyte);
    await pipeline(other, longQueue);
    assert.equal(await other.call('EXEC'), lost);
    assert.equal(await client.call('EXISTS set'), 0);
    assert.equal(await pipeline(client, ['MULTI', 'INCR n', 'EXEC']), '["OK","QUEUED",[1]]');
    running.close();
  }));

test('requests that fit singly all commit, even if their batch or merge does not fit [slow]', (context) =>
  withClients(async (client) => {
    lowerLimit(context);
    const script = loop(12, "call('PUBLISH', 'news', v) call('INCR', k)");
    const replies = await Promise.all(Array.from({ length: 5 }, () => client.call(script)));
    assert.deepEqual([...new Set(replies), await client.call('GET {g}')], ['done', '60']);
  }));

test('a refused script fails alone in its pipeline, through any worker [slow]', (context) =>
  withWorkers(2, {}, async ({ connect, workers }) => {
    lowerLimit(context);
    const small = loop(1, "call('INCR', k)");
    const large = loop(30, "call('INCR', k) call('SET', k .. i, v)");
    for (const client of workers.map((worker) => connect(worker))) {
      const [before, refused = '', after] = await Promise.all(
        [small, large, small].map((script) => callAsText(client, script)),
      );
      assert.match(refused, refusal);
      assert.deepEqual([before, after, await client.call('GETDEL {g}')], ['"done"', '"done"', '2']);
    }
  }));

test('while others hold the memory, a large script is told to retry, and a small one runs', (context) =>
  withClients(async (client) => {
    lowerLimit(context);
    const other = new HeldMemory();
    other.charge(mebibyte);
    const body = "call('SET', k .. i, v)";
    assert.match(await callAsText(client, loop(7, body)), /BUSY .*nothing was changed/);
    assert.equal(await client.call(loop(4, body)), 'done');
    other.close();
    assert.equal(await client.call(loop(7, body)), 'done');
  }));

test('the commands of an HTTP transaction have the same limit', async (context) => {
  const { url } = await startCommandHarness(context, undefined, { groups: ['{}'] });
  lowerLimit(context);
  const post = (length: number): Promise<Response> => {
    const operations = Array.from({ length }, (_, at) => ({
      command: ['SETRANGE', `{g}${at}`, '50000', 'x'],
    }));
    return fetch(`${url}/keys`, { method: 'POST', body: JSON.stringify({ changes: [], operations }) });
  };
  const refused = await post(30);
  assert.equal(refused.status, 413);
  assert.match(await refused.text(), /at most 1 MiB/);
  assert.equal((await post(10)).status, 204);
});

test('an operation that runs on after its end reserves nothing', (context) => {
  lowerLimit(context);
  const held = new HeldMemory();
  held.close();
  held.charge(mebibyte);
  assert.equal(heldBudget.reservedBytes, 0);
});

test('the limit is half of a small heap, and nearly three quarters of a large one', () => {
  const limits = [128, 256, 4_096].map((heap) => computeHeldBytesMax(heap * mebibyte) / mebibyte);
  assert.deepEqual(limits, [64, 128, 3_008]);
});

test('the pages of keys that a script has listed count, and are released [slow]', (context) =>
  withClients(async (client) => {
    for (let index = 0; index < 300; index++) await client.call(`SET ${'k'.repeat(900)}${index} x`);
    await client.call('SET mark 0');
    lowerLimit(context);
    for (const listing of [
      "'KEYS', string.rep('*', i)",
      "'SCAN', 0, 'COUNT', 1000, 'MATCH', string.rep('*', i)",
    ]) {
      const list = (count: number): string =>
        `EVAL "redis.call('SET', KEYS[1], ${count}) for i = 1, ${count} do redis.pcall(${listing}) end return 'done'" 1 mark`;
      assert.equal(await client.call(list(2)), 'done');
      assert.match(await callAsText(client, list(6)), refusal);
      assert.equal(await client.call('GET mark'), '2');
    }
  }));
