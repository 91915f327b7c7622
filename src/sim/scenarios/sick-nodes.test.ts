/** Each sickness and each control once on each shape of cluster; `mini-dynamo simulate` draws them at random. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sweep } from '../../../test/support/sweeps.ts';
import { History } from '../clients/history.ts';
import { inMacrotask } from '../kernel/drain.ts';
import { runWorld } from '../kernel/simulation.ts';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { createStoreOpener } from '../plans/run-seed.ts';
import { runTrouble, sickNodes, troubleNames } from './sick-nodes.ts';
import { sicknesses } from './sicknesses.ts';

const shapes = [
  { nodes: 3, workers: 1 },
  { nodes: 5, workers: 1 },
  { nodes: 3, workers: 2 },
];

for (const { nodes, workers } of sweep(shapes)) {
  for (const name of troubleNames) {
    const claim = name in sicknesses ? 'hurts no one else' : 'moves no client';
    test(`${name} ${claim}, on ${nodes} nodes of ${workers} workers [slow]`, async () => {
      const plan = { ...sickNodes.adaptPlan(benchmarkPlan), nodes: nodes * workers, workers };
      const run = { plan, openStore: createStoreOpener(plan), history: new History() };
      const { result } = await inMacrotask(() =>
        runWorld({ seed: 1 }, (world) => runTrouble({ ...run, world }, name)),
      );
      assert.deepEqual(result.violations, []);
    });
  }
}
