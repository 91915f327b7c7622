/** An HTTP server for the load generator's tests. */

import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';

/** Starts a server that handles requests with `listener`, runs `body` against it, and then stops the server. */
export async function withServer<Result>(
  listener: RequestListener,
  body: (url: string) => Promise<Result>,
): Promise<Result> {
  const server = createServer(listener);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  try {
    return await body(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
  } finally {
    server.closeAllConnections();
    server.close();
  }
}
