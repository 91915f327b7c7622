import assert from 'node:assert/strict';
import { test } from 'node:test';

import { startCommandHarness } from '../../test/support/frontends/command-harness.ts';
import { connectThrough } from '../../test/support/frontends/client-harness.ts';
import { idleClock } from '../../test/support/sim/idle-clock.ts';
import { lostConnection } from '../../test/support/sim/simulated-fetch.ts';
import { commands } from '../redis/server/table/command-table.ts';
import { connect, StoreError, type CommandArgument } from './client.ts';
import { readCommands } from './redis-command.ts';

test('a command takes strings, numbers and bytes, and replies as Redis does', async (t) => {
  const db = connect((await startCommandHarness(t)).url);
  assert.equal(await db.command('ZINCRBY', 'board', 1.5, 'ada'), '1.5');
  assert.equal(await db.command('zadd', 'board', -Infinity, 'bob'), 1);
  assert.deepEqual(await db.command('ZRANGE', 'board', 0, -1, 'WITHSCORES'), ['bob', '-inf', 'ada', '1.5']);
  assert.equal(await db.command('INCRBY', 'id', 1234567890123456789n), '1234567890123456789');
  assert.equal(await db.command('SET', 'raw', Uint8Array.of(255, 0), { timeoutMs: 60_000 }), 'OK');
  assert.deepEqual(await db.command('MGET', 'raw', 'none'), [Uint8Array.of(255, 0), null]);
  assert.deepEqual(await db.command('ECHO', 'a', { as: 'bytes' }), Uint8Array.of(97));
  const [inner] = await db.command<unknown[]>('EVAL', "return {redis.error_reply('OWN problem')}", 0);
  assert.ok(inner instanceof StoreError && inner.code === 'OWN');
  await assert.rejects(db.command('LPUSH', 'board', 1), { code: 'WRONGTYPE', outcome: 'not-applied' });
  await assert.rejects(db.command('GET', 'board'), { code: 'WRONGTYPE', outcome: undefined });
  await assert.rejects(db.command('MULTI'), { code: 'ERR', message: /needs a Redis connection/ });
  for (const bad of [undefined, null, NaN, true, [1], { apples: 1 }, 'a\uD83D'])
    await assert.rejects(db.command('RPUSH', 'list', 'a', bad as CommandArgument), TypeError);
  assert.equal(await db.has('list'), false);
});

test('a script that writes and then fails is not repeated, whatever its error says', async (t) => {
  const db = connect((await startCommandHarness(t)).url);
  const script = "redis.call('INCR', KEYS[1]) return redis.error_reply('BUSY locked')";
  await assert.rejects(db.command('EVAL', script, 1, 'n'), { code: 'BUSY', outcome: 'unknown' });
  assert.equal(await db.command('GET', 'n'), '1');
});

