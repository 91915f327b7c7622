import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';

import type { Address } from '../address.ts';
import { findFreePorts } from '../../server/local-cluster/free-ports.ts';
import { chooseNode } from './choose-node.ts';

async function node(context: TestContext, answer: (reply: ServerResponse) => void): Promise<Address> {
  const server = createServer((_, reply) => answer(reply)).listen(0, '127.0.0.1');
  await once(server, 'listening');
  context.after(() => server.close().closeAllConnections());
  return { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
}

test('a node that takes more than a second does not count as down, and an unresponsive node is skipped [slow]', async (context) => {
  const silent = await node(context, () => undefined);
  const slow = await node(context, (reply) => void setTimeout(() => reply.end('ok'), 1_500));
  assert.deepEqual(await chooseNode([silent, slow]), { kind: 'found', address: slow });
});

test('an unhealthy node is better than none, and each unresponsive node is named with its error', async (context) => {
  const full = await node(context, (reply) => reply.writeHead(503).end('DISK_FULL: no space'));
  const [port = 0] = await findFreePorts(1);
  const down = { host: '127.0.0.1', port };
  assert.deepEqual(await chooseNode([down, full]), { kind: 'found', address: full });
  assert.deepEqual(await chooseNode([down]), {
    kind: 'no-reply',
    messages: [`connect ECONNREFUSED 127.0.0.1:${port}`],
  });
});
