import assert from 'node:assert/strict';
import { test } from 'node:test';

import { mixedCacheConfig } from '../scenarios/mixed-load.ts';
import { scenarios } from '../scenarios/scenario-list.ts';
import { derivePlan } from './run-seed.ts';
import { isSloppy, type SwarmPlan } from './swarm-plan.ts';

type Expectation = readonly [what: string, isDrawn: (plan: SwarmPlan) => boolean];

const hasMixedWrites = (plan: SwarmPlan): boolean =>
  plan.mixedKeys > 0 && mixedCacheConfig(plan).caches !== undefined;

const changingMembers = ['members-change', 'owners-move', 'settings-change'];

const expectations: readonly Expectation[] = [
  ...[1, 2, 3, 4, 5, 6, 7, 8, 9].map((count): Expectation => [
    `${count} nodes`,
    ({ nodes }) => nodes === count,
  ]),
  ['more than 9 nodes', ({ nodes }) => nodes > 9],
  ...[1, 2].map((n): Expectation => [
    `N=${n} on more nodes`,
    ({ nodes, quorum }) => quorum.n === n && nodes > n,
  ]),
  ['scarce memory', (plan) => plan.isMemoryScarce === true && plan.mixedKeys > 0],
  ['a small limit on hints', ({ hintBytesMax }) => hintBytesMax !== undefined],
  ['store errors in transactions', (plan) => plan.faults.storeErrors && plan.mixedKeys > 0],
  ['workers', ({ workers, scenario }) => workers > 1 || changingMembers.includes(scenario)],
  ['hints that count towards W', isSloppy],
  [
    'a strict quorum on more than N nodes',
    (plan) => plan.quorumMode === 'strict' && plan.nodes > plan.quorum.n,
  ],
  ['W=1 with several replicas', ({ quorum }) => quorum.w === 1 && quorum.n > 1],
  ['mixed writes and a cache under a sloppy quorum', (plan) => hasMixedWrites(plan) && isSloppy(plan)],
  [
    'mixed writes and a cache under a strict quorum',
    (plan) => hasMixedWrites(plan) && plan.quorumMode === 'strict',
  ],
];

/** The pipeline, job-queue, wide-command and hung-disk scenarios choose their own cluster and workload. */
const pipelineExpectations: readonly Expectation[] = [
  ...[3, 5].flatMap((count) =>
    [1, 2].map((workers): Expectation => [
      `${count} nodes of ${workers} workers`,
      (plan) => plan.workers === workers && plan.nodes === count * workers,
    ]),
  ),
  ['values of 200 KB', ({ workload }) => workload.valueBytesMax === 200_000],
];

const plans = Array.from({ length: 12_000 }, (_, seed) => derivePlan(seed));
const byScenario = Map.groupBy(plans, ({ scenario }) => scenario);

// Direct commits have only one kind of cluster.
for (const { name } of scenarios.filter((scenario) => scenario.name !== 'direct-commits')) {
  test(`seeds draw ${name} with every kind of cluster and workload that it supports`, () => {
    const expected = /pipelines|job-queues|wide-commands|hung-disks|sick-nodes|sleeping-machines/.test(name)
      ? pipelineExpectations
      : expectations;
    const missing = expected
      .filter(([what]) => !/job-queues|wide-commands/.test(name) || what !== '5 nodes of 2 workers')
      .filter(([, isDrawn]) => byScenario.get(name)?.some(isDrawn) !== true);
    assert.deepEqual(
      missing.map(([what]) => what),
      [],
    );
  });
}
