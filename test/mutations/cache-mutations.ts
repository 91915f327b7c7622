/** Mutations of the lines that keep caches within their size, and evicted keys from returning. */

import type { Mutation } from './mutation.ts';

const ofStore = ['src/storage/caches/store-caches.test.ts'];
const ofTrimmer = ['src/replica/caches/cache-trimmer.test.ts'];
const ofUsedKeys = ['src/replica/caches/lru-renewer.test.ts'];

export const cacheMutations: readonly Mutation[] = [
  {
    name: 'cache-after-read-error',
    guarantee: 'a key that was unreadable for a while is evicted like the others',
    file: 'src/storage/caches/store-caches.ts',
    find: '    this.#retryUnlabelled();\n',
    replace: '',
    tests: ofStore,
  },
  {
    name: 'cache-after-clocks-ahead',
    guarantee: 'a cache stays within its size after all clocks were ahead and set back',
    file: 'src/replica/peers/clock/node-clock.ts',
    find: '    this.#advanceFutureTime();\n',
    replace: '',
    tests: ofTrimmer,
  },
  {
    name: 'cache-ages-by-stamps',
    guarantee: 'the ages in a cache are differences of timestamps, also after all clocks were set back',
    file: 'src/replica/peers/clock/node-clock.ts',
    find: 'this.isAheadOfMembers ? this.wallNow : this.nextMs',
    replace: 'this.wallNow',
    tests: ofTrimmer,
  },
  {
    name: 'emptied-cache-is-confirmed',
    guarantee: 'a size without its unit does not empty a cache',
    file: 'src/replica/caches/cache-limit-guard.ts',
    find: 'if (bytes * shrinkFactorMax >= usedBytes) continue;',
    replace: 'if (usedBytes >= 0) continue;',
    tests: ['src/replica/caches/cache-limit-guard.test.ts'],
  },
  {
    name: 'steps-use-what-they-read',
    guarantee: 'a read in a transaction counts as a use of the cached key',
    file: 'src/replica/pubsub/key-notifications.ts',
    find: "if (outcome.kind === 'done')\n      for (const { key, dot } of accesses.values()) accessListener?.onAccess(key, dot);",
    replace: '',
    tests: ofUsedKeys,
  },
  {
    name: 'gone-version-refused',
    guarantee: 'a store accepts no evicted version',
    file: 'src/storage/index/log-index.ts',
    find: '    if (space.isReplicaSpace) this.cutoffs.checkNotEvicted(version);\n',
    replace: '',
    tests: ofStore,
  },
  {
    name: 'gone-version-hidden',
    guarantee: 'an evicted version is not returned, although its slot still exists',
    file: 'src/storage/read/log-reader.ts',
    find: 'while (slot >= 0 && space.isReplicaSpace && this',
    replace: 'while (slot < -1 && space.isReplicaSpace && this',
    tests: ofStore,
  },
  {
    name: 'cut-on-disk-first',
    guarantee: 'an eviction cutoff survives a crash',
    file: 'src/storage/caches/store-caches.ts',
    find: '      await this.#save({ cuts: next.all, settings: this.#settings });\n',
    replace: '',
    tests: ofStore,
  },
  {
    name: 'intent-is-evicted',
    guarantee: 'an intent that a replica has kept does not bring back a value that was deleted and evicted',
    file: 'src/replica/consensus/paxos-phases.ts',
    find: 'const isEvicted = newest !== undefined &&',
    replace: 'const isEvicted = newest?.isIntent === false &&',
    tests: ['src/replica/caches/deleted-keys.test.ts'],
  },
  {
    name: 'latest-writes-stay-cached',
    guarantee: 'no eviction cutoff reaches writes that may still be in flight',
    file: 'src/replica/caches/cache-trimmer.ts',
    find: 'Math.max(ageMs, this.#evictionAgeMsMin)',
    replace: 'ageMs',
    tests: ofTrimmer,
  },
  {
    name: 'reads-meet-a-cut',
    guarantee: 'an eviction cutoff rises only while every read is sure to reach a member that knows it',
    file: 'src/replica/caches/cache-trimmer.ts',
    find: 'if (reports === undefined || !coversReadQuorums) return false;',
    replace: 'if (reports === undefined) return false;',
    tests: ofTrimmer,
  },
  {
    name: 'reads-wait-for-a-cut',
    guarantee: 'a read waits while only some replicas know that its key was evicted',
    file: 'src/replica/requests/coordinator/read-tally.ts',
    find: "return this.#hasDiscarded ? 'retry' : 'fail';",
    replace: "return 'fail';",
    tests: ['src/replica/requests/coordinator/read-tally.test.ts'],
  },
  {
    name: 'ages-by-agreed-time',
    guarantee: 'a member whose clock is off does not let a cache grow past its size',
    file: 'src/replica/caches/cache-trimmer.ts',
    find: '      node.timestampNow(),\n    );',
    replace: '    );',
    tests: ofTrimmer,
  },
  {
    name: 'queues-lie-apart',
    guarantee: 'a key group that is defined by a prefix is in no cache',
    file: 'src/replica/caches/cache-trimmer.ts',
    find: 'return { prefix, cutMs: cutoffMs, isApart: true };',
    replace: 'return { prefix, cutMs: cutoffMs, isApart: false };',
    tests: ofTrimmer,
  },
];
