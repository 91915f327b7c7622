/** Lines of the quorum write: its tally, its hints and its flow. */

import type { Mutation } from './mutation.ts';

const flow = 'src/replica/requests/coordinator/coordinate-write.ts';
const tally = 'src/replica/requests/coordinator/write-tally.ts';
const hints = 'src/replica/requests/coordinator/write-hints.ts';

export const quorumWriteMutations: readonly Mutation[] = [
  {
    name: 'w-is-confirmed-after-a-round',
    guarantee: "a write that runs as a Paxos round is on as many disks as its request's w",
    file: 'src/replica/requests/confirming-requests.ts',
    find: 'outcome.acknowledged >= w',
    replace: 'true',
    tests: ['src/replica/requests/confirming-requests.test.ts'],
  },
  {
    name: 'every-owner-gets-a-hint',
    guarantee: 'a replica that did not acknowledge gets a hint although the quorum was met',
    file: hints,
    find: 'config.hintedHandoff === false ||',
    replace: 'true ||',
    tests: ['src/replica/node-context.test.ts'],
  },
  {
    name: 'late-refusal-keeps-the-hint',
    guarantee: 'a hint is dropped when its replica acknowledges late, not when it refuses late',
    file: flow,
    find: 'if (failures?.has(write) !== true) write',
    replace: 'write',
    tests: ['src/replica/requests/coordinator/slow-replica.test.ts'],
  },
  {
    name: 'down-owner-gets-every-hint',
    guarantee:
      'hints are rate-limited only for live replicas: a replica that is down gets one for every write',
    file: hints,
    find: '!isNeededForQuorum && isUp(replicaId) &&',
    replace: '!isNeededForQuorum &&',
    tests: ['src/replica/requests/coordinator/slow-replica.test.ts'],
  },
  {
    name: 'owners-have-their-time',
    guarantee: 'a short client timeout causes no hints for replicas that reply within the normal timeout',
    file: flow,
    find: 'Math.max(this.#batch.timeoutMs, config.timing.requestTimeoutMs);',
    replace: 'this.#batch.timeoutMs;',
    tests: ['src/replica/requests/coordinator/slow-replica.test.ts'],
  },
  {
    name: 'hinted-write-waits-for-earlier-round',
    guarantee: 'the round of an earlier pipelined write does not overtake a write that hints acknowledge',
    file: flow,
    find: "else if (decision === 'acknowledge')",
    replace: 'else',
    tests: ['src/replica/requests/coordinator/write-order.test.ts'],
  },
  {
    name: 'agreement-hints-acknowledge-no-plain-write',
    guarantee: 'a plain write of a key under consensus is not acknowledged by a hint alone',
    file: tally,
    find: 'hintFor === undefined || !this.#isUnderConsensus',
    replace: 'true',
    tests: ['src/replica/consensus/consensus.test.ts'],
  },
  {
    name: 'replay-w1-has-a-hint',
    guarantee: 'a write that fewer replicas than a quorum hold is stored as a hint before it is acknowledged',
    file: tally,
    find: 'hintCount === 0 && w >= plainWriteQuorum',
    replace: 'hintCount === 0',
    tests: ['src/replica/repair/replay-writes.test.ts'],
  },
  {
    name: 'replay-w-hints',
    guarantee: 'without a quorum of replicas, a write needs W hints',
    file: tally,
    find: 'hintCount >= w',
    replace: 'hintCount >= 1',
    tests: ['src/replica/repair/replay-writes.test.ts'],
  },
  {
    name: 'replay-cancel-waits-for-quorum',
    guarantee: 'the answer of one replica cancels no hint',
    file: hints,
    find: '!tally.hasPlainWriteQuorum &&',
    replace: 'false &&',
    tests: ['src/replica/repair/replay-writes.test.ts'],
  },
  {
    name: 'a-full-hint-store-takes-other-hints',
    guarantee: 'a write succeeds if a fallback can store a hint for any replica that missed it',
    file: flow,
    find: '[hints.readdress(write, target)]',
    replace: '[]',
    tests: ['src/replica/requests/coordinator/separate-copies.test.ts'],
  },
  {
    name: 'hinted-expiry-update-stays-in-its-region',
    guarantee: 'a hinted expiry update does not revive a purged key in the other region',
    file: flow,
    find: 'tally.dependsOnHints && isExpiryUpdate(record)',
    replace: 'false',
    tests: ['src/frontends/redis/home/active-active-keys.test.ts'],
  },
  {
    name: 'together-waits-for-w',
    guarantee: 'a batched write is acknowledged by W durable copies, not by the first',
    file: tally,
    find: 'this.ackCount >= this.#quorums.w',
    replace: 'this.ackCount > 0',
    tests: ['src/replica/requests/coordinator/coordinator.test.ts'],
  },
  {
    name: 'together-refusal-is-no-acknowledgement',
    guarantee: 'a replica that refuses one of many records has acknowledged the others only',
    file: flow,
    find: 'if (result.refusals.length === 0) return',
    replace: 'if (result.refusals.length < writes.length) return',
    tests: ['src/replica/requests/coordinator/coordinator.test.ts'],
  },
  {
    name: 'together-hints',
    guarantee: 'a replica that misses many writes at once gets a hint for each',
    file: flow,
    find: 'else message.writes.push(write);',
    replace: '',
    tests: ['src/replica/requests/coordinator/coordinator.test.ts'],
  },
  {
    name: 'routes-refuse-unmet-w',
    guarantee: 'a route that ignores `w` refuses a value that it would not meet',
    file: 'src/frontends/http/ignored-durability.ts',
    find: 'if (Number(value) <= metCount) continue;',
    replace: 'if (Number(value) <= metCount + 1) continue;',
    tests: ['src/frontends/http/ignored-durability.test.ts'],
  },
];
