/**
 * The baseline: a minimal `node:http` server that handles the benchmark's requests.
 *
 * PUT reads the body and returns 204; GET returns 100 fixed bytes. The server stores nothing, so a store's throughput can be expressed as a
 * fraction of this server's, measured with the same driver in the same run. It prints the port that it listens on.
 */

import { createServer } from 'node:http';

const body = Buffer.alloc(100, 'x');

const server = createServer((request, response) => {
  if (request.method === 'GET') {
    response.writeHead(200, [
      'Content-Type',
      'application/octet-stream',
      'Content-Length',
      String(body.length),
    ]);
    response.end(body);
    return;
  }
  request.on('data', () => {});
  request.on('end', () => {
    response.writeHead(204);
    response.end();
  });
});

server.listen(Number(process.argv[2] ?? 0), '127.0.0.1', () => {
  const address = server.address();
  if (typeof address === 'object' && address !== null) process.stdout.write(`${address.port}\n`);
});
process.once('SIGTERM', () => process.exit(0));
