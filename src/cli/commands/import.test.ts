import assert from 'node:assert/strict';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { gzipSync, zstdCompressSync } from 'node:zlib';

import { startCommand, type CommandResult } from '../../../test/e2e/run-command.ts';
import { temporaryFolder } from '../../../test/support/frontends/stored-node.ts';
import { startHarness } from '../../../test/support/frontends/test-harness.ts';
import { multibulk, startRedisHarness, type RedisHarness } from '../../../test/support/redis/test-harness.ts';
import { computeCrc64 } from '../../redis/data-types/dump/crc64.ts';

interface ImportFixture {
  readonly redis: RedisHarness;
  readonly folder: string;
  readonly run: (words: string | readonly string[], input?: Buffer) => Promise<CommandResult>;
}

/** Stops the command's monotonic clock, because an import that takes two seconds prints its progress. */
const nodeOptions = ['--import=data:text/javascript,performance.now=()=>0'];

async function setUpImport(t: TestContext): Promise<ImportFixture> {
  const redis = await startRedisHarness(t);
  const http = await startHarness(t, { node: redis.node });
  http.acceptRedis = (socket) => redis.frontend.accept(socket);
  const run: ImportFixture['run'] = (words, input = Buffer.alloc(0)) =>
    startCommand(['import', ...[words].flat(), '--addr', `127.0.0.1:${http.port}`], { input, nodeOptions })
      .result;
  return { redis, folder: await temporaryFolder(t), run };
}

/** A snapshot with strings of one letter, which all expire at one instant. */
function snapshot(keys: readonly string[], expiresAtMs: number): Buffer {
  const expiry = Buffer.alloc(9, 0xfc);
  expiry.writeBigUInt64LE(BigInt(expiresAtMs), 1);
  const entries = keys.flatMap((key) => [expiry, Buffer.of(0, 1), Buffer.from(key), Buffer.of(1, 0x78)]);
  const body = Buffer.concat([Buffer.from('REDIS0010'), ...entries, Buffer.of(0xff)]);
  return Buffer.concat([body, computeCrc64(body)]);
}

test('a folder of append-only files is read as one file, whose commands may extend the TTLs of its base [slow]', async (t) => {
  const { redis, folder, run } = await setUpImport(t);
  const [past, future] = [redis.node.wallMs - 1_000, redis.node.wallMs + 60_000];
  const files = {
    'a.aof.manifest': [
      'file a.aof.2.base.rdb seq 2 type b',
      'file a.aof.8.incr.aof seq 8 type h',
      'file a.aof.9.incr.aof seq 9 type i',
      'file a.aof.10.incr.aof seq 10 type i\n',
    ].join('\n'),
    'a.aof.2.base.rdb': snapshot(['a', 'b'], past),
    'a.aof.9.incr.aof': multibulk('PEXPIREAT', 'a', String(past + 1)),
    'a.aof.10.incr.aof': multibulk('PEXPIREAT', 'a', String(future)),
  };
  for (const [name, bytes] of Object.entries(files)) await writeFile(join(folder, name), bytes);
  const { code, stderr } = await run(folder);
  assert.equal(code, 0, stderr);
  assert.equal(await redis.call('PEXPIRETIME', 'a'), `:${future}\r\n`);
  assert.equal(await redis.call('EXISTS', 'b'), ':0\r\n');
  await rm(join(folder, 'a.aof.9.incr.aof'));
  assert.match((await run(folder)).stderr, /does not contain a\.aof\.9\.incr\.aof, which is listed/);
});

test('a snapshot replaces no other value, unless the import overwrites or resumes [slow]', async (t) => {
  const { redis, run } = await setUpImport(t);
  const input = snapshot(['a', 'b', 'c'], Date.UTC(2200));
  await redis.call('MSET', 'b', 'x', 'c', 'live');
  const { code, stderr } = await run('-', input);
  assert.match(stderr, /replace 1 key .*:\n {2}"c"\n.*--db 0:3.*\nNothing was written.*--overwrite/);
  assert.deepEqual([code, await redis.call('EXISTS', 'a')], [1, ':0\r\n']);
  assert.equal((await run('-', snapshot(['c'], 1))).code, 0);
  assert.equal((await run('--db=0:3', input)).code, 0);
  assert.equal(await redis.call('GET', 'c'), '$4\r\nlive\r\n');
  for (const option of ['--overwrite', '--from=2']) {
    await redis.call('SET', 'c', 'live');
    assert.equal((await run(option, input)).code, 0);
    assert.equal(await redis.call('GET', 'c'), '$1\r\nx\r\n');
  }
});

