/** Tests the example command and route from docs/internals/extending.md. `extending.test.ts` adds them to the source and runs this file. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { createAccess } from '../support/access/known-users.ts';
import { startHarness } from '../support/frontends/test-harness.ts';
import { multibulk, startRedisHarness } from '../support/redis/test-harness.ts';

const { access } = createAccess({
  alice: { write: ['cart/'] },
  prometheus: { isMonitor: true },
});

test('the command is documented, and served to users who may read its key', async (context) => {
  const { connect } = await startRedisHarness(context, { access });
  const client = await connect();
  const requests = ['AUTH alice alice-token', 'SET cart/1 abc', 'REVERSE cart/1', 'REVERSE other', 'REVERSE'];
  client.send(Buffer.concat(requests.map((request) => multibulk(...request.split(' ')))));
  assert.deepEqual(await client.replies(requests.length), [
    ...['+OK\r\n', '+OK\r\n', '$3\r\ncba\r\n'],
    '-NOPERM No permissions to access a key\r\n',
    "-ERR wrong number of arguments for 'reverse' command\r\n",
  ]);
  const page = readFileSync(new URL('../../docs/reference/redis-commands.md', import.meta.url), 'utf8');
  assert.match(page, /^\| string \| .*`REVERSE`/m);
});

test('the route is served to users who may see statistics', async (context) => {
  const { request, node } = await startHarness(context, { access });
  const ask = (name: string): ReturnType<typeof request> =>
    request('GET', '/debug/incarnation', { headers: { Authorization: `Bearer ${name}-token` } });
  const reply = await ask('prometheus');
  assert.deepEqual(JSON.parse(reply.body.toString()), { id: node.id, incarnation: node.incarnation });
  assert.equal((await ask('alice')).status, 403);
});
