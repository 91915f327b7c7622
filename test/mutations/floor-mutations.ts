/** Mutations of the lines that keep the tombstone floor below every write that may still arrive, and deleted keys from returning. */

import type { Mutation } from './mutation.ts';

export const floorMutations: readonly Mutation[] = [
  {
    name: 'past-version-not-shown',
    promise: 'a version that a replica refuses as stale is not returned',
    file: 'src/replica/requests/reconcile-read.ts',
    find: '    if (isPast) {',
    replace: '    if (isPast && this.#heard < 0) {',
    tests: ['src/replica/floor/stability-floor.test.ts'],
  },
  {
    name: 'strays-dropped-before-vouching',
    promise: 'strays from below the floor on an old disk are dropped before its node vouches again',
    file: 'src/replica/repair/anti-entropy-session.ts',
    find: 'await this.#dropStrays(partition, theirs);',
    replace: '',
    tests: ['src/replica/floor/stability-floor.test.ts'],
  },
  {
    name: 'late-hint-refused',
    promise: 'no new hint is accepted at or below the closed timestamp',
    file: 'src/replica/replica.ts',
    find: '    this.#checkPromise(record);\n  }\n\n  #checkIntact',
    replace: '  }\n\n  #checkIntact',
    tests: ['src/replica/replica-promise.test.ts'],
  },
  {
    name: 'late-write-refused',
    promise: 'no new write is accepted at or below the closed timestamp',
    file: 'src/replica/replica.ts',
    find: `      this.#checkPromise(record);
      return;`,
    replace: '      return;',
    tests: ['src/replica/replica-promise.test.ts'],
  },
  {
    name: 'incomplete-owner-blocks-floor',
    promise: 'an owner that has lost data does not agree to a floor',
    file: 'src/core/floor-decision.ts',
    find: 'if (!state.isVouched)',
    replace: 'if (!state.isVouched && state.sum.count < 0)',
    tests: ['src/core/floor-decision.test.ts'],
  },
  {
    name: 'silent-member-blocks-floor',
    promise: 'no floor rises while any member is silent',
    file: 'src/core/floor-decision.ts',
    find: '    if (answer.promiseMs === undefined) {',
    replace: '    if (answer.promiseMs === undefined && answer.silentMs === -1) {',
    tests: ['src/core/floor-decision.test.ts'],
  },
  {
    name: 'floor-below-oldest-hint',
    promise: 'a floor stays below the oldest hint that anybody keeps',
    file: 'src/core/floor-decision.ts',
    find: 'oldestHint.wallMs - 1 < floorMs',
    replace: 'oldestHint.wallMs - 1 < -floorMs',
    tests: ['src/core/floor-decision.test.ts'],
  },
  {
    name: 'promise-below-writes-under-way',
    promise: 'a closed timestamp stays below every write in flight',
    file: 'src/replica/floor/floor-promise.ts',
    find: 'Math.min(nowMs - this.#lagMs, oldestMs - 1)',
    replace: 'nowMs - this.#lagMs',
    tests: ['src/replica/floor/floor-promise.test.ts'],
  },
  {
    name: 'promise-kept-over-restart',
    promise: 'a closed timestamp survives a restart',
    file: 'src/replica/floor/floor-promise.ts',
    find: 'Math.max(0, formerMs, options',
    replace: 'Math.max(0, options',
    tests: ['src/replica/floor/floor-promise.test.ts'],
  },
  {
    name: 'doubted-takes-what-is-below',
    promise: 'a node that does not vouch for a partition takes what it lacks from below the floor',
    file: 'src/replica/vouching.ts',
    find: 'store.setVouched(partition, this.vouchesFor(partition))',
    replace: 'store.setVouched(partition, true)',
    tests: ['src/replica/floor/stability-floor.test.ts'],
  },
];
