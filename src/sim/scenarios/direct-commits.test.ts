/** The workloads of four scenarios reach the direct commit, its recovery and the change of its grants, under faults. */

import { test } from 'node:test';

import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import { directCommits, withDirectCommits } from './direct-commits.ts';
import { groupTransfers } from './group-transfers.ts';
import { jobQueues } from './job-queues.ts';
import { pipelines } from './pipelines.ts';

const faults = {
  ...noFaults,
  kills: true,
  powerLosses: true,
  armedCrashes: true,
  hungDisks: true,
  emptyDisks: true,
};
const plan = withDirectCommits({ ...benchmarkPlan, faults, frailNodes: 1, restartMicrosMax: 400_000 });

test('transactions stay serializable and backups whole when their coordinator is left in doubt [slow]', async () => {
  await coverRarePaths(directCommits.adaptPlan(plan), {
    paths: directCommits.coveragePoints,
    firstSeed: 1,
    seedsMin: 3,
  });
});

for (const scenario of [groupTransfers, jobQueues, pipelines]) {
  test(`${scenario.name} keeps its guarantees when direct commits are interrupted [slow]`, async () => {
    const paths = ['commit-path.direct', 'direct.grants-yielded', 'direct.recoveries'];
    const workload = { ...plan.workload, clients: 2, pauseMicrosMax: 1_000_000 };
    await coverRarePaths(withDirectCommits(scenario.adaptPlan({ ...plan, workload })), {
      paths,
      firstSeed: 1,
    });
  });
}
