/** Lines that keep the nodes of two clusters apart, and let the members of one cluster in. */

import type { Mutation } from './mutation.ts';

const handshakes = ['src/platform/network/tcp-cluster-id.test.ts'];
const stories = ['src/replica/peers/identity/cluster-identity.test.ts'];

export const clusterIdMutations: readonly Mutation[] = [
  {
    name: 'cluster-id-before-lives',
    guarantee: 'a node of another cluster is refused before its incarnation is judged or remembered',
    file: 'src/protocol/handshake/handshake-rules.ts',
    find: 'checkClusterId(hello, context) ?? checkNode(hello, context)',
    replace: 'checkNode(hello, context) ?? checkClusterId(hello, context)',
    tests: handshakes,
  },
  {
    name: 'cluster-id-of-refusals',
    guarantee: 'a refusal from another cluster stops no node',
    file: 'src/protocol/handshake/handshake-policy.ts',
    find: 'if (!isExpectedCluster(offer?.clusterId, { localId: admission.cluster?.id, region })) return;',
    replace: '',
    tests: handshakes,
  },
  {
    name: 'cluster-id-both-directions',
    guarantee: 'a node with an empty disk does not join a cluster that reaches it by a stale address',
    file: 'src/replica/peers/identity/cluster-identity.ts',
    find: 'if (this.#offeredIds.inbound.get(peer) !== this.#offeredIds.outbound.get(peer)) return false;',
    replace: '',
    tests: handshakes,
  },
  {
    name: 'cluster-id-not-for-foreign-data',
    guarantee: 'a data directory of another cluster without an id brings no data in',
    file: 'src/replica/peers/identity/cluster-identity.ts',
    find: 'if (knownGeneration !== undefined) {',
    replace: 'if (knownGeneration === null) {',
    tests: stories,
  },
  {
    name: 'cluster-id-empty-disk-doubts',
    guarantee: 'a node with an empty disk carries no data of a foreign node without an id into its cluster',
    file: 'src/protocol/handshake/dial-results.ts',
    find: "return result !== 'without-id' && [...this.#results.values()].includes('with-id');",
    replace: 'return false;',
    tests: handshakes,
  },
  {
    name: 'cluster-id-waits-for-all',
    guarantee: 'a majority with empty disks does not shut out the member that has the data',
    file: 'src/replica/members/level-upgrade.ts',
    find: 'return needsClusterId(record) && record.members.every(({ id }) => commonLevel(id) !== undefined);',
    replace: 'return needsClusterId(record);',
    tests: stories,
  },
  {
    name: 'cluster-id-of-regions',
    guarantee: 'regions that met before they had ids learn each other’s',
    file: 'src/replica/regions/region-peers.ts',
    find: 'return hasNewId || JSON',
    replace: 'return JSON',
    tests: stories,
  },
  {
    name: 'cluster-id-of-simulated-joins',
    guarantee: 'the simulator gives no join record to a release that would refuse it',
    file: 'src/sim/sim-node.ts',
    find: ' ?? this.#joinRecord?.level',
    replace: '',
    tests: ['src/sim/scenarios/upgrade.test.ts'],
  },
  {
    name: 'cluster-id-at-start',
    guarantee: 'an answer from another cluster keeps no node from starting',
    file: 'src/server/cluster-check.ts',
    find: ' && ring.cluster_id === clusterId',
    replace: '',
    tests: ['src/server/cluster-check.test.ts'],
  },
];
