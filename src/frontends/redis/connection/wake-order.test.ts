import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { wordsOf } from '../../../../test/support/redis/command-keys.ts';
import { multibulk, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';
import { createDeferred } from '../../../core/open-promise.ts';

test('a write that can wake a blocked client takes effect after the earlier writes of its connection', async (context) => {
  const { node, connect, frontend } = await startRedisHarness(context);
  const client = await connect();
  const change = node.changeRecords.bind(node);
  /** Whether a request starts while an earlier request on another key is in flight. */
  const overtakes = async (request: string): Promise<boolean> => {
    const held = createDeferred<void>();
    node.changeRecords = async (asked) => await held.promise.then(() => change(asked));
    const before = frontend.figures.commandsProcessed;
    client.send(Buffer.concat([multibulk('HSET', 'job', 'data', 'x'), multibulk(...wordsOf(request))]));
    while (frontend.figures.commandsProcessed === before) await nextTurn();
    const begun = frontend.figures.commandsProcessed - before;
    held.resolve();
    await client.replies(2);
    return begun === 2;
  };
  for (const request of [
    ...[
      'LPUSH q job',
      'RPUSH q job',
      'LPUSHX q job',
      'LINSERT q BEFORE job x',
      'LMOVE q r LEFT LEFT',
      'RENAME q r',
    ],
    ...[
      'ZADD z 1 job',
      'ZINCRBY z 1 job',
      'GEOADD z 1 1 job',
      'XADD s * job 1',
      'XGROUP SETID s g 0',
      'MOVE q 1',
    ],
    ...['RESTORE q 0 "\\x01"', 'SORT r STORE q', `EVAL "return redis.call('LPUSH', KEYS[1], 1)" 1 q`],
  ])
    assert.equal(await overtakes(request), false, request);
  for (const request of ['HSET other a 1', 'SET k v', 'INCR n', 'LLEN q', 'LPOP q', 'RESTORE k 0 "\\x00"'])
    assert.equal(await overtakes(request), true, request);
});