test('a command fails over only if it reads, or was certainly not applied', async () => {
  const error = (text: string) => (): Response => Response.json({ replies: [{ error: text }] });
  const lost = (kind: 'lost' | 'not-sent') => (): Response => {
    throw lostConnection(kind);
  };
  const unreachable = (syscall: string) => (): Response => {
    const cause = Object.assign(new Error(`${syscall} EHOSTUNREACH`), { code: 'EHOSTUNREACH', syscall });
    throw new TypeError('fetch failed', { cause });
  };
  const overloaded = (): Response =>
    Response.json({ code: 'OVERLOADED', outcome: 'not-applied' }, { status: 503 });
  const cases: readonly [command: string, first: () => Response, expected: string][] = [
    ['INCR a', lost('not-sent'), 'ab done'],
    ['INCR a', overloaded, 'ab done'],
    ['INCR a', error('TRYAGAIN too few owners'), 'ab done'],
    ['INCR a', error('STOPPING the node stops'), 'ab done'],
    ['INCR a', unreachable('connect'), 'ab done'],
    ['INCR a', unreachable('read'), 'a unknown'],
    ['INCR a', lost('lost'), 'a unknown'],
    ['INCR a', error('UNKNOWN outcome unknown'), 'a unknown'],
    ['INCR a', () => new Response('Bad Gateway', { status: 502 }), 'a unknown'],
    ['INCR a', () => new Response('<html>'), 'a unknown'],
    ['INCR a', () => Response.json({ commands: [] }), 'a not-applied'],
    ['SPOP a 99999', error('ERR it was carried out, but the replies are too long'), 'a unknown'],
    ['SPOP a', () => Response.json({ replies: [{ error: 'ERR', outcome: 'unknown' }] }), 'a unknown'],
    ['DEL a', error('BUSY too much'), 'ab done'],
    ['DEL a b', error('BUSY too much'), 'a unknown'],
    ['MSET a 1 b 2', error('DISK_FULL (1 of 2 keys are known to be set)'), 'a unknown'],
    ['EVALSHA 00 0', error('NOSCRIPT no such script'), 'a not-applied'],
    ['ZRANGE a 0 -1', lost('lost'), 'ab done'],
    ['get a', error('NOQUORUM too few replicas'), 'ab done'],
  ];
  for (const [command, first, expected] of cases) {
    let asked = '';
    const fetch = async (url: string): Promise<Response> => {
      asked += url.charAt(7);
      return asked === 'a' ? first() : Response.json({ replies: ['done'] });
    };
    const db = connect(['http://a', 'http://b'], { environment: { fetch, ...idleClock(), random: () => 0 } });
    const [name = '', ...words] = command.split(' ');
    const outcome = await db
      .command<string>(name, ...words)
      .catch((failure: unknown) => (failure as StoreError).outcome);
    assert.equal(`${asked} ${outcome}`, expected, command);
  }
});

test('a read in a transaction is sent again only if the node refuses it together with its EXISTS', async (t) => {
  const { url } = await startCommandHarness(t);
  let sentCount = 0;
  let refusal: string | undefined;
  const send = async (target: string, init: RequestInit): Promise<Response> => {
    const isFirstCommand = target.endsWith('/commands') && ++sentCount === 1;
    return isFirstCommand && refusal !== undefined
      ? Response.json({ replies: [{ error: refusal }] })
      : fetch(target, init);
  };
  const db = connectThrough(url, send);
  for (refusal of ['ERR in any words', 'CROSSSLOT in any words']) {
    sentCount = 0;
    assert.deepEqual([await db.transact(['k'], () => db.command('EXISTS', 'k')), sentCount], [0, 2]);
  }
  [refusal, sentCount] = [undefined, 0];
  await assert.rejects(
    db.transact(['k'], () => db.command('GETRANGE', 'k', 'a', 'b')),
    { code: 'ERR' },
  );
  assert.equal(sentCount, 1);
});

test('a write whose reply is dropped for its size is marked in a field [slow]', async (t) => {
  const { url } = await startCommandHarness(t);
  await connect(url).put('long', 'x'.repeat(1_000_000));
  const reads = Array.from({ length: 200 }, () => ['GET', 'long']);
  const body = JSON.stringify({ commands: [...reads, ['SET', 'a', 1]] });
  const response = await fetch(`${url}/commands`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body,
  });
  const { replies } = (await response.json()) as { replies: { error: string; outcome?: string }[] };
  assert.deepEqual(
    replies.slice(-2).map(({ error, outcome }) => [error.split(',')[0], outcome]),
    [
      ['ERR the command was not executed', undefined],
      ['ERR it was carried out', 'unknown'],
    ],
  );
});

test('the client treats every read-only command as a read, except those with a STORE option', () => {
  const reads = commands.filter(({ flags }) => flags.includes('readonly'));
  assert.deepEqual(
    reads.map(({ name }) => name).filter((name) => !readCommands.has(name)),
    ['georadius', 'georadiusbymember'],
  );
});

test('no command that the client treats as a read writes, and the client knows which commands write key by key', () => {
  const writes = commands.filter(({ flags }) => flags.includes('write'));
  assert.deepEqual(
    writes.map(({ name }) => name).filter((name) => readCommands.has(name)),
    [],
  );
  assert.deepEqual(writes.flatMap(({ name, mergeMode }) => (mergeMode === undefined ? [] : name)).sort(), [
    'del',
    'mset',
    'unlink',
  ]);
});
