/**
 * Idle messages per node, and the time until all nodes know of a dead one, in the simulator. The figures repeat exactly.
 *
 *   npx node benchmark/idle-traffic.ts 3 9 30 100
 */

import { playCounted } from '../test/support/sim/counted-cluster.ts';

const sizes = process.argv.slice(2).map(Number);
/** Longer than a probe rotation among 100 nodes. */
const countedMicros = 10e6;

console.log(
  '| nodes | idle messages per node and second | seconds until all know of a dead node |\n|---|---|---|',
);
for (const nodes of sizes.length > 0 ? sizes : [3, 9, 30, 100]) {
  await playCounted({ nodes }, async (counted) => {
    const perSecond = await counted.countIdleMessages(countedMicros);
    const victim = counted.cluster.nodes.at(-1);
    const detectedMs = victim === undefined ? 0 : await counted.timeUntilAllMiss(victim);
    console.log(`| ${nodes} | ${perSecond.toFixed(1)} | ${(detectedMs / 1_000).toFixed(2)} |`);
  });
}
