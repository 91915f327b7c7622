import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ordinaryPlan } from '../plans/ordinary-plan.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import { restartsAreLetIn } from './restarts-are-let-in.ts';

const plan: SwarmPlan = { ...ordinaryPlan, durability: { mode: 'always' }, frailNodes: 0, faults: noFaults };

test('restarts-are-let-in detects a node that was refused although its disk had lost nothing', () => {
  assert.deepEqual(restartsAreLetIn({ plan, doubted: 0 }), []);
  assert.match(restartsAreLetIn({ plan, doubted: 2 })[0]?.message ?? '', /rejected a restarted node 2 times/);
});

test('restarts-are-let-in reports nothing if a disk may have lost data that peers know of', () => {
  for (const changes of [
    { durability: { mode: 'never' } },
    { durability: { mode: 'interval', intervalMs: 20 } },
    { frailNodes: 1, faults: { ...noFaults, oldDisks: true } },
  ] as const) {
    assert.deepEqual(restartsAreLetIn({ plan: { ...plan, ...changes }, doubted: 2 }), []);
  }
});
