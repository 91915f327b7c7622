import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createAccess } from '../../../../test/support/access/known-users.ts';
import { call, multibulk, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';

test('CLIENT PAUSE delays writes, or all commands, until it expires or is lifted', async (context) => {
  const harness = await startRedisHarness(context);
  const [admin, client, other] = [await harness.connect(), await harness.connect(), await harness.connect()];
  assert.equal(await call(admin, 'CLIENT PAUSE 100000 WRITE'), 'OK');
  // A shorter pause has no effect.
  assert.equal(await call(admin, 'CLIENT PAUSE 0 WRITE'), 'OK');
  client.send(multibulk('SET', 'a', '1'));
  other.send(multibulk('PUBLISH', 'a', '1'));
  assert.equal(await call(admin, 'GET a'), null);
  assert.equal(harness.node.puts.length, 0);
  assert.equal(await call(admin, 'CLIENT UNPAUSE'), 'OK');
  assert.deepEqual([await client.reply(), await other.reply()], ['+OK\r\n', ':0\r\n']);

  const beganAtMs = performance.now();
  assert.equal(await call(admin, 'CLIENT PAUSE 100'), 'OK');
  assert.equal(await call(client, 'GET a'), '1');
  assert.ok(performance.now() - beganAtMs > 50);
});

test('only an admin can pause other clients', async (context) => {
  const { access } = createAccess({ ada: { write: [''] } });
  const client = await (await startRedisHarness(context, { access })).connect();
  await call(client, 'AUTH ada ada-token');
  for (const command of ['CLIENT PAUSE 1', 'CLIENT UNPAUSE']) {
    assert.match(String(await call(client, command)), /^-NOPERM /);
  }
});
