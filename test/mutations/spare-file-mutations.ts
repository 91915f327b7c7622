/** Lines that keep the old or preallocated bytes of a recycled file from being read as log entries. */

import type { Mutation } from './mutation.ts';

export const spareFileMutations: readonly Mutation[] = [
  {
    name: 'preallocated-piece-awaited',
    guarantee: 'preallocated zeros never overwrite a batch',
    file: 'src/storage/log/preallocator.ts',
    find: 'const overlappingWrite = end > this.#inFlightOffset ? this.#inFlightWrite : undefined;',
    replace: 'const overlappingWrite = undefined;',
    tests: ['src/storage/log/preallocator.test.ts'],
  },
  {
    name: 'spare-file-header-first',
    guarantee: 'a recycled file has its new header on disk before it gets its new name',
    file: 'src/storage/log/spare-files.ts',
    find: `      await file.write(header, 0);
      await file.sync();`,
    replace: '',
    tests: ['src/storage/log/spare-files.test.ts'],
  },
  {
    name: 'spare-file-of-a-backup',
    guarantee: 'no file that a backup links to is overwritten',
    file: 'src/storage/log/spare-files.ts',
    find: 'if (await file.isShared()) return false;',
    replace: '',
    tests: ['src/storage/log/spare-files.test.ts', 'src/storage/maintenance/backup.test.ts'],
  },
  {
    name: 'spare-file-being-read',
    guarantee: 'no file that is still being read is overwritten',
    file: 'src/storage/log/spare-files.ts',
    find: ' && !segment.isBeingRead',
    replace: '',
    tests: ['src/storage/log/spare-files.test.ts'],
  },
  {
    name: 'spare-file-old-entries',
    guarantee: 'the old contents of a recycled file are not trusted where a write is missing',
    file: 'src/storage/log/segment-scan.ts',
    find: 'this.#options.isReused === false && ',
    replace: '',
    tests: ['src/storage/log/spare-files.test.ts'],
  },
  {
    name: 'spare-file-old-batches',
    guarantee: 'a recycled file whose header is lost is not mistaken for the old segment',
    file: 'src/storage/recovery/log-replay.ts',
    find: '(isHeaderKnown ? segment.sequence : options.sequence)',
    replace: '(isHeaderKnown ? segment.sequence : 0)',
    tests: ['src/storage/log/spare-files.test.ts'],
  },
];
