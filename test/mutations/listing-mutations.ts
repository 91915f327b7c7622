/** Mutations of the rules by which a scan lists keys without reading their values. */

import type { Mutation } from './mutation.ts';

const reader = 'src/storage/read/merkle-reader.ts';

export const listingMutations: readonly Mutation[] = [
  {
    name: 'listing-resumes-after-a-full-reply',
    guarantee: 'a scan misses no key that did not fit into a reply',
    file: reader,
    find: 'next = token;',
    replace: '',
    tests: ['src/storage/log-store-contract.test.ts'],
  },
  {
    name: 'listing-resolves-intents',
    guarantee: 'a scan does not list a key that a committed transaction has deleted',
    file: reader,
    find: '!table.isIntentAt(slot) && ',
    replace: '',
    tests: ['src/node/transactions/multi-record.test.ts'],
  },
  {
    name: 'listing-trusts-no-corrupt-slot',
    guarantee: 'a scan takes a key whose version is known to be corrupt from another replica',
    file: reader,
    find: '!table.isCorruptAt(slot) && table.findNext',
    replace: 'table.findNext',
    tests: ['src/storage/read/merkle-reader.test.ts'],
  },
  {
    name: 'listing-keeps-colliding-keys',
    guarantee: 'a scan lists all keys that share a token',
    file: reader,
    find: ' && table.findNext(slot) < 0',
    replace: '',
    tests: ['src/storage/log-store-contract.test.ts'],
  },
];
