/** Rules that only save Paxos rounds. The model in `test/model` checks those that safety depends on. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { checkRepair, type AcceptorState } from './acceptor.ts';

const afterCrash: AcceptorState = {
  stored: undefined,
  promised: undefined,
  assumePromisedUpToMs: 2_000,
  floorMs: 1_000,
  cutoffMs: 0,
};

test('after a crash, a repair needs a round only for a consensus version that a lost promise could forbid', () => {
  const repair = (wallMs: number, kind: 'plain' | 'consensus') =>
    checkRepair(afterCrash, { dot: { wallMs, counter: 0, actor: 'n2' }, isConsensus: kind === 'consensus' });
  assert.equal(repair(2_000, 'consensus')?.needsRound, true);
  assert.equal(repair(2_000, 'plain'), undefined);
  assert.equal(repair(2_001, 'consensus'), undefined);
  assert.equal(repair(1_000, 'consensus'), undefined);
});
