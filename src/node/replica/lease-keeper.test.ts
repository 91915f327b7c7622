import assert from 'node:assert/strict';
import test from 'node:test';

import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { defaultTiming, type NodeId } from '../../core/config.ts';
import type { LeaseResult } from '../../protocol/messages.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { LeaseKeeper } from './lease-keeper.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];
const { keyLeaseMsMax } = replicaLimits;

/** Requests a lease of `node` on the keys with these hashes. */
function ask(leases: LeaseKeeper, node: NodeId, keyHashes = [1], options = {}): Promise<LeaseResult> {
  return leases.acquire(node, { id: 0, keyHashes, mayWait: true, extraMs: 0, ...options });
}

test('leases are granted in order, and a lease that is not released expires', async () => {
  const clock = new ManualClock();
  const leases = new LeaseKeeper(clock, defaultTiming);
  assert.equal(await ask(leases, n1), 'granted');
  const [second, third] = [ask(leases, n2), ask(leases, n3)];
  leases.release(n1, 0);
  assert.equal(await second, 'granted-after-wait');
  clock.advance(keyLeaseMsMax);
  assert.equal(await third, 'taken');
  assert.equal(await ask(leases, n3), 'granted-after-wait');
});

test('a lease lasts longer by the round trips of its holder', async () => {
  const clock = new ManualClock();
  const leases = new LeaseKeeper(clock, defaultTiming);
  await ask(leases, n1, [1], { extraMs: 400 });
  clock.advance(keyLeaseMsMax + 399);
  assert.equal(await ask(leases, n2, [1], { mayWait: false }), 'taken');
  clock.advance(1);
  assert.equal(await ask(leases, n2, [1], { mayWait: false }), 'granted');
});

test('a request for several keys waits for all of them, and later requests do not pass it', async () => {
  const leases = new LeaseKeeper(new ManualClock(), defaultTiming);
  await ask(leases, n1, [1]);
  const wide = ask(leases, n2, [1, 2, 2]);
  assert.equal(await ask(leases, n3, [2], { mayWait: false }), 'taken');
  assert.equal(await ask(leases, n3, [3], { id: 1 }), 'granted');
  const narrow = ask(leases, n3, [2]);
  leases.release(n1, 0);
  assert.equal(await wide, 'granted-after-wait');
  leases.release(n2, 0);
  assert.equal(await narrow, 'granted-after-wait');
});

test('a waiting node keeps its place while it asks again, and loses it once it stops', async () => {
  const clock = new ManualClock();
  const leases = new LeaseKeeper(clock, defaultTiming);
  await ask(leases, n1, [1], { extraMs: 10_000 });
  void ask(leases, n1, [1], { id: 1 });
  for (const waiters of [
    [n2, n3],
    [n3, n2],
    [n3, n2],
    [n3, n2],
  ]) {
    const replies = waiters.map((node) => ask(leases, node));
    clock.advance(keyLeaseMsMax / 2);
    assert.deepEqual(await Promise.all(replies), ['taken', 'taken']);
  }
  leases.release(n1, 0);
  const [third, second] = [ask(leases, n3), ask(leases, n2)];
  assert.equal(await Promise.race([third, second.then(() => n2)]), n2);
});

test('a node that asks again extends its lease, and waiting nodes are told so', async () => {
  const clock = new ManualClock();
  const leases = new LeaseKeeper(clock, defaultTiming);
  await ask(leases, n1);
  for (let round = 0; round < 20; round++) {
    assert.equal(await ask(leases, n1), 'granted');
    const waiting = ask(leases, n2);
    clock.advance(keyLeaseMsMax);
    assert.equal(await waiting, 'extended');
  }
  const next = ask(leases, n2);
  leases.release(n1, 0);
  assert.equal(await next, 'granted-after-wait');
});

test('two requests of one node for the same lease wait together', async () => {
  const leases = new LeaseKeeper(new ManualClock(), defaultTiming);
  await ask(leases, n1);
  const both = Promise.all([ask(leases, n2), ask(leases, n2)]);
  leases.release(n1, 0);
  assert.deepEqual(await both, ['granted-after-wait', 'granted-after-wait']);
});

test('no node waits for the lease of a node that is down or silent', async () => {
  const leases = new LeaseKeeper(new ManualClock(), defaultTiming, (node) =>
    node === n3 ? keyLeaseMsMax : 0,
  );
  await ask(leases, n1);
  const [ofSilent, next] = [ask(leases, n3), ask(leases, n2)];
  leases.onDown(n1);
  assert.equal(await ofSilent, 'taken');
  assert.equal(await next, 'granted-after-wait');
});
