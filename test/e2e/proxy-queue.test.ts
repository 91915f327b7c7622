/**
 * The queue of the proxy from `init`, in front of a stand-in for a node whose TLS handshakes wait until the test releases them. The
 * configuration has no health checks and no connect timeout here, so nothing depends on how long that takes.
 */

import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, test, type TestContext } from 'node:test';
import { createSecureContext, TLSSocket } from 'node:tls';

import { parseMachines } from '../../src/cli/init/machines.ts';
import { formatProxyConfig } from '../../src/cli/init/proxy-config.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { temporaryFolder } from '../support/frontends/stored-node.ts';
import { withoutLinux, withoutProgram } from '../support/skips.ts';
import { until } from '../support/wait.ts';
import { Haproxy, type ServerRow } from './failover/init-proxy.ts';
import { repositoryRoot } from './run-command.ts';

const host = '127.0.0.1';
const fixtures = join(repositoryRoot, 'test', 'fixtures', 'client-tls');
/** More than the 200 connections a second that never queue. */
const rushConnections = 250;

async function startStalledNode(context: TestContext) {
  const [cert, key] = ['node.crt', 'node.key'].map((file) => readFileSync(join(fixtures, file)));
  const secureContext = createSecureContext({ cert, key });
  const releaser = new EventEmitter();
  const released = once(releaser, 'release');
  const sockets: Socket[] = [];
  /** The connections that have asked the node to stop reading them. */
  const frozen: Socket[] = [];
  const server = createServer({ pauseOnConnect: true, allowHalfOpen: true }, (socket) => {
    sockets.push(socket.on('error', () => {}));
    void released.then(() => {
      const secure = new TLSSocket(socket, { isServer: true, secureContext }).on('error', () => {});
      return secure.once('data', (data: Buffer) =>
        data.toString() === 'FREEZE\r\n' ? frozen.push(secure.pause()) : secure.end('+PONG\r\n'),
      );
    });
  });
  await once(server.listen(0, host), 'listening');
  context.after(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return {
    port: (server.address() as AddressInfo).port,
    sockets,
    frozen,
    release: () => releaser.emit('release'),
  };
}

async function startProxy(context: TestContext, edit = (config: string): string => config) {
  const node = await startStalledNode(context);
  const clusterFolder = await temporaryFolder(context);
  const config = formatProxyConfig(parseMachines([`n1=${host}:${node.port}`]))
    .replace(' check inter', ' inter')
    .replaceAll(/ track \S+/g, '')
    .replace('timeout connect 2s', 'timeout connect 1h');
  writeFileSync(join(clusterFolder, 'proxy.cfg'), edit(config));
  const [port = 0] = await findFreePorts(1);
  const proxy = new Haproxy({ clusterFolder, caPath: join(fixtures, 'ca.crt'), port, connectionsMax: 2_000 });
  context.after(() => proxy.program.end());
  await until(async () => (await proxy.readServers()).traffic.length > 0);

  const clients: Socket[] = [];
  context.after(() => clients.map((client) => client.destroy()));
  const open = (command = 'PING'): Socket => {
    const client = connect({ host, port }).on('error', () => {});
    clients.push(client);
    client.write(`${command}\r\n`);
    return client;
  };
  const readCount = async (backend: string, name: string, column: string): Promise<number> => {
    const isWanted = (row: ServerRow): boolean => row['pxname'] === backend && row['svname'] === name;
    return Number((await proxy.readRows()).find(isWanted)?.[column]);
  };
  const readQueue = (name: string, column: string) => readCount('mini-dynamo-queue', name, column);
  /** Opens connections until the queue's row `name` shows some in `column`. A busy machine may need several rushes. */
  const rush = (name: string, column: string): Promise<void> =>
    until(async () => {
      await Promise.all(Array.from({ length: rushConnections }, () => once(open(), 'connect')));
      await until(async () => (await readCount('mini-dynamo-clients', 'FRONTEND', 'stot')) >= clients.length);
      return (await readQueue(name, column)) > 0;
    });
  return { node, clients, open, rush, readCount, readQueue };
}

describe('the queue of the proxy', { skip: withoutLinux || withoutProgram('haproxy') }, () => {
  test('a rush at a node that falls behind passes the gate, and every patient client gets its reply', async (context) => {
    const { node, clients, rush, readQueue } = await startProxy(context);
    await rush('BACKEND', 'scur');
    node.release();
    assert.deepEqual(
      new Set(await Promise.all(clients.map((client) => text(client)))),
      new Set(['+PONG\r\n']),
    );
    assert.ok((await readQueue('queue:gate', 'smax')) > 0);
  });

  test('a queued connection is dropped when its client leaves', async (context) => {
    // No connection ever passes this gate, so the queue can shrink only by dropping.
    const { clients, rush, readQueue } = await startProxy(context, (config) =>
      config.replace('option redispatch 2', 'no option redispatch').replace('retries 6', 'retries 3600'),
    );
    await rush('queue:gate', 'qcur');
    for (const client of clients) client.destroy();
    await until(async () => (await readQueue('queue:gate', 'qcur')) === 0);
  });

  test('a connection to a frozen node is closed once its client has left, and not before', async (context) => {
    const { node, open, readCount } = await startProxy(context, (config) =>
      config.replace('timeout server-fin 5s', 'timeout server-fin 100ms'),
    );
    node.release();
    const [leaving, staying] = [open('FREEZE'), open('FREEZE')];
    await until(() => node.frozen.length === 2);
    leaving.destroy();
    await until(async () => (await readCount('mini-dynamo-clients', 'FRONTEND', 'scur')) === 1);
    for (const socket of node.frozen) socket.end('+OK\r\n');
    assert.equal(await text(staying), '+OK\r\n');
  });

  test('outside a rush, a client that half-closes during the handshake gets its reply', async (context) => {
    const { node, open } = await startProxy(context);
    const client = open().end();
    const reply = text(client);
    await until(() => client.destroyed || (client.writableFinished && node.sockets.length > 0));
    node.release();
    assert.equal(await reply, '+PONG\r\n');
  });
});
