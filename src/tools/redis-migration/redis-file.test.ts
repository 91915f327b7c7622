import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { multibulk, startRedisHarness, type RedisHarness } from '../../../test/support/redis/test-harness.ts';
import { computeCrc64 } from '../../redis/data-types/dump/crc64.ts';
import { encodeLength } from '../../redis/data-types/dump/dump-primitives.ts';
import { importKeys, type ImportResult } from '../import-keys.ts';
import { LongTask } from '../long-task.ts';
import { RetryingClient } from '../retrying-client.ts';
import { DeferredExpiries } from './deferred-expiries.ts';
import { readRedisFile } from './redis-file.ts';
import { CommandSender } from './command-sender.ts';

const errors: string[] = [];

async function imported({ port }: RedisHarness, bytes: Buffer, from = 1): Promise<ImportResult> {
  const address = { host: '127.0.0.1', port };
  using client = new RetryingClient(address);
  using sender = new CommandSender({ address });
  const chunks = async function* (): AsyncGenerator<Buffer> {
    yield await Promise.resolve(bytes);
  };
  errors.length = 0;
  return await importKeys({
    client,
    task: new LongTask(),
    from,
    overwrite: false,
    isRedisFormat: true,
    entries: readRedisFile(chunks(), { sender, expiries: new DeferredExpiries() }),
    progress: () => 0,
    onError: (name, reason) => void errors.push(`${name}: ${reason}`),
  });
}

const file = (...commands: string[]): Buffer =>
  Buffer.concat(
    commands.map((line) =>
      line.startsWith('#') ? Buffer.from(`${line}\r\n`) : multibulk(...line.split(' ')),
    ),
  );

async function start(t: TestContext): Promise<RedisHarness> {
  return await startRedisHarness(t);
}

test('commands run in order and in their databases, after a snapshot or alone [slow]', async (t) => {
  const harness = await start(t);
  const empty = Buffer.concat([Buffer.from('REDIS0010'), Buffer.of(0xff)]);
  const commands = file(
    '#TS:1700000000',
    'SELECT 0',
    'SET n 5',
    ...Array.from({ length: 50 }, () => 'INCR n'),
    'MULTI',
    'RPUSH l a b',
    'RPUSH l c',
    'EXEC',
    'SELECT 2',
    'SET n 7',
  );
  const { counts } = await imported(harness, Buffer.concat([empty, computeCrc64(empty), commands]));
  assert.deepEqual([counts.written, errors], [54, []]);
  assert.equal(await harness.call('GET', 'n'), '$2\r\n55\r\n');
  assert.equal(await harness.call('LRANGE', 'l', '0', '-1'), '*3\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\nc\r\n');
  assert.equal(Buffer.from(harness.node.records.get('@db2/n')?.version.value ?? '').toString(), '7');
});

