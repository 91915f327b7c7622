import assert from 'node:assert/strict';
import { test } from 'node:test';

import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { replicaLimits } from '../replica-limits.ts';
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

class Played {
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
  const played = new Played();
  played.add('a', 'c', 'b', 'ab', 'a', 'de');
  assert.deepEqual(played.look(), ['a b ab a', 'c', 'de']);
  played.add('ab', 'b', 'bf', 'gh');
  assert.deepEqual(played.look(), ['gh']);
  played.finish(0);
  assert.deepEqual(played.look(), ['ab b bf']);
  for (const at of played.batches.keys()) played.finish(at);
  assert.deepEqual(
    [played.look(replicaLimits.keyLeaseMsMax), played.queues.isIdle, played.clock.timers],
    [[], true, 0],
  );
});

test('an update that waits for two records starts before later updates', () => {
  const played = new Played();
  played.add('a', 'b');
  assert.deepEqual(played.look(), ['a', 'b']);
  played.add('ab', 'a', 'b');
  played.finish(0);
  assert.deepEqual(played.look(), []);
  played.finish(1);
  assert.deepEqual(played.look(), ['ab b a']);
});

test('updates without an outcome stay at the head of their queues', () => {
  const played = new Played();
  played.add('ab', 'b');
  played.look();
  played.add('bc');
  played.batches[0]?.finish();
  assert.deepEqual(played.look(), ['ab b bc']);
});

test('later updates join a batch if they need no other records and no prepare of their own', () => {
  const played = new Played();
  played.add('ab');
  played.look();
  played.add('bc', 'a', 'ab', 'a!');
  assert.equal(played.batches[0]?.addQueued(), true);
  assert.equal(textOf(played.batches[0]), 'ab a ab');
  played.finish(0);
  assert.deepEqual(played.look().toSorted(), ['a!', 'bc']);
  assert.equal(played.batches[0]?.addQueued(), false);
});

test('a plain write does not join a batch ahead of an earlier write that needs a prepare', () => {
  const played = new Played();
  played.add('a');
  played.look();
  played.add('a=', 'a!', 'a=', 'a');
  played.batches[0]?.addQueued();
  assert.equal(textOf(played.batches[0]), 'a a= a');
  played.finish(0);
  assert.deepEqual(played.look(), ['a! a=']);
});

test('a solitary update shares its round only with updates of its one record', () => {
  const played = new Played();
  played.add('a', 'a!', 'ab', 'cd', 'c!');
  assert.deepEqual(played.look(), ['a a!', 'cd']);
  played.finish(0);
  played.finish(1);
  assert.deepEqual(played.look(), ['ab', 'c!']);
});

test('a round takes a limited number of updates', () => {
  const played = new Played();
  played.add(...Array.from({ length: replicaLimits.updatesPerRound + 1 }, () => 'a'));
  played.look();
  played.finish(0);
  assert.deepEqual(played.look(), ['a']);
});

test('a record whose round stalls blocks other records only briefly', () => {
  const played = new Played();
  played.add('a', 'cd');
  played.look();
  played.add('ab', 'b', 'd');
  assert.deepEqual(played.look(), []);
  assert.deepEqual(played.look(replicaLimits.keyLeaseMsMax).toSorted(), ['b', 'd']);
  for (const at of [0, 1, 2, 3]) played.finish(at);
  assert.deepEqual(played.look(), ['ab']);
});

test('a slow change function keeps its records locked, and extends the timeouts of queued updates', () => {
  const played = new Played();
  played.add('ab');
  played.look();
  const [behind] = played.add('b');
  played.look(replicaLimits.keyLeaseMsMax - 1);
  played.batches[0]?.onSlow();
  assert.deepEqual(played.look(replicaLimits.keyLeaseMsMax - 1), []);
  played.batches[0]?.onRoundDone();
  assert.deepEqual(behind?.renewed, ['slow-queue', 'fast-queue']);
});

test('an update that times out leaves no queue behind', () => {
  const played = new Played();
  played.add('a');
  played.look();
  for (const change of played.add('ab')) change.isSettled = true;
  played.finish(0);
  assert.deepEqual([played.look(replicaLimits.keyLeaseMsMax), played.queues.isIdle], [[], true]);
});

test('an update of many records is queued, blocked and started in linear time', () => {
  const played = new Played();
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
  played.add(...last);
  played.queues.add(wide);
  assert.deepEqual(played.look(), last, 'a batch does not grow beyond its limit');
  assert.deepEqual(played.look(replicaLimits.keyLeaseMsMax), []);
  played.finish(0);
  assert.deepEqual(played.look(), [wide.name]);
});
