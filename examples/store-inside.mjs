/**
 * A web application with an embedded store. Its three instances hold the data, so there is no separate database server to run.
 *
 *   PORT=8001 node store-inside.mjs      and in two more terminals 8002 and 8003
 *   curl -X POST localhost:8001/visits/home
 *   curl localhost:8003/visits/home
 *
 * Stop any of them, and the other two continue. Start it again, and it catches up.
 */

import { createServer } from 'node:http';

import { startNode } from 'mini-dynamo/node';

const port = Number(process.env.PORT ?? 8001);
/** The addresses of the three embedded nodes. On three machines this would be ['app-1:9001', 'app-2:9001', 'app-3:9001']. */
const stores = (process.env.STORE ?? 'localhost:9001,localhost:9002,localhost:9003').split(',');

const node = await startNode({
  join: stores,
  // Needed only where several instances share a machine.
  addr: process.env.ADDR ?? `localhost:${port + 1000}`,
  data: process.env.DATA ?? `./data/${port}`,
});
const db = node.client({ keysAs: 'text' });

const server = createServer(async (request, response) => {
  try {
    response.end(await answer(request.method ?? 'GET', request.url ?? '/', response));
  } catch (error) {
    response.writeHead(503).end(`${error instanceof Error ? error.message : String(error)}\n`);
  }
});
server.listen(port, () => console.log(`http://localhost:${port} is up`));

/**
 * @param {string} method
 * @param {string} url
 * @param {import('node:http').ServerResponse} response
 */
async function answer(method, url, response) {
  // The readiness probe for load balancers and deployments. It reports whether this node can serve reads and writes.
  if (url === '/ready') {
    const ready = await fetch(`${node.url}/ready`);
    response.statusCode = ready.status;
    return await ready.text();
  }
  const key = url.slice(1);
  if (method === 'POST') return `${(await db.add(key)).value}\n`;
  const found = await db.get(key);
  return `${found?.value ?? 0}\n`;
}

process.once('SIGTERM', stop);
process.once('SIGINT', stop);

/** Finishes the requests in flight, then stops the node too. */
function stop() {
  server.close(async () => {
    await node.stop();
    process.exit();
  });
  server.closeIdleConnections();
}
