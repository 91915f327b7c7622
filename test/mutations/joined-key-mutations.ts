/** The rules for undeclared keys (J1 to J3), for deferred intents, and for timeouts under contention. */

import type { Mutation } from './mutation.ts';

const joined = ['src/node/consensus/joined-records.test.ts'];
const round = 'src/node/updates/round.ts';
const keyStates = 'src/node/consensus/key-states.ts';
const batchRounds = 'src/node/updates/batch-rounds.ts';

export const joinedKeyMutations: readonly Mutation[] = [
  {
    name: 'joined-keys-save-reruns',
    guarantee: 'N waiting scripts with undeclared keys cost N runs',
    file: round,
    find: 'canJoin && this.#batch.tryLock(key.name) ? base : undefined',
    replace: 'undefined',
    tests: joined,
  },
  {
    name: 'joined-keys-take-the-fast-path',
    guarantee: 'a replica checks the base of a key that was not prepared',
    file: round,
    find: ' && this.#joined?.has(key) !== true',
    replace: '',
    tests: joined,
  },
  {
    name: 'joined-keys-are-validated',
    guarantee: 'a script cannot write a reserved key by not declaring it',
    file: round,
    find: 'if (update.hasDiscoveredKeys) this.#validate(update);',
    replace: 'void update;',
    tests: joined,
  },
  {
    name: 'joined-keys-of-a-retry',
    guarantee: 'a retry looks for its earlier attempt in its undeclared keys too',
    file: keyStates,
    find: 'if (wasAttempted) return false;',
    replace: '',
    tests: joined,
  },
  {
    name: 'reruns-keep-their-leases',
    guarantee: 'no other node changes the data from which a script has computed its keys before the rerun',
    file: batchRounds,
    find: 'this.#canRerunUnderLeases(result)',
    replace: 'false',
    tests: joined,
  },
  {
    name: 'reruns-are-limited',
    guarantee: 'a script that keeps discovering keys lets other nodes have the leases',
    file: batchRounds,
    find: 'this.#rerunCount++;',
    replace: '',
    tests: joined,
  },
  {
    name: 'contention-needs-a-quorum',
    guarantee: 'a timeout names contention only if a quorum is answering',
    file: 'src/node/updates/atomic-updates.ts',
    find: ' && keys.every(hasQuorum)',
    replace: '',
    tests: joined,
  },
  {
    name: 'deferred-intents-need-a-later-version',
    guarantee: 'a commit record stays until a later version of each key is chosen',
    file: 'src/node/transactions/deferred-intents.ts',
    find: ' || compareDots(ballot, intent.dot) <= 0',
    replace: '',
    tests: ['src/node/transactions/deferred-intents.test.ts'],
  },
  {
    name: 'deferred-intents-exempt-urgent-keys',
    guarantee: 'an intent for which others may be waiting is resolved at once',
    file: 'src/node/transactions/deferred-intents.ts',
    find: ' || this.#options.isUrgent(key)',
    replace: '',
    tests: ['src/node/transactions/deferred-intents.test.ts'],
  },
  {
    name: 'joined-keys-overtake-once',
    guarantee: 'undeclared keys do not starve a waiting transaction',
    file: 'src/node/updates/key-queues.ts',
    find: 'queue.overtaken === queue.waiting[0]',
    replace: 'false as boolean',
    tests: ['src/node/updates/key-queues.test.ts'],
  },
  {
    name: 'reruns-wait-for-no-queue',
    guarantee: 'a rerun goes ahead although a queue is locked',
    file: batchRounds,
    find: 'this.#batch.tryLock(name);',
    replace: 'if (!this.#batch.tryLock(name)) return this.#batch.finish();',
    tests: ['src/node/updates/batch-rounds.test.ts'],
  },
  {
    name: 'reruns-wait-for-no-lease',
    guarantee: 'a slow rerun asks for no further lease',
    file: batchRounds,
    find: 'this.#rerunCount === 0 && !refuseYielding',
    replace: '!refuseYielding',
    tests: ['src/node/updates/batch-rounds.test.ts'],
  },
  {
    name: 'contended-intents-take-no-turn',
    guarantee: 'the intent of a contended key is left to the update that is in flight',
    file: 'src/node/transactions/deferred-intents.ts',
    find: ' && !heldDots.has(intent.dot)',
    replace: '',
    tests: ['src/node/transactions/deferred-intents.test.ts'],
  },
  {
    name: 'turns-end-with-joined-rounds',
    guarantee: 'a node does not reuse a lease after other keys have joined its round',
    file: batchRounds,
    find: 'if (this.#batch.isMultiRecord) return false;',
    replace: '',
    tests: ['src/node/updates/batch-rounds.test.ts'],
  },
  {
    name: 'turns-end-without-removed-records',
    guarantee: 'a lease holder does not wait for a transaction record that has been removed',
    file: 'src/node/transactions/transaction-ledgers.ts',
    find: 'replica.promises.consensusDot(intent.token) ?? dot',
    replace: 'dot',
    tests: ['src/node/transactions/write-intents.test.ts'],
  },
  {
    name: 'reruns-give-way',
    guarantee: 'reruns do not starve a waiting transaction',
    file: 'src/node/updates/key-queues.ts',
    find: 'this.#mustGiveWay(update)',
    replace: '(false as boolean)',
    tests: joined,
  },
];
