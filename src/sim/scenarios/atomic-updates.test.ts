/** A few seeds of the scenario; `mini-dynamo simulate` runs it among others. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import { atomicUpdates } from './atomic-updates.ts';

test('no fault loses, duplicates or reorders atomic updates [slow]', async () => {
  // A fixed plan, because the drawn plans change when new faults are added.
  const faults = {
    ...noFaults,
    kills: true,
    powerLosses: true,
    partitions: true,
    slowLinks: true,
    resets: true,
    gracefulRestarts: true,
    clockJumps: true,
    emptyDisks: true,
    bitRot: true,
  };
  const plan = atomicUpdates.adaptPlan({
    ...benchmarkPlan,
    nodes: 3,
    faults,
    frailNodes: 1,
    // Many things happen at once, and requests time out quickly.
    faultPauseMicros: 200_000,
    restartMicrosMax: 400_000,
    timing: { ...benchmarkPlan.timing, requestTimeoutMs: 100 },
    conditions: { ...benchmarkPlan.conditions, delayMicrosMax: 30_000 },
    workload: { ...benchmarkPlan.workload, pauseMicrosMax: 30_000 },
  });
  await coverRarePaths(plan, { paths: atomicUpdates.coveragePoints, firstSeed: 1 });
});

test('with little contention between nodes, most atomic updates take the fast path [slow]', async () => {
  const faults = {
    ...noFaults,
    kills: true,
    powerLosses: true,
    partitions: true,
    resets: true,
    gracefulRestarts: true,
  };
  const plan = atomicUpdates.adaptPlan({
    ...benchmarkPlan,
    nodes: 3,
    faults,
    faultPauseMicros: 10_000_000,
    restartMicrosMax: 400_000,
    conditions: { ...benchmarkPlan.conditions, delayMicrosMax: 300 },
    workload: { ...benchmarkPlan.workload, pauseMicrosMax: 3_000_000 },
  });
  // Three of these seeds violate a guarantee when a line that ensures it is removed (test/mutations).
  const { coverage, acknowledged } = await coverRarePaths(plan, { paths: [], firstSeed: 5, seedsMin: 11 });
  const quick = coverage.read('agreement.quick');
  assert.ok(quick > acknowledged / 2, `${quick} of ${acknowledged}, plain writes included`);
});
