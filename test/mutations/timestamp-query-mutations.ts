/** Lines of the timestamp query of a strict write (rules Q1 to Q5 in docs/internals/consensus.md), and of the defaults that it needs. */

import type { Mutation } from './mutation.ts';

const flow = 'src/node/coordinator/timestamp-query.ts';
const tally = 'src/node/coordinator/timestamp-tally.ts';
const tests = ['src/node/coordinator/timestamp-query.test.ts'];
const tallyTests = ['src/node/coordinator/timestamp-tally.test.ts'];

export const timestampQueryMutations: readonly Mutation[] = [
  {
    name: 'query-precedes-a-strict-write',
    guarantee: 'a strict write supersedes every version that was acknowledged before it began',
    file: flow,
    find: 'this.#quorumOf(write) > 0 && !this.#pinToConsensus(write)',
    replace: 'false',
    tests,
  },
  {
    name: 'query-advances-the-clock',
    guarantee: "a write's timestamp is above the versions that its query has found",
    file: flow,
    find: 'this.#observe(query.writes, reply);',
    replace: '',
    tests,
  },
  {
    name: 'query-refuses-a-write-that-would-lose',
    guarantee: 'a write is never acknowledged below the version that its query has found',
    file: flow,
    find: 'isBehindVersion && w > 0',
    replace: 'false',
    tests,
  },
  {
    name: 'query-needs-intact-replicas',
    guarantee: 'a replica that is being rebuilt does not vouch for the latest version',
    file: tally,
    find: 'if (fingerprints.isAuthoritative(index)) intactCount++;',
    replace: 'intactCount++;',
    tests: tallyTests,
  },
  {
    name: 'query-needs-r-answers',
    guarantee: 'a query notices a change of placement, as a read does',
    file: tally,
    find: 'Math.max(0, missingAnswers, missingIntact)',
    replace: 'Math.max(0, missingIntact)',
    tests: tallyTests,
  },
  {
    name: 'query-is-repeated-on-new-replicas',
    guarantee: 'a change of placement fails no write that waits for its query',
    file: 'src/node/coordinator/coordinator.ts',
    find: 'this.#timestampQueries.switchEpoch(nodeContext);',
    replace: '',
    tests,
  },
  {
    name: 'query-drops-an-abandoned-write',
    guarantee: 'a write whose client left during a slow query does not replace a newer one',
    file: flow,
    find: "isLate ? 'replicas' : undefined",
    replace: 'undefined',
    tests,
  },
  {
    name: 'query-ends-at-the-timeout',
    guarantee: 'a write that waits for its query is refused at its own timeout',
    file: flow,
    find: ', queued, 0);\n        this.#watchDeadline(queued.deadlineMs);',
    replace: ', queued, 0);',
    tests,
  },
  {
    name: 'query-asks-a-replica-that-has-returned',
    guarantee: 'a query that waits for a silent replica does not hold up writes that have a quorum',
    file: flow,
    find: 'for (const id of returnedIds) fanOut.allowAnotherQuery(id);',
    replace: '',
    tests,
  },
  {
    name: 'query-refuses-an-expired-write-once',
    guarantee: 'a write that expires during its query is answered once',
    file: flow,
    find: 'for (const [queued] of expired) queued.isRefused = true;',
    replace: '',
    tests,
  },
  {
    name: 'query-drops-the-writes-after-a-dropped-one',
    guarantee: 'the later writes of a client that has left do not apply without its earlier ones',
    file: flow,
    find: "findDropCause(write.client, isLate ? 'replicas' : undefined)",
    replace: "isLate ? findDropCause(write.client, 'replicas') : undefined",
    tests,
  },
  {
    name: 'unqueried-write-stays-with-paxos',
    guarantee: 'a write that has skipped its query is never sent as a plain write',
    file: 'src/node/coordinator/request-sender.ts',
    find: 'this.#pinnedWrites.add(write);',
    replace: '',
    tests,
  },
  {
    name: 'context-precedes-the-reservation',
    guarantee: 'a causal context does not lift a write above the saved clock bound',
    file: 'src/node/coordinator/coordinator.ts',
    find: 'nodeClock.observe(options.context);',
    replace: 'continue;',
    tests,
  },
  {
    name: 'quorums-are-strict-by-default',
    guarantee: 'a nodes file without quorumMode has strict quorums',
    file: 'src/config/nodes-file.ts',
    find: "file.quorumMode ?? 'strict'",
    replace: "file.quorumMode ?? 'sloppy'",
    tests: ['src/config/nodes-file.test.ts'],
  },
  {
    name: 'quorums-are-majorities-by-default',
    guarantee: 'a nodes file without r and w has majority quorums',
    file: 'src/config/nodes-checks.ts',
    find: 'r: file.r ?? majority',
    replace: 'r: file.r ?? 2',
    tests: ['src/config/nodes-file.test.ts'],
  },
];
