import assert from 'node:assert/strict';
import { test } from 'node:test';
import { multibulk, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';

test('TRYAGAIN becomes BUSY exactly where resending the pipeline would repeat other writes', async (context) => {
  const { node, connect } = await startRedisHarness(context);
  const change = node.updateKeys.bind(node);
  node.updateKeys = async (request) =>
    [request.key, ...(request.keys ?? [])].some((key) => Buffer.from(key).toString() === 'down')
      ? { kind: 'refused', code: 'QUORUM_NOT_MET', message: 'no quorum' }
      : await change(request);
  const client = await connect();
  for (const [pipeline, code] of Object.entries({
    'INCR down, INCR a': 'BUSY',
    'INCR down': 'TRYAGAIN',
    'EVAL return(redis.pcall([[incr]],KEYS[1])) 1 down, INCR a': 'BUSY',
    'SET a 1, PING, INCR down': 'BUSY',
    'GET a, INCR down, GET b, PING': 'TRYAGAIN',
    'INCR down, PUBLISH channel text': 'BUSY',
    'MULTI, SET b 1, INCR down, INCR a, EXEC': 'TRYAGAIN',
    'MULTI, INCR down, INCR a, EXEC, MULTI, INCR a, INCR b, EXEC': 'BUSY',
    [`INCR down, ${'GET a, '.repeat(300)}INCR a`]: 'BUSY',
  })) {
    const requests = pipeline.split(', ').map((request) => multibulk(...request.split(' ')));
    client.send(Buffer.concat(requests));
    const errors = (await client.replies(requests.length)).filter((reply) => reply.startsWith('-'));
    assert.deepEqual(errors, [`-${code} no quorum\r\n`], pipeline);
  }
});
