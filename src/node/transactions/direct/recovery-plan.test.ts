import assert from 'node:assert/strict';
import { test } from 'node:test';

import { planRecovery, type Evidence } from './recovery-plan.ts';

test('the recovery takes the step of this table on each of its inputs', () => {
  const traces: readonly Evidence['trace'][] = ['none', 'earlier attempt', 'last attempt'];
  // prettier-ignore
  const table = [
    // all fenced, quorum, may lack traces; then the step without a trace, with an earlier attempt's, and with the last attempt's
    [false, false, false, 'wait',    'wait',    'adopt'],
    [false, false, true,  'wait',    'wait',    'adopt'],
    [false, true,  false, 'rewrite', 'rewrite', 'adopt'],
    [false, true,  true,  'wait',    'wait',    'adopt'],
    [true,  false, false, 'discard', 'adopt',   'adopt'],
    [true,  false, true,  'discard', 'adopt',   'adopt'],
    [true,  true,  false, 'discard', 'adopt',   'adopt'],
    [true,  true,  true,  'discard', 'adopt',   'adopt'],
  ] as const;
  for (const [areAllFenced, hasQuorum, mayLackTraces, ...steps] of table) {
    const evidence = { areAllFenced, hasQuorum, mayLackTraces };
    assert.deepEqual(
      traces.map((trace) => planRecovery({ ...evidence, trace })),
      steps,
      JSON.stringify(evidence),
    );
  }
});
