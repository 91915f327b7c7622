import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { createServer as createEncryptedServer } from 'node:tls';

import { DatabaseClients } from './database-clients.ts';

test('an idle connection that was closed is reopened, but not after the disposal', async (context) => {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket.on('data', () => socket.write('+OK\r\n')).on('error', () => {}));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const clients = new DatabaseClients({ address: { host: '127.0.0.1', port } });
  context.after(() => {
    clients[Symbol.dispose]();
    server.close();
  });
  const first = await clients.get(3);
  assert.equal(String(await first.callOrThrow('PING')), 'OK');
  first[Symbol.dispose]();
  const [one, other] = await Promise.all([clients.get(3), clients.get(3)]);
  assert.equal(one, other);
  assert.equal(String(await one.callOrThrow('PING')), 'OK');
  assert.equal(sockets.length, 2);
  clients[Symbol.dispose]();
  await assert.rejects(clients.get(3), /are closed/);
});

test('a server with TLS is reached by its IP and by its name', async (context) => {
  const folder = join(import.meta.dirname, '../../../test/fixtures/client-tls');
  const [cert, key] = ['node.crt', 'node.key'].map((file) => readFileSync(join(folder, file)));
  const server = createEncryptedServer({ cert, key }, (socket) =>
    socket.on('data', () => socket.write(`+${socket.servername || 'no name'}\r\n`)).on('error', () => {}),
  ).listen(0, '127.0.0.1');
  await once(server, 'listening');
  context.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  for (const [host, told] of [
    ['127.0.0.1', 'no name'],
    ['localhost', 'localhost'],
  ] as const) {
    using clients = new DatabaseClients({ address: { host, port, tls: { ca: join(folder, 'ca.crt') } } });
    assert.equal(await (await clients.get(0)).callOrThrow('PING'), told);
  }
});
