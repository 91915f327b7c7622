import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '../../../../test/support/sim/manual-clock.ts';
import { StallDetector } from './stall-detector.ts';
import { silentObserver } from '../../../ports/observer.ts';
import { ClientPresence, type WaitingClient } from './departed-clients.ts';

interface Harness {
  readonly clock: ManualClock;
  readonly stallDetector: StallDetector;
  /** Handles a write like the coordinator, and adds its outcome to `outcomes`. */
  readonly write: (name: string, client: { isDisconnected: boolean }) => Promise<void>;
  readonly outcomes: string[];
  readonly pass: (ms: number) => Promise<void>;
}

function createHarness(): Harness {
  const clock = new ManualClock();
  const stallDetector = new StallDetector({ clock, observer: silentObserver });
  const outcomes: string[] = [];
  const write = async (name: string, client: { isDisconnected: boolean }): Promise<void> => {
    const endsRead = stallDetector.waitForPendingEofs();
    if (endsRead !== undefined) await endsRead;
    outcomes.push(stallDetector.isAbandoned(client) ? `${name} is left behind` : name);
  };
  const pass = async (ms: number): Promise<void> => {
    for (let step = 0; step < 20; step++) {
      clock.advance(ms / 20);
      for (let turn = 0; turn < 5; turn++) await Promise.resolve();
    }
  };
  return { clock, stallDetector, write, outcomes, pass };
}

const patient = { isDisconnected: false };

function leftAfterStalls(stallCountAtSend: number): WaitingClient {
  return { isDisconnected: true, presence: Object.assign(new ClientPresence(), { stallCountAtSend }) };
}

test('after a stall a write waits until the EOF of its connection would have been read', async () => {
  const { clock, write, outcomes, pass } = createHarness();
  const impatient = { isDisconnected: false };
  void write('before', patient);
  await pass(1_000);
  void write('idle', patient);
  assert.deepEqual(outcomes, ['before', 'idle']);
  // The request is read before any timer runs, and the EOF after it.
  clock.startTimer(-1, () => {
    void write('impatient', impatient);
    void write('patient', patient);
  });
  clock.startTimer(0, () => (impatient.isDisconnected = true));
  clock.stall(5_000);
  assert.equal(outcomes.length, 2);
  await pass(200);
  assert.deepEqual(outcomes.slice(2), ['impatient is left behind', 'patient']);
});

test('a connection that is accepted some time after a stall is read up to its EOF too', async () => {
  const { clock, write, outcomes, pass } = createHarness();
  clock.stall(300);
  await pass(1_000);
  const late = { isDisconnected: false };
  void write('late', late);
  clock.setImmediate(() => (late.isDisconnected = true));
  await pass(10);
  await pass(5_000);
  void write('half closed', { isDisconnected: true });
  assert.deepEqual(outcomes, ['late is left behind', 'half closed']);
});

test('a request that was sent after the last stall runs although its client has disconnected', async () => {
  const { clock, stallDetector, pass } = createHarness();
  const told: number[] = [];
  stallDetector.subscribe((stalls) => told.push(stalls));
  clock.stall(300);
  await pass(200);
  assert.deepEqual(told, [0, 1]);
  assert.equal(stallDetector.isAbandoned(leftAfterStalls(0)), true);
  assert.equal(stallDetector.isAbandoned(leftAfterStalls(1)), false);
  clock.stall(300);
  await pass(200);
  assert.equal(stallDetector.isAbandoned(leftAfterStalls(1)), true);
});

test('a suspend of the machine is detected by the wall clock', async () => {
  const { clock, write, outcomes, pass } = createHarness();
  clock.setWall(clock.wallNow() + 60_000);
  void write('first', patient);
  assert.deepEqual(outcomes, []);
  await pass(200);
  assert.deepEqual(outcomes, ['first']);
});

test('a second stall restarts the wait, and no timer runs after a stop', async () => {
  const { clock, stallDetector, write, outcomes, pass } = createHarness();
  clock.stall(1_000);
  const impatient = { isDisconnected: false };
  void write('impatient', impatient);
  clock.stall(1_000);
  await pass(40);
  impatient.isDisconnected = true;
  assert.deepEqual(outcomes, []);
  await pass(100);
  assert.deepEqual(outcomes, ['impatient is left behind']);
  stallDetector.stop();
  assert.equal(clock.timers, 0);
});

test('a disk stall and each write that it drops are counted and logged, and the connection loses its later writes too', async () => {
  const clock = new ManualClock();
  const events: string[] = [];
  const stallDetector = new StallDetector({
    clock,
    observer: {
      count: (name) => events.push(name),
      log: (level, event, _, fields) => events.push(`${level} ${event} ${JSON.stringify(fields)}`),
    },
  });
  const save = Promise.resolve();
  stallDetector.watchSave(save);
  clock.advance(300);
  await save;
  assert.equal(stallDetector.measurePauseAgeMs(0), 0);
  const client = leftAfterStalls(0);
  assert.ok(stallDetector.dropIfAbandoned(client));
  clock.advance(6_000);
  assert.ok(stallDetector.dropIfAbandoned(client));
  assert.deepEqual(events, [
    'disk.stalled',
    'warn disk.stalled {"tookMs":300}',
    'writes.dropped.disk',
    'warn write.dropped {"code":"disk"}',
    'writes.dropped.earlier-drop',
    'warn write.dropped {"code":"earlier-drop"}',
  ]);
});

test('a disconnected client that has sent input since the stall is spared', () => {
  const clock = new ManualClock();
  const detector = new StallDetector({ clock, observer: silentObserver });
  detector.stop();
  clock.advance(1_000);
  assert.equal(detector.pollStallCount(), 1);
  const drops = [0, 1].map((stallCountAtSend) => {
    const presence = { stallCountAtSend, onDrop: (): void => undefined };
    return detector.dropIfDisconnected({ isDisconnected: true, presence } as WaitingClient, 0);
  });
  assert.deepEqual(drops, [true, false]);
});

test('a freeze drops the write of a client that seemed to have left at once, without waiting for the next check', () => {
  const nodeClock = { freezeDetector: { freezeCount: 0 } };
  const stallDetector = new StallDetector({ clock: new ManualClock(), observer: silentObserver, nodeClock });
  const presence = Object.assign(new ClientPresence(), { hasLeftAtOnce: true });
  assert.equal(stallDetector.dropIfAbandoned({ isDisconnected: true, presence }), false);
  nodeClock.freezeDetector.freezeCount++;
  assert.equal(stallDetector.dropIfAbandoned({ isDisconnected: true, presence }), true);
});
