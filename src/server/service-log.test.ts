import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { RecordingObserver } from '../../test/support/platform/transport-contract-members.ts';
import { ManualClock } from '../../test/support/sim/manual-clock.ts';
import type { Readiness } from '../node/operator/readiness.ts';
import { ServiceLog } from './service-log.ts';
import { TaskList } from '../node/base/background-task.ts';

const ready: Readiness = { ready: true, read: true, write: true, message: 'all nodes are up' };
const alone: Readiness = { ready: false, read: false, write: false, message: 'down: n2, n3' };

/** A node under the control of a test, and the log of it: `after` lets seconds pass, and gives the lines since. */
class Harness {
  readiness = ready;
  counters: Record<string, number> = {};
  readonly #clock = new ManualClock();
  readonly #observer = new RecordingObserver();
  readonly #log: ServiceLog;

  constructor(context: TestContext, readiness = ready) {
    this.readiness = readiness;
    const node = { readiness: () => this.readiness, counters: () => this.counters };
    this.#log = new ServiceLog({
      getNode: () => node,
      tasks: new TaskList(),
      clock: this.#clock,
      observer: this.#observer,
    });
    context.after(() => this.#log.stop());
  }

  after(seconds: number): string[] {
    const before = this.#observer.lines.length;
    for (let second = 0; second < seconds; second++) {
      this.#clock.stall(1_000);
      this.#log.check();
    }
    return this.#observer.lines
      .slice(before)
      .map(({ level, event, message }) => `${level} ${event} ${message}`);
  }
}

test('the log records when quorums were lost and regained, and why', (context) => {
  const harness = new Harness(context);
  assert.deepEqual(harness.after(20), ['info node.ready read and write quorums are available']);
  harness.readiness = { ...alone, read: true };
  assert.deepEqual(harness.after(1), [
    'warn node.not-ready writes may fail for lack of a quorum: down: n2, n3',
  ]);
  assert.deepEqual(harness.after(60), []);
  harness.readiness = ready;
  assert.deepEqual(harness.after(10), []);
  const again = 'read and write quorums have been available again for 10 s, after an outage of 1 min 1 s';
  assert.deepEqual(harness.after(100), [`info node.ready ${again}`]);
});

test('flapping readiness logs only two lines', (context) => {
  const harness = new Harness(context);
  harness.after(1);
  const lines = Array.from({ length: 100 }, (_, second) => {
    harness.readiness = second % 2 === 0 ? alone : ready;
    return harness.after(1);
  });
  assert.equal(lines.flat().length, 1);
  assert.equal(harness.after(20).length, 1);
});

test('a node may take a moment to find its peers, but not forever', (context) => {
  const harness = new Harness(context, alone);
  assert.deepEqual(harness.after(9), []);
  assert.deepEqual(harness.after(5), [
    'warn node.not-ready reads and writes may fail for lack of a quorum: down: n2, n3',
  ]);
});

test('failed requests are logged immediately, then once a minute, and so is the recovery', (context) => {
  const harness = new Harness(context);
  harness.after(30);
  harness.counters = { 'gets.unavailable': 2, 'puts.acknowledged': 9 };
  assert.deepEqual(harness.after(1), ['warn requests.failing 2 requests have failed']);
  const lines: string[] = [];
  for (let second = 1; second <= 120; second++) {
    harness.counters = { 'gets.unavailable': 2 + second, 'admission.refused.late': second * 1_000 };
    lines.push(...harness.after(1));
  }
  assert.deepEqual(lines, [
    'warn requests.failing 60060 requests have failed in the last 1 min',
    'warn requests.failing 60060 requests have failed in the last 1 min',
  ]);
  assert.deepEqual(harness.after(300), ['info requests.answered no request has failed for 1 min']);
  harness.counters = { 'puts.unknown': 1 };
  assert.deepEqual(harness.after(1), ['warn requests.failing 1 request has failed']);
});
