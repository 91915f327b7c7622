/** Lines that tell a torn write from a corrupt last batch of the log. */

import type { Mutation } from './mutation.ts';

export const tornWriteMutations: readonly Mutation[] = [
  {
    name: 'corrupt-last-batch-is-loss',
    guarantee: 'a node with a corrupt last batch forms no quorum with a stale replica',
    file: 'src/storage/log/segment-scan.ts',
    find: 'isLast && !(await isTornWrite(tail))',
    replace: 'false',
    tests: ['src/sim/old-disk.test.ts'],
  },
  {
    name: 'one-flipped-bit-is-not-torn',
    guarantee: 'a flipped bit is not mistaken for a torn write, even in a value of zeros',
    file: 'src/storage/log/torn-write.ts',
    find: 'if ((hasMark || hasSequence) && hasOneFlippedBit(bytes, checksum)) return false;',
    replace: ';',
    tests: ['src/storage/log/torn-write.test.ts'],
  },
  {
    name: 'unwritten-sector-is-torn',
    guarantee: 'an unwritten sector within a batch costs no authority',
    file: 'src/storage/log/torn-write.ts',
    find: 'if (isZeros(Math.max(start, 0), start + sectorBytes)) return true;',
    replace: ';',
    tests: ['src/storage/log/torn-write.test.ts'],
  },
  {
    name: 'stale-sector-is-torn',
    guarantee: 'a stale sector of a recycled file costs no authority',
    file: 'src/storage/log/torn-write.ts',
    find: 'if (isReused === true && part.end > paddingBytes) return true;',
    replace: ';',
    tests: ['src/storage/log/torn-write.test.ts'],
  },
];
