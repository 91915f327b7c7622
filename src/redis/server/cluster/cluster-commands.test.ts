import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startRedisHarness } from '../../../../test/support/redis/test-harness.ts';

const isClusterModeDefault = true;
const members = [
  { ids: ['n1', 'n1-2'], host: 'n1', port: 9_001 },
  { ids: ['n2'], host: '0.0.0.0', port: 9_002 },
];

test('a client is given the hosts by which it can reach the nodes', async (context) => {
  for (const { machineHost, hosts } of [
    { machineHost: undefined, hosts: ['n1:9001', '127.0.0.1:9002'] },
    { machineHost: '172.18.0.1', hosts: ['n1:9001', '127.0.0.1:9002'] },
    // The client connects from this address, so it runs on the container's host.
    { machineHost: '127.0.0.1', hosts: ['127.0.0.1:9001', '127.0.0.1:9002'] },
  ]) {
    const harness = await startRedisHarness(context, { members, machineHost, isClusterModeDefault });
    const lines = await harness.call('CLUSTER', 'NODES');
    assert.deepEqual(lines.match(/\S+(?=@)/g), hosts);
  }
});

test('an IP address is reported unchanged, even to a client that arrives through the gateway', async (context) => {
  const addressed = ['10.0.0.1', 'fd00::2'].map((host, index) => ({
    ids: [`n${index + 1}`],
    host,
    port: 9_001,
  }));
  const harness = await startRedisHarness(context, {
    members: addressed,
    machineHost: '127.0.0.1',
    isClusterModeDefault,
  });
  assert.deepEqual((await harness.call('CLUSTER', 'NODES')).match(/\S+(?=@)/g), [
    '10.0.0.1:9001',
    'fd00::2:9001',
  ]);
  assert.match(await harness.call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'mymaster'), /\n10\.0\.0\.1\r/);
});

test('a node without a quorum reports state ok, so that clients send commands and get errors', async (context) => {
  const harness = await startRedisHarness(context, { members, isClusterModeDefault });
  harness.node.readiness = () => ({ ready: false, read: false, write: false, message: 'down: n2' });
  assert.match(await harness.call('CLUSTER', 'INFO'), /cluster_state:ok\r\n/);
});
