import assert from 'node:assert/strict';
import { isIP, type LookupFunction } from 'node:net';
import { test } from 'node:test';

import { describeLoopbackBindings, type Binding } from './loopback-binding.ts';

const hosts: Readonly<Record<string, string>> = {
  'store-1': '192.0.2.1',
  'store-3': '127.0.1.1',
  alias: '::1',
};

const lookup: LookupFunction = (host, _options, callback) => {
  const address = isIP(host) === 0 ? hosts[host] : host;
  if (address === undefined) callback(new Error('ENOTFOUND'), []);
  else callback(null, address, isIP(address));
};

function bind(requestedHost: string, host: string, { flag = '--listen', port = 9_001 } = {}): Binding {
  return { flag, requestedHost, bound: { host, port } };
}

function warningFor(bindings: readonly Binding[], peerHosts: readonly string[]): Promise<string | undefined> {
  const peers = peerHosts.map((host, index) => ({ id: `n${index + 1}`, host }));
  return describeLoopbackBindings(bindings, peers, lookup);
}

test('a name that binds loopback is reported with the peer that cannot reach it, and with the options that help', async () => {
  const bindings = [
    bind('store-3', '127.0.1.1'),
    bind('store-3', '127.0.1.1', { flag: '--peer-listen', port: 7_001 }),
    bind('', '::', { flag: '--sentinel-listen', port: 26_379 }),
  ];
  assert.equal(
    await warningFor(bindings, ['store-3', 'store-1']),
    'store-3 resolves to a loopback address on this machine, so the node listens on 127.0.1.1:9001, which n2 on store-1 cannot reach: ' +
      'start the node with --listen :9001 --peer-listen :7001, or correct /etc/hosts',
  );
});

test('a peer is on another host if its address is not loopback, or if its name is unknown here', async () => {
  for (const host of ['192.0.2.7', '2001:db8::1', 'unknown'])
    assert.match((await warningFor([bind('alias', '::1')], [host])) ?? '', /listens on \[::1\]:9001/, host);
});

test('there is no warning for a cluster on one machine, a reachable address, or an explicit loopback address', async () => {
  for (const peerHosts of [[], ['store-3', 'alias', '127.0.0.1']])
    assert.equal(await warningFor([bind('store-3', '127.0.1.1')], peerHosts), undefined);
  for (const binding of [bind('store-1', '192.0.2.1'), bind('', '::'), bind('localhost', '127.0.0.1')])
    assert.equal(await warningFor([binding], ['192.0.2.7']), undefined);
});
