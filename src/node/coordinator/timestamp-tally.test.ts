import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId, QuorumSettings } from '../../core/config.ts';
import { Fingerprints } from '../../core/record/fingerprint.ts';
import { TimestampTally } from './timestamp-tally.ts';

/** One letter for each replica: it is `i`ntact, being `r`ebuilt, or `s`ilent. */
function tallyOf(quorum: QuorumSettings, states: string): TimestampTally {
  const ids = Array.from(states, (_, index) => `n${index + 1}` as NodeId);
  const tally = new TimestampTally(quorum, ids);
  for (const [index, id] of ids.entries()) {
    const fingerprints = new Fingerprints();
    if (states[index] === 'i') fingerprints.addAbsent();
    else fingerprints.addUnknown();
    if (states[index] !== 's') tally.add(id, fingerprints);
  }
  return tally;
}

function listStates(count: number): readonly string[] {
  return count === 0
    ? ['']
    : listStates(count - 1).flatMap((states) => ['i', 'r', 's'].map((state) => states + state));
}

test('with majority quorums, a write that can reach W replicas is refused exactly if a silent one may have a version that no intact one has', () => {
  for (let n = 1; n <= 5; n++) {
    const majority = Math.floor(n / 2) + 1;
    for (const states of listStates(n)) {
      const [silentCount, rebuiltCount] = [states.split('s').length - 1, states.split('r').length - 1];
      const mayMissVersion = silentCount > 0 && silentCount + rebuiltCount >= majority;
      const isRefused = tallyOf({ n, r: majority, w: majority }, states).countMissing(0, majority) > 0;
      assert.equal(isRefused, mayMissVersion || n - silentCount < majority, `${n}: ${states}`);
    }
  }
});

test('a query needs no more replicas than its write', () => {
  assert.equal(tallyOf({ n: 3, r: 2, w: 2 }, 'iss').countMissing(0, 1), 0);
  assert.equal(tallyOf({ n: 3, r: 3, w: 1 }, 'iss').countMissing(0, 1), 0);
});

test('a refusal names the silent replicas, and those that are being rebuilt', () => {
  const { message, silence } = tallyOf({ n: 3, r: 2, w: 2 }, 'irs').describeFailure(0, undefined);
  assert.match(message, /no answer from n3; n2 may have lost the key.*nothing was changed/);
  assert.deepEqual(silence, { isTimeout: false, replicas: ['n3'] });
});
