import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connectLosing, startClientHarness } from '../../test/support/frontends/client-harness.ts';
import { StoreError } from './client.ts';

test('an applied write whose reply is lost never has a code that means that nothing changed', async (t) => {
  const { db, url } = await startClientHarness(t);
  const unknown = { code: 'UNKNOWN', outcome: 'unknown', key: 'balance' };
  await db.put('balance', 100);
  await assert.rejects(
    connectLosing(url, 'POST /kv/balance').update<number>('balance', (value = 0) => value - 10),
    unknown,
  );
  const { value, version } = (await db.get('balance')) ?? assert.fail();
  assert.equal(value, 90);
  await assert.rejects(
    connectLosing(url, 'POST /kv/balance').delete('balance', { ifVersion: version }),
    unknown,
  );
});

test('errors name their key, in a field and once in the message', async (t) => {
  const { db } = await startClientHarness(t);
  await db.command('SET', 'k', 'text');
  const cases: readonly [code: string, call: () => Promise<unknown>][] = [
    ['CONDITION_FAILED', () => db.put('k', 1, { ifAbsent: true })],
    ['NOT_A_NUMBER', () => db.add('k')],
    ['VALUE_INVALID', () => db.get('k', { as: 'json' })],
    ['VALUE_INVALID', () => db.update('k', () => 1)],
    ['VALUE_INVALID', () => db.transact(['other', 'k'], (tx) => tx.get('k'))],
    ['VALUE_INVALID', () => db.once('k', [], () => 1)],
    ['NO_SIBLINGS', () => db.siblings('k')],
    ['LOCKED', () => db.lock('k', () => 1, { waitMs: 0 })],
    ['WRONGTYPE', () => db.command('XINFO', 'STREAM', 'k')],
    ['BUSY', () => db.transact(['k'], () => db.transact(['other', 'k'], () => 1, { timeoutMs: 0 }))],
  ];
  for (const [code, call] of cases)
    await assert.rejects(call(), { code, key: 'k', message: /^[^"]*"k"[^"]*$/ });
  await assert.rejects(db.command('EVAL', "return redis.error_reply('OWN text')", 1, 'k'), {
    key: 'k',
    message: 'OWN text',
  });
  const own = new StoreError('OWN', 'thrown by the application', { outcome: 'not-applied' });
  await assert.rejects(
    db.update('other', () => Promise.reject(own)),
    (error) => error === own,
  );
});
