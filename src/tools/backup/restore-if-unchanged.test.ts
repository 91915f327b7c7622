import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';

import { startHarness } from '../../../test/support/frontends/test-harness.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { nextHistory } from '../../core/record/history.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { RetryingClient } from '../retrying-client.ts';
import { restoreIfUnchanged } from './restore-if-unchanged.ts';

const { key, version } = createRecord({ key: 'cart', value: 'good', wallMs: 1_000 });
const content = { key, version, originalVersion: version.dot, pages: undefined };
const damaged = createRecord({ key: 'cart', value: 'bad', wallMs: 2_000 });
const written = createRecord({ key: 'cart', value: 'later', wallMs: 3_000 });
const deleted = createRecord({ key: 'cart', tombstone: true, wallMs: 3_000 });
const ballot = { wallMs: 4_000, counter: 0, actor: 'z.test' };
const rewritten = encodeRecord(
  { key, dot: ballot, value: damaged.version.value, history: nextHistory(damaged, true) },
  crc32,
  murmur3,
);
const tied = createRecord({ key: 'cart', value: 'later', wallMs: 2_000, actor: 'z.test' });

for (const [step, method] of Object.entries({ read: 'HEAD', write: 'POST' })) {
  test(`a write or delete that comes just before the restore's ${step} is kept`, async (t) => {
    const { port, node } = await startHarness(t);
    for (const [listed, later, outcome, value] of [
      [damaged, damaged, 'replaced', 'good'],
      [damaged, rewritten, 'replaced', 'good'],
      [damaged, written, 'changed', 'later'],
      [damaged, tied, 'changed', 'later'],
      [damaged, deleted, 'deleted', undefined],
      [undefined, written, 'exists', 'later'],
      [undefined, deleted, 'created', 'good'],
    ] as const) {
      await node.records.set(listed ?? deleted);
      using client = new RetryingClient({ host: '127.0.0.1', port });
      const send = client.send.bind(client);
      client.send = async (request, options) => {
        if (request.method === method) await node.records.set(later);
        return await send(request, options);
      };
      const versions = listed === undefined ? [] : [listed.version.dot];
      assert.equal(await restoreIfUnchanged(client, content, { versions, isDryRun: false }), outcome);
      const { status, body } = await send({ method: 'GET', path: '/kv/cart' });
      assert.equal(status === 404 ? undefined : body.toString(), value);
    }
  });
}

test('a write is resent only if the node says that it was not applied', async (t) => {
  const outcomes = ['not-applied', 'unknown', 'no reply'];
  const server = createServer((request, response) => {
    if (request.method === 'HEAD') return void response.writeHead(404).end();
    const outcome = outcomes.shift();
    if (outcome === 'no reply') response.destroy();
    else response.writeHead(outcome === undefined ? 204 : 503).end(JSON.stringify({ outcome }));
  }).listen(0, '127.0.0.1');
  t.after(() => void server.close());
  await once(server, 'listening');
  using client = new RetryingClient({ host: '127.0.0.1', port: (server.address() as AddressInfo).port });
  for (const remaining of [['no reply'], []]) {
    await assert.rejects(
      restoreIfUnchanged(client, content, { versions: [], isDryRun: false }),
      /it is unknown whether/,
    );
    assert.deepEqual(outcomes, remaining);
  }
});
