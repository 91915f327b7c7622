/** `npx node benchmark/script-rates.ts` prints the rates of the scripts of job queues and rate limiters, in simulated time. */

import { layouts, measureBurstMs, measureRate, shapes } from '../test/support/sim/script-rates.ts';

console.log(`| per second; R = 1 ms, F = 1.5 ms | ${layouts.join(' | ')} |\n|---|--:|--:|--:|`);
for (const [name, shape] of Object.entries(shapes)) {
  const rates: number[] = [];
  for (const layout of layouts) rates.push(await measureRate(shape, layout));
  console.log(`| ${name} | ${rates.join(' | ')} |`);
}
console.log(`\nOne limiter script on each node at once: at most ${await measureBurstMs()} ms`);
