/** The client library in workerd, whose `fetch` has one error for a refused connection and for a broken one. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { Readable } from 'node:stream';
import { test, type TestContext } from 'node:test';
import { build } from 'esbuild';

import { startCommandHarness } from '../support/frontends/command-harness.ts';
import { unsupported } from '../support/skips.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

const platforms = ['linux x64', 'linux arm64', 'darwin x64', 'darwin arm64', 'win32 x64'];
const skip =
  !platforms.includes(`${process.platform} ${process.arch}`) && unsupported('npm has no workerd for it');

/** Runs the call that a request names, with a new client, or with one that all requests share. */
const worker = `
import { connect } from './src/client/client.ts';
const calls = {
  put: (db, key) => db.put(key, 1).then(() => 'stored'),
  create: (db, key) => db.put(key, 1, { ifAbsent: true }).then(() => 'stored'),
  add: async (db, key) => (await db.add(key)).value,
  update: async (db, key) => (await db.update(key, (count = 0) => count + 1)).value,
  command: (db, key) => db.command('INCR', key),
  abandon: (db, key) => new Promise((resolve) => db.update(key, () => new Promise(() => resolve('left')))),
  flood: async (db, key) => {
    for (let index = 0; index < 70; index++) db.get(key).catch(() => {});
    return 'left';
  },
  bulk: async (db, key) => {
    const keys = [...'01234567'].map((digit) => key + digit);
    await db.putMany(keys.map((each, index) => [each, index]));
    return (await db.getMany(keys)).map(({ result }) => result.value).join('');
  },
  watch: async (db, key) => {
    for await (const found of db.watch(key, { everyMs: 10 })) {
      if (found !== undefined) return found.value;
      await db.put(key, 'seen');
    }
  },
};
let shared;
export default {
  async fetch(request) {
    const { nodes, call, key, isShared } = await request.json();
    const own = connect(nodes, { timeoutMs: ${waitTimeoutMs} });
    const db = isShared ? (shared ??= own) : own;
    return Response.json(await calls[call](db, key).catch((error) => error.outcome ?? String(error)));
  },
};`;

const config = `
using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "main", worker = (modules = [(name = "worker", esModule = embed "worker.js")], compatibilityDate = "2026-01-01")),
    (name = "internet", network = (allow = ["local"])),
  ],
  sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "main")],
);`;

type Ask = (
  nodes: readonly string[],
  call: string,
  key: string,
  client?: { isShared: true },
) => Promise<unknown>;

async function startWorker(t: TestContext): Promise<Ask> {
  const folder = await mkdtemp(path.join(tmpdir(), 'mini-dynamo-workerd-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const stdin = { contents: worker, resolveDir: path.join(import.meta.dirname, '../..') };
  await build({ stdin, bundle: true, format: 'esm', outfile: path.join(folder, 'worker.js') });
  await writeFile(path.join(folder, 'config.capnp'), config);
  const { default: program } = createRequire(import.meta.url)('workerd') as { default: string };
  const child = spawn(program, ['serve', path.join(folder, 'config.capnp'), '--control-fd=3'], {
    stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
  });
  t.after(() => child.kill('SIGKILL'));
  let log = '';
  child.stderr?.on('data', (chunk) => (log += String(chunk)));
  const [message] = (await Promise.race([
    once(child.stdio[3] as Readable, 'data'),
    once(child, 'close'),
  ])) as unknown[];
  assert.ok(Buffer.isBuffer(message), log);
  const { port } = JSON.parse(message.toString()) as { port: number };
  return async (nodes, call, key, client) => {
    const body = JSON.stringify({ nodes, call, key, ...client });
    const reply = await fetch(`http://127.0.0.1:${port}`, { method: 'POST', body });
    assert.ok(reply.ok, log);
    return await reply.json();
  };
}

test(
  'in workerd no write fails while one of three nodes is dead, and each is applied once',
  { skip },
  async (t) => {
    const ask = await startWorker(t);
    const dying = await startCommandHarness(t);
    const others = [await startCommandHarness(t, dying.node), await startCommandHarness(t, dying.node)];
    const nodes = [dying, ...others].map(({ url }) => url);
    assert.equal(await ask([dying.url], 'put', 'before'), 'stored');
    await dying.stop();
    for (let count = 1; count <= 15; count++) {
      for (const call of ['put', 'create'])
        assert.equal(await ask(nodes, call, `${call}/${count}`), 'stored');
      for (const call of ['add', 'update', 'command']) assert.equal(await ask(nodes, call, call), count);
    }
  },
);

test('in workerd a write whose connection breaks is unknown, and is not sent again', { skip }, async (t) => {
  const ask = await startWorker(t);
  let writes = 0;
  const server = createServer(({ method, socket }, response) => {
    if (method === 'GET') return void response.end('ok');
    writes++;
    socket.destroy();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  for (const call of ['put', 'add', 'command']) assert.equal(await ask([url, url], call, 'a'), 'unknown');
  assert.equal(writes, 3);
});

test(
  'in workerd a shared client never waits for work that an earlier request has left behind',
  { skip },
  async (t) => {
    const ask = await startWorker(t);
    const nodes = [(await startCommandHarness(t)).url];
    const client = { isShared: true } as const;
    assert.equal(await ask(nodes, 'abandon', 'n', client), 'left');
    // These calls never end, so they would keep their places in a queue.
    assert.equal(await ask(nodes, 'flood', 'n', client), 'left');
    assert.equal(await ask(nodes, 'bulk', 'k', client), '01234567');
    const counts = await Promise.all(Array.from({ length: 4 }, () => ask(nodes, 'update', 'n', client)));
    assert.deepEqual(new Set(counts), new Set([1, 2, 3, 4]));
    for (const key of ['a', 'b']) assert.equal(await ask(nodes, 'watch', key, client), 'seen');
  },
);
