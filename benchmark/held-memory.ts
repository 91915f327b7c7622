/**
 * Checks that no large script or transaction ends a node with a small heap. Each load gets a new node. It is sent alone, and then four
 * times at once. If it is refused, a bisection then approaches the largest size that is accepted, at which the costs in
 * src/redis/memory/held-memory.ts must cover the commit too.
 *
 * Exits with 1 if the node dies, if its resident memory exceeds the peak that the manual names, or if a request gets an unexpected error.
 *
 *   node benchmark/held-memory.ts
 *   node benchmark/held-memory.ts --only 'ZADD|MULTI' --heap 512 --bisections 0
 */

import { parseArgs } from 'node:util';

import { errorMessageOf } from '../src/core/errors.ts';
import { heldLoads, type HeldLoad } from './limits/held-loads.ts';
import { sendPipeline, withSmallNode, type SmallNode } from './limits/small-node.ts';

const { values: options } = parseArgs({
  options: {
    heap: { type: 'string', default: '256' },
    bisections: { type: 'string', default: '6' },
    only: { type: 'string', default: '' },
  },
});
/** The manual names this peak of memory, as a multiple of the heap limit. */
const residentFactorMax = 3.5;
const mebibyte = 2 ** 20;

type Outcome = 'commits' | 'memory limit' | 'write limit' | 'busy';

/** Sends the commands on a new connection. Rejects after any error that is not an `Outcome`. */
async function send(node: SmallNode, commands: ReturnType<HeldLoad['request']>): Promise<Outcome> {
  const error = await sendPipeline(node, commands);
  if (error === undefined) return 'commits';
  if (error.startsWith('BUSY ')) return 'busy';
  if (error.startsWith('VALUE_TOO_LARGE '))
    return error.includes('in memory') ? 'memory limit' : 'write limit';
  throw new Error(error);
}

/** Runs one load, and prints its row. */
async function measure(node: SmallNode, load: HeldLoad): Promise<void> {
  let groupCount = 0;
  const run = async (count: number): Promise<Outcome> => {
    const tag = `{${groupCount++}}`;
    const prepared = await send(node, load.prepare?.(tag) ?? []);
    if (prepared !== 'commits') throw new Error(`could not write the data: ${prepared}`);
    return await send(node, load.request(tag, count));
  };
  const alone = await run(load.count);
  const together = await Promise.all(Array.from({ length: 4 }, () => run(load.count)));
  let [accepted, refused] = [alone === 'memory limit' ? 0 : load.count, load.count];
  for (let step = 0; step < Number(options.bisections) && accepted < refused; step++) {
    const count = Math.floor((accepted + refused) / 2);
    if ((await run(count)) === 'memory limit') refused = count;
    else accepted = count;
  }
  const residentMebibytes = Math.round((await node.report()).peakResidentBytes / mebibyte);
  const cells = [load.name, load.count, alone, together.toSorted().join(', '), accepted, residentMebibytes];
  console.log(`| ${cells.join(' | ')} |`);
  if (alone === 'busy' || (load.mustCommit === true && alone !== 'commits')) throw new Error('refused');
  if (residentMebibytes > residentFactorMax * Number(options.heap))
    throw new Error('too much resident memory');
}

console.log('| load | count | alone | four at once | count that fits in memory | peak RSS, MiB |');
console.log('|---|--:|---|---|--:|--:|');
for (const load of heldLoads.filter(({ name }) => new RegExp(options.only).test(name))) {
  try {
    await withSmallNode(Number(options.heap), (node) => measure(node, load));
  } catch (error) {
    console.error(`${load.name}: ${errorMessageOf(error)}`);
    process.exitCode = 1;
  }
}
