import assert from 'node:assert/strict';
import { test } from 'node:test';

import { ManualClock } from '../../../../test/support/sim/manual-clock.ts';
import { defaultTiming } from '../../../core/config.ts';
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
