import assert from 'node:assert/strict';
import test from 'node:test';

import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { defaultTiming, type NodeId } from '../../core/config.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { replicaLimits } from '../replica-limits.ts';
import { LeaseKeeper } from './lease-keeper.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];
const key = keyBytes(new TextEncoder().encode('queue'));

test('leases are granted in order, and a lease that is not released expires', async () => {
  const clock = new ManualClock();
  const leases = new LeaseKeeper(clock, defaultTiming);
  assert.equal(await leases.take(key, n1), 'at once');
  const [second, third] = [leases.take(key, n2), leases.take(key, n3)];
  leases.end(key, n1);
  assert.equal(await second, 'after others');
  clock.advance(replicaLimits.keyLeaseMsMax);
  assert.equal(await third, 'after others');
});

test('a node that waits for a lease for one transaction while it releases it for another is told to ask again', async () => {
  const leases = new LeaseKeeper(new ManualClock(), defaultTiming);
  await leases.take(key, n1);
  const waiting = leases.take(key, n2);
  leases.end(key, n2);
  assert.equal(await waiting, 'none');
});

test('a node that asks again extends its lease, and waiting nodes are told to ask again', async () => {
  const clock = new ManualClock();
  const leases = new LeaseKeeper(clock, defaultTiming);
  await leases.take(key, n1);
  await leases.take(key, n1);
  for (let round = 0; round < 20; round++) {
    const waiting = leases.take(key, n2);
    clock.advance(replicaLimits.keyLeaseMsMax);
    assert.equal(await leases.take(key, n1), 'at once');
    assert.equal(await waiting, 'none');
  }
  const next = leases.take(key, n2);
  leases.end(key, n1);
  assert.equal(await next, 'after others');
});

test('no node waits for the lease of a node that is down or silent', async () => {
  const clock = new ManualClock();
  const leases = new LeaseKeeper(clock, defaultTiming, (node) =>
    node === n3 ? replicaLimits.keyLeaseMsMax : 0,
  );
  await leases.take(key, n1);
  const [ofSilent, next] = [leases.take(key, n3), leases.take(key, n2)];
  leases.onDown(n1);
  assert.equal(await ofSilent, 'none');
  assert.equal(await next, 'after others');
});
