/** Lines that keep a store and its partitioner together. */

import type { Mutation } from './mutation.ts';

export const partitionerMutations: readonly Mutation[] = [
  {
    name: 'store-refuses-another-partitioner',
    guarantee: 'a store is never opened with tokens other than those it was written with',
    file: 'src/storage/node-files/partitioner-marker.ts',
    find: 'if (stored === undefined || stored === configured) return undefined;',
    replace: 'if (stored === undefined || stored !== undefined) return undefined;',
    tests: ['src/storage/partitioners.test.ts'],
  },
  {
    name: 'hints-of-one-slot-have-their-own-table',
    guarantee: 'keys that share a hash slot do not make the index quadratic',
    file: 'src/storage/index/log-index.ts',
    find: "this.partitioner.name === 'redis-slots' ? options.partitions : 1",
    replace: '1',
    tests: ['src/storage/partitioners.test.ts'],
  },
];
