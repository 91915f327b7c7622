import assert from 'node:assert/strict';
import test from 'node:test';

import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { defaultTiming, type NodeId } from '../../core/config.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { replicaLimits } from '../replica-limits.ts';
import { TurnKeeper } from './lease-keeper.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];
const key = keyBytes(new TextEncoder().encode('queue'));

test('leases are granted in order, and a lease that is not released expires', async () => {
  const clock = new ManualClock();
  const turns = new TurnKeeper(clock, defaultTiming);
  assert.equal(await turns.take(key, n1), 'at once');
  const [second, third] = [turns.take(key, n2), turns.take(key, n3)];
  turns.end(key, n1);
  assert.equal(await second, 'after others');
  clock.advance(replicaLimits.turnMsMax);
  assert.equal(await third, 'after others');
});

test('a node that waits for a lease for one transaction while it releases it for another is told to ask again', async () => {
  const turns = new TurnKeeper(new ManualClock(), defaultTiming);
  await turns.take(key, n1);
  const waiting = turns.take(key, n2);
  turns.end(key, n2);
  assert.equal(await waiting, 'none');
});

test('a node that asks again extends its lease, and waiting nodes are told to ask again', async () => {
  const clock = new ManualClock();
  const turns = new TurnKeeper(clock, defaultTiming);
  await turns.take(key, n1);
  await turns.take(key, n1);
  for (let round = 0; round < 20; round++) {
    const waiting = turns.take(key, n2);
    clock.advance(replicaLimits.turnMsMax);
    assert.equal(await turns.take(key, n1), 'at once');
    assert.equal(await waiting, 'none');
  }
  const next = turns.take(key, n2);
  turns.end(key, n1);
  assert.equal(await next, 'after others');
});

test('no node waits for the lease of a node that is down or silent', async () => {
  const clock = new ManualClock();
  const turns = new TurnKeeper(clock, defaultTiming, (node) => (node === n3 ? replicaLimits.turnMsMax : 0));
  await turns.take(key, n1);
  const [ofSilent, next] = [turns.take(key, n3), turns.take(key, n2)];
  turns.onDown(n1);
  assert.equal(await ofSilent, 'none');
  assert.equal(await next, 'after others');
});
