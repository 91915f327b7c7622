import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';

import { RetryingClient } from './retrying-client.ts';

test('an unavailable node is asked again, and a permanent refusal is returned at once', async (context) => {
  const statuses = [503, 501, 204];
  const server = createServer((_, response) => response.writeHead(statuses.shift() ?? 500).end());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => server.close());
  using client = new RetryingClient({ host: '127.0.0.1', port: (server.address() as AddressInfo).port });
  assert.equal((await client.send({ method: 'PUT', path: '/kv/a' })).status, 501);
});
