import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { inspect } from 'node:util';
import * as fc from 'fast-check';

import { createAccess } from '../../../test/support/access/known-users.ts';
import {
  call,
  multibulk,
  startRedisHarness,
  type RedisHarness,
} from '../../../test/support/redis/test-harness.ts';
import { importKeys } from '../import-keys.ts';
import { readLines } from '../line-reader.ts';
import { LongTask } from '../long-task.ts';
import { RetryingClient } from '../retrying-client.ts';
import { CommandSender, readRespCommands } from './command-sender.ts';
import { parseCommandText } from './command-text.ts';
import { IncrementalReader } from './incremental-reader.ts';
import { readPlainCommands } from './plain-commands.ts';
import { ConnectionLostError, RedisClient } from './redis-client.ts';
import { RedisError, type Arg } from './resp.ts';

/** Imports the lines, and returns the errors. */
async function importLines(
  { port }: RedisHarness,
  lines: readonly string[],
  { from = 1, isResp = false } = {},
): Promise<string[]> {
  const address = { host: '127.0.0.1', port };
  using client = new RetryingClient(address);
  using sender = new CommandSender({ address });
  const commands = isResp
    ? readRespCommands(
        new IncrementalReader(Readable.from(lines.map((line) => multibulk(...line.split(' '))))),
      )
    : parseCommandText(readLines(Readable.from([Buffer.from(lines.join('\n'))]), Infinity));
  const errors: string[] = [];
  const { failure } = await importKeys({
    client,
    task: new LongTask(),
    from,
    overwrite: false,
    skipErrors: true,
    entries: readPlainCommands(commands, sender),
    progress: () => 0,
    onError: (name, reason) => void errors.push(`${name}: ${reason}`),
  });
  assert.ifError(failure);
  return errors;
}

const split = (text: string): string[] => text.split('; ');

/** The value and expiry of the keys a, b and c, in databases 0 and 1. */
async function readState(harness: RedisHarness): Promise<unknown[]> {
  const client = await harness.connect();
  const reads = split('GET %; LRANGE % 0 -1; HGETALL %; PEXPIRETIME %');
  const lines = ['0', '1'].flatMap((database) => [
    `SELECT ${database}`,
    ...['a', 'b', 'c'].flatMap((key) => reads.map((read) => read.replace('%', key))),
  ]);
  client.send(Buffer.concat(lines.map((line) => multibulk(...line.split(' ')))));
  const replies = await client.replies(lines.length);
  client.close();
  return replies;
}

const key = fc.constantFrom('a', 'b', 'c');
const fill = (templates: string): fc.Arbitrary<string> =>
  fc
    .tuple(fc.constantFrom(...split(templates)), key, key, fc.nat(99))
    .map(([template, first, second, number]) =>
      template.replace('$k', first).replace('$l', second).replace('$n', String(number)),
    );
const dataCommand = fill(
  'SET $k $n; SETNX $k $n; SET $k $n XX; SET $k $n IFDEQ 0000000000000000; SET $k $n PXAT 1000; INCR $k; APPEND $k $n; DEL $k; ' +
    'MSETEX 2 $k $n $l x NX; MSETEX 2 $k $n $l x XX; MSET $k $n $l x; EXPIREAT $k 1000; EXPIRE $k 1000; PERSIST $k; RPUSH $k $n; ' +
    'LPOP $k; HSET $k f $n; HPEXPIREAT $k 1000 FIELDS 1 f; RENAME $k $l; MOVE $k 1; MOVE $k 0; COPY $k $l DB 1 REPLACE; PING; ' +
    'PUBLISH $k $n; SORT $k BY $l STORE c',
);
const otherCommand = fill(
  'SELECT 0; SELECT 1; MULTI; EXEC; DISCARD; WATCH $k; UNWATCH; RESET; STE $k $n; SET $k; EXEC now; CLIENT SETNAME $k',
);
const anyCommand = fc.oneof({ arbitrary: dataCommand, weight: 4 }, { arbitrary: otherCommand, weight: 1 });
const transaction = fc.array(anyCommand, { maxLength: 4 }).map((lines) => ['MULTI', ...lines, 'EXEC']);
const files = fc
  .array(
    fc.oneof(
      { arbitrary: anyCommand.map((line) => [line]), weight: 4 },
      { arbitrary: transaction, weight: 1 },
    ),
    {
      maxLength: 25,
      size: 'max',
    },
  )
  .map((blocks) => blocks.flat());

test('a random file has the same result as typing it into one connection [slow]', async (t) => {
  const [typed, imported] = [await startRedisHarness(t), await startRedisHarness(t)];
  const property = fc.property(files, fc.boolean(), async (file, isResp) => {
    const lines = [...split('SELECT 1; DEL a b c; SELECT 0; DEL a b c'), ...file];
    const client = await typed.connect();
    for (const [index, line] of lines.entries()) {
      client.send(multibulk(...line.split(' ')));
      // A node differs from Redis once it has refused a `SELECT`. The next test covers what follows.
      if (/ERR .*SELECT/.test(inspect(await client.reply()))) lines.length = index;
    }
    client.close();
    await importLines(imported, lines, { isResp });
    assert.deepEqual(await readState(imported), await readState(typed));
  });
  await fc.assert(property, { seed: 1, numRuns: 100 });
});

