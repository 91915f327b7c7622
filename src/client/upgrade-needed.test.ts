/** The replies are those of 0.6.0. `test/e2e/counters-with-older-nodes.test.ts` uses its real nodes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connectThrough } from '../../test/support/frontends/client-harness.ts';
import type { Client } from './client.ts';

/** A client whose writes get these replies, in order. */
function connectReplying(...replies: Response[]): Client {
  const send = async (_: string, { method }: RequestInit): Promise<Response> =>
    method === 'POST' ? (replies.shift() ?? assert.fail('the write was sent again')) : new Response('{}');
  return connectThrough('http://a', send, { routeToReplicas: false });
}

const refusal = (message: string): Response =>
  Response.json({ code: 'BAD_REQUEST', message }, { status: 400 });
const calls: readonly (readonly [message: string, call: (db: Client) => Promise<unknown>])[] = [
  ['unknown query parameter "most"; valid parameters are add', (db) => db.add('n', 1, { most: 5 })],
  ['operations.0.ttl: unknown field', (db) => db.transact([], (tx) => tx.add('n', 1, { ttlMs: 5 }))],
];

test('the refusal of an older node names the upgrade, and other refusals are unchanged', async () => {
  for (const [message, call] of calls) {
    const expected = {
      code: 'NOT_SUPPORTED',
      outcome: 'not-applied',
      key: 'n',
      message: /upgrade all nodes/,
    };
    await assert.rejects(call(connectReplying(refusal(message))), expected);
    await assert.rejects(call(connectReplying(refusal('operations.0.ttl: must be <= 5'))), {
      code: 'BAD_REQUEST',
    });
  }
});

test('if an older node refuses a retry, the outcome stays unknown', async () => {
  for (const [message, call] of calls) {
    const unknown = Response.json(
      { code: 'QUORUM_NOT_MET', outcome: 'unknown' },
      { status: 503, headers: { 'X-Retry-Of': '"7-0-n1.a"' } },
    );
    const expected = {
      code: 'UNKNOWN',
      outcome: 'unknown',
      message: /may have taken effect.*upgrade all nodes/,
    };
    await assert.rejects(call(connectReplying(unknown, refusal(message))), expected);
  }
});
