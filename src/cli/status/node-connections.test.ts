import assert from 'node:assert/strict';
import { once } from 'node:events';
import { Agent, createServer } from 'node:http';
import { Socket, type AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

import { waitTimeoutMs } from '../../../test/e2e/wait-timeout.ts';
import { HostResolver } from '../../platform/network/host-resolver.ts';
import { SystemClock } from '../../platform/system-clock.ts';
import { checkHealth } from '../../program/api-client/health-check.ts';
import { NodeConnections } from './node-connections.ts';

/** Connects to a server on which `/cluster` hangs, and calls that route `hangingCount` times. */
async function connect(t: TestContext, hangingCount: number) {
  const server = createServer(({ url }, response) => void (url === '/cluster' || response.end('ok')));
  let connectionCount = 0;
  server.keepAliveTimeout = 0;
  server.on('connection', () => connectionCount++).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  const resolver = new HostResolver({ clock: new SystemClock(), observer: { log: () => undefined } });
  const node = new NodeConnections(address, resolver, performance.now() + waitTimeoutMs);
  t.after(() => {
    node.close();
    server.close().closeAllConnections();
  });
  const hanging = Promise.all(Array.from({ length: hangingCount }, () => node.call('GET /cluster')));
  return { node, address, hanging, countConnections: () => connectionCount };
}

test('the requests to a node share four connections, and pass three routes that hang', async (t) => {
  const { node, address, countConnections } = await connect(t, 3);
  const replies = Array.from({ length: 12 }, () => node.send((limits) => checkHealth(address, limits)));
  for (const reply of replies) assert.deepEqual(await reply, { kind: 'ok' });
  assert.ok(countConnections() <= 4, `${countConnections()} connections`);
});

test('no number of hanging routes holds up the probes, and closing drops the requests that wait', async (t) => {
  const { node, hanging } = await connect(t, 12);
  const last = node.send(() => assert.fail('sent after closing'));
  assert.deepEqual([await node.health, await node.readiness], [{ kind: 'ok' }, { kind: 'ok' }]);
  node.close();
  assert.deepEqual(new Set([...(await hanging), await last]), new Set([undefined]));
});

for (const [step, expectedCount] of [
  ['connect', 14],
  ['lookup', 4],
] as const)
  test(`after a slow ${step}, ${expectedCount} of 14 requests have a connection`, async (t) => {
    const sockets: Socket[] = [];
    const agent = new Agent();
    agent.createConnection = () => {
      const socket = new Socket();
      // This socket leads nowhere, so it holds the request back.
      socket.write = () => false;
      sockets.push(socket);
      return socket;
    };
    const address = { host: '127.0.0.1', port: 9001 };
    const node = new NodeConnections(
      address,
      { createAgent: () => agent },
      performance.now() + waitTimeoutMs,
    );
    t.after(() => node.close());
    for (let index = 0; index < 12; index++) void node.call('GET /cluster');
    const endMs = performance.nodeTiming.idleTime + 101;
    while (performance.nodeTiming.idleTime < endMs) await sleep(20);
    if (step === 'lookup') sockets[0]?.emit('lookup');
    sockets[0]?.emit('connect');
    await new Promise(setImmediate);
    assert.equal(sockets.length, expectedCount);
  });
