import assert from 'node:assert/strict';
import { test } from 'node:test';
import { waitTimeoutMs } from '../../../test/e2e/wait-timeout.ts';
import { call, startRedisHarness } from '../../../test/support/redis/test-harness.ts';
import { startTestNode } from '../../../test/support/node/test-node.ts';

test(
  'requests count as sent after a stall once its backlog is read, and not before',
  { timeout: waitTimeoutMs },
  async (context) => {
    const node = await startTestNode(context);
    const watchStalls = context.mock.method(node, 'watchStalls');
    const { connect } = await startRedisHarness(context, { node });
    const change = node.updateKeys.bind(node);
    let stallCountAtSend: number | undefined;
    node.updateKeys = (request) => {
      stallCountAtSend = request.client?.presence?.stallCountAtSend;
      return change(request);
    };
    const client = await connect();
    await call(client, 'PING');
    // The request is already in the socket when the node notices the stall.
    const waiting = call(client, 'INCR n');
    for (const {
      arguments: [onStall],
    } of watchStalls.mock.calls)
      onStall(1);
    await waiting;
    assert.equal(stallCountAtSend, 0);
    while (stallCountAtSend === 0) await call(client, 'INCR n');
    assert.equal(stallCountAtSend, 1);
  },
);
