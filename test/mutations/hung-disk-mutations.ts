/** Mutations of the handling of hung disks. */

import type { Mutation } from './mutation.ts';

const tests = ['test/simulation/hung-disk.test.ts'];

export const hungDiskMutations: readonly Mutation[] = [
  {
    name: 'hung-disk-steps-down',
    guarantee: 'a node with a hung disk gives up its clients',
    file: 'src/replica/advertised-node/disk-watchdog.ts',
    find: '(this.isStalled && canWrite())',
    replace: 'false',
    tests,
  },
  {
    name: 'hung-disk-needs-working-peers',
    guarantee: 'a stall of all disks moves no client',
    file: 'src/replica/advertised-node/disk-watchdog.ts',
    find: 'this.isStalled && canWrite()',
    replace: 'this.isStalled',
    tests,
  },
  {
    name: 'hung-disk-idle-is-no-proof',
    guarantee: 'an idle disk is not assumed to be healthy',
    file: 'src/replica/advertised-node/disk-watchdog.ts',
    find: "this.#sinceSaveMs < proofMs ? 'working' : 'idle'",
    replace: "'working'",
    tests,
  },
  {
    name: 'hung-disk-recovers-slowly',
    guarantee: 'a disk that keeps stalling gets no clients in between',
    file: 'src/replica/advertised-node/disk-watchdog.ts',
    find: 'const recoveryMs = 5_000',
    replace: 'const recoveryMs = 1',
    tests,
  },
  {
    name: 'hung-disk-log-starts-probe',
    guarantee: 'a node that only stores copies notices its hung disk',
    file: 'src/replica/advertised-node/disk-watchdog.ts',
    find: 'this.#pollLogStall() || ',
    replace: '',
    tests,
  },
  {
    name: 'hung-disk-refuses-at-once',
    guarantee: 'a node that has stepped down makes no write wait',
    file: 'src/replica/advertised-node/disk-watchdog.ts',
    find: "this.#state === 'hung' ? slowAfterMs : waitMsMax",
    replace: 'waitMsMax',
    tests,
  },
  {
    name: 'hung-disk-write-deadline',
    guarantee: 'a write that waits for the disk ends at its deadline, and never runs later',
    file: 'src/replica/requests/coordinator/timestamp-queue.ts',
    find: 'refuseExpired(timeoutMs)',
    replace: 'undefined',
    tests,
  },
  {
    name: 'hung-disk-write-back-is-hedged',
    guarantee: 'a read does not wait for a write-back to a hung disk',
    file: 'src/replica/requests/coordinator/reconcile-read.ts',
    find: '      isOverdue = true;\n      this.#fanOut.queryNext();\n',
    replace: '',
    tests,
  },
  {
    name: 'hung-disk-is-read-last',
    guarantee: 'reads avoid a replica with a hung disk',
    file: 'src/replica/peers/liveness/peer-suspicion.ts',
    find: 'stats.isSuspect || stats.hasHungDisk',
    replace: 'stats.isSuspect',
    tests,
  },
  {
    name: 'hung-disk-gets-no-pages',
    guarantee: 'a large update does not wait for a hung disk',
    file: 'src/replica/consensus/paxos-phases.ts',
    find: ' && !suspicion.hasHungDisk(id)',
    replace: '',
    tests,
  },
  {
    name: 'hung-disk-between-epochs',
    guarantee: 'a node that cannot store a new cluster record gives up its clients',
    file: 'src/replica/advertised-node/master-tracker.ts',
    find: 'isSwitchingEpoch || reachesQuorum',
    replace: 'reachesQuorum',
    tests,
  },
];
