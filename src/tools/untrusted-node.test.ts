import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer as createPlainServer } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo, Server } from 'node:net';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import type { AddressTls } from '../program/address.ts';
import { CommandSender } from './redis-migration/command-sender.ts';
import { RetryingClient } from './retrying-client.ts';

const fixture = (file: string): string => join(import.meta.dirname, '../../test/fixtures/client-tls', file);
const ca = fixture('ca.crt');

async function send(context: TestContext, server: Server, tls: AddressTls, retryMs?: number): Promise<void> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  using client = new RetryingClient({ host: '127.0.0.1', port, tls }, retryMs);
  await client.send({ method: 'GET', path: '/keys' });
}

test('a rejected certificate ends a request or a Redis command without a retry, and names the next step', async (context) => {
  for (const [name, tls, advice] of [
    ['node', {}, /Set NODE_EXTRA_CA_CERTS/],
    ['node', { ca: fixture('../peer-tls/ca.crt') }, /Add the certificate of the server's CA to /],
    ['node', { ca, name: 'other' }, /DNS:localhost.*Use a host that the certificate lists/],
    ['expired', { ca }, /Renew the server's certificate/],
  ] as const) {
    let connectionCount = 0;
    const [cert, key] = ['crt', 'key'].map((ending) => readFileSync(fixture(`${name}.${ending}`)));
    const server = createServer({ cert, key }).on('connection', () => connectionCount++);
    await assert.rejects(send(context, server, tls), advice);
    const { port } = server.address() as AddressInfo;
    using sender = new CommandSender({ address: { host: '127.0.0.1', port, tls } });
    await assert.rejects(sender.runIdempotent(0, 'PING'), advice);
    assert.equal(connectionCount, 2);
  }
});

test('a TLS request to a server without TLS names the next step', async (context) => {
  await assert.rejects(send(context, createPlainServer(), {}, 0), /leave out https:/);
});