/** The stored keys that Redis would write, for a file that changes no watched key. */
function predictKeys(lines: readonly string[]): readonly string[] {
  const keys: string[] = [];
  let prefix = '';
  let queue: string[] | undefined;
  const run = (line: string): void => {
    const [name, arg] = line.split(' ');
    if (name === 'SELECT') prefix = arg === '0' ? '' : `@db${arg}/`;
    if (name === 'SET') keys.push(`${prefix}${arg}`);
  };
  for (const line of lines) {
    if (line === 'EXEC' && queue?.includes('STE') === false) queue.forEach(run);
    if (line === 'MULTI') queue = [];
    else if (line === 'EXEC' || line === 'DISCARD') queue = undefined;
    else if (queue === undefined) run(line);
    else queue.push(line);
  }
  return keys;
}

test('in a random file with SELECT in transactions, a key goes where Redis would put it, or nowhere [slow]', async (t) => {
  const harness = await startRedisHarness(t);
  const commands = fc.array(
    fc.constantFrom(...split('SET; SET; SELECT 0; SELECT 1; WATCH w; UNWATCH; STE')),
    { maxLength: 3 },
  );
  const block = fc
    .tuple(commands, commands, fc.constantFrom('EXEC', 'DISCARD'))
    .map(([before, queued, end]) => [...before, 'MULTI', ...queued, end, 'SET']);
  const expected = new Set<string>();
  let keyCount = 0;
  for (const blocks of await fc.sample(fc.array(block, { minLength: 1, maxLength: 4 }), {
    seed: 1,
    numRuns: 60,
  })) {
    const lines = blocks.flat().map((line) => (line === 'SET' ? `SET k${keyCount++} 1` : line));
    for (const name of predictKeys(lines)) expected.add(name);
    await importLines(harness, lines);
    assert.deepEqual(
      (await harness.node.records.keys()).filter((name) => !expected.has(name) && name !== 'w'),
      [],
      lines.join('; '),
    );
  }
  // A transaction leaves a tombstone in a missing key that it has watched.
  assert.equal(await harness.call('EXISTS', 'w'), ':0\r\n');
  assert.ok(harness.node.records.size > expected.size / 2);
});

test('conditions and past expiries apply at once, and a transaction never blocks', async (t) => {
  const harness = await startRedisHarness(t);
  const lines =
    'SET a kept; MSETEX 1 a new NX; SET b old; EXPIREAT b 1000; SETNX b new; MULTI; BLPOP c 0; EXEC';
  assert.deepEqual(await importLines(harness, split(lines)), []);
  assert.deepEqual(await call(await harness.connect(), 'MGET a b'), ['kept', 'new']);
});

test('a command that changes the connection is honoured, or refused by its line', async (t) => {
  for (const [lines, keys, error] of [
    [
      'HELLO 3; CLIENT REPLY OFF; SET a 1; SELECT 1; SET b 1; RESET; SET c 1; QUIT',
      ['@db1/b', 'a', 'c'],
      /^$/,
    ],
    ['WATCH a; SET a 1; UNWATCH; MULTI; SET b 1; EXEC', ['a', 'b'], /^$/],
    ['SET a 1; QUIT; SET b 1; SET c 1', ['a'], /^Line 3: SET "b": it follows QUIT/],
    ['SUBSCRIBE news; MONITOR; SET a 1', ['a'], /^Line 1: SUBSCRIBE .*\nLine 2: MONITOR: an import cannot/],
    ['SELECT 16; FLUSHDB; SET a 1; SELECT 0; SET b 1', ['b'], /^Line 2: FLUSHDB: only databases/],
    [
      'WATCH a; SET a 1; MULTI; SET b 1; EXEC; MULTI; SET c 1; EXEC',
      ['a', 'c'],
      /^Line 3: MULTI: .*watched key/,
    ],
    ['MULTI; SET a 1; STE b 1; EXEC; SET c 1', ['c'], /^Line 1: MULTI: nothing was written: Line 3: STE/],
    ['MULTI; SET a 1; SELECT 1; EXEC; SET c 1', [], /nothing was written: Line 3: SELECT/],
    ['MULTI; SELECT 1; EXEC; SET a 1; SELECT 1; SET b 1', ['@db1/b'], /Line 4: .*database is unknown/],
    ['MULTI; SELECT 1; SELECT 0; EXEC; SET a 1', ['a'], /nothing was written: Line 2: SELECT/],
    ['MULTI; SELECT 1; DISCARD; SET a 1', ['a'], /^$/],
    ['WATCH a; SELECT 1; SET a 1', [], /Line 3: SET "a": its database is unknown/],
    ['WATCH a; SELECT 1; SET b 1; SELECT 0; MULTI; SET a 1; EXEC; SET c 1', ['a', 'c'], /^Line 2: SELECT/],
    ['WATCH a; SELECT 1; WATCH b; SELECT 0; MULTI; SET a 1; EXEC', [], /Line 5: MULTI/],
    ['MULTI; SET a x; INCR a; SET b 1; EXEC', ['a', 'b'], /others took effect: Line 3: INCR "a": ERR/],
    ['SET a 1; MULTI; SET b 1', ['a'], /^Line 2: MULTI: .*no EXEC/],
  ] as const) {
    const harness = await startRedisHarness(t);
    assert.match((await importLines(harness, split(lines))).join('\n'), error, lines);
    assert.deepEqual(await harness.node.records.keys(), keys, lines);
  }
});

