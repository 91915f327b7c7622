/** Lines that tell a torn write from damage to the last batches of the log. */

import type { Mutation } from './mutation.ts';

const tests = ['src/storage/recovery/doublewrite-recovery.test.ts'];

export const doublewriteMutations: readonly Mutation[] = [
  {
    name: 'last-batch-is-restored',
    guarantee: 'a corrupt last batch is restored from its copy',
    file: 'src/storage/log/segment-scan.ts',
    find: 'if (await this.#restoreFromCopy()) continue;',
    replace: ';',
    tests: ['src/sim/old-disk.test.ts'],
  },
  {
    name: 'corrupt-last-batch-is-loss',
    guarantee: 'a node that lost its last batches forms no quorum with a stale replica',
    file: 'src/storage/log/segment-scan.ts',
    find: 'if (missingBytes > 0) this.#hasDataLoss = true;',
    replace: ';',
    tests: ['src/sim/old-disk.test.ts'],
  },
  {
    name: 'end-follows-its-batch',
    guarantee: 'a torn large batch costs no authority',
    file: 'src/storage/log/doublewrite.ts',
    find: 'if (!hasCopy) await fsync();',
    replace: ';',
    tests,
  },
  {
    name: 'slots-alternate',
    guarantee: 'a torn write spares the copy of the previous batch',
    file: 'src/storage/log/doublewrite.ts',
    find: 'this.#nextSlot = 1 - this.#nextSlot;',
    replace: ';',
    tests,
  },
  {
    name: 'copy-is-masked',
    guarantee: 'a copy is never replayed in place of the log',
    file: 'src/storage/log/doublewrite.ts',
    find: 'const word = markWord[0] ?? 0;',
    replace: 'const word = 0;',
    tests,
  },
  {
    name: 'stale-copy-is-ignored',
    guarantee: 'a copy does not overwrite what an earlier release appended',
    file: 'src/storage/recovery/doublewrite-recovery.ts',
    find: 'if (!(await startsLikeLog(segment, slot, offset))) return undefined;',
    replace: ';',
    tests,
  },
  {
    name: 'recovered-batch-is-covered',
    guarantee: 'damage to a recovered batch is detected after the next crash',
    file: 'src/storage/recovery/recovery.ts',
    find: 'await resetDoublewrite(segment, this.#options.checksum);',
    replace: ';',
    tests,
  },
  {
    name: 'refused-batch-stays-truncated',
    guarantee: 'a batch whose slot could not be written does not return after a power cut',
    file: 'src/storage/log/log-writer.ts',
    find: 'if (isWritten) await this.#fsync(segment);',
    replace: ';',
    tests,
  },
  {
    name: 'backup-has-its-own-doublewrite',
    guarantee: 'a backup holds no write after its mark',
    file: 'src/storage/maintenance/backup.ts',
    find: 'batchMark !== undefined && slotBytes > 0 && end > 0',
    replace: 'false',
    tests,
  },
];
