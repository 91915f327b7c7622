import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replicaLimits } from '../base/replica-limits.ts';
import type { Observer } from '../../ports/observer.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import type { ScrubOptions, ScrubReport } from '../../storage/store.ts';
import { ScrubLoop } from './scrub-loop.ts';
import { TaskList } from '../base/background-task.ts';

const clean: ScrubReport = { records: 10, bytes: 1_000, corrupt: 0, sumMismatches: 0 };
const hour = 3_600_000;

/** A store whose scrubs run until the test finishes them. */
class Harness {
  readonly clock = new ManualClock();
  readonly scrubs: (ScrubOptions & PromiseWithResolvers<ScrubReport>)[] = [];
  readonly logged: string[] = [];
  readonly loop: ScrubLoop;

  readonly tasks = new TaskList();

  constructor(periodMs: number) {
    const observer: Observer = {
      log: (level, event) => void this.logged.push(`${level} ${event}`),
      count: () => undefined,
    };
    const scrub = (options: ScrubOptions): Promise<ScrubReport> => {
      const ending = Promise.withResolvers<ScrubReport>();
      this.scrubs.push({ ...options, ...ending });
      return ending.promise;
    };
    this.loop = new ScrubLoop({ store: { scrub }, tasks: this.tasks, clock: this.clock, observer, periodMs });
  }
}

/** Lets everything that is ready run. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 20; turn++) await Promise.resolve();
}

/** Lets a long time pass. */
async function pass(clock: ManualClock, durationMs: number): Promise<void> {
  const endMs = clock.monotonicNow() + durationMs;
  while (clock.monotonicNow() < endMs) {
    clock.advance(Math.min(1_000, endMs - clock.monotonicNow()));
    await settle();
  }
}

test('a node scrubs slowly, first an hour after its start and then once in every period', async () => {
  const { loop, clock, scrubs } = new Harness(2 * hour);
  loop.start();
  await settle();
  await pass(clock, replicaLimits.scrubDelayMs - 1);
  assert.equal(scrubs.length, 0);
  assert.deepEqual(loop.status(), { periodMs: 2 * hour, latestRun: undefined, completedCount: 0 });
  await pass(clock, 1);
  assert.equal(scrubs[0]?.bytesPerSecond, replicaLimits.scrubBytesPerSecond);
  assert.equal(loop.status().latestRun?.state, 'running');
  scrubs[0]?.resolve(clean);
  await settle();
  assert.equal(loop.status().latestRun?.state, 'done');
  assert.equal(loop.status().latestRun?.isManual, false);
  await pass(clock, 2 * hour - 1);
  assert.equal(scrubs.length, 1);
  await pass(clock, 1);
  assert.equal(scrubs.length, 2);
  scrubs[1]?.resolve(clean);
  await loop.stop();
  assert.equal(loop.status().completedCount, 1);
});

test('a failed automatic scrub is retried after an hour', async () => {
  const { loop, clock, scrubs, logged, tasks } = new Harness(100 * hour);
  loop.start();
  await settle();
  await pass(clock, hour);
  scrubs[0]?.reject(new Error('the disk is gone'));
  await settle();
  await pass(clock, hour - 1);
  assert.equal(scrubs.length, 1);
  assert.deepEqual(logged, ['warn scrub.failed']);
  assert.equal(tasks.status()[0]?.failureCount, 1, 'waiting for the retry is no success');
  await pass(clock, 1);
  assert.equal(scrubs.length, 2);
  scrubs[1]?.resolve(clean);
  await loop.stop();
});

test('with a period of 0 a node scrubs only when it is asked to', async () => {
  const { loop, clock, scrubs } = new Harness(0);
  loop.start();
  await settle();
  await pass(clock, 5 * hour);
  assert.equal(scrubs.length, 0);
  const asked = loop.runNow();
  assert.equal(scrubs[0]?.bytesPerSecond, replicaLimits.manualScrubBytesPerSecond);
  scrubs[0]?.resolve(clean);
  assert.deepEqual(await asked, clean);
  assert.equal(loop.status().latestRun?.isManual, true);
  await loop.stop();
});

test('a second scrub is refused while one is running, and allowed afterwards', async () => {
  const { loop, scrubs } = new Harness(0);
  const first = loop.runNow();
  await assert.rejects(loop.runNow(), { code: 'OVERLOADED' });
  scrubs[0]?.resolve(clean);
  await first;
  const second = loop.runNow();
  scrubs[1]?.reject(new Error('the disk is gone'));
  await assert.rejects(second, /the disk is gone/);
  assert.equal(loop.status().latestRun?.state, 'failed');
  assert.equal(loop.status().latestRun?.error, 'the disk is gone');
  const third = loop.runNow();
  scrubs[2]?.resolve(clean);
  assert.deepEqual(await third, clean);
});

test('a scrub reports its progress, and logs corruption as an error', async () => {
  const { loop, scrubs, logged } = new Harness(0);
  const shown: number[] = [];
  const asked = loop.runNow(({ records }) => void shown.push(records));
  scrubs[0]?.onProgress?.({ ...clean, records: 4 });
  assert.equal(loop.status().latestRun?.report.records, 4);
  scrubs[0]?.resolve({ ...clean, corrupt: 1 });
  await asked;
  assert.deepEqual(shown, [4]);
  assert.deepEqual(logged, ['error scrub.found-damage']);
});

test('a stopping node aborts its scrub and waits for it', async () => {
  const { loop, scrubs } = new Harness(0);
  const asked = loop.runNow();
  const stopped = loop.stop();
  assert.equal(scrubs[0]?.signal?.aborted, true);
  scrubs[0]?.resolve(clean);
  await Promise.all([asked, stopped]);
  assert.equal(loop.status().latestRun?.state, 'stopped');
  assert.equal(loop.status().completedCount, 0);
});
