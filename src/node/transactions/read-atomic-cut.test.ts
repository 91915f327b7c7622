import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { nextHistory, type VersionWithHistory } from '../../core/record/history.ts';
import { ReadAtomicCut } from './read-atomic-cut.ts';

const recordCount = 5;

/** A version, with the numbers of all rounds that have written its record so far. */
interface Read {
  readonly version: VersionWithHistory | undefined;
  readonly rounds: readonly number[];
}

class Store {
  readonly records: Read[] = Array.from({ length: recordCount }, () => ({ version: undefined, rounds: [] }));
  /** The records of each round. */
  readonly rounds: (readonly number[])[] = [];

  /** As in a batch, the versions of a round get different counters below its ballot. Several rounds share a millisecond. */
  write(indexes: readonly number[]): void {
    const round = this.rounds.push(indexes) - 1;
    const ballot = { wallMs: 1 + (round >> 2), counter: 10 * (1 + round) };
    for (const index of indexes) {
      const { version, rounds } = this.records[index] ?? assert.fail();
      const history = { ...nextHistory(version), ...(indexes.length > 1 && { lastTransaction: ballot }) };
      const dot = { wallMs: ballot.wallMs, counter: ballot.counter - index, actor: `n${round % 2}` };
      this.records[index] = { version: { ...dot, history }, rounds: [...rounds, round] };
    }
  }

  /** Reads the records one by one, each after some rounds. */
  readPass(writes: readonly (readonly (readonly number[])[])[] = []): readonly Read[] {
    return Array.from({ length: recordCount }, (_, index) => {
      for (const indexes of writes[index] ?? []) this.write(indexes);
      return this.records[index] ?? assert.fail();
    });
  }
}

const versionOf = ({ version }: Read): Read['version'] => version;

test('a cut shows every round on all of its records or on none, and is found once the writers pause', async () => {
  const round = fc.uniqueArray(fc.nat(recordCount - 1), { minLength: 1, maxLength: 3 });
  const burst = fc.array(fc.constantFrom([0], [4]), { minLength: 9, maxLength: 20 });
  const rounds = fc.tuple(fc.array(round, { maxLength: 2 }), fc.option(burst, { freq: 2 }));
  const between = rounds.map(([first, more]) => [...first, ...(more ?? [])]);
  const pass = fc.array(between, { maxLength: recordCount });
  const property = fc.property(pass, fc.array(pass, { maxLength: 5 }), (first, later) => {
    const store = new Store();
    const cut = new ReadAtomicCut(store.readPass(first), versionOf);
    let reads: readonly Read[] | undefined;
    for (const writes of [...later, [], []]) reads ??= cut.add(store.readPass(writes));
    const chosen: readonly Read[] = reads ?? assert.fail('no cut');
    for (const [number, indexes] of store.rounds.entries())
      assert.equal(new Set(indexes.map((index) => chosen[index]?.rounds.includes(number))).size, 1);
  });
  await fc.assert(property, { numRuns: 1_000 });
});

test('writes of single records, and transactions that the first pass has missed entirely, need no third pass', () => {
  const store = new Store();
  const cut = new ReadAtomicCut(store.readPass([[[0, 1]], [], [[4]]]), versionOf);
  const reads = cut.add(store.readPass([[[0, 2], [3], [4]]]));
  assert.deepEqual(
    reads?.map(({ rounds }) => rounds),
    [[0], [0], [], [3], [1, 4]],
  );
});
