/** Performs a rolling upgrade while faults are injected. */

import assert from 'node:assert/strict';

import { waitUntil } from '../../../src/program/wait-until.ts';
import type { SimRandom } from '../../../src/sim/kernel/sim-random.ts';
import { waitTimeoutMs } from '../wait-timeout.ts';
import type { FaultCluster } from './fault-cluster.ts';
import { injectRandomFaults } from './random-mix.ts';

/**
 * Upgrades all nodes over about `seconds`. Resolves once the cluster has the latest compatibility level and a cluster id, and throws if
 * that takes too long.
 */
export async function upgradeUnderFaults(
  cluster: FaultCluster,
  random: SimRandom,
  { seconds, onFault }: { readonly seconds: number; readonly onFault: (text: string) => void },
): Promise<void> {
  const startedMs = performance.now();
  const left = [...cluster.ids];
  const upgradeNext = async (): Promise<void> => {
    for (const id of left.splice(0, 1)) {
      await cluster.upgrade(id);
      onFault(`${id} was upgraded`);
    }
  };
  // Leave one extra interval after the last upgrade, so that the compatibility level also rises while faults are being injected.
  const stepEveryMs = (seconds * 1_000) / (cluster.ids.length + 1);
  const betweenNodeFaults = async (): Promise<void> => {
    const step = cluster.ids.length - left.length + 1;
    if (performance.now() - startedMs >= step * stepEveryMs) await upgradeNext();
  };
  await injectRandomFaults(cluster, random, { seconds, onFault, betweenNodeFaults });
  while (left.length > 0) await upgradeNext();
  const hasRisen = await waitUntil(() => cluster.checkUpgraded(), { timeoutMs: waitTimeoutMs });
  assert.ok(hasRisen, `the level does not rise\n${cluster.allLogs()}`);
  onFault('all nodes have the latest level and a cluster id');
}
