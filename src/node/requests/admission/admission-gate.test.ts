import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AdmissionLimit } from '../../../core/latency/admission-limit.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import { limits } from '../../../core/limits.ts';
import { murmur3 } from '../../../core/ring/partitioner.ts';
import { ManualClock } from '../../../../test/support/sim/manual-clock.ts';
import { AdmissionGate, type Admission } from './admission-gate.ts';
import { createWrite, type WriteRequest } from '../api/client-request.ts';
import { LargeWriteLimiter } from '../../coordinator/large-write-limiter.ts';
import { silentObserver } from '../../../ports/observer.ts';
import { ClientPresence } from './departed-clients.ts';

const longTimeoutMs = 10_000;

interface Harness {
  readonly clock: ManualClock;
  readonly gate: AdmissionGate;
  readonly counts: ReadonlyMap<string, number>;
  /** Makes a request wait, and adds its outcome to `outcomes` under its name. */
  readonly wait: (
    name: string,
    options?: { readonly client?: { isDisconnected: boolean }; readonly waitMsMax?: number },
  ) => void;
  readonly outcomes: string[];
  /** Finishes requests, and admits the queued requests that then fit. */
  readonly leave: (count?: number) => Promise<void>;
  /** Lets continuations run. */
  readonly settle: () => Promise<void>;
}

function createHarness(limit: number): Harness {
  const clock = new ManualClock();
  const counts = new Map<string, number>();
  const outcomes: string[] = [];
  const gate = new AdmissionGate({
    clock,
    observer: { count: (name, by = 1) => counts.set(name, (counts.get(name) ?? 0) + by) },
    limit: new AdmissionLimit({ start: limit, min: limit, max: limit, targetMsMin: 20 }),
  });
  const tell = (name: string) => (admission: Admission) =>
    outcomes.push(admission.kind === 'admitted' ? name : `${name} ${admission.reason}`);
  const settle = async (): Promise<void> => {
    for (let turn = 0; turn < 4; turn++) await Promise.resolve();
  };
  return {
    clock,
    gate,
    counts,
    outcomes,
    wait: (name, { client, waitMsMax = longTimeoutMs } = {}) => {
      assert.equal(gate.tryEnter(), false, 'there is room');
      void gate.wait({ client, waitMsMax }).then(tell(name));
    },
    leave: async (count = 1) => {
      for (let left = 0; left < count; left++) gate.leave(clock.monotonicNow(), true);
      await settle();
    },
    settle,
  };
}

function fill(gate: AdmissionGate, count: number): void {
  for (let entered = 0; entered < count; entered++) assert.equal(gate.tryEnter(), true);
}

test('requests enter at once up to the limit, and one more for each that leaves', async () => {
  const { gate, wait, outcomes, settle, leave } = createHarness(2);
  fill(gate, 2);
  wait('a');
  wait('b');
  await settle();
  assert.deepEqual(outcomes, []);
  await leave();
  assert.deepEqual(outcomes, ['a']);
  assert.deepEqual([gate.inFlight, gate.queueLength], [2, 1]);
  await leave(2);
  assert.deepEqual(outcomes, ['a', 'b']);
  assert.deepEqual([gate.inFlight, gate.queueLength], [1, 0]);
});

test('the queue is FIFO while waits are short', async () => {
  const { gate, clock, wait, outcomes, leave } = createHarness(1);
  fill(gate, 1);
  for (const name of ['a', 'b', 'c', 'd']) {
    wait(name);
    clock.advance(10);
  }
  await leave(4);
  assert.deepEqual(outcomes, ['a', 'b', 'c', 'd']);
});

test('when the oldest has waited for nearly as long as it may, the newest goes first', async () => {
  const { gate, clock, wait, outcomes, leave } = createHarness(1);
  fill(gate, 1);
  for (const name of ['a', 'b', 'c', 'd']) {
    wait(name);
    clock.advance(10);
  }
  clock.advance(0.8 * replicaLimits.admissionWaitMsMax);
  await leave(2);
  assert.deepEqual(outcomes, ['d', 'c']);
});

test('the client timeout is learned from disconnects, and the queue then switches to LIFO sooner', async () => {
  for (const gone of [0, 60]) {
    const { gate, clock, wait, outcomes, settle } = createHarness(1);
    fill(gate, 1);
    for (let index = 0; index < gone; index++) {
      const client = { isDisconnected: false };
      wait(`gone ${index}`, { client });
      client.isDisconnected = true;
    }
    clock.advance(replicaLimits.admissionSweepMs);
    for (const name of ['a', 'b', 'c', 'd']) wait(name);
    clock.advance(100);
    gate.leave(clock.monotonicNow(), true);
    await settle();
    assert.equal(outcomes.at(-1), gone === 0 ? 'a' : 'd');
  }
});

