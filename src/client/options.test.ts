import assert from 'node:assert/strict';
import { test } from 'node:test';

import { idleClock } from '../../test/support/sim/idle-clock.ts';
import { connect, type Client } from './client.ts';

function countingClient(): { readonly db: Client; readonly urls: readonly string[] } {
  const urls: string[] = [];
  const environment = {
    fetch: async (url: string) => {
      urls.push(url);
      return await Promise.resolve(new Response(null, { status: 204, headers: { ETag: '"7-0-n1.a"' } }));
    },
    ...idleClock(),
    random: () => 0,
  };
  return { db: connect('http://a', { environment }), urls };
}

test('a near miss of an option is refused, before anything is sent', async () => {
  const { db, urls } = countingClient();
  // This check is the only warning for plain JavaScript, and for options passed in a variable.
  const misspelt: object = { ttl: 1_000 };
  const calls = [
    () => db.put('k', 1, misspelt),
    () => db.add('k', 1, misspelt),
    () => db.update('k', () => 1, misspelt),
    () => db.updateTogether(['k'], () => [1], misspelt),
    () => db.once('id', ['k'], () => 1, misspelt),
    () => db.lock('k', () => 1, misspelt),
  ];
  const message = /no option "ttl"; did you mean "ttlMs"/;
  for (const call of calls) await assert.rejects(call, { name: 'TypeError', message });
  const names =
    'TTL ttlMS ttl_ms ttlSeconds timeout timeoutMillis if_absent ifAbsnet ifVerson content-type singal';
  for (const name of names.split(' ')) await assert.rejects(db.put('k', 1, { [name]: 1 }), TypeError, name);
  await assert.rejects(db.keys({ prefx: 'a' } as object).next(), TypeError);
  await assert.rejects(db.watch('k', { every: 5 } as object).next(), TypeError);
  assert.throws(() => connect('http://a', { timeout: 5 } as object), TypeError);
  assert.deepEqual(urls, []);
});

test('options of other calls and the settings of the application are ignored', async () => {
  const { db, urls } = countingClient();
  const shared = { r: 1, w: 3, urls: [], port: 80, model: 'a', users: [], after: undefined, ttl: undefined };
  await db.put('k', 1, shared);
  await db.has('k', shared);
  await db.has('k', { ttl: 5 } as object);
  await db.put('k', 1, { ttl: 5, ttlMs: 5_000 } as object);
  connect('http://a', shared as object);
  assert.deepEqual(
    urls.map((url) => url.replace('http://a/kv/k', '')),
    ['?w=3', '?r=1', '', '?ttl=5000'],
  );
});
