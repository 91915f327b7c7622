/** What a call reports and resends after a series of failed attempts. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Failure } from './attempt-failure.ts';
import { AttemptTally, type PossiblyApplied } from './attempt-tally.ts';
import { StoreError, type StoreErrorOutcome } from './store-error.ts';

function failure(code: string, outcome: StoreErrorOutcome | undefined, fields?: Partial<Failure>): Failure {
  return { error: new StoreError(code, code, { outcome }), isRetryable: true, ...fields };
}

const failures = {
  read: failure('TIMEOUT', undefined),
  unsent: failure('UNREACHABLE', 'not-applied'),
  refused: failure('OVERLOADED', 'not-applied', { isConfirmedNotApplied: true }),
  conflict: failure('CONDITION_FAILED', 'conflict', { isConfirmedNotApplied: true }),
  lost: failure('TIMEOUT', 'unknown'),
  tracked: failure('DISK_FULL', 'unknown', { retryOf: 'id-1' }),
};
type Name = keyof typeof failures;

function tallyOf(attempts: readonly Failure[]): AttemptTally {
  const tally = new AttemptTally();
  for (const attempt of attempts) tally.add(attempt);
  return tally;
}

/** The attempts, the tally's verdict, and the code and outcome of a call that ends with the last attempt's error. */
const table: readonly (readonly [readonly Name[], PossiblyApplied, string, StoreErrorOutcome | undefined])[] =
  [
    [['read', 'read'], 'no attempt', 'TIMEOUT', undefined],
    [['unsent', 'refused'], 'no attempt', 'OVERLOADED', 'not-applied'],
    [['unsent', 'conflict'], 'no attempt', 'CONDITION_FAILED', 'conflict'],
    [['tracked', 'refused'], 'no attempt', 'OVERLOADED', 'not-applied'],
    [['tracked', 'conflict'], 'no attempt', 'CONDITION_FAILED', 'conflict'],
    [['lost'], 'only the last attempt', 'TIMEOUT', 'unknown'],
    [['refused', 'tracked'], 'only the last attempt', 'DISK_FULL', 'unknown'],
    [['tracked', 'tracked'], 'an earlier attempt', 'UNKNOWN', 'unknown'],
    [['tracked', 'unsent'], 'an earlier attempt', 'UNREACHABLE', 'unknown'],
    [['tracked', 'refused', 'unsent'], 'an earlier attempt', 'UNREACHABLE', 'unknown'],
    [['lost', 'conflict'], 'an earlier attempt', 'UNKNOWN', 'unknown'],
    [['lost', 'tracked', 'refused'], 'an earlier attempt', 'UNKNOWN', 'unknown'],
    [['tracked', 'lost', 'refused'], 'an earlier attempt', 'UNKNOWN', 'unknown'],
  ];

for (const [names, possiblyApplied, code, outcome] of table) {
  test(`after ${names.join(', ')}, ${possiblyApplied} may have been applied, and the call fails with ${code}`, () => {
    const attempts = names.map((name) => failures[name]);
    const tally = tallyOf(attempts);
    const error = tally.toCallError(attempts.at(-1)?.error ?? assert.fail());
    assert.deepEqual([tally.possiblyApplied, error.code, error.outcome], [possiblyApplied, code, outcome]);
  });
}

test('an earlier refusal is not reported as the outcome if the last attempt may have been applied', () => {
  const error = tallyOf([failures.refused, failures.lost]).toCallError(failures.refused.error);
  assert.deepEqual([error.code, error.outcome], ['UNKNOWN', 'unknown']);
});

test('a retry sends the latest ids and causal context, also after a failure that has none', () => {
  const first = failure('QUORUM_NOT_MET', 'unknown', { retryOf: 'id-1', context: 'context-1' });
  const second = failure('QUORUM_NOT_MET', 'unknown', { retryOf: 'id-1,id-2', context: 'context-2' });
  const { retryOf, context } = tallyOf([first, second, failures.unsent]);
  assert.deepEqual([retryOf, context], ['id-1,id-2', 'context-2']);
});
