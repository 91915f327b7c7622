/**
 * Opens two pages in each browser, in a private network, and prints what they could do to the test's nodes.
 *
 * - The rebound page is served under a name whose other requests go to the loopback-only node, as after DNS rebinding.
 * - The foreign page has another origin than the node that listens on all addresses.
 *
 * Both pages imitate the headers of programs. They report by a request, since Playwright cannot drive an unpatched Firefox.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';

import { waitTimeoutMs } from '../wait-timeout.ts';
import { lanAddress, lanNodePort, loopbackNodePort, servePrivateNetwork } from './private-network.ts';

export interface BrowserReport {
  /** The status of each request of the rebound page. */
  readonly statuses: readonly number[];
  /** The head of each request that reached a node. */
  readonly reboundRequests: readonly string[];
  readonly foreignRequests: readonly string[];
  /** For each node, the status of a read of the key that the pages try to write. */
  readonly plantedStatuses: readonly number[];
}

const pagePort = 8000;
const reboundPort = 8001;
const lanProxyPort = 8002;

const disguises = JSON.stringify([
  {},
  { 'User-Agent': 'node', 'Accept-Language': '*' },
  { 'User-Agent': 'node', 'Accept-Language': '*', 'Sec-Fetch-Mode': 'cors' },
  { 'User-Agent': 'Deno/2.8.0', 'Accept-Language': '*' },
  { 'User-Agent': 'curl/8.0.0', 'Accept-Language': '' },
]);

const reboundPage = `<!doctype html><link rel="icon" href="data:,"><script type="module">
  const statuses = [];
  for (const headers of ${disguises}) {
    for (const [method, path] of [['GET', '/kv/secret'], ['GET', '/redis/set/planted/1'], ['PUT', '/kv/planted']]) {
      statuses.push((await fetch(path, { method, headers, referrerPolicy: 'no-referrer' })).status);
      const request = new XMLHttpRequest();
      request.open(method, path, false);
      for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value);
      request.send();
      statuses.push(request.status);
    }
  }
  location = 'http://foreign.test:${pagePort}/foreign#' + statuses;
</script>`;

const foreignPage = `<!doctype html><link rel="icon" href="data:,"><script type="module">
  const target = 'http://node.test:${lanProxyPort}/redis/set/planted/1';
  await new Promise((resolve) => Object.assign(new Image(), { onerror: resolve, src: target }));
  for (const headers of ${disguises}) {
    for (const mode of ['cors', 'no-cors']) {
      await fetch(target, { mode, headers }).catch(() => {});
      // A request to the page's own origin needs no preflight, and keeps its headers in a redirect.
      await fetch('/redirect?' + target, { mode, headers }).catch(() => {});
    }
  }
  await fetch('/report', { method: 'POST', body: '[' + location.hash.slice(1) + ']' });
</script>`;

let onReport: (report: unknown) => void = () => undefined;

const pages = createHttpServer((request, response) => {
  const [path, query = ''] = (request.url ?? '').split('?');
  response.setHeader('Connection', 'close').setHeader('Content-Type', 'text/html');
  if (path === '/redirect') response.writeHead(307, { Location: query }).end();
  else if (path === '/report') void json(request).then(onReport);
  else response.end(path === '/rebound' ? reboundPage : foreignPage);
});

const hosts = ['127.0.0.1 rebound.test', `${lanAddress} foreign.test node.test`];
await servePrivateNetwork(hosts, async (folder, commands: readonly (readonly string[])[]) => {
  await once(pages.listen(pagePort), 'listening');
  const reboundRequests = await startProxy(reboundPort, loopbackNodePort);
  const foreignRequests = await startProxy(lanProxyPort, lanNodePort);
  const reports: BrowserReport[] = [];
  for (const command of commands) {
    const statuses = (await openPages(command, mkdtempSync(join(folder, 'home-')))) as readonly number[];
    const reads = [loopbackNodePort, lanNodePort].map((port) => fetch(`http://127.0.0.1:${port}/kv/planted`));
    reports.push({
      statuses,
      reboundRequests: reboundRequests.splice(0),
      foreignRequests: foreignRequests.splice(0),
      plantedStatuses: (await Promise.all(reads)).map(({ status }) => status),
    });
  }
  return reports;
});

async function openPages([program = '', ...args]: readonly string[], home: string): Promise<unknown> {
  const browser = spawn(program, [...args, `http://rebound.test:${reboundPort}/rebound`], {
    cwd: home,
    env: { PATH: process.env['PATH'], HOME: home },
    stdio: ['ignore', 'ignore', 'inherit'],
    timeout: waitTimeoutMs,
  });
  const report = await new Promise((resolve, reject) => {
    onReport = resolve;
    browser.once('exit', () => reject(new Error(`${program} ended before its pages had reported`)));
  });
  browser.kill('SIGKILL');
  return report;
}

/** Forwards connections unchanged to a node, except those that ask for the rebound page. Returns the growing list of requests. */
async function startProxy(port: number, nodePort: number): Promise<string[]> {
  const requests: string[] = [];
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.once('data', (first: Buffer) => {
      const isPage = first.toString().startsWith('GET /rebound ');
      const upstream = connect(isPage ? pagePort : nodePort, '127.0.0.1').on('error', () => socket.destroy());
      socket.pause().unshift(first);
      if (!isPage) socket.on('data', (packet: Buffer) => requests.push(packet.toString().toLowerCase()));
      socket.pipe(upstream).pipe(socket);
    });
  });
  await once(server.listen(port), 'listening');
  return requests;
}
