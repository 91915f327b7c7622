import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { test } from 'node:test';

import { CommandSender } from './command-sender.ts';

test('a copy that finds no quorum is repeated, and does not count as a refused key', async (context) => {
  const replies = ['-NOQUORUM timed out without a quorum\r\n', '+OK\r\n'];
  const server = createServer((socket) => socket.on('data', () => socket.write(replies.shift() ?? '')));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  using sender = new CommandSender({ address: { host: '127.0.0.1', port } });
  assert.equal(await sender.runIdempotent(0, 'SET', 'shop:orders:id', '7'), 'OK');
});