test('a login in the file applies to every database and to a resumed import, and a resumed WATCH does not', async (t) => {
  const harness = await startRedisHarness(t, { access: createAccess({ ada: { write: [''] } }).access });
  const lines = split(
    'AUTH ada hunter; AUTH ada ada-token; SET a 1; SELECT 1; SET b 1; WATCH b; MULTI; SET c 1; EXEC',
  );
  assert.match(
    (await importLines(harness, lines, { from: 6 })).join(),
    /its WATCH failed or was interrupted/,
  );
  assert.deepEqual(await harness.node.records.keys(), []);
  const errors = await importLines(harness, lines);
  assert.match(errors.join('\n'), /^Line 1: AUTH: .*WRONGPASS.*$/);
  assert.doesNotMatch(errors.join(), /hunter/);
  assert.deepEqual(await harness.node.records.keys(), ['@db1/b', '@db1/c', 'a']);
});

test('a large transaction is imported, unless the node refuses one of its commands [slow]', async (t) => {
  const harness = await startRedisHarness(t);
  const sets = Array.from({ length: 13_000 }, (_, index) => `SET k${index} 1`);
  const errors = await importLines(harness, ['MULTI', ...sets, `SET big ${'x'.repeat(3 << 20)}`, 'EXEC']);
  assert.match(errors.join(), /nothing was written: Line 13002: SET "big": VALUE_TOO_LARGE/);
  assert.equal(harness.node.records.size, 0);
  assert.deepEqual(await importLines(harness, ['MULTI', ...sets, 'EXEC']), []);
  assert.equal((await harness.node.records.keys()).length, sets.length);
  // The command has as many keys as a transaction may have, and the transaction has one more.
  const mset = `MSET ${sets
    .slice(0, 12_500)
    .map((_, index) => `m${index} 1`)
    .join(' ')}`;
  assert.deepEqual(await importLines(harness, ['MULTI', 'INCR n', mset, 'INCR n', 'EXEC']), []);
  assert.deepEqual(await call(await harness.connect(), 'MGET n m12499'), ['2', '1']);
});

test('an entry has the same number whether or not the node accepts earlier entries', async (t) => {
  const sets = Array.from({ length: 1_001 }, () => 'SET a long');
  const lines = ['AUTH ada ada-token', 'MULTI', ...sets, 'EXEC', 'SET b 1', 'SET c 1'];
  const anonymous = { default: { write: ['b', 'c'] } };
  for (const users of [anonymous, { ...anonymous, ada: { write: [''] } }]) {
    const harness = await startRedisHarness(t, { access: createAccess(users).access });
    assert.deepEqual(await importLines(harness, lines, { from: sets.length + 3 }), []);
    assert.deepEqual(await harness.node.records.keys(), ['c']);
  }
});

test('a transaction is repeated if the node is too busy to queue a command [slow]', async (t) => {
  const harness = await startRedisHarness(t);
  const callWith = t.mock.method(RedisClient.prototype, 'callWith');
  // The third call is the second command. A node that refuses it aborts the transaction, as it does for an unknown command.
  callWith.mock.mockImplementationOnce(async function (this: RedisClient, args: readonly Arg[]) {
    assert.equal(args.join(' '), 'INCR b');
    await this.call('UNKNOWN');
    return new RedisError('BUSY this node has no memory for the arguments of a long request');
  }, 2);
  assert.deepEqual(await importLines(harness, split('MULTI; INCR a; INCR b; EXEC')), []);
  assert.deepEqual(await call(await harness.connect(), 'MGET a b'), ['1', '1']);
});

test('after a lost connection, a transaction is repeated only if that is harmless [slow]', async (t) => {
  const { mock } = t.mock.method(RedisClient.prototype, 'call');
  for (const [commands, error] of [
    ['HSET a f 1; HSET a g 1; EXPIRE a 100; DEL b; SADD b x', /^$/],
    ['HSET a f 1; INCR b', /may or may not/],
    ['EXPIRE a 100; HSET a f 1', /may or may not/],
  ] as const) {
    const harness = await startRedisHarness(t);
    let execCount = 0;
    mock.mockImplementation(async function (this: RedisClient, ...args: readonly Arg[]) {
      const reply = await this.callWith(args);
      if (args[0] === 'EXEC' && ++execCount === 1) throw new ConnectionLostError('the reply was lost');
      return reply;
    });
    const errors = await importLines(harness, split(`MULTI; ${commands}; EXEC`));
    assert.match(errors.join(), error, commands);
    assert.equal(execCount, errors.length === 0 ? 2 : 1);
  }
});
