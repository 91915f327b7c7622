/** The rules that keep multi-key transactions atomic: lines of replica/transactions, and of the code that they depend on. */

import type { Mutation } from './mutation.ts';

const steps = 'src/replica/transactions/multi-record.test.ts';
const shared = 'src/replica/transactions/shared-rounds.test.ts';
const wide = 'src/replica/transactions/wide-transactions.test.ts';
const ledgers = 'src/replica/transactions/transaction-ledgers.test.ts';
const writeIntents = 'src/replica/transactions/write-intents.test.ts';
const commit = 'src/replica/transactions/commit.ts';
const keyQueues = 'src/replica/consensus/key-queues.ts';
const transactionLedgers = 'src/replica/transactions/transaction-ledgers.ts';
const ledgerReads = 'src/replica/transactions/ledger-reads.ts';

const aborted = 'src/frontends/redis/transactions/aborted-operations.test.ts';

export const transactionMutations: readonly Mutation[] = [
  {
    name: 'store-errors-abort-the-transaction',
    guarantee: 'an error of the store never stays with one command while the others commit',
    file: 'src/frontends/redis/engine/operation.ts',
    find: 'if (!isCommandRefusal(error)) throw error;\n        reply = error.reply;',
    replace: 'if (error instanceof MissingPagesError) throw error;\n        reply = errorToReply(error);',
    tests: [aborted],
  },
  {
    name: 'an-abort-spares-the-batch',
    guarantee: 'a transaction that is aborted by a temporary error does not fail the others of its batch',
    file: 'src/frontends/redis/engine/operation-queues.ts',
    find: 'failedRequests.length > 1 && !this.#isUnavailable &&',
    replace: "failedRequests.length > 1 && !result.text.startsWith('TRYAGAIN') &&",
    tests: [aborted],
  },
  {
    name: 'pages-of-earlier-rounds-are-loaded',
    guarantee: 'an update that reuses the result of an earlier round can still fetch its pages',
    file: 'src/replica/consensus/decide.ts',
    find: 'trackPageLoaders(updates, combinePageLoaders(roundRecords))',
    replace: 'combinePageLoaders(roundRecords)',
    tests: [aborted],
  },
  {
    name: 'slow-updates-keep-their-pages',
    guarantee: 'a script that outlasts a round does not restart for pages that it has loaded before',
    file: 'src/replica/consensus/decide.ts',
    find: 'pages?.shareLoaded(earlier);',
    replace: 'continue;',
    tests: ['src/frontends/redis/engine/slow-operation-pages.test.ts'],
  },
  {
    name: 'steps-open-what-they-read',
    guarantee:
      "two transactions that each read a key that the other writes cannot both miss the other's write",
    file: commit,
    find: 'await writeIntents(roundRecords,',
    replace: 'await writeIntents(roundRecords.filter(({ isChanged }) => isChanged),',
    tests: [steps],
  },
  {
    name: 'steps-enter-when-all-is-held',
    guarantee: 'a transaction commits only once a quorum holds each of its intents',
    file: commit,
    find: '!areChosen || ',
    replace: '',
    tests: [steps],
  },
  {
    name: 'steps-are-ended-first',
    guarantee: 'a writer aborts the transaction of an intent before it overwrites that intent',
    file: transactionLedgers,
    find: 'if (waitedMs >= (isSilent ? replicaLimits.silentPeerTimeoutMs : graceMs)) break;',
    replace: "if (waitedMs >= (isSilent ? replicaLimits.silentPeerTimeoutMs : graceMs)) return 'before';",
    tests: [steps],
  },
  {
    name: 'steps-that-ended-stay-out',
    guarantee: 'an aborted transaction never commits',
    file: transactionLedgers,
    find: 'if (existing !== undefined) return { result: existing.isCommitted };',
    replace: '',
    tests: [ledgers, steps],
  },
  {
    name: 'steps-ends-are-remembered',
    guarantee: 'a ledger keeps an abort for as long as the transaction may still try to commit',
    file: transactionLedgers,
    find: "return isCommitted ? state !== 'resolved' : state === 'pending' || state === 'aborting';",
    replace: "return isCommitted && state !== 'resolved';",
    tests: [ledgers],
  },
  {
    name: 'steps-enter-in-time',
    guarantee:
      'no transaction commits once its promises have lapsed, as after a request timeout or a change of owners',
    file: transactionLedgers,
    find: 'if (!isValid()) return { result: false };',
    replace: '',
    tests: [ledgers, steps],
  },
  {
    name: 'steps-are-not-hidden',
    guarantee: 'a late plain write never replaces an intent, which would hide the transaction',
    file: 'src/core/consensus/acceptor.ts',
    find: 'dotAfter(stored.isIntent ? stored.dot : dot)',
    replace: 'dotAfter(dot)',
    tests: ['src/storage/log-store-contract.test.ts'],
  },
  {
    name: 'steps-below-others-are-ended',
    guarantee: 'an update that finds a late plain write above an intent aborts the transaction first',
    file: 'src/replica/consensus/paxos-phases.ts',
    find: 'const shadowedIntent = base?.isConsensus === true ? undefined : newestIntent;',
    replace: 'const shadowedIntent = undefined as StoredRecord | undefined;',
    tests: ['src/replica/consensus/paxos-phases.test.ts'],
  },
  {
    name: 'steps-leave-when-closed',
    guarantee: 'a transaction record stays until a quorum holds later versions of all its keys',
    file: transactionLedgers,
    find: 'if (!areReplaced) {',
    replace: 'if (keys.length === 0) {',
    tests: [ledgers],
  },
  {
    name: 'steps-of-former-lives-are-closed',
    guarantee: 'transaction records are removed even after their node has restarted',
    file: transactionLedgers,
    find: 'this.#recoverCommitted(ledger, retainedEntries);',
    replace: '',
    tests: [ledgers],
  },
  {
    name: 'steps-without-an-answer-are-uncertain',
    guarantee: 'a transaction is not retried while its outcome is unknown',
    file: transactionLedgers,
    find: `if (outcome.kind === 'unknown') {`,
    replace: `if (outcome.kind === 'repeated') {`,
    tests: [ledgers],
  },
  {
    name: 'steps-reads-look-again',
    guarantee: 'a read after a commit does not return the before image',
    file: ledgerReads,
    find: 'const secondRead = await readMajority(nodeContext, intent, deadlineMs);',
    replace: "const secondRead = { kind: 'found', record: intent } as unknown as ReadOutcome;",
    tests: [writeIntents],
  },
  {
    name: 'steps-remember-wanted-keys',
    guarantee: 'a transaction that wants a key of another group never answers without it',
    file: 'src/replica/consensus/decide.ts',
    find: '    const applyContext: ApplyContext =',
    replace: '    update.missingKeys = undefined;\n    const applyContext: ApplyContext =',
    tests: ['src/replica/consensus/key-previews.test.ts'],
  },
  {
    name: 'steps-take-turns',
    guarantee: 'nodes that want the same keys let each other finish',
    file: 'src/replica/consensus/key-leases.ts',
    find: 'recordKeys.filter(this.isContended)',
    replace: 'recordKeys.slice(0, 0)',
    tests: [steps],
  },
  {
    name: 'steps-pass-silent-owners',
    guarantee:
      'an update that its own node has refused meanwhile does not wait for a replica that is cut off',
    file: 'src/replica/consensus/accept-batch.ts',
    find: 'if (!isAccepted) this.#startRefusalGrace(index);',
    replace: '',
    tests: [steps],
  },
  {
    name: 'steps-wait-in-line',
    guarantee: 'a transaction on several busy keys runs before later ones',
    file: keyQueues,
    find: 'if (progress !== undefined && !this.#isReady(update, progress, nowMs)) break;',
    replace:
      'if (queues.some(({ batch }) => batch?.isStarted)) {\n          queue.waiting.push(...queue.waiting.splice(0, 1));\n          if (queue.waiting[0]?.records.length === 1) continue;\n          break;\n        }',
    tests: ['src/replica/consensus/key-queues.test.ts'],
  },
  {
    name: 'steps-have-versions-of-their-own',
    guarantee: 'transactions that share a round each answer with the version of what they have written',
    file: 'src/replica/consensus/decide.ts',
    find: '(isTransaction && isChanged && state.dot) || dot',
    replace: 'dot',
    tests: [shared],
  },
  {
    name: 'steps-are-found-again',
    guarantee: 'a repeated request finds its own transaction, also one that shared its round',
    file: 'src/replica/consensus/decide.ts',
    find: 'for (const attempt of update.retryOf) {',
    replace: 'for (const attempt of update.records.length > 1 ? [] : update.retryOf) {',
    tests: [shared, steps],
  },
  {
    name: 'steps-wait-for-backups',
    guarantee: 'no transaction commits while the backups of all nodes finish',
    file: 'src/replica/replica.ts',
    find: 'if (incomingRun.records.some(isLedgerKey))',
    replace: 'if (false as boolean)',
    tests: ['src/replica/transactions/ledger-freeze.test.ts'],
  },
  {
    name: 'wide-transactions-reserve-their-ledger',
    guarantee: 'a ledger has space for a transaction before its intents are written',
    file: 'src/replica/transactions/ledger-pool.ts',
    find: 'ledger.reservedBytes += bytes;',
    replace: '',
    tests: [wide],
  },
  {
    name: 'wide-transactions-are-not-preempted',
    guarantee: 'an occasional writer waits for the lease of a long round',
    file: 'src/replica/consensus/batch-rounds.ts',
    find: ' && this.#detectRival()',
    replace: ' && (false as boolean)',
    tests: [wide],
  },
  {
    name: 'wide-transactions-extend-their-leases',
    guarantee: 'a round on thousands of keys keeps its leases',
    file: 'src/replica/consensus/batch-rounds.ts',
    find: 'else void this.#extendLeasesOfWideRound();',
    replace: '',
    tests: [wide],
  },
  {
    name: 'wide-transactions-share-lookups',
    guarantee: 'a read of many intents does not fetch their transaction record once for each',
    file: 'src/replica/transactions/ledger-reads.ts',
    find: 'await readLedgerShared(',
    replace: 'await readLedger(',
    tests: [wide],
  },
  {
    name: 'chosen-ledger-has-a-quorum',
    guarantee: 'a transaction does not depend on nodes that hold none of its keys',
    file: 'src/replica/transactions/ledger-pool.ts',
    find: 'if (ledger.reservedBytes + bytes <= sharedBytesMax) return reserveIn(ledger, bytes);',
    replace: 'if (bytes <= sharedBytesMax) return reserveIn(this.#ledgers?.[0] ?? ledger, bytes);',
    tests: ['src/replica/consensus/contention.test.ts'],
  },
  {
    name: 'previews-are-never-an-answer',
    guarantee: 'a run that has seen the preview of an undeclared key is discarded',
    file: 'src/replica/consensus/decide.ts',
    find: 'if (outcome === undefined || update.missingKeys !== undefined) continue;',
    replace: 'if (outcome === undefined) continue;',
    tests: ['src/replica/consensus/key-previews.test.ts'],
  },
  {
    name: 'wide-transactions-stop-with-their-ballot',
    guarantee: 'no intent is sent once the promises for its ballot have lapsed',
    file: commit,
    find: 'if (!isValid()) {',
    replace: 'if (false as boolean) {',
    tests: ['src/replica/transactions/commit.test.ts'],
  },
];
