import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../../core/config.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import { HintRateLimiter } from './hint-admission.ts';

const [n2, n3] = ['n2' as NodeId, 'n3' as NodeId];

test('for each replica, a second of refusals causes at most the rate limit plus the burst in hints', () => {
  const admission = new HintRateLimiter();
  let admitted = 0;
  for (let nowMs = 0; nowMs < 1_000; nowMs += 0.1) {
    if (admission.admit(n2, nowMs)) admitted++;
  }
  assert.ok(
    admitted <= 2 * replicaLimits.hintsPerSecondWhileUp &&
      admitted >= 1.9 * replicaLimits.hintsPerSecondWhileUp,
  );
  assert.equal(admission.admit(n2, 1_000), true);
  assert.equal(admission.admit(n2, 1_000), false);
  assert.equal(admission.admit(n3, 1_000), true);
});

test('an unused allowance is saved up for one second at most', () => {
  const admission = new HintRateLimiter();
  assert.equal(admission.admit(n2, 0), true);
  let admitted = 0;
  while (admission.admit(n2, 3_600_000)) admitted++;
  assert.equal(admitted, replicaLimits.hintsPerSecondWhileUp);
});
