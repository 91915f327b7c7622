/** Scripts and transactions of several connections on one key group, which share a batch. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { createAccess } from '../../../../test/support/access/known-users.ts';
import { parseReply, splitArgs } from '../../../../test/support/redis/command-keys.ts';
import { call, multibulk, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';

/** Sends the requests of each connection while the store is blocked. Returns the last replies, and the number of updates. */
async function runConcurrently(
  context: TestContext,
  connections: readonly (readonly [user: string, ...requests: readonly string[]])[],
): Promise<{
  readonly replies: readonly unknown[];
  readonly updates: number;
  readonly get: (key: string) => Promise<unknown>;
}> {
  const { access } = createAccess({ ops: { isAdmin: true }, shop: { write: ['{g}shop'] } });
  const { node, connect, frontend } = await startRedisHarness(context, { groups: ['{}'], access });
  const login = async (user: string): ReturnType<typeof connect> => {
    const client = await connect();
    await call(client, `AUTH ${user} ${user}-token`);
    return client;
  };
  const [held, change] = [Promise.withResolvers<void>(), node.updateKeys.bind(node)];
  let updates = 0;
  node.updateKeys = async (request) => {
    updates++;
    await held.promise;
    return await change(request);
  };
  const replies: Promise<unknown>[] = [];
  for (const [user, ...requests] of connections) {
    const client = await login(user);
    const processed = frontend.stats.commandsProcessed + requests.length;
    client.send(Buffer.concat(requests.map((request) => multibulk(...splitArgs(request)))));
    replies.push(client.replies(requests.length).then((all) => parseReply(all.at(-1) ?? '')));
    while (frontend.stats.commandsProcessed < processed) await yieldToEventLoop();
  }
  await yieldToEventLoop();
  held.resolve();
  const reader = await login('ops');
  return { replies: await Promise.all(replies), updates, get: (key) => call(reader, `GET ${key}`) };
}

const counting = ['MULTI', 'INCR {g}a', 'INCR {g}b', 'EXEC'];

test('scripts and transactions of all connections on a key group run as one update, in order [slow]', async (context) => {
  const { replies, updates } = await runConcurrently(context, [
    ['ops', ...counting],
    ['ops', `EVAL "return redis.call('INCR', KEYS[1])" 1 {g}b`],
    ['ops', 'MULTI', 'INCR {g}b', 'SET {g}a 0 NX XX', 'EXEC'],
    ['ops', 'EVAL "no lua" 1 {g}c'],
    ['ops', ...counting],
  ]);
  assert.deepEqual(replies.toSpliced(3, 1), [[1, 1], 2, [3, '-ERR syntax error'], [2, 4]]);
  assert.match(String(replies[3]), /^-ERR Error compiling/);
  assert.equal(updates, 1);
});

test('each user has a separate batch, with its own permissions', async (context) => {
  const { replies, updates } = await runConcurrently(context, [
    ['shop', 'MULTI', 'INCR {g}shop1', 'INCR {g}shop2', 'EXEC'],
    ['ops', ...counting],
    ['shop', `EVAL "return redis.pcall('GET', '{g}a')" 1 {g}shop1`],
  ]);
  assert.deepEqual(replies.slice(0, 2), [
    [1, 1],
    [1, 1],
  ]);
  assert.match(String(replies[2]), /^-NOPERM/);
  assert.equal(updates, 2);
});

test('each script of a batch has random numbers of its own', async (context) => {
  const random = ['ops', 'EVAL "return math.random(1e9)" 1 {g}a'] as const;
  const { replies, updates } = await runConcurrently(context, [random, random, random]);
  assert.equal(updates, 1);
  assert.equal(new Set(replies).size, 3);
});

test('a transaction that is aborted halfway changes nothing, and the others of its batch take effect once', async (context) => {
  const tooLong = [
    'MULTI',
    'INCR {g}lost',
    'SETRANGE {g}long 999999 x',
    ...Array.from({ length: 40 }, () => 'GET {g}long'),
    'EXEC',
  ];
  const { replies, get } = await runConcurrently(context, [
    ['ops', ...counting],
    ['ops', ...tooLong],
    ['ops', ...counting],
  ]);
  assert.deepEqual(
    [replies[0], replies[2]],
    [
      [1, 1],
      [2, 2],
    ],
  );
  assert.match(String(replies[1]), /^-ERR the replies of this transaction/);
  assert.equal(await get('{g}lost'), null);
});
