import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';

import { KeyRefusedError } from '../retrying-client.ts';
import { CommandSender } from './command-sender.ts';
import type { RedisServer } from './redis-client.ts';

async function startNodeWithLateQuorum(context: TestContext): Promise<RedisServer> {
  const replies = ['-NOQUORUM timed out without a quorum\r\n', '+OK\r\n'];
  const server = createServer((socket) => socket.on('data', () => socket.write(replies.shift() ?? '')));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  return { address: { host: '127.0.0.1', port } };
}

test('a sender that does not wait for a quorum refuses the key, so that `import --skip` goes on', async (context) => {
  using sender = new CommandSender(await startNodeWithLateQuorum(context), { waitsForQuorum: false });
  await assert.rejects(sender.runIdempotent(0, 'SET', 'shop:orders:id', '7'), KeyRefusedError);
});

test('a copy that finds no quorum is repeated, and does not count as a refused key', async (context) => {
  using sender = new CommandSender(await startNodeWithLateQuorum(context));
  assert.equal(await sender.runIdempotent(0, 'SET', 'shop:orders:id', '7'), 'OK');
});
