import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseDefaultGateway } from './container-gateway.ts';

test('the gateway is taken from the default route', () => {
  const head = 'Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n';
  const near = 'eth0\t000012AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n';
  const everywhere = 'eth0\t00000000\t010012AC\t0003\t0\t0\t0\t00000000\t0\t0\t0\n';
  assert.equal(parseDefaultGateway(head + near + everywhere), '172.18.0.1');
  assert.equal(parseDefaultGateway(head + near), undefined);
});
