import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { defaultTiming } from '../../core/config.ts';
import { sleep } from '../../ports/clock.ts';
import { silentObserver } from '../../ports/observer.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { StallDetector } from '../requests/admission/stall-detector.ts';
import type { WriteRequest } from '../requests/api/client-request.ts';
import {
  decideHeldWrite,
  TimestampQueue,
  type HeldWriteState,
  type SendHeldWrites,
} from './timestamp-queue.ts';

class QueueFixture {
  readonly clock = new ManualClock();
  readonly homes = { regions: {} };
  /** The timestamps with which each write was sent, or what happened to it instead. */
  readonly events: string[] = [];
  /** The saves of the clock's bound that new timestamps must wait for. */
  readonly saves: Promise<void>[] = [];
  readonly #stallDetector = new StallDetector({ clock: this.clock, observer: silentObserver });
  readonly #queue = new TimestampQueue(
    {
      clock: this.clock,
      homes: this.homes,
      config: { timing: defaultTiming },
      nodeClock: { reserve: () => this.saves.shift() },
    } as unknown as NodeContext,
    this.#stallDetector,
  );

  hold(write: object, { save, onStamp }: { save?: Promise<void>; onStamp?: () => void } = {}): void {
    const stamp = (): SendHeldWrites => {
      onStamp?.();
      return (writes, _waitedMs, timestamps) => this.events.push(...writes.map(() => timestamps));
    };
    const refuse = (): void => void this.events.push('refused');
    this.#queue.hold({ writes: [write as WriteRequest], waitedMs: 0, stamp, refuse }, save);
  }

  /** A client that either waits, or has closed right after sending. */
  createClient(hasLeft: boolean): object {
    const presence = { hasLeftAtOnce: hasLeft, onDrop: () => void this.events.push('dropped') };
    return { isDisconnected: hasLeft, presence };
  }

  /** Pauses the process for longer than the default timeout. */
  pause(): void {
    // No timer fires during a pause.
    this.#stallDetector.stop();
    this.clock.advance(2 * defaultTiming.requestTimeoutMs);
  }

  async runFor(durationMs: number): Promise<void> {
    for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs += 10) {
      this.clock.advance(10);
      await setImmediate();
    }
  }
}

test('a write is refused if the process pauses beyond its timeout while its timestamp is minted', async () => {
  const queue = new QueueFixture();
  queue.hold({}, { onStamp: () => queue.pause() });
  await queue.runFor(1000);
  assert.deepEqual(queue.events, ['refused']);
});

for (const [heldMs, hasLeft, expected] of [
  [500, false, 'new'],
  [10, true, 'new'],
  [500, true, 'dropped, refused'],
] as const) {
  test(`if the regions change while a write waits for the disk for ${heldMs} ms (client left: ${hasLeft}): ${expected}`, async () => {
    const queue = new QueueFixture();
    queue.hold({ client: queue.createClient(hasLeft) }, { save: sleep(queue.clock, heldMs) });
    queue.homes.regions = {};
    await queue.runFor(heldMs + 200);
    assert.equal(queue.events.join(', '), expected);
  });
}

test('a restamped write waits until the bound of the clock is on disk, and the writes behind it are restamped too', async () => {
  const queue = new QueueFixture();
  queue.hold({}, { save: sleep(queue.clock, 10) });
  queue.homes.regions = {};
  queue.saves.push(sleep(queue.clock, 100));
  queue.hold({});
  await queue.runFor(50);
  assert.deepEqual(queue.events, []);
  await queue.runFor(100);
  assert.deepEqual(queue.events, ['new', 'new']);
});

const freshWrite: HeldWriteState = {
  ageMs: 999,
  timeoutMs: 1_000,
  isOvertaken: false,
  haveRegionsChanged: false,
};

for (const [situation, changes, expected] of [
  ['is within its timeout', {}, 'send'],
  ['is behind a restamped write', { isOvertaken: true }, 'restamp'],
  ['was stamped before a failover', { haveRegionsChanged: true }, 'restamp'],
  ['has timed out', { ageMs: 1_000 }, 'refuse'],
  ['has timed out behind a restamped write', { ageMs: 1_000, isOvertaken: true }, 'refuse'],
  ['has timed out during a failover', { ageMs: 1_000, haveRegionsChanged: true }, 'refuse'],
] as const) {
  test(`the decision on a held write that ${situation} is to ${expected} it`, () => {
    assert.equal(decideHeldWrite({ ...freshWrite, ...changes }), expected);
  });
}
