import assert from 'node:assert/strict';
import { test } from 'node:test';

import { judgeCheck, judgeFollow } from './follow-verdict.ts';

test('of all combinations of faults, only none is a success, or with --skip those whose keys can be named', () => {
  const names = ['unsynced', 'unconfirmed', 'replica', 'lost', 'refused', 'extra', 'differs'];
  const judgeAll = (skips: boolean): { readonly caughtUp: string[]; readonly successes: string[] } => {
    const [caughtUp, successes]: [string[], string[]] = [[], []];
    for (let bits = 0; bits < 2 ** names.length; bits++) {
      const faults = names.filter((_, index) => (bits >> index) % 2 === 1);
      const result = {
        isSynced: !faults.includes('unsynced'),
        isConfirmed: !faults.includes('unconfirmed'),
        replicaOf: faults.includes('replica') ? 'primary:6379' : undefined,
        hasFailedCheck: faults.includes('differs'),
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
  const named = [
    '',
    'lost',
    'refused',
    'lost,refused',
    'extra',
    'lost,extra',
    'refused,extra',
    'lost,refused,extra',
  ];
  assert.deepEqual(judgeAll(true), {
    caughtUp: ['', 'extra'],
    successes: [...named, ...named.map((faults) => (faults === '' ? 'differs' : `${faults},differs`))],
  });
});

test('a check passes only if every key was found equal on a master, and --skip covers only the keys', () => {
  for (const [fault, successes] of [
    [{}, [true, true]],
    [{ different: 1 }, [false, true]],
    [{ inconclusive: 1 }, [false, true]],
    [{ replicaOf: 'primary:6379' }, [false, false]],
  ] as const) {
    const comparison = { different: 0, inconclusive: 0, ...fault };
    assert.deepEqual(
      [false, true].map((skips) => judgeCheck(comparison, { skips }).isSuccess),
      successes,
    );
  }
});