test('the function libraries of a snapshot are loaded, and an invalid library is reported', async (t) => {
  const harness = await start(t);
  const codes = [
    "#!lua name=limits\nredis.register_function('one', function() return 1 end)",
    '#!lua name=old\nredis.none()',
  ];
  const body = Buffer.concat([
    Buffer.from('REDIS0010'),
    ...codes.flatMap((code) => [Buffer.of(0xf5), encodeLength(code.length), Buffer.from(code)]),
    Buffer.of(0xff),
  ]);
  const { counts } = await imported(harness, Buffer.concat([body, computeCrc64(body)]));
  assert.deepEqual([counts.written, counts.refused], [1, 1]);
  assert.match(errors.join(), /^Function library #!lua name=old: ERR /);
  assert.equal(await harness.call('FCALL', 'one', '0'), ':1\r\n');
});

test('commands that the store does not take are named with their key, and the others follow', async (t) => {
  const harness = await start(t);
  const commands = file('SET a x', 'LPUSH a 1', 'SELECT 99', 'SET b 1', 'SELECT 0', 'NOSUCH c', 'SET d 1');
  const { counts } = await imported(harness, commands);
  assert.deepEqual([counts.written, counts.refused], [2, 3]);
  const [database, unknown, type] = errors.toSorted();
  assert.match(database ?? '', /^LPUSH "a": WRONGTYPE/);
  assert.match(unknown ?? '', /^NOSUCH "c": ERR unknown command/);
  assert.match(type ?? '', /^SET "b" in database 99: only databases 0 to 15 are supported/);
  assert.deepEqual(await harness.node.records.keys(), ['a', 'd']);
});

test('an import resumes after the commands that have run', async (t) => {
  const harness = await start(t);
  const commands = file('INCR n', 'INCR n', 'INCR n');
  await imported(harness, commands, 3);
  assert.equal(await harness.call('GET', 'n'), '$1\r\n1\r\n');
});

test('the complete commands of a truncated file run, but nothing of an incomplete transaction', async (t) => {
  const harness = await start(t);
  const commands = file('SET a 1', 'MULTI', 'SET b 2', 'SET c 3', 'EXEC');
  const lastBytes = file('EXEC').length;
  for (const [left, fault] of [
    [commands.subarray(0, -3), 'truncated in the middle of a command of a transaction'],
    [commands.subarray(0, -lastBytes), 'truncated in the middle of a transaction'],
    [file('SET a 1', 'SET d 4').subarray(0, -3), 'truncated in the middle of a command'],
  ] as const) {
    const { failure, counts, next } = await imported(harness, left);
    assert.deepEqual([failure, counts.written, counts.refused, next], [undefined, 1, 1, undefined]);
    assert.deepEqual(errors, [`The end of the input: ${fault}`]);
  }
  assert.deepEqual(await harness.node.records.keys(), ['a']);
  await imported(harness, commands);
  assert.deepEqual(await harness.node.records.keys(), ['a', 'b', 'c']);
});

test('commands of newer servers run as far as the store supports their effects', async (t) => {
  const harness = await start(t);
  const commands = [
    'XADD x IDMP p1 i1 5-0 a b',
    'XADD x IDMPAUTO p1 6-0 a c',
    'XADD x NOMKSTREAM KEEPREF MAXLEN = 2 7-0 a d',
    'XIDMPRECORD x p1 i1 5-0',
    'MSETEX 2 m a n b PXAT 4102444800000',
  ];
  await imported(harness, file(...commands));
  assert.deepEqual(errors, []);
  assert.equal(await harness.call('XLEN', 'x'), ':2\r\n');
  assert.equal(await harness.call('MGET', 'm', 'n'), '*2\r\n$1\r\na\r\n$1\r\nb\r\n');
  assert.equal(await harness.call('PEXPIRETIME', 'n'), ':4102444800000\r\n');
});

test('what Redis 8.8 logs for trims, deletions of entries and conditions has the same effect here', async (t) => {
  const harness = await start(t);
  const commands = file(
    ...['HSET account balance 1', 'HSETEX account KEEPTTL FIELDS 1 balance 2.5'],
    ...['SET k 5 IFDNE 0000000000000000', 'SET l IFDNE'],
    ...['XADD jobs 1-1 a 1', 'XADD jobs 1-2 a 2', 'XADD jobs 1-3 a 3', 'XGROUP CREATE jobs g 1-3'],
    ...['1-1', '1-3'].map((id) => `XCLAIM jobs g c 0 ${id} TIME 1 RETRYCOUNT 1 FORCE JUSTID LASTID 0-0`),
    // Only 1-2 has been read and acknowledged.
    'XADD jobs ACKED MAXLEN 1 2-1 a 4',
    ...['XADD jobs MAXLEN = 3 LIMIT 10 DELREF IDMP p i 2-2 a 5', 'XACKDEL jobs g ACKED IDS 1 1-3'],
    ...['XADD events MAXLEN 1 KEEPREF 2-1 a 2', 'XADD events 2-2 a 3', 'XDELEX events DELREF IDS 1 2-1'],
  );
  await imported(harness, commands);
  assert.deepEqual(errors, []);
  assert.equal(await harness.call('HGET', 'account', 'balance'), '$3\r\n2.5\r\n');
  assert.equal(await harness.call('MGET', 'k', 'l'), '*2\r\n$1\r\n5\r\n$5\r\nIFDNE\r\n');
  assert.deepEqual((await harness.call('XRANGE', 'jobs', '-', '+')).match(/\d-\d/g), ['2-1', '2-2']);
  assert.match(await harness.call('XPENDING', 'jobs', 'g'), /^\*4\r\n:0\r\n/);
  assert.equal(await harness.call('XLEN', 'events'), ':1\r\n');
});

test('no field of a hash expires before the last command, and then each has its true expiry', async (t) => {
  const harness = await start(t);
  const [past, future] = [harness.node.wallMs - 1_000, harness.node.wallMs + 60_000];
  const commands = file(
    ...[
      'HSET h a 1 b 2 c 3',
      `HPEXPIREAT h ${past} FIELDS 3 a b c`,
      'HPERSIST h FIELDS 1 a',
      'HINCRBY h c 1',
    ],
    ...[`HPEXPIREAT h ${future} GT FIELDS 1 b`, `HSETEX h FIELDS 1 PXAT 5 PXAT ${past}`, 'RENAME h renamed'],
    ...[`HSETEX gone PXAT ${past} FIELDS 1 a 1`, `HSETEX text PXAT ${past} FIELDS 1 a 1`, 'SET text x'],
  );
  await imported(harness, commands);
  assert.deepEqual(errors, []);
  assert.equal(
    await harness.call(...'HPEXPIRETIME renamed FIELDS 4 a b c PXAT'.split(' ')),
    `*4\r\n:-1\r\n:${future}\r\n:-2\r\n:-2\r\n`,
  );
  assert.equal(await harness.call('EXISTS', 'gone', 'text'), ':1\r\n');
});

test('no key expires before the last command, and then each has its true expiry', async (t) => {
  const harness = await start(t);
  const [past, future] = [harness.node.wallMs - 1_000, harness.node.wallMs + 60_000];
  const commands = file(
    ...[`SET session 1 PXAT ${past}`, `PEXPIREAT session ${future} GT`],
    ...['HSET cart a 1', `EXPIREAT cart ${past / 1_000}`, 'HSET cart b 2', 'PERSIST cart'],
    ...[`SET visits 1 EXAT ${past / 1_000}`, 'INCR visits'],
    ...[`SET old 1 PXAT ${future}`, 'RENAME old renamed', 'COPY renamed copied DB 1'],
    ...[`SET replaced 1 PXAT ${past}`, 'SET replaced 2'],
  );
  await imported(harness, commands);
  assert.deepEqual(errors, []);
  const expiryOf = (key: string): Promise<string> => harness.call('PEXPIRETIME', key);
  for (const [key, expected] of Object.entries({
    session: future,
    cart: -1,
    visits: -2,
    renamed: future,
    replaced: -1,
  }))
    assert.equal(await expiryOf(key), `:${expected}\r\n`, key);
  assert.equal(await harness.call('HLEN', 'cart'), ':2\r\n');
  assert.equal(harness.node.records.get('@db1/copied')?.version.expiresAtMs, future);
});

test('held expiries are released by a resumed import, and before corrupt commands', async (t) => {
  const harness = await start(t);
  const future = harness.node.wallMs + 60_000;
  const commands = file(`SET a 1 PXAT ${future}`, 'SET b 1');
  const damaged = await imported(harness, Buffer.concat([commands, Buffer.from('*x\r\n')]));
  assert.match(damaged.failure?.message ?? '', /corrupt/);
  assert.equal(damaged.next, 3);
  assert.equal(await harness.call('PEXPIRETIME', 'a'), `:${future}\r\n`);
  // An interruption has left the first command carried out.
  const words = ['SET', 'a', '1', 'PXAT', String(future)].map((word) => Buffer.from(word));
  await harness.call(...new DeferredExpiries().rewriteCommand(words, 0).map(String));
  await imported(harness, commands, 2);
  assert.equal(await harness.call('PEXPIRETIME', 'a'), `:${future}\r\n`);
});

test('a corrupt command aborts the import, after the preceding commands have run', async (t) => {
  const harness = await start(t);
  const damaged = await imported(harness, Buffer.concat([file('SET a 1', 'SET b 2'), Buffer.from('*x\r\n')]));
  assert.match(damaged.failure?.message ?? '', /corrupt after byte 54: expected a command, got "\*x"/);
  assert.deepEqual(await harness.node.records.keys(), ['a', 'b']);
});

/** A snapshot with strings of one letter, and the types of others. */
function snapshot(keys: string, version = 10): Buffer {
  const entries = keys.split('').flatMap((key) => [Buffer.of(0, 1), Buffer.from(key), Buffer.of(1, 0x78)]);
  const body = Buffer.concat([Buffer.from(`REDIS00${version}`), ...entries, Buffer.of(0xff)]);
  return Buffer.concat([body, computeCrc64(body)]);
}

test('an end mark or another snapshot may follow a snapshot, and anything else is reported', async (t) => {
  const harness = await start(t);
  await imported(harness, Buffer.concat([snapshot('a'), Buffer.from('6ce932509f'.repeat(4))]));
  assert.deepEqual(errors, []);
  await imported(harness, Buffer.concat([snapshot('b'), snapshot('c')]));
  assert.deepEqual(errors, []);
  await imported(harness, Buffer.concat([snapshot('d'), Buffer.from('<html>')]));
  assert.deepEqual(errors, [
    'The end of the input: 6 bytes after the snapshot were skipped because they are not commands',
  ]);
  assert.deepEqual(await harness.node.records.keys(), ['a', 'b', 'c', 'd']);
});

test('supported values are imported, however many values are unsupported', async (t) => {
  const harness = await start(t);
  const arrays = Array.from({ length: 50 }, () => Buffer.of(28, 1, 0x61, 0, 0));
  const later = Buffer.of(99, 1, 0x6c, 1, 1);
  const whole = snapshot('b', 99);
  const bytes = Buffer.concat([whole.subarray(0, 9), ...arrays, whole.subarray(9, -9), later]);
  const { counts, failure } = await imported(harness, bytes);
  assert.deepEqual([counts.written, counts.refused, failure], [1, 51, undefined]);
  assert.match(errors.at(-1) ?? '', /"l" has value type 99, which comes from a newer server/);
  assert.deepEqual(await harness.node.records.keys(), ['b']);
});

test('the extensions of other servers are read, or reported with their cause', async (t) => {
  const harness = await start(t);
  const load = (body: string): Promise<ImportResult> =>
    imported(harness, Buffer.from(`REDIS0009${body}\xff${'\0'.repeat(8)}`, 'latin1'));
  await load('\x6b\x32\0\x01a\x01x');
  assert.deepEqual([errors, await harness.call('GET', 'a')], [[], '$1\r\nx\r\n']);
  const { counts } = await load(`\0\x01b\x01x${'\xfa\x13keydb-subexpire-key\x01f'.repeat(2)}`);
  assert.equal(counts.refused, 1);
  assert.match(errors.join(), /^"b": the expiries that KeyDB/);
  assert.match(
    (await load('\xfa\x06df-ver\x011\xc9')).failure?.message ?? '',
    /Dragonfly, and its opcode 201/,
  );
  assert.match((await load('\x6c\x32')).failure?.message ?? '', /value type 108, .* another server/);
});

test('distant expiries, and those shortened after a rename, are imported unchanged', async (t) => {
  const harness = await start(t);
  const nowMs = Math.max(Date.now(), harness.node.wallMs);
  const [soon, tomorrow] = [nowMs + 600_000, nowMs + 86_400_000];
  const distantTimes = [nowMs + 1_000 * 365 * 86_400_000, Date.UTC(3000, 0), Date.UTC(3500, 0)];
  for (const distant of distantTimes) {
    const commands = file(
      ...[`SET kept x PXAT ${soon}`, `PEXPIREAT kept ${distant} GT`],
      ...[`SET heir x PXAT ${soon}`, `SET giver x PXAT ${distant}`, 'RENAME giver heir'],
      ...[`SET new x PXAT ${tomorrow}`, 'RENAME new old', `PEXPIREAT old ${soon} LT`],
      ...['HSET h a 1 b 2', `HPEXPIREAT h ${soon} FIELDS 2 a b`, `HPEXPIREAT h ${distant} GT FIELDS 1 b`],
    );
    assert.equal((await imported(harness, commands)).counts.refused, 0, errors.join());
    for (const [key, atMs] of Object.entries({ kept: distant, heir: distant, old: soon }))
      assert.equal(await harness.call('PEXPIRETIME', key), `:${atMs}\r\n`, key);
    assert.equal(
      await harness.call('HPEXPIRETIME', 'h', 'FIELDS', '2', 'a', 'b'),
      `*2\r\n:${soon}\r\n:${distant}\r\n`,
    );
  }
});
