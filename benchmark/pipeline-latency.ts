/** `npx node benchmark/pipeline-latency.ts` prints what the pipelines of one Redis connection wait for, in the simulator. */

import { countedCases, countWaits, measureMs, timedCases } from '../test/support/sim/pipeline-latency.ts';

console.log('| one connection; 3 nodes, R = 1 ms, F = 1.5 ms | latency |\n|---|---|');
for (const [name, latencyCase] of Object.entries(timedCases))
  console.log(`| ${name} | ${(await measureMs(latencyCase)).toFixed(1)} ms |`);
for (const [name, latencyCase] of Object.entries(countedCases)) {
  const { roundTrips, syncs, ms } = await countWaits(latencyCase);
  console.log(`| ${name} | ${ms.toFixed(1)} ms (${roundTrips}R${syncs === 0 ? '' : ` + ${syncs}F`}) |`);
}
