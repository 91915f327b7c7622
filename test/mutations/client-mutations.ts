/** Mutations of the lines behind the client library's listings, transaction operations and blocking commands. */

import type { Mutation } from './mutation.ts';

export const clientMutations: readonly Mutation[] = [
  {
    name: 'client-list-while-migrating',
    guarantee: 'a group is not listed while some of its keys may be outside it',
    file: 'src/replica/groups/group-range.ts',
    find: 'if (!keys.isGroupMigrated(group)) {',
    replace: 'if (false) {',
    tests: ['src/replica/groups/group-range.test.ts'],
  },
  {
    name: 'client-list-permission',
    guarantee: 'an ordered listing needs read permission for its prefix',
    file: 'src/frontends/http/keys/ordered-listing.ts',
    find: 'exchange.user?.mayRead(range.prefix) === false',
    replace: 'false',
    tests: ['src/client/listing.test.ts'],
  },
  {
    name: 'client-operation-permission',
    guarantee: 'an operation needs write permission for its keys',
    file: 'src/frontends/http/keys/transaction-route.ts',
    find: 'operations?.keys.find((key) => user?.mayWrite(key) === false)',
    replace: 'undefined',
    tests: ['src/client/transaction-operations.test.ts'],
  },
  {
    name: 'client-operation-named-keys',
    guarantee: 'an operation reaches only the keys whose permissions were checked',
    file: 'src/frontends/redis/transactions/commit-operations.ts',
    find: 'if (names.has(toBinaryText(key))) return',
    replace: 'if (true) return',
    tests: ['src/client/transaction-operations.test.ts'],
  },
  {
    name: 'client-commit-resend',
    guarantee: 'a commit is resent only if it cannot apply twice',
    file: 'src/client/transaction.ts',
    find: 'return [...this.#writes.keys()].some(',
    replace: 'return [...this.#reads.keys()].some(',
    tests: ['src/client/transaction-operations.test.ts'],
  },
  {
    name: 'client-commit-retry-of',
    guarantee: 'the retry of a commit with operations is deduplicated',
    file: 'src/frontends/http/keys/transaction-route.ts',
    find: 'retryOf: parseRetryOf(exchange.requestHeaders),',
    replace: '',
    tests: ['test/simulation/commit-operations.test.ts'],
  },
  {
    name: 'client-aborted-pop',
    guarantee: 'an abort does not discard the reply to a pop',
    file: 'src/client/redis-command.ts',
    find: 'block === true && !isRead',
    replace: 'false',
    tests: ['src/client/blocking-command.test.ts'],
  },
  {
    name: 'client-unknown-code',
    guarantee: 'a write that may have been applied has no code that denies it',
    file: 'src/client/store-error.ts',
    find: 'if (!inconclusivePattern.test(error.code)) {',
    replace: 'if (false) {',
    tests: ['src/client/store-error.test.ts'],
  },
];
