import assert from 'node:assert/strict';
import { test } from 'node:test';
import { boundMs } from '../../../../test/e2e/wait-bound.ts';
import { ask, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';

test(
  'requests count as sent after a stall once its backlog is read, and not before',
  { timeout: boundMs },
  async (context) => {
    const { node, connect } = await startRedisHarness(context);
    const change = node.changeRecords.bind(node);
    let stallCountAtSend: number | undefined;
    node.changeRecords = (request) => {
      stallCountAtSend = request.client?.stallCountAtSend;
      return change(request);
    };
    const client = await connect();
    await ask(client, 'PING');
    // The request is already in the socket when the node notices the stall.
    const waiting = ask(client, 'INCR n');
    node.onStall(1);
    await waiting;
    assert.equal(stallCountAtSend, 0);
    while (stallCountAtSend === 0) await ask(client, 'INCR n');
    assert.equal(stallCountAtSend, 1);
  },
);