test('a few requests that wait for a slow disk are admitted in order, however long that takes', async () => {
  const { gate, clock, wait, outcomes, settle } = createHarness(2);
  // A sync takes 300 ms and serves two writes. Two more wait, and each answered client asks again at once.
  const began: number[] = [];
  const begin = (): void => void began.push(clock.monotonicNow());
  fill(gate, 2);
  begin();
  begin();
  let asked = 0;
  for (; asked < 2; asked++) wait(`${asked}`);
  for (let sync = 0; sync < 20; sync++) {
    for (let step = 0; step < 30; step++) clock.advance(10);
    for (const beganAtMs of began.splice(0)) {
      gate.leave(beganAtMs, true);
      wait(`${asked++}`);
      begin();
    }
    await settle();
  }
  assert.deepEqual(
    outcomes,
    Array.from({ length: 40 }, (_, index) => `${index}`),
  );
});

test('a request is refused after the maximum wait, and not before', async () => {
  const { gate, clock, wait, outcomes, settle, counts } = createHarness(1);
  fill(gate, 1);
  wait('patient');
  wait('hurried', { waitMsMax: 100 });
  clock.advance(99);
  await settle();
  assert.deepEqual(outcomes, []);
  clock.advance(1 + replicaLimits.admissionSweepMs);
  await settle();
  assert.deepEqual(outcomes, ['hurried too-late']);
  clock.advance(replicaLimits.admissionWaitMsMax - 150 - replicaLimits.admissionSweepMs);
  await settle();
  assert.equal(outcomes.length, 1);
  clock.advance(100 + replicaLimits.admissionSweepMs);
  await settle();
  assert.deepEqual(outcomes, ['hurried too-late', 'patient too-late']);
  assert.equal(counts.get('admission.refused.late'), 2);
  assert.equal(gate.queueLength, 0);
  assert.equal(clock.timers, 0, 'an empty queue needs no sweep');
});

test('a request is not refused for time during which the process stalled', async () => {
  const { gate, clock, wait, outcomes, settle, leave } = createHarness(1);
  fill(gate, 1);
  wait('a');
  wait('hurried', { waitMsMax: 1_000 });
  clock.stall(3 * replicaLimits.admissionWaitMsMax);
  await settle();
  assert.deepEqual(outcomes, ['hurried too-late'], 'its client has given up');
  await leave();
  assert.deepEqual(outcomes, ['hurried too-late', 'a']);
});

test('a request whose deadline has passed does not start, even below the limit', async () => {
  const { gate, clock, wait, outcomes, leave } = createHarness(1);
  fill(gate, 1);
  wait('a', { waitMsMax: 30 });
  clock.advance(40);
  await leave();
  assert.deepEqual(outcomes, ['a too-late']);
  assert.equal(gate.inFlight, 0);
});

test('no request starts for a client that has disconnected', async () => {
  const { gate, wait, outcomes, counts, leave } = createHarness(1);
  const client = { isDisconnected: false };
  const other = { isDisconnected: false };
  fill(gate, 1);
  wait('a', { client });
  wait('b', { client: other });
  wait('c');
  client.isDisconnected = true;
  await leave();
  assert.deepEqual(outcomes, ['a client-gone', 'b']);
  assert.equal(gate.inFlight, 1);
  assert.equal(counts.get('admission.dropped'), 1);
});

test('a client that disconnects while it waits is noticed by the next sweep', async () => {
  const { gate, clock, wait, outcomes, settle } = createHarness(1);
  const client = { isDisconnected: false };
  fill(gate, 1);
  wait('a', { client });
  client.isDisconnected = true;
  clock.advance(replicaLimits.admissionSweepMs);
  await settle();
  assert.deepEqual(outcomes, ['a client-gone']);
  assert.equal(gate.queueLength, 0);
});

test('a request beyond the queue limit is refused immediately', async () => {
  const { gate, wait, outcomes, settle, counts } = createHarness(1);
  fill(gate, 1);
  for (let index = 0; index < replicaLimits.admissionQueueMax; index++) {
    wait(String(index));
    assert.equal(gate.isSaturated, index + 1 >= replicaLimits.admissionSaturatedLength);
  }
  wait('more');
  await settle();
  assert.deepEqual(outcomes, ['more full']);
  assert.equal(gate.queueLength, replicaLimits.admissionQueueMax);
  assert.equal(counts.get('admission.refused.full'), 1);
});

test('measurement windows continue while all requests hang, so that more may start', async () => {
  const clock = new ManualClock();
  const gate = new AdmissionGate({ clock, observer: { count: () => undefined } });
  fill(gate, limits.admissionLimitStart);
  let admitted = 0;
  for (let index = 0; index < 100; index++) {
    assert.equal(gate.tryEnter(), false);
    void gate.wait({ client: undefined, waitMsMax: longTimeoutMs }).then(({ kind }) => {
      if (kind === 'admitted') admitted++;
    });
  }
  // None of the requests is answered.
  for (let step = 0; step < 30; step++) {
    clock.advance(10);
    await Promise.resolve();
  }
  assert.equal(admitted, 100);
});

