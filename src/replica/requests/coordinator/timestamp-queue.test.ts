import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { ManualClock } from '../../../../test/support/sim/manual-clock.ts';
import { defaultTiming } from '../../../core/config.ts';
import { sleep } from '../../../ports/clock.ts';
import { silentObserver } from '../../../ports/observer.ts';
import type { NodeContext } from '../../node-context.ts';
import { StallDetector } from '../admission/stall-detector.ts';
import type { WriteRequest } from '../api/client-request.ts';
import { TimestampQueue, type SendHeldWrites } from './timestamp-queue.ts';

test('a write is restamped if the process pauses while its timestamp is minted', async () => {
  const clock = new ManualClock();
  const context = { clock, config: { timing: defaultTiming }, nodeClock: { reserve: () => undefined } };
  const stallDetector = new StallDetector({ clock, observer: silentObserver });
  // No timer fires during a pause.
  stallDetector.stop();
  const queue = new TimestampQueue(context as unknown as NodeContext, stallDetector);
  const events: string[] = [];
  const stamp = (): SendHeldWrites => {
    clock.advance(2 * defaultTiming.requestTimeoutMs);
    return (writes, _waitedMs, timestamps) => events.push(`sent ${writes.length}: ${timestamps}`);
  };
  queue.hold(
    { writes: [{} as WriteRequest], waitedMs: 0, stamp, refuse: () => events.push('refused') },
    undefined,
  );
  for (let step = 0; step < 100; step++) {
    clock.advance(10);
    await Promise.resolve();
  }
  assert.deepEqual(events, ['sent 1: new']);
});

for (const [heldMs, isDisconnected, expected] of [
  [500, false, 'new'],
  [10, true, 'new'],
  [500, true, 'dropped, refused'],
] as const) {
  test(`if the regions change while a write waits for the disk for ${heldMs} ms (client left: ${isDisconnected}): ${expected}`, async () => {
    const clock = new ManualClock();
    const homes = { regions: {} };
    const context = {
      clock,
      homes,
      config: { timing: defaultTiming },
      nodeClock: { reserve: () => undefined },
    };
    const stallDetector = new StallDetector({ clock, observer: silentObserver });
    const queue = new TimestampQueue(context as unknown as NodeContext, stallDetector);
    const events: string[] = [];
    const send: SendHeldWrites = (writes, _waitedMs, timestamps) =>
      events.push(...writes.map(() => timestamps));
    const presence = { hasLeftAtOnce: isDisconnected, onDrop: () => void events.push('dropped') };
    const writes = [{ client: { isDisconnected, presence } } as WriteRequest];
    queue.hold(
      { writes, waitedMs: 0, stamp: () => send, refuse: () => events.push('refused') },
      sleep(clock, heldMs),
    );
    homes.regions = {};
    for (let elapsedMs = 0; elapsedMs < heldMs + 200; elapsedMs += 10) {
      clock.advance(10);
      await setImmediate();
    }
    assert.equal(events.join(', '), expected);
  });
}

test('the write of a client that left during a pause is not restamped behind another write', async () => {
  const clock = new ManualClock();
  const context = { clock, config: { timing: defaultTiming }, nodeClock: { reserve: () => undefined } };
  const stallDetector = new StallDetector({ clock, observer: silentObserver });
  stallDetector.stop();
  const queue = new TimestampQueue(context as unknown as NodeContext, stallDetector);
  const events: string[] = [];
  const send: SendHeldWrites = (writes, _waitedMs, timestamps) =>
    events.push(...writes.map(() => timestamps));
  const client = { isDisconnected: true, presence: { hasLeftAtOnce: true, onDrop: (): void => undefined } };
  for (const write of [{}, { client, options: { timeoutMs: 60_000 } }] as WriteRequest[])
    queue.hold(
      { writes: [write], waitedMs: 0, stamp: () => send, refuse: () => events.push('refused') },
      undefined,
    );
  clock.advance(2 * defaultTiming.requestTimeoutMs);
  await setImmediate();
  assert.deepEqual(events, ['new', 'refused']);
});