test("an append-only file replaces no key or library either, but an export's commands do [slow]", async (t) => {
  const { redis, run } = await setUpImport(t);
  const formatLibrary = (result: number): string =>
    `#!lua name=shop\nredis.register_function('f', function() return ${result} end)`;
  await redis.call('SET', 'a', 'live');
  await redis.call('FUNCTION', 'LOAD', formatLibrary(1));
  const asAof = (commands: Buffer): Buffer => Buffer.concat([snapshot([], 1), commands]);
  const load = (result: number): Buffer =>
    asAof(multibulk('FUNCTION', 'LOAD', 'REPLACE', formatLibrary(result)));
  assert.match((await run('-', load(2))).stderr, /library shop too, with other code/);
  assert.equal((await run('-', load(1))).code, 0);
  const commands = Buffer.concat([multibulk('SELECT', '0'), multibulk('SET', 'a', 'x')]);
  assert.match((await run('-', asAof(commands))).stderr, /replace 1 key/);
  assert.equal((await run('-', commands)).code, 0);
  assert.equal(await redis.call('GET', 'a'), '$1\r\nx\r\n');
});

test('an import keeps to its scope, and refuses what it cannot keep to it [slow]', async (t) => {
  const aof = (commands: string): Buffer =>
    Buffer.concat([
      snapshot(['a', 'b'], Date.UTC(2200)),
      ...commands.split('; ').map((line) => multibulk(...line.split(' '))),
    ]);
  const lines = Buffer.from(['a', 'b', '@db1/a'].map((key) => `{"key":"${key}","value":"x"}\n`).join(''));
  for (const [scope, input, keys, message] of [
    ['--db 0:3', lines, '@db3/a @db3/b', /^$/],
    ['--prefix b --prefix @db1/', lines, '@db1/a b', /^$/],
    ['--db 2', lines, '', /no key in the scope/],
    ['--db 0:3 --prefix a', aof('SET a2 1; SET b2 1; SELECT 1; SET a3 1; FLUSHDB'), '@db3/a @db3/a2', /^$/],
    ['--db 0:3 --db 1:4', aof('COPY a c DB 1; SWAPDB 2 3'), '@db3/a @db3/b @db4/c', /^$/],
    ['--db 0:3', aof('FLUSHALL; SET c 1'), '@db3/c', /flushes in the file were not sent/],
    ['--db 0', aof('MOVE a 1'), '', /MOVE "a" may use keys both inside and outside/],
    ['--db 0', aof('SWAPDB 1 0'), '', /both inside and outside/],
    ['--prefix a', aof('RENAME b a2'), '', /both inside and outside/],
    ['--prefix a', aof('SELECT 1; SET a 1'), '', /has "a" in database 1. Add --db/],
    ['--db 0', Buffer.from('SET a 1\n'), '', /plain file of commands/],
    ['--db 0', multibulk('SET', 'a', '1'), '', /plain file of commands/],
  ] as const) {
    // Each case needs its own node, since a transaction rewrites its keys after the reply.
    const { redis, run } = await setUpImport(t);
    const { code, stderr } = await run(scope.split(' '), input);
    assert.match(stderr, message);
    // A transaction leaves a tombstone in a missing key that it has only read.
    const live: string[] = [];
    for (const name of await redis.node.records.keys())
      if ((await redis.node.get({ key: Buffer.from(name) })).kind === 'found') live.push(name);
    assert.deepEqual([code === 0, live.join(' ')], [keys !== '', keys]);
  }
});

