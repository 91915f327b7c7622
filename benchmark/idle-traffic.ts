/**
 * Uses the simulator to measure the message rate per node in an idle cluster, and the time until all nodes detect a dead node. The cluster
 * has a cache, and one client with key tracking enabled. The results are deterministic.
 *
 *   npx node benchmark/idle-traffic.ts 3 9 30 100
 */

import { withCountedCluster } from '../test/support/sim/counted-cluster.ts';

const sizes = process.argv.slice(2).map(Number);
/** The measurement period. It is long enough to include one advance of the tombstone floor. */
const countedMicros = 60e6;

console.log(
  '| nodes | idle messages per node and second | seconds until all know of a dead node |\n|---|---|---|',
);
for (const nodes of sizes.length > 0 ? sizes : [3, 9, 30, 100]) {
  await withCountedCluster({ nodes, hasTracking: true }, async (counted) => {
    const perSecond = await counted.countIdleMessages(countedMicros);
    const victim = counted.cluster.nodes[1];
    const detectedMs = victim === undefined ? 0 : await counted.measureFailureDetection(victim);
    console.log(`| ${nodes} | ${perSecond.toFixed(1)} | ${(detectedMs / 1_000).toFixed(2)} |`);
  });
}
