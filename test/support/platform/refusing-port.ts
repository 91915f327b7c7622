import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import type { TestContext } from 'node:test';

/**
 * Returns a loopback port that refuses connections until the test ends. The port is the local end of an open connection, so no other
 * process can listen on it.
 */
export async function refusingPort(context: TestContext): Promise<number> {
  const server = createServer((accepted) => accepted.resume()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  if (address === null || typeof address === 'string') throw new Error('the server has no port');
  const holder = connect(address.port, '127.0.0.1');
  await once(holder, 'connect');
  context.after(() => {
    holder.destroy();
    server.close();
  });
  return holder.localPort ?? 0;
}
