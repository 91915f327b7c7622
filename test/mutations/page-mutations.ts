/** Lines that ensure that a replica has all pages of its versions: without one of them, parts of large values are lost. */

import type { Mutation } from './mutation.ts';

const contract = 'src/storage/log-store-contract.test.ts';
const trees = 'src/node/pages/tree-completeness.test.ts';
const running = 'src/node/pages/large-values.test.ts';
const sweep = 'src/node/floor/page-sweep.test.ts';

export const pageMutations: readonly Mutation[] = [
  {
    name: 'pages-before-versions',
    guarantee: 'a version is on the disk with its pages or not at all',
    file: 'src/storage/log/group-commit.ts',
    find: 'if (run.pages === undefined && this.#firstOvertakableIndex() < this.#queue.length) return false;',
    replace: 'if (this.#firstOvertakableIndex() < this.#queue.length) return false;',
    tests: [contract],
  },
  {
    name: 'pages-no-version-without',
    guarantee: 'a replica accepts a version only if it has all its pages',
    file: 'src/node/replica/replica.ts',
    find: 'hasMissingPages ? this.#storeTrees(run, arrival) : ',
    replace: '',
    tests: [running],
  },
  {
    name: 'pages-leaves-first',
    guarantee: 'a replica that has a page has all pages below it',
    file: 'src/node/pages/tree-completeness.ts',
    find: 'if (!(await this.#fetchMissing(tree, childIds, receivedPages))) return false;',
    replace: 'void this.#fetchMissing(tree, childIds, receivedPages);',
    tests: [trees],
  },
  {
    name: 'pages-of-the-line',
    guarantee: 'only versions that were made from a stored one share its older pages',
    file: 'src/node/pages/tree-completeness.ts',
    find: "determineOutcome(lastCompleteDot, record, 0) === 'took-effect'",
    replace: 'true',
    tests: [trees],
  },
  {
    name: 'pages-of-owners-to-be',
    guarantee: 'a pending owner is not authoritative before it has complete trees',
    file: 'src/node/repair/anti-entropy-session.ts',
    find: '(await treeCompleteness.fillPartition(partition, this.#signal, flushTrees))',
    replace: 'true',
    tests: [running],
  },
  {
    name: 'pages-marked-from-decided',
    guarantee: 'pages are purged only behind a chosen version',
    file: 'src/node/floor/page-sweep.ts',
    find: 'return (await this.#hasLocally(chosenRecord)) ? chosenRecord : undefined;',
    replace: 'return chosenRecord;',
    tests: [sweep],
  },
  {
    name: 'pages-named-later',
    guarantee: 'pages that are newer than the mark phase are kept',
    file: 'src/storage/pages/log-pages.ts',
    find: 'compareDots(index.dotAt(table, slot), until) > 0',
    replace: 'false',
    tests: [contract],
  },
  {
    name: 'pages-split-two-children',
    guarantee: 'a growing B+tree has logarithmic height',
    file: 'src/core/btree/page-split.ts',
    find: ' && remainingCount >= itemsMin',
    replace: '',
    tests: ['src/core/btree/page-split.test.ts'],
  },
  {
    name: 'pages-merge-only-child',
    guarantee: 'a B+tree with long separators gets lower as it shrinks',
    file: 'src/core/btree/page-split.ts',
    find: 'page.branches.length < branchesMin',
    replace: 'false',
    tests: ['src/core/btree/page-split.test.ts'],
  },
  {
    name: 'pages-fetch-sample',
    guarantee: 'a sample fetches its missing pages together',
    file: 'src/core/btree/read-each.ts',
    find: '++lookaheadCount >= lookaheadReadsMax',
    replace: 'true',
    tests: ['test/simulation/page-fetches.test.ts'],
  },
  {
    name: 'pages-fetch-batch',
    guarantee: 'a long MULTI does not prefetch the whole collection',
    file: 'src/node/pages/tree-pages.ts',
    find: 'return size > 1 &&',
    replace: 'return false &&',
    tests: ['src/node/pages/tree-pages.test.ts'],
  },
  {
    name: 'pages-fetch-reruns',
    guarantee: 'a script that misses a few pages at each step is not rerun for each step',
    file: 'src/node/pages/tree-pages.ts',
    find: ' && this.#lookupCount <= size * lookupsPerMissMax',
    replace: '',
    tests: ['src/node/pages/tree-pages.test.ts'],
  },
];
