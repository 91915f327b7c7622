/**
 * A web page that shows live stock levels. The page runs the client library in the browser, and this server proxies the requests that the
 * page is allowed to make.
 *
 *   npx mini-dynamo dev                                  # three nodes, in another terminal
 *   node live-page.mjs                                   # http://127.0.0.1:3000
 *   npx mini-dynamo put stock/apples 5
 *
 * If authentication is enabled, set TOKEN to the token of a user who may read only `stock/`.
 */
import { readFile } from 'node:fs/promises';
import { createServer, request as ask } from 'node:http';

const page = `<!doctype html>
<html lang="en">
<meta charset="utf-8" />
<title>Stock</title>
<script type="importmap">{ "imports": { "mini-dynamo": "/package/client/client.js" } }</script>
<h1>Stock</h1>
<ul></ul>
<script type="module">
  import { connect } from 'mini-dynamo';

  const lines = new Map();
  // One connection watches all keys, which leaves the browser's other connections free.
  const db = connect(location.origin + '/store', { keysAs: 'text' });
  for await (const { key, result } of db.watchMany({ prefix: 'stock/' })) {
    const line = lines.get(key) ?? document.querySelector('ul').appendChild(document.createElement('li'));
    lines.set(key, line);
    line.textContent = key.slice('stock/'.length) + ': ' + (result?.value ?? 'sold out');
  }
</script>
</html>`;

const [node] = (process.env.STORE ?? 'http://127.0.0.1:9001').split(',');
/** The folder of the package's modules, which run unmodified in browsers. */
const modules = new URL('../', import.meta.resolve('mini-dynamo'));
/** Whether the page may make this request. It may read and watch keys, but not write them. */
const isOpen = ({ method, url }) => method === 'GET' || (method === 'POST' && url === '/store/keys/watch');

export const server = createServer(async (request, response) => {
  if (request.url === '/') return response.setHeader('Content-Type', 'text/html').end(page);
  if (request.url.startsWith('/store/') && isOpen(request)) return passOn(request, response);
  const [, name] = /^\/package\/((?:[\w-]+\/)*[\w-]+\.js)$/.exec(request.url) ?? [];
  const text = name && (await readFile(new URL(name, modules)).catch(() => undefined));
  if (!text) return response.writeHead(404).end();
  response.setHeader('Content-Type', 'text/javascript').end(text);
}).listen(process.env.PORT ?? 3000);

function passOn(request, response) {
  const { host: _, ...headers } = request.headers;
  if (process.env.TOKEN) headers.authorization = `Bearer ${process.env.TOKEN}`;
  const asking = ask(
    node + request.url.slice('/store'.length),
    { method: request.method, headers },
    (answer) => answer.pipe(response.writeHead(answer.statusCode, answer.headers)),
  );
  asking.on('error', () => response.destroy());
  response.on('close', () => asking.destroy());
  request.pipe(asking);
}
