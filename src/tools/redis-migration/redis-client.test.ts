import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { test } from 'node:test';

import { RedisClient } from './redis-client.ts';

test('a server that sends nothing for a minute counts as dead, however much is sent to it', async (context) => {
  const server = createServer((socket) => socket.on('error', () => undefined).resume()).listen(
    0,
    '127.0.0.1',
  );
  await once(server, 'listening');
  context.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  using client = await RedisClient.connect({ address: { host: '127.0.0.1', port } });
  context.mock.timers.enable({ apis: ['setTimeout'] });
  const answer = assert.rejects(client.call('PING'), /timed out waiting for data/);
  for (let second = 0; second < 60; second++) {
    client.send('REPLCONF', 'ACK', '0');
    context.mock.timers.tick(1_000);
  }
  await answer;
});
