import assert from 'node:assert/strict';
import { test } from 'node:test';

import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { KeyQueues, type Batch, type QueuedUpdate } from './key-queues.ts';

/** An update, named after its records, such as `ab`. A name with `!` needs a prepared round without other records, and one with `=` is a plain write. */
class Change implements QueuedUpdate {
  readonly name: string;
  readonly records: QueuedUpdate['records'];
  readonly runsAlone: boolean;
  readonly needsPrepare: boolean;
  readonly renewed: string[] = [];
  isSettled = false;

  constructor(name: string) {
    this.name = name;
    this.records = Array.from(name.replace(/[!=]/, ''), (letter) => ({ name: letter }));
    this.needsPrepare = name.includes('!');
    this.runsAlone = this.needsPrepare || name.includes('=');
  }

  extendDeadline(_: number, behind: string): void {
    this.renewed.push(behind);
  }
}

class Harness {
  readonly clock = new ManualClock();
  readonly batches: Batch<Change>[] = [];
  readonly queues = new KeyQueues<Change>(this.clock, (batch) => this.batches.push(batch));
  #seen = 0;

  add(...names: readonly string[]): readonly Change[] {
    const changes = names.map((name) => new Change(name));
    for (const change of changes) this.queues.add(change);
    return changes;
  }

  /** Finishes a batch with an outcome for each of its updates. */
  finish(at: number): void {
    for (const change of this.batches[at]?.pending ?? []) change.isSettled = true;
    this.batches[at]?.finish();
  }

