/** Lines that keep founders with empty disks from erasing a member's older data. */

import type { Mutation } from './mutation.ts';

const file = 'src/replica/peers/identity/lineage-guard.ts';
const tests = ['src/replica/peers/identity/lineage-guard.test.ts'];

export const lineageMutations: readonly Mutation[] = [
  {
    name: 'lineage-before-cluster-id',
    guarantee: 'founders adopt no cluster id before they have decided to merge',
    file: 'src/replica/peers/identity/cluster-identity.ts',
    find: 'if (!this.#mayAdoptFrom(peer)) return false;',
    replace: '',
    tests,
  },
  {
    name: 'lineage-atomic-updates',
    guarantee: 'an atomic update that started from nothing replaces no older value',
    file: 'src/replica/peers/identity/unmergeable-writes.ts',
    find: ' || store.consensusDot(token) !== undefined',
    replace: '',
    tests,
  },
  {
    name: 'lineage-without-report',
    guarantee: 'founders lose no write to the tombstone floor or key groups of a node that runs 0.5.0',
    file,
    find: 'isAlone(this.#lineage) ? clock.wallNow() - config.timing.floorLagMs : Infinity',
    replace: '0',
    tests,
  },
  {
    name: 'lineage-checks-again',
    guarantee: 'fenced founders lose no write to a tombstone floor that has advanced since their vote',
    file,
    find: 'this.#joinIfStillMergeable(peerId, older)',
    replace: 'this.#join(peerId, older)',
    tests,
  },
  {
    name: 'lineage-keeps-unmerged-founders',
    guarantee: 'the older node does not raise its floor without founders whose writes it lacks',
    file: 'src/replica/node-process.ts',
    find: 'if (record === undefined) unmergedFounders.checkMembers(memberIds);',
    replace: '',
    tests,
  },
  {
    name: 'lineage-awaits-recorded-merge',
    guarantee: 'a founder with writes joins only once the older node would refuse to run without it',
    file,
    find: 'report.hasRecordedMerge === true',
    replace: 'true',
    tests,
  },
  {
    name: 'lineage-new-nodes-request-merge',
    guarantee: 'new nodes that are too few to found a cluster lose no write to a former nodes file either',
    file,
    find: 'if (!this.#hasWrites) return true;',
    replace: "if (own.phase === 'empty' || !this.#hasWrites) return true;",
    tests,
  },
  {
    name: 'lineage-request-above-floor',
    guarantee: 'a founder with a slow clock does not stay fenced',
    file: 'src/storage/node-files/unmerged-founders.ts',
    find: 'Math.max(requestedAtMs, floorMaxMs + 1)',
    replace: 'requestedAtMs',
    tests,
  },
  {
    name: 'lineage-survives-corruption',
    guarantee: 'a founder with a corrupt cluster.json overwrites no older data',
    file: 'src/storage/node-files/cluster-file.ts',
    find: 'await this.#copyLineage(state);',
    replace: '',
    tests,
  },
  {
    name: 'lineage-drops-promises',
    guarantee: 'no promise of a founder blocks the hand-over of older data',
    file,
    find: 'await removePromises(store);',
    replace: '',
    tests,
  },
  {
    name: 'lineage-all-fenced',
    guarantee: 'founders yield only together',
    file,
    find: ' && this.#areAllFenced(own)',
    replace: '',
    tests,
  },
  {
    name: 'lineage-gives-up-authority',
    guarantee: 'a founder that has yielded is authoritative for nothing until it has the older data',
    file,
    find: 'vouched: new Set(),',
    replace: 'vouched: this.#options.clusterFile.state?.vouched ?? new Set(),',
    tests,
  },
  {
    name: 'lineage-waits-for-former-owners',
    guarantee: 'a moved partition waits for every member that may have its only copy',
    file: 'src/replica/partition-authority.ts',
    find: "if (this.#lossReason !== 'fresh' || lineage.hasJoined) return unconfirmedMembers.length === 0;",
    replace: '',
    tests: ['src/replica/partition-authority.test.ts'],
  },
];
