/** Tests of two conveniences: `tryLock`, and the expiry that `get` returns. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { startHarness } from '../../test/support/frontends/test-harness.ts';
import { connect } from './client.ts';

test('tryLock runs its work only under a free lock, and hides no error of the work', async (t) => {
  const { port } = await startHarness(t);
  const db = connect(`http://127.0.0.1:${port}`);
  const inner = await db.tryLock('job', () => db.tryLock('job', () => assert.fail('the lock is taken')));
  assert.deepEqual(inner, { result: undefined });
  assert.deepEqual(await db.tryLock('job', () => 7), { result: 7 });
  const needsItTwice = db.tryLock('job', () => db.lock('job', () => 7, { waitMs: 0 }));
  await assert.rejects(needsItTwice, { code: 'LOCKED' });
});

test('get returns the expiry of a value, and omits it for a value without a TTL', async (t) => {
  const { port, node } = await startHarness(t);
  const db = connect(`http://127.0.0.1:${port}`);
  await db.put('session', 'ada', { ttlMs: 60_000 });
  await db.put('user', 'ada');
  assert.equal((await db.get('session'))?.expiresAtMs, node.wallMs + 60_000);
  assert.equal((await db.get('user'))?.expiresAtMs, undefined);
});