test('an empty export is imported with a notice, and a truncated compressed input fails [slow]', async (t) => {
  const { folder, run } = await setUpImport(t);
  const path = join(folder, 'input');
  for (const [bytes, message, expected] of [
    ['', /^The input is empty\.\n$/, 0],
    ['\n', /^The input is empty\.\n$/, 0],
    [
      gzipSync(snapshot(['a'], 1)).subarray(0, -12),
      /^The compressed input is truncated or corrupt: .*\n$/,
      1,
    ],
  ] as const) {
    await writeFile(path, bytes);
    const { code, stderr } = await run(path);
    assert.match(stderr, message);
    assert.equal(code, expected);
  }
});

test('an append-only file with a flush keeps other keys, and is not replayed a second time [slow]', async (t) => {
  const { redis, folder, run } = await setUpImport(t);
  await redis.call('SET', 'other', '1');
  const commands = ['SELECT 0', 'SET flushed 1', 'INCR visits', 'FLUSHDB', 'INCR visits'];
  const path = join(folder, 'copy');
  await writeFile(path, Buffer.concat(commands.map((line) => multibulk(...line.split(' ')))));
  assert.equal((await run(path)).code, 0);
  assert.match((await run(path)).stderr, /"visits", which already exists/);
  assert.equal(await redis.call('MGET', 'other', 'flushed', 'visits'), '*3\r\n$1\r\n1\r\n$-1\r\n$1\r\n1\r\n');
});

test('a piped append-only file is checked before the first write, and can be resumed or sent as plain commands [slow]', async (t) => {
  const { redis, run } = await setUpImport(t);
  const encode = (commands: string): Buffer =>
    gzipSync(Buffer.concat(commands.split('; ').map((line) => multibulk(...line.split(' ')))));
  await redis.call('SET', 'live', '1');
  const input = encode('SELECT 0; INCR a; FLUSHDB; INCR a; INCR live');
  assert.match((await run('--from=1', input)).stderr, /"live", which already exists/);
  assert.equal((await run('--from=4', input)).code, 0);
  assert.equal((await run('--plain', encode('SELECT 0; INCR live'))).code, 0);
  assert.equal(await redis.call('MGET', 'a', 'live'), '*2\r\n$-1\r\n$1\r\n3\r\n');
});

test('in a text file, DISCARD drops a SELECT, and a nested MULTI drops nothing', async (t) => {
  const { redis, run } = await setUpImport(t);
  const input = Buffer.from('MULTI\nSELECT 1\nDISCARD\nINCR n\nMULTI\nINCR n\nMULTI\nINCR n\nEXEC\n');
  assert.equal((await run('--plain', input)).code, 0);
  assert.equal(await redis.call('GET', 'n'), '$1\r\n3\r\n');
});

test('a text file of commands is imported, and its errors name their lines', async (t) => {
  const { redis, folder, run } = await setUpImport(t);
  const path = join(folder, 'seed.txt');
  const lines = ['\ufeff# Seed', 'set city "Sample Town"', '', 'MULTI', 'DEL city', 'DISCARD', 'INCR n'];
  await writeFile(path, lines.join('\r\n'), 'utf16le');
  assert.partialDeepStrictEqual(await run(path), { code: 0, stderr: '' });
  const { code, stderr } = await run('--plain', Buffer.from('\x1bSET a b\nINCR n\nSET a "b\nDEL city\n"'));
  assert.match(stderr, /Line 1: \\u001bSET .*unknown command[^]*Line 3 has unbalanced quotes/);
  assert.equal(code, 1);
  assert.equal(await redis.call('MGET', 'city', 'n'), '*2\r\n$11\r\nSample Town\r\n$1\r\n2\r\n');
});

test('a compressed file or an archive that cannot be read is named [slow]', async (t) => {
  const { run } = await setUpImport(t);
  const tar = Buffer.alloc(1_024);
  tar.write('dump.rdb');
  tar.write('ustar  \0', 257);
  for (const [input, message] of [
    [zstdCompressSync(snapshot(['a'], 1)), /is compressed with zstd/],
    [gzipSync(tar), /is a tar archive/],
    [Buffer.from('VCS\u0001\u0001'), /is a Valkey snapshot with whole-file compression/],
  ] as const) {
    const { code, stdout, stderr } = await run('-', input);
    assert.deepEqual([code, stdout, stderr.split('\n').length], [1, '', 2]);
    assert.match(stderr, message);
  }
});