  /** Finishes the tick, and returns the batches that have started since the last call. */
  look(afterMs = 0): readonly string[] {
    this.clock.advance(afterMs);
    this.clock.advance(0);
    const begun = this.batches.slice(this.#seen);
    this.#seen = this.batches.length;
    return begun.map(textOf);
  }
}

function textOf(batch: Batch<Change> | undefined): string {
  return batch?.pending.map(({ name }) => name).join(' ') ?? '';
}

test('updates with a common record form one batch, and other updates run separately', () => {
  const harness = new Harness();
  harness.add('a', 'c', 'b', 'ab', 'a', 'de');
  assert.deepEqual(harness.look(), ['a b ab a', 'c', 'de']);
  harness.add('ab', 'b', 'bf', 'gh');
  assert.deepEqual(harness.look(), ['gh']);
  harness.finish(0);
  assert.deepEqual(harness.look(), ['ab b bf']);
  for (const at of harness.batches.keys()) harness.finish(at);
  assert.deepEqual(
    [harness.look(replicaLimits.keyLeaseMsMax), harness.queues.isIdle, harness.clock.timers],
    [[], true, 0],
  );
});

test('an update that waits for two records starts before later updates', () => {
  const harness = new Harness();
  harness.add('a', 'b');
  assert.deepEqual(harness.look(), ['a', 'b']);
  harness.add('ab', 'a', 'b');
  harness.finish(0);
  assert.deepEqual(harness.look(), []);
  harness.finish(1);
  assert.deepEqual(harness.look(), ['ab b a']);
});

test('updates without an outcome stay at the head of their queues', () => {
  const harness = new Harness();
  harness.add('ab', 'b');
  harness.look();
  harness.add('bc');
  harness.batches[0]?.finish();
  assert.deepEqual(harness.look(), ['ab b bc']);
});

test('later updates join a batch if they need no other records and no prepare of their own', () => {
  const harness = new Harness();
  harness.add('ab');
  harness.look();
  harness.add('bc', 'a', 'ab', 'a!');
  assert.equal(harness.batches[0]?.addQueued(), true);
  assert.equal(textOf(harness.batches[0]), 'ab a ab');
  harness.finish(0);
  assert.deepEqual(harness.look().toSorted(), ['a!', 'bc']);
  assert.equal(harness.batches[0]?.addQueued(), false);
});

test('a plain write does not join a batch ahead of an earlier write that needs a prepare', () => {
  const harness = new Harness();
  harness.add('a');
  harness.look();
  harness.add('a=', 'a!', 'a=', 'a');
  harness.batches[0]?.addQueued();
  assert.equal(textOf(harness.batches[0]), 'a a= a');
  harness.finish(0);
  assert.deepEqual(harness.look(), ['a! a=']);
});

test('a solitary update shares its round only with updates of its one record', () => {
  const harness = new Harness();
  harness.add('a', 'a!', 'ab', 'cd', 'c!');
  assert.deepEqual(harness.look(), ['a a!', 'cd']);
  harness.finish(0);
  harness.finish(1);
  assert.deepEqual(harness.look(), ['ab', 'c!']);
});

test('a round takes a limited number of updates', () => {
  const harness = new Harness();
  harness.add(...Array.from({ length: replicaLimits.updatesPerRound + 1 }, () => 'a'));
  harness.look();
  harness.finish(0);
  assert.deepEqual(harness.look(), ['a']);
});

test('a record whose round stalls blocks other records only briefly', () => {
  const harness = new Harness();
  harness.add('a', 'cd');
  harness.look();
  harness.add('ab', 'b', 'd');
  assert.deepEqual(harness.look(), []);
  assert.deepEqual(harness.look(replicaLimits.keyLeaseMsMax).toSorted(), ['b', 'd']);
  for (const at of [0, 1, 2, 3]) harness.finish(at);
  assert.deepEqual(harness.look(), ['ab']);
});

test('a slow transaction keeps its queues for several lease terms while a quorum answers', () => {
  const harness = new Harness();
  harness.add('ab');
  harness.look();
  harness.batches[0]?.onLeasesHeld(() => true);
  harness.add('ab');
  for (let term = 1; term < replicaLimits.lockedLeaseTermsMax; term++)
    assert.deepEqual(harness.look(replicaLimits.keyLeaseMsMax), []);
  assert.deepEqual(harness.look(replicaLimits.keyLeaseMsMax), ['ab']);
});

test("a client's update of one record waits only one lease term for a slow transaction", () => {
  const harness = new Harness();
  harness.add('ab');
  harness.look();
  harness.batches[0]?.onLeaseWait();
  harness.queues.add(Object.assign(new Change('b'), { purpose: 'request' }));
  assert.deepEqual(harness.look(replicaLimits.keyLeaseMsMax), ['b']);
});

test('a slow change function keeps its records locked, and extends the timeouts of queued updates', () => {
  const harness = new Harness();
  harness.add('ab');
  harness.look();
  const [behind] = harness.add('b');
  harness.look(replicaLimits.keyLeaseMsMax - 1);
  harness.batches[0]?.onSlow();
  assert.deepEqual(harness.look(replicaLimits.keyLeaseMsMax - 1), []);
  harness.batches[0]?.onRoundDone();
  assert.deepEqual(behind?.renewed, ['slow-queue', 'fast-queue']);
});

test('an update that times out leaves no queue behind', () => {
  const harness = new Harness();
  harness.add('a');
  harness.look();
  for (const change of harness.add('ab')) change.isSettled = true;
  harness.finish(0);
  assert.deepEqual([harness.look(replicaLimits.keyLeaseMsMax), harness.queues.isIdle], [[], true]);
});

test('an update of many records is queued, blocked and started in linear time', () => {
  const harness = new Harness();
  const letters = Array.from({ length: 2 * replicaLimits.recordsPerBatch }, (_, index) =>
    String.fromCharCode(0x100 + index),
  );
  let lookupCount = 0;
  const wide = new Change(letters.join(''));
  for (const record of wide.records) {
    const { name } = record;
    const get = (): string => {
      assert.ok(++lookupCount <= 5 * letters.length, 'each pass looks up each record once');
      return name;
    };
    Object.defineProperty(record, 'name', { get });
  }
  const last = letters.slice(-1);
  harness.add(...last);
  harness.queues.add(wide);
  assert.deepEqual(harness.look(), last, 'a batch does not grow beyond its limit');
  assert.deepEqual(harness.look(replicaLimits.keyLeaseMsMax), []);
  harness.finish(0);
  assert.deepEqual(harness.look(), [wide.name]);
});

test('batches that take its queues in turns do not starve a waiting update', () => {
  const harness = new Harness();
  harness.add('a', 'x', 'y', 'z');
  harness.look();
  harness.add('ab');
  for (const [at, name] of ['b', 'a', 'b'].entries()) {
    assert.deepEqual(harness.look(), []);
    harness.batches[at + 1]?.tryLock(name);
    harness.finish(at);
  }
  assert.deepEqual(harness.look(), ['ab']);
});

test('an update that is added ahead passes the waiting updates, but each of them only once', () => {
  const harness = new Harness();
  harness.add('a');
  assert.deepEqual(harness.look(), ['a']);
  harness.add('ab');
  for (const name of ['abc', 'abd']) harness.queues.addAhead(new Change(name));
  harness.finish(0);
  assert.deepEqual(harness.look(), ['abc ab abd']);
});
