/** Mutations of the lines that keep the tombstone floor below every write that may still arrive, and deleted keys from returning. */

import type { Mutation } from './mutation.ts';

export const floorMutations: readonly Mutation[] = [
  {
    name: 'past-version-not-shown',
    guarantee: 'a version that a replica refuses as stale is not returned',
    file: 'src/replica/requests/coordinator/read-tally.ts',
    find: "if (this.#writeBack?.isPurged === true) return 'discard';",
    replace: '',
    tests: ['src/replica/floor/floor-advancer.test.ts'],
  },
  {
    name: 'strays-dropped-before-vouching',
    guarantee:
      'strays from below the floor on an old disk are dropped before its node is authoritative again',
    file: 'src/replica/repair/anti-entropy-session.ts',
    find: 'await this.#dropStrays(partition, peerAuthority);',
    replace: '',
    tests: ['src/replica/floor/floor-advancer.test.ts'],
  },
  {
    name: 'late-hint-refused',
    guarantee: 'no new hint is accepted at or below the closed timestamp',
    file: 'src/replica/record-validator.ts',
    find: '    this.#checkClosedTimestamp(record);\n  }\n\n  checkIntact',
    replace: '  }\n\n  checkIntact',
    tests: ['src/replica/replica-promise.test.ts'],
  },
  {
    name: 'late-write-refused',
    guarantee: 'no new write is accepted at or below the closed timestamp',
    file: 'src/replica/record-validator.ts',
    find: '      this.#checkClosedTimestamp(record);\n      return;',
    replace: '      return;',
    tests: ['src/replica/replica-promise.test.ts'],
  },
  {
    name: 'incomplete-owner-blocks-floor',
    guarantee: 'a replica that has lost data does not agree to a floor',
    file: 'src/core/floor/floor-decision.ts',
    find: 'if (!state.isAuthoritative)',
    replace: 'if (!state.isAuthoritative && state.hash.count < 0)',
    tests: ['src/core/floor/floor-decision.test.ts'],
  },
  {
    name: 'only-replica-of-region-blocks-floor',
    guarantee: 'an unreadable version blocks the floor if its only other replica is in another region',
    file: 'src/replica/repair/merkle-responder.ts',
    find: 'this.#hasRegions || ',
    replace: '',
    tests: ['src/replica/floor/floor-advancer.test.ts'],
  },
  {
    name: 'silent-member-blocks-floor',
    guarantee: 'no floor rises while any member is silent',
    file: 'src/core/floor/floor-decision.ts',
    find: '    if (reply.closedTimestampMs === undefined) {',
    replace: '    if (reply.closedTimestampMs === undefined && reply.silentMs === -1) {',
    tests: ['src/core/floor/floor-decision.test.ts'],
  },
  {
    name: 'floor-below-oldest-hint',
    guarantee: 'a floor stays below the oldest hint that anybody keeps',
    file: 'src/core/floor/floor-decision.ts',
    find: 'hintReorderMsMax <= floorMs',
    replace: 'hintReorderMsMax <= -floorMs',
    tests: ['src/core/floor/floor-decision.test.ts'],
  },
  {
    name: 'promise-below-writes-under-way',
    guarantee: 'a closed timestamp stays below every write in flight',
    file: 'src/replica/floor/closed-timestamp.ts',
    find: 'Math.min(nowMs - this.#lagMs, oldestMs - 1)',
    replace: 'nowMs - this.#lagMs',
    tests: ['src/replica/floor/closed-timestamp.test.ts'],
  },
  {
    name: 'promise-kept-over-restart',
    guarantee: 'a closed timestamp survives a restart',
    file: 'src/replica/floor/closed-timestamp.ts',
    find: 'Math.max(0, closedBeforeRestartMs, options',
    replace: 'Math.max(0, options',
    tests: ['src/replica/floor/closed-timestamp.test.ts'],
  },
  {
    name: 'doubted-takes-what-is-below',
    guarantee:
      'a node that is not authoritative for a partition accepts missing versions from below the floor',
    file: 'src/replica/partition-authority.ts',
    find: 'store.setAuthoritative(partition, this.isAuthoritative(partition))',
    replace: 'store.setAuthoritative(partition, true)',
    tests: ['src/replica/floor/floor-advancer.test.ts'],
  },
];
