/** Mutations of the lines that let a node run for months: dropping expired values, wrapping counters, and punctual timers. */

import type { Mutation } from './mutation.ts';

const outage = ['test/simulation/expired-values.test.ts'];
const stubs = ['src/core/record/expired-stub.test.ts'];
const wrapping = ['test/simulation/wrapping-counters.test.ts'];

export const uptimeMutations: readonly Mutation[] = [
  {
    name: 'horizon-by-majority',
    guarantee: 'one fast clock never causes a live value to be dropped',
    file: 'src/node/replica/expiry-horizon.ts',
    find: 'time.earliestMs - config',
    replace: 'time.nowMs - config',
    tests: outage,
  },
  {
    name: 'horizon-trails',
    guarantee: 'a value is dropped only well after its expiry',
    file: 'src/node/replica/expiry-horizon.ts',
    find: ' - config.timing.floorLagMs',
    replace: '',
    tests: outage,
  },
  {
    name: 'stub-reads-as-absent',
    guarantee: 'a stub is never returned as an empty value, whatever the clock shows',
    file: 'src/core/record/record.ts',
    find: ' || version.isStub === true',
    replace: '',
    tests: stubs,
  },
  {
    name: 'stub-hides-no-corruption',
    guarantee: 'a corrupt record does not become a valid stub',
    file: 'src/core/record/expired-stub.ts',
    find: 'if (!verifyRecord(record, checksum)) return undefined;',
    replace: '',
    tests: stubs,
  },
  {
    name: 'stub-keeps-history',
    guarantee: 'the stub of a consensus version keeps its history',
    file: 'src/core/record/expired-stub.ts',
    find: 'dot: version.dot, history, writeTimes',
    replace: 'dot: version.dot, writeTimes',
    tests: stubs,
  },
  {
    name: 'sibling-stub-stored-as-is',
    guarantee: 'replicas converge when one of them receives the stub of a key with siblings',
    file: 'src/storage/write/sibling-merger.ts',
    find: 'const isStubLatest = record.isStub &&',
    replace: 'const isStubLatest = false &&',
    tests: outage,
  },
  {
    name: 'stub-rewritten-as-tombstone',
    guarantee: 'a Paxos round does not rewrite a stub as an empty value',
    file: 'src/node/consensus/key-state.ts',
    find: 'newest.isStub || isExpiredBy(newest, horizonMs)',
    replace: 'isExpiredBy(newest, horizonMs)',
    tests: outage,
  },
  {
    name: 'stub-adopted-as-tombstone',
    guarantee: 'a Paxos round does not adopt a hinted stub as an empty value',
    file: 'src/node/consensus/late-writes.ts',
    find: 'lateWrite.isStub ?',
    replace: 'false ?',
    tests: outage,
  },
  {
    name: 'field-expiry-is-expiry-only',
    guarantee: 'changing the expiry of a hash field does not undo a hinted delete',
    file: 'src/redis/command/key-handle.ts',
    find: 'if (this.#value !== undefined) this.#expiryChangeCount++;',
    replace: '',
    tests: ['src/redis/data-types/collections/field-expiry-across-nodes.test.ts'],
  },
  {
    name: 'message-number-wraps',
    guarantee: 'messages keep flowing after their 32-bit number has wrapped',
    file: 'src/core/clock/serial-number.ts',
    find: 'expected + ((lowBits - expected) | 0)',
    replace: 'lowBits',
    tests: wrapping,
  },
  {
    name: 'filter-number-wraps',
    guarantee: 'a new subscription takes effect after the message number has wrapped',
    file: 'src/node/pubsub/message-exchange.ts',
    find: 'inbound.reorderBuffer.unwrapSequence(position)',
    replace: 'position.number',
    tests: wrapping,
  },
  {
    name: 'restarted-timer-delays-none',
    guarantee: 'a timer that a callback restarts does not delay the timers behind it',
    file: 'src/platform/delay-queue.ts',
    find: 'Math.max(1, Math.ceil(next.dueMs - this.#time.now()))',
    replace: 'this.#delayMs',
    tests: ['src/platform/system-clock.test.ts'],
  },
];
