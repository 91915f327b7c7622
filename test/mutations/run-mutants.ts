/**
 * `npm run mutants`: applies each mutation in turn, and reports which test catches it.
 *
 * Exits with code 1 if a mutant survives or fails to load, or if a mutation no longer matches the source. `npm run mutants -- --only NAME`
 * runs only the mutations whose name contains NAME. The option can be repeated.
 */

import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { testMutant, testBaseline } from './test-mutant.ts';
import { MutatedTree } from './mutated-tree.ts';
import type { Mutation } from './mutation.ts';
import { mutations } from './mutation-list.ts';

const { values } = parseArgs({ options: { only: { type: 'string', multiple: true, default: [''] } } });
const chosen = mutations.filter(({ name }) => values.only.some((part) => name.includes(part)));

process.exitCode = await main();

async function main(): Promise<number> {
  if (chosen.length === 0) {
    console.error(
      `no mutation is called ${values.only.join(' or ')}; there are ${mutations.map(({ name }) => name).join(', ')}`,
    );
    return 2;
  }
  // Make one copy of the sources per CPU core.
  const trees = Array.from(
    { length: Math.min(availableParallelism(), chosen.length) },
    () => new MutatedTree(),
  );
  try {
    const failure = await testBaseline(
      trees.map((tree) => tree.root),
      chosen,
    );
    if (failure !== '') {
      console.error(`✘ the tests do not pass as it is, so they prove nothing:\n${failure}`);
      return 1;
    }
    const queue = chosen.values();
    const caught = await Promise.all(trees.map((tree) => judgeFrom(queue, tree)));
    const total = caught.reduce((sum, count) => sum + count, 0);
    console.log(`${total} of ${chosen.length} caught`);
    return total < chosen.length ? 1 : 0;
  } finally {
    for (const tree of trees) tree.remove();
  }
}

/** Tests mutants from a queue shared with the other workers. Returns the number of mutants caught. */
async function judgeFrom(queue: Iterable<Mutation>, tree: MutatedTree): Promise<number> {
  let caught = 0;
  for (const mutation of queue) {
    const startedMs = performance.now();
    const putBack = tree.apply(mutation);
    const judgement = await testMutant(tree.root, mutation);
    putBack();
    const seconds = ((performance.now() - startedMs) / 1000).toFixed(1).padStart(5);
    switch (judgement.kind) {
      case 'caught':
        caught++;
        console.log(`✔ ${seconds} s  ${mutation.name}: ${judgement.by}`);
        break;
      case 'survived':
        console.log(`✘ ${seconds} s  ${mutation.name} SURVIVED: nothing misses "${mutation.guarantee}"`);
        break;
      case 'broken':
        console.log(`✘ ${seconds} s  ${mutation.name} does not load:\n${judgement.output}`);
        break;
    }
  }
  return caught;
}
