/** Lines that reveal the loss of the log's last files. */

import type { Mutation } from './mutation.ts';

const tests = ['src/storage/log/log-bound.test.ts'];

export const logBoundMutations: readonly Mutation[] = [
  {
    name: 'bound-covers-each-segment',
    guarantee: 'a write is acknowledged only once the loss of its segment can be detected',
    file: 'src/storage/log/log-writer.ts',
    find: 'if (this.#logBound <= segment.sequence) await this.#raiseLogBound(segment.sequence + 1);',
    replace: ';',
    tests,
  },
  {
    name: 'short-log-is-loss',
    guarantee: 'a node that lost its last segment forms no quorum with a stale replica',
    file: 'src/storage/recovery/recovery.ts',
    find: 'this.#sequenceMin = this.#logBound;',
    replace: ';',
    tests: ['src/sim/old-disk.test.ts'],
  },
  {
    name: 'marker-precedes-lower-bound',
    guarantee: 'the evidence of a loss is kept until the loss is recorded',
    file: 'src/storage/recovery/recovery.ts',
    find: 'if (quarantine.lossReason !== false) await quarantine.recordLoss(quarantine.lossReason);',
    replace: ';',
    tests,
  },
  {
    name: 'revert-overwrites-last-slot',
    guarantee: 'a batch that is refused after its commit does not return',
    file: 'src/storage/log/doublewrite.ts',
    find: 'this.#nextSlot = this.#lastSlot;',
    replace: ';',
    tests,
  },
];