test('stopping refuses all queued requests, and queues no more', async () => {
  const { gate, clock, wait, outcomes, settle } = createHarness(1);
  fill(gate, 1);
  wait('a');
  wait('b');
  gate.stop();
  wait('c');
  await settle();
  assert.deepEqual(outcomes.toSorted(), ['a stopping', 'b stopping', 'c stopping']);
  assert.equal(clock.timers, 0);
  gate.leave(clock.monotonicNow(), true);
  assert.equal(gate.inFlight, 0);
});

test('the status reports the queue and the latencies', () => {
  const { gate, clock, wait } = createHarness(1);
  fill(gate, 1);
  wait('a');
  clock.advance(30);
  const { limit, inFlight, queued, oldestMs, averageMs } = gate.status;
  assert.deepEqual(
    { limit, inFlight, queued, oldestMs, averageMs },
    {
      limit: 1,
      inFlight: 1,
      queued: 1,
      oldestMs: 30,
      averageMs: undefined,
    },
  );
  gate.leave(0, true);
  assert.equal(gate.status.averageMs, 30);
  assert.equal(gate.status.baselineMs, 30);
});

test('large values are written a few at a time, in order, and not for a disconnected client', () => {
  const clock = new ManualClock();
  const longWrites = new LargeWriteLimiter({ clock, observer: silentObserver });
  const value = new Uint8Array(replicaLimits.largeWriteBytesMax / 2);
  const told: string[] = [];
  const enter = (
    name: string,
    options: { timeoutMs?: number; client?: { isDisconnected: boolean } } = {},
  ): WriteRequest => {
    const write = createWrite(
      murmur3,
      { key: Buffer.from(name), value, client: undefined, ...options },
      () => undefined,
    );
    assert.ok(LargeWriteLimiter.isLarge(write));
    longWrites.acquire(write, {
      start: () => told.push(name),
      refuse: (reason) => told.push(`${name} ${reason}`),
    });
    return write;
  };
  const client = { isDisconnected: false };
  const [a, b] = [enter('a'), enter('b')];
  enter('c');
  enter('impatient', { timeoutMs: 100 });
  enter('gone', { client });
  enter('d');
  enter('e');
  assert.deepEqual(told.splice(0), ['a', 'b']);
  clock.advance(1_000);
  client.isDisconnected = true;
  longWrites.release(a);
  assert.deepEqual(told.splice(0), ['c']);
  longWrites.release(b);
  assert.deepEqual(told.splice(0), ['impatient too-late', 'gone client-gone', 'd']);
  longWrites.stop();
  assert.deepEqual(told, ['e stopping']);
});

for (const [hasLeftAtOnce, ahead, waitMs, expected] of [
  [false, 'its own', 0, 'client-gone'],
  [false, "another client's", 0, 'client-gone'],
  [true, 'its own', 1_001, 'started'],
  [true, "another client's", 1_000, 'started'],
  [true, "another client's", 1_001, 'client-gone'],
] as const) {
  test(`a large write of a client that has left ${hasLeftAtOnce ? 'at once' : 'later'}, ${waitMs} ms behind ${ahead}: ${expected}`, () => {
    const clock = new ManualClock();
    const limiter = new LargeWriteLimiter({ clock, observer: silentObserver });
    const value = new Uint8Array(replicaLimits.largeWriteBytesMax);
    const presence = Object.assign(new ClientPresence(), { hasLeftAtOnce });
    const client = { isDisconnected: true, presence };
    const second = createWrite(murmur3, { key: Buffer.from('k'), value, client }, () => undefined);
    const first = { ...second, client: ahead === 'its own' ? client : { isDisconnected: true } };
    const told: string[] = [];
    for (const write of [first, second])
      limiter.acquire(write, { start: () => told.push('started'), refuse: (reason) => told.push(reason) });
    clock.advance(waitMs);
    limiter.release(first);
    assert.deepEqual(told, ['started', expected]);
    assert.equal(presence.hasDroppedWrite, expected !== 'started');
  });
}

test('a request that times out at a closed gate is refused for the reason that still holds', async () => {
  const { clock, gate, wait, outcomes, settle } = createHarness(1);
  gate.close('no-peers');
  gate.close('switching');
  for (const reason of ['no-peers', 'switching'] as const) {
    wait('request');
    clock.advance(2 * longTimeoutMs);
    await settle();
    assert.deepEqual(outcomes.splice(0), [`request ${reason}`]);
    gate.open(reason);
  }
  assert.ok(gate.tryEnter());
});

test('leaving without admission, or waiting below the limit, is a bug', () => {
  const { gate } = createHarness(1);
  assert.throws(() => gate.leave(0, false), /only an admitted request/);
  assert.throws(() => gate.wait({ client: undefined, waitMsMax: longTimeoutMs }), /below its limit/);
});

test('releasing a large write twice is a bug', () => {
  const limiter = new LargeWriteLimiter({ clock: new ManualClock(), observer: silentObserver });
  const write = createWrite(
    murmur3,
    { key: Buffer.from('k'), value: new Uint8Array(1), client: undefined },
    () => undefined,
  );
  limiter.acquire(write, { start: () => limiter.release(write), refuse: (reason) => assert.fail(reason) });
  assert.throws(() => limiter.release(write), /only a large write in flight/);
});
