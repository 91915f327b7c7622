import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createAccess } from '../../../../test/support/access/known-users.ts';
import { call, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';

const names = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, index) => `${prefix}${index}`);
const mset = (keys: readonly string[]): string => `MSET ${keys.join(' x ')} x`;

function assertAbout(actual: unknown, expected: number): void {
  assert.ok(Math.abs(Number(actual) / expected - 1) < 0.08, `${String(actual)} is not about ${expected}`);
}

test('DBSIZE estimates a large database from a sample, and counts a small one beside it exactly [slow]', async (context) => {
  const { access } = createAccess({
    default: { isAdmin: true, read: [''], write: [''] },
    alice: { read: ['@db1/a:'] },
  });
  const harness = await startRedisHarness(context, { access, groups: ['{}'] });
  const { node } = harness;
  const [client, alice] = [await harness.connect(), await harness.connect()];
  for (const name of [...names('@db1/a:', 14_000), ...names('@db1/b:', 14_000)])
    await node.put({ key: Buffer.from(name), value: new Uint8Array(1), expiresAtMs: node.wallMs + 1_000 });
  await call(client, 'MSET plain x cart:1 x @home/1 x {g}zero x');
  await call(client, 'SELECT 1');
  assertAbout(await call(client, 'DBSIZE'), 28_000);
  await call(client, mset(names('{g}', 5_000)));
  assertAbout(await call(client, 'DBSIZE'), 33_000);
  await call(alice, 'AUTH alice alice-token');
  await call(alice, 'SELECT 1');
  assertAbout(await call(alice, 'DBSIZE'), 14_000);
  await call(client, 'SELECT 0');
  assert.equal(await call(client, 'DBSIZE'), 4);
  node.wallMs += 1_000;
  await call(client, 'SELECT 1');
  assert.equal(await call(client, 'DBSIZE'), 5_000, 'expired keys do not make a database large');
});
