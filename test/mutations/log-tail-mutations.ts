/** Mutations of the in-memory tail of the log: these lines keep it from returning data that it does not hold. */

import type { Mutation } from './mutation.ts';

export const logTailMutations: readonly Mutation[] = [
  {
    name: 'tail-knows-what-it-lost',
    guarantee: 'the in-memory log tail returns no bytes that were overwritten',
    file: 'src/storage/log/byte-ring.ts',
    find: 'if (position < this.#end - this.capacity) return undefined;',
    replace: '',
    tests: ['src/storage/log/log-tail.test.ts'],
  },
  {
    name: 'tail-knows-its-gaps',
    guarantee: 'entries that the in-memory log tail omits are read from disk',
    file: 'src/storage/log/log-tail.ts',
    find: 'if (offset < segment.tailStart || offset + length > segment.tailEnd) return undefined;',
    replace: '',
    tests: ['src/storage/log/log-tail.test.ts'],
  },
  {
    name: 'damage-is-judged-by-the-disk',
    guarantee: 'a copy in memory does not hide corruption that was found on disk',
    file: 'src/storage/read/log-reader.ts',
    find: 'if (this.#hasSeenCorruption || table.isCorruptAt(slot)) return undefined;',
    replace: '',
    tests: ['src/storage/log/log-tail.test.ts'],
  },
  {
    name: 'memory-does-not-condemn-the-disk',
    guarantee: 'a corrupt copy in memory is not taken for corruption on disk',
    file: 'src/storage/read/cached-record.ts',
    find: 'if (error instanceof StoreError) return undefined;',
    replace: '',
    tests: ['src/storage/read/cached-record.test.ts'],
  },
  {
    name: 'tail-skips-the-header',
    guarantee: 'the in-memory log tail has each entry at its file offset',
    file: 'src/storage/log/log-writer.ts',
    find: 'append(segment, offset, chunks)',
    replace: 'append(segment, isFirstBatch ? 0 : offset, chunks)',
    tests: ['src/storage/log/log-tail.test.ts'],
  },
  {
    name: 'remembered-record-has-the-key',
    guarantee: 'a record in memory is not answered for another key of its token',
    file: 'src/storage/read/cached-record.ts',
    find: 'record?.hasKey(key) !== true || ',
    replace: 'record === undefined || ',
    tests: ['src/storage/log/log-tail.test.ts'],
  },
  {
    name: 'remembered-record-has-the-version',
    guarantee: 'a copy in memory is not returned if the index has another version',
    file: 'src/storage/read/cached-record.ts',
    find: ' || !matchesSlot(record, table, slot)',
    replace: '',
    tests: ['src/storage/read/cached-record.test.ts'],
  },
  {
    name: 'remembered-record-is-verified',
    guarantee: 'a bit flip in memory is not returned to a client',
    file: 'src/storage/read/cached-record.ts',
    find: 'return verifyRecord(record, checksum) ? record : undefined;',
    replace: 'return record;',
    tests: ['src/storage/read/cached-record.test.ts'],
  },
];
