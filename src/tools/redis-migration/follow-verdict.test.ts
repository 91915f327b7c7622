import assert from 'node:assert/strict';
import { test } from 'node:test';

import { judgeFollow } from './follow-verdict.ts';

test('of all combinations of faults, only none is a success, or with --skip those whose keys can be named', () => {
  const names = ['unsynced', 'unconfirmed', 'lost', 'refused', 'extra'];
  const judgeAll = (skips: boolean): { readonly caughtUp: string[]; readonly successes: string[] } => {
    const [caughtUp, successes]: [string[], string[]] = [[], []];
    for (let bits = 0; bits < 2 ** names.length; bits++) {
      const faults = names.filter((_, index) => (bits >> index) % 2 === 1);
      const result = {
        isSynced: !faults.includes('unsynced'),
        isConfirmed: !faults.includes('unconfirmed'),
        lost: faults.includes('lost') ? ['"a"'] : [],
        refused: new Map(faults.includes('refused') ? [['0/b', 'too large']] : []),
        extraCount: Number(faults.includes('extra')),
      };
      const { isCaughtUp, isSuccess, problems } = judgeFollow(result, { skips });
      // An unfinished sync implies the missing confirmation.
      assert.equal(
        problems.length,
        faults.length - Number(!result.isSynced && !result.isConfirmed),
        faults.join(),
      );
      if (isCaughtUp) caughtUp.push(faults.join());
      if (isSuccess) successes.push(faults.join());
    }
    return { caughtUp, successes };
  };
  assert.deepEqual(judgeAll(false), { caughtUp: [''], successes: [''] });
  assert.deepEqual(judgeAll(true), {
    caughtUp: ['', 'extra'],
    successes: [
      '',
      'lost',
      'refused',
      'lost,refused',
      'extra',
      'lost,extra',
      'refused,extra',
      'lost,refused,extra',
    ],
  });
});
