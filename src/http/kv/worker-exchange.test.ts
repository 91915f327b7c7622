import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

import { buildRequest, startHarness, until } from '../../../test/support/frontends/test-harness.ts';
import { id } from '../../../test/support/node/membership-helpers.ts';
import type { WorkerReply, WorkerRequest, WorkersApi } from '../../node/workers/worker-requests.ts';
import { startTestNode } from '../../../test/support/node/test-node.ts';

for (const [name, request] of [
  ['a conditional write', buildRequest('PUT', '/kv/a', { headers: { 'If-Match': '*' }, body: 'old' })],
  ['a transaction', buildRequest('POST', '/keys', { body: '{"changes":[{"key":"a","value":"old"}]}' })],
] as const) {
  test(`the worker that runs ${name} learns that its client has given up`, async (t) => {
    const forwarded: WorkerRequest[] = [];
    let answer: ((reply: WorkerReply) => void) | undefined;
    const workers: WorkersApi = {
      workerFor: () => id(2),
      send: (_, each) => {
        forwarded.push(each);
        return new Promise((resolve) => (answer = resolve));
      },
      serve: () => undefined,
    };
    const http = await startHarness(t, { node: Object.assign(await startTestNode(t), { workers }) });
    const client = await http.connect();
    client.send(request);
    await until(() => forwarded.length === 1);
    const signal = forwarded[0]?.signal;
    const wasAborted = signal?.aborted;
    // A client that closes at once has not given up.
    await sleep(60);
    client.close();
    if (signal !== undefined) await until(() => signal.aborted);
    answer?.({ kind: 'unknown', message: 'the worker has stalled' });
    assert.deepEqual([wasAborted, signal?.aborted], [false, true]);
  });
}
