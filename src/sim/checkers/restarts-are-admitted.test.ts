import assert from 'node:assert/strict';
import { test } from 'node:test';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import { checkRestartsAdmitted } from './restarts-are-admitted.ts';

const plan: SwarmPlan = { ...benchmarkPlan, durability: { mode: 'always' }, frailNodes: 0, faults: noFaults };

test('restarts-are-let-in detects a node that was refused although its disk had lost nothing', () => {
  assert.deepEqual(checkRestartsAdmitted({ plan, rejectionCount: 0 }), []);
  assert.match(
    checkRestartsAdmitted({ plan, rejectionCount: 2 })[0]?.message ?? '',
    /rejected a restarted node 2 times/,
  );
});

test('restarts-are-let-in reports nothing if a disk may have lost data that peers know of', () => {
  for (const changes of [
    { durability: { mode: 'never' } },
    { durability: { mode: 'interval', intervalMs: 20 } },
    { frailNodes: 1, faults: { ...noFaults, oldDisks: true } },
  ] as const) {
    assert.deepEqual(checkRestartsAdmitted({ plan: { ...plan, ...changes }, rejectionCount: 2 }), []);
  }
});
