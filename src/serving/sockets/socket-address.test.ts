import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { test, type TestContext } from 'node:test';

import { startHarness } from '../../../test/support/frontends/test-harness.ts';
import { startRedisHarness } from '../../../test/support/redis/test-harness.ts';
import { unmapIpv4 } from './socket-address.ts';
import { startTestNode } from '../../../test/support/node/test-node.ts';

/** Makes every connection look like that of an IPv4 client on a port that listens on IPv6 too. */
function mapAddresses(context: TestContext, frontend: { accept: (socket: Socket) => unknown }): void {
  const accept = frontend.accept.bind(frontend);
  context.mock.method(frontend, 'accept', (socket: Socket) =>
    accept(
      Object.defineProperties(socket, {
        remoteAddress: { value: '::ffff:10.0.0.7' },
        localAddress: { value: '::ffff:10.0.0.1' },
      }),
    ),
  );
}

test('only an IPv4-mapped address is converted', () => {
  assert.equal(unmapIpv4('::ffff:10.0.0.7'), '10.0.0.7');
  assert.equal(unmapIpv4('::ffff:10.0.0.7:6379'), '10.0.0.7:6379');
  for (const address of ['', '10.0.0.7', '::1', '::ffff:1', '::ffff:1:6379', 'fd00::ffff:1'])
    assert.equal(unmapIpv4(address), address);
});

test('a Redis client is listed and killed by its IPv4 address', async (context) => {
  const redis = await startRedisHarness(context);
  mapAddresses(context, redis.frontend);
  for (const filter of ['addr', 'laddr']) {
    const client = await redis.connect();
    client.send('CLIENT INFO\r\n');
    const info = await client.reply();
    const [, address, localAddress] =
      / addr=(10\.0\.0\.7:\d+) laddr=(10\.0\.0\.1:\d+) /.exec(info) ?? assert.fail(info);
    const target = (filter === 'addr' ? address : localAddress) ?? '';
    assert.match(await redis.call('CLIENT', 'KILL', filter, target), /^:[1-9]/);
  }
});

test('MONITOR shows an HTTP client with its IPv4 address, whichever HTTP parser reads its request', async (context) => {
  const node = await startTestNode(context);
  const redis = await startRedisHarness(context, { node });
  const http = await startHarness(context, { node, redis: redis.frontend.gateway });
  mapAddresses(context, http.frontend);
  const monitor = await redis.connect();
  monitor.send('MONITOR\r\n');
  await monitor.reply();
  for (const body of [
    'Content-Length: 1\r\n\r\nv',
    'Transfer-Encoding: chunked\r\n\r\n1\r\nv\r\n0\r\n\r\n',
  ]) {
    const client = await http.connect();
    client.send(`PUT /kv/cart HTTP/1.1\r\nHost: localhost\r\n${body}`);
    assert.match(await monitor.reply(), /\[0 10\.0\.0\.7:\d+\]/);
  }
});
