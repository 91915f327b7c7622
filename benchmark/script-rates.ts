/**
 * Measures how often per second the scripts of job queues and rate limiters can run, in simulated time. It compares clients on three
 * nodes, clients on one node, and clients on three nodes whose keys are in a key group.
 *
 *   npx node benchmark/script-rates.ts
 */

import { layouts, measureBurstMs, measureRate, shapes } from '../test/support/sim/script-rates.ts';

console.log(`| per second; R = 1 ms, F = 1.5 ms | ${layouts.join(' | ')} |\n|---|--:|--:|--:|`);
for (const [name, shape] of Object.entries(shapes)) {
  const rates: number[] = [];
  for (const layout of layouts) rates.push(await measureRate(shape, layout));
  console.log(`| ${name} | ${rates.join(' | ')} |`);
}
console.log(`\nOne limiter script on each node at once: at most ${await measureBurstMs()} ms`);
