/**
 * `npm run mutants`: applies each mutation in turn, and reports which test catches it.
 *
 * Exits with code 1 if a mutant survives or fails to load, or if a mutation no longer matches the source. A mutant whose tests only time out
 * is listed apart. It does not fail the run, because some mutants loop forever.
 *
 *     --only NAME        the mutations whose name contains NAME; can be repeated
 *     --since COMMIT     the mutations of the files that differ from COMMIT
 *     --timeout SECONDS  the limit for each test file; 60 by default. An end-to-end file gets the limit of one wait in addition
 *     --list             prints the names of the selected mutations, and runs nothing
 */

import { execFileSync } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { testMutant, testBaseline, type MutantResult } from './test-mutant.ts';
import { MutatedTree, repository } from './mutated-tree.ts';
import type { Mutation } from './mutation.ts';
import { mutations } from './mutation-list.ts';

interface Verdict {
  readonly name: string;
  readonly kind: MutantResult['kind'];
}

const { values } = parseArgs({
  options: {
    only: { type: 'string', multiple: true, default: [''] },
    since: { type: 'string' },
    timeout: { type: 'string', default: '60' },
    list: { type: 'boolean', default: false },
  },
});
const timeoutMs = 1000 * Number(values.timeout);

// The tests have their own process groups, which only the handlers of `exit` stop.
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => process.exit(130));
process.exitCode = await main();

async function main(): Promise<number> {
  if (!(timeoutMs > 0)) {
    console.error(`--timeout must be a number of seconds, not ${values.timeout}`);
    return 2;
  }
  const named = mutations.filter(({ name }) => values.only.some((part) => name.includes(part)));
  if (named.length === 0) {
    console.error(
      `no mutation is called ${values.only.join(' or ')}; there are ${mutations.map(({ name }) => name).join(', ')}`,
    );
    return 2;
  }
  const changedFiles = values.since === undefined ? undefined : listChangedFiles(values.since);
  const chosen = named.filter(({ file }) => changedFiles?.has(file) ?? true);
  if (!values.list) return await judge(chosen);
  for (const { name } of chosen) console.log(name);
  return 0;
}

/** Includes uncommitted changes and untracked files. */
function listChangedFiles(commit: string): ReadonlySet<string> {
  const git = (...args: string[]): string[] =>
    execFileSync('git', args, { cwd: repository, encoding: 'utf8' }).split('\0');
  return new Set([
    ...git('diff', '-z', '--name-only', commit, '--'),
    ...git('ls-files', '-z', '--others', '--exclude-standard'),
  ]);
}

/** Returns the exit code. */
async function judge(chosen: readonly Mutation[]): Promise<number> {
  // Make one copy of the sources per CPU core.
  const trees = Array.from(
    { length: Math.min(availableParallelism(), chosen.length) },
    () => new MutatedTree(),
  );
  try {
    const failure = await testBaseline(
      trees.map((tree) => tree.root),
      chosen,
      timeoutMs,
    );
    if (failure !== '') {
      console.error(`✘ the tests do not pass as it is, so they prove nothing:\n${failure}`);
      return 1;
    }
    const queue = chosen.values();
    const verdicts = (await Promise.all(trees.map((tree) => judgeFrom(queue, tree)))).flat();
    const caughtCount = verdicts.filter(({ kind }) => kind === 'caught').length;
    const timedOut = verdicts.filter(({ kind }) => kind === 'timed-out').map(({ name }) => name);
    console.log(`${caughtCount} of ${chosen.length} caught`);
    if (timedOut.length > 0) console.log(`${timedOut.length} only timed out: ${timedOut.join(', ')}`);
    return caughtCount + timedOut.length < chosen.length ? 1 : 0;
  } finally {
    for (const tree of trees) tree.remove();
  }
}

/** Tests mutants from a queue shared with the other workers. */
async function judgeFrom(queue: Iterable<Mutation>, tree: MutatedTree): Promise<Verdict[]> {
  const verdicts: Verdict[] = [];
  for (const mutation of queue) {
    const startedMs = performance.now();
    const putBack = tree.apply(mutation);
    const judgement = await testMutant(tree.root, mutation, timeoutMs);
    putBack();
    verdicts.push({ name: mutation.name, kind: judgement.kind });
    const seconds = ((performance.now() - startedMs) / 1000).toFixed(1).padStart(5);
    switch (judgement.kind) {
      case 'caught':
        console.log(`✔ ${seconds} s  ${mutation.name}: ${judgement.by}`);
        break;
      case 'timed-out':
        console.log(`? ${seconds} s  ${mutation.name} TIMED OUT: ${judgement.check} did not end`);
        break;
      case 'survived':
        console.log(`✘ ${seconds} s  ${mutation.name} SURVIVED: nothing misses "${mutation.guarantee}"`);
        break;
      case 'broken':
        console.log(`✘ ${seconds} s  ${mutation.name} does not load:\n${judgement.output}`);
        break;
    }
  }
  return verdicts;
}
