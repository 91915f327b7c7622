/** The model checker itself, on models whose state spaces are known. */

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseRegister, parseTransactions } from './configurations.ts';
import { isLinearizable, type Operation } from './linearizable.ts';
import { Fingerprint, search, type Model } from './search.ts';

/** Counts up to `last`, by 1 or by 10. */
function counter(last: number, forbidden?: number): Model<number> {
  return {
    initial: 0,
    steps: (count) =>
      [1, 10]
        .filter((by) => count + by <= last)
        .map((by) => ({ next: count + by, describe: () => `add ${by}` })),
    fingerprint: (count) => new Fingerprint().add(count).value,
    violation: (count) => (count === forbidden ? `the count is ${count}` : undefined),
  };
}

describe('the search', () => {
  it('visits each state once [slow]', () => {
    assert.deepEqual(search(counter(100_000)), { states: 100_001, counterExample: undefined });
  });

  it('reports a shortest trace to a violation', () => {
    const expected = [' 1. add 1', ' 2. add 10', ' 3. add 10', 'Violation: the count is 21'];
    assert.equal(search(counter(100, 21)).counterExample, expected.join('\n'));
  });
});

describe('linearizability', () => {
  const append = (name: string, others: Partial<Operation> = {}): Operation => ({
    after: 0,
    isAnswered: true,
    apply: (value) => value + name,
    ...others,
  });
  const results = (...operations: Operation[]): string[] =>
    ['', 'a', 'b', 'ab', 'ba', 'aab'].filter((last) => isLinearizable(operations, { first: '', last }));

  it('puts concurrent operations in any order, and all others in real-time order', () => {
    assert.deepEqual(results(append('a'), append('b')), ['ab', 'ba']);
    assert.deepEqual(results(append('a'), append('b', { after: 0b01 })), ['ab']);
  });

  it('applies an operation without an answer once or never', () => {
    assert.deepEqual(results(append('a', { isAnswered: false }), append('b')), ['b', 'ab', 'ba']);
  });

  it('omits a superseded write only if the later write takes effect', () => {
    assert.deepEqual(results(append('a', { supersededBy: 0b10 }), append('b', { isAnswered: false })), [
      'a',
      'b',
      'ab',
      'ba',
    ]);
  });
});

describe('the notation of configurations', () => {
  it('names the bounds of a search', () => {
    assert.deepEqual(parseRegister('5 plain crashes DEL+hint+round INCR+fast'), {
      replicas: 5,
      initial: 'plain',
      crashes: true,
      clients: [
        { command: 'DEL', rounds: 1, isFast: false, holderRounds: 1 },
        { command: 'INCR', rounds: 0, isFast: true },
      ],
    });
    assert.deepEqual(parseTransactions('xy:y x:'), [
      { reads: [0, 1], writes: [1] },
      { reads: [0], writes: [] },
    ]);
  });

  it('is refused if the model cannot search what it describes', () => {
    const clients = [
      'INCR',
      'SET+fast',
      'GET+round',
      'crash',
      `SET${'+round'.repeat(4)}`,
      'evicts GET',
      'SET+hint '.repeat(4).trim(),
    ];
    for (const text of ['0 plain SET', '3 SET', ...clients.map((client) => `3 plain ${client}`)])
      assert.throws(() => parseRegister(text), Error, text);
    for (const text of ['x:y', 'z:', ':']) assert.throws(() => parseTransactions(text), Error, text);
  });
});
