/** Mutations of the rules by which a request goes on without a slow replica. */

import type { Mutation } from './mutation.ts';

const scan = 'src/node/coordinator/coordinate-scan.ts';
const tests = ['src/node/quorum/hedged-calls.test.ts'];

export const slowReplicaMutations: readonly Mutation[] = [
  {
    name: 'scan-leaves-a-straggler',
    guarantee: 'a scan does not wait for a replica that it does not need',
    file: 'src/node/quorum/hedged-calls.ts',
    find: 'cancelTimer = clock.startTimer(stragglerWaitMs, leaveStragglers);',
    replace: '',
    tests,
  },
  {
    name: 'scan-lists-from-a-quorum',
    guarantee: 'a scan goes on without a replica only once R authoritative replicas have replied',
    file: scan,
    find: 'this.#hasQuorums(partitions, new Map(Array.from(replies, ([id, [states]]) => [id, states])))',
    replace: 'replies.size > 0',
    tests,
  },
  {
    name: 'scan-hedges-a-fetch',
    guarantee: 'a scan does not wait for a replica that stalls after listing its versions',
    file: scan,
    find: ', () => this.#fetchWithout(replicaId, replicas, tokens)',
    replace: '',
    tests,
  },
  {
    name: 'suspect-keeps-no-lease',
    guarantee: 'contended updates do not ask a suspect for leases',
    file: 'src/node/consensus/key-leases.ts',
    find: '? responsiveIds : liveIds',
    replace: '? liveIds : liveIds',
    tests,
  },
  {
    name: 'suspect-breaks-no-tie',
    guarantee: 'a preempted round starts again instead of waiting for a suspect',
    file: 'src/node/quorum/quorum-sizes.ts',
    find: "refusal === 'nack' && suspicion.isSuspect(id)",
    replace: 'false',
    tests: ['src/node/consensus/accept-batch.test.ts'],
  },
];
