/** Lines that keep the old or preallocated bytes of a recycled file from being read as log entries. */

import type { Mutation } from './mutation.ts';

export const spareFileMutations: readonly Mutation[] = [
  {
    name: 'preallocated-piece-awaited',
    promise: 'zeros that are written in advance never end up over a batch',
    file: 'src/storage/log/preallocation.ts',
    find: 'const blocking = end > this.#from ? this.#underWay : undefined;',
    replace: 'const blocking = undefined;',
    tests: ['src/storage/log/preallocation.test.ts'],
  },
  {
    name: 'spare-file-header-first',
    promise: 'a file that is used again has its new header on the disk before it has its new name',
    file: 'src/storage/log/spare-files.ts',
    find: `      await file.write([header], 0);
      await file.sync();`,
    replace: '',
    tests: ['src/storage/log/spare-files.test.ts'],
  },
  {
    name: 'spare-file-of-a-backup',
    promise: 'nothing is written over that a backup holds too',
    file: 'src/storage/log/spare-files.ts',
    find: 'if (await file.isShared()) return false;',
    replace: '',
    tests: ['src/storage/log/spare-files.test.ts', 'src/storage/upkeep/backup.test.ts'],
  },
  {
    name: 'spare-file-being-read',
    promise: 'nothing is written over that somebody still reads',
    file: 'src/storage/log/spare-files.ts',
    find: ' && !segment.isBeingRead',
    replace: '',
    tests: ['src/storage/log/spare-files.test.ts'],
  },
  {
    name: 'spare-file-old-entries',
    promise: 'what a file held before it was used again is not believed where a write is missing',
    file: 'src/storage/log/segment-scan.ts',
    find: 'this.#options.isReused === false && ',
    replace: '',
    tests: ['src/storage/log/spare-files.test.ts'],
  },
  {
    name: 'spare-file-old-batches',
    promise: 'a file that was used again is not taken for what it was when its header is lost',
    file: 'src/storage/recovery/log-replay.ts',
    find: '(isHeaderKnown ? segment.sequence : options.sequence)',
    replace: '(isHeaderKnown ? segment.sequence : 0)',
    tests: ['src/storage/log/spare-files.test.ts'],
  },
];
