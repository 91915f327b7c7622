import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replicaLimits } from '../base/replica-limits.ts';
import { HedgePolicy } from './hedge-policy.ts';

test('a read is hedged after the usual reply latency, between a minimum and the configured maximum', () => {
  let usualMs = 0;
  const pacing = new HedgePolicy({ delayMsMax: 50, tailLatencyMs: () => usualMs });
  assert.equal(pacing.startRead(), replicaLimits.hedgeAfterMsMin);
  usualMs = 12;
  assert.equal(pacing.startRead(), 12);
  usualMs = 700;
  assert.equal(pacing.startRead(), 50);
});

test('beyond a burst, at most five of a hundred reads are hedged', () => {
  const pacing = new HedgePolicy({ delayMsMax: 50, tailLatencyMs: () => 5 });
  let hedges = 0;
  for (let read = 0; read < 10_000; read++) {
    pacing.startRead();
    if (pacing.tryHedge()) hedges++;
  }
  assert.ok(hedges <= 500 + replicaLimits.hedgeBurst && hedges >= 499, String(hedges));
});
