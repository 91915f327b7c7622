/** Mutations of a backup's cut, of the rules by which it does without a node, and of what a restore keeps. */

import type { Mutation } from './mutation.ts';

const tests = ['src/tools/backup/copy-failure.test.ts'];
const restore = 'src/tools/backup/restore-folders.ts';
const restoreTests = ['src/tools/backup/restore-folders.test.ts'];
const pauseTests = ['src/node/replica/write-pause.test.ts'];

export const backupMutations: readonly Mutation[] = [
  {
    name: 'backup-pauses-all-writes',
    guarantee: "a backup holds no write without the client's earlier ones",
    file: 'src/node/replica/replica.ts',
    find: 'if (this.writePause.resumed !== undefined)',
    replace: 'if (this.writePause.resumed !== undefined && incomingRun.records.some(isLedgerKey))',
    tests: pauseTests,
  },
  {
    name: 'backup-pause-is-no-clock-lag',
    guarantee: 'a paused write is not refused for its age',
    file: 'src/node/replica/replica.ts',
    find: 'ageMsMax + pausedMs',
    replace: 'ageMsMax',
    tests: pauseTests,
  },
  {
    name: 'backup-keeps-handed-over-records',
    guarantee: 'a record that is handed over during the cut stays in the copy of its sender',
    file: 'src/node/replica/replica.ts',
    find: 'this.writePause.run(() => this.#store.removeRecord(record))',
    replace: 'this.#store.removeRecord(record)',
    tests: ['src/node/repair/misplaced-data.test.ts'],
  },
  {
    name: 'listed-key-needs-its-version',
    guarantee: 'a key that has changed since the export is not restored',
    file: 'src/tools/backup/restore-if-unchanged.ts',
    find: '!versions.some((listed) => hasVersion(current, listed))',
    replace: 'false',
    tests: ['src/tools/backup/restore-if-unchanged.test.ts'],
  },
  {
    name: 'listed-key-is-compared-and-set',
    guarantee: 'a write just before the restore of a listed key is kept',
    file: 'src/tools/backup/restore-if-unchanged.ts',
    find: '...condition,',
    replace: '',
    tests: ['src/tools/backup/restore-if-unchanged.test.ts'],
  },
  {
    name: 'listed-key-is-sent-once',
    guarantee: 'a lost reply does not make a restore revive a deleted key',
    file: 'src/tools/backup/restore-if-unchanged.ts',
    find: 'isAtMostOnce: true',
    replace: 'isAtMostOnce: false',
    tests: ['src/tools/backup/restore-if-unchanged.test.ts'],
  },
  {
    name: 'backup-waits-for-another',
    guarantee: 'a backup does not blame a node that is copying for another backup',
    file: 'src/tools/backup/take-backup.ts',
    find: 'if (mayWait && busy !== undefined) throw busy;',
    replace: '',
    tests: ['src/tools/backup/start-copies.test.ts'],
  },
  {
    name: 'concurrent-backups-keep-each-other',
    guarantee: 'concurrent backups do not prune each other',
    file: 'src/tools/backup/backup-series.ts',
    find: 'this.#earlierFolders?.includes(folder) !== false',
    replace: 'true',
    tests: ['src/tools/backup/backup-series.test.ts'],
  },
  {
    name: 'backup-is-complete-or-fails',
    guarantee: 'a backup of the cluster that could lack an acknowledged write fails',
    file: 'src/tools/backup/take-backup.ts',
    find: 'if (mustBeComplete && !isComplete) {',
    replace: 'if (false) {',
    tests,
  },
  {
    name: 'backup-counts-rebuilding-nodes',
    guarantee: 'a node that is being rebuilt does not count as a copy',
    file: 'src/tools/backup/take-backup.ts',
    find: 'countCopies(record, [...missing, ...rebuilding], replicas)',
    replace: 'countCopies(record, missing, replicas)',
    tests,
  },
  {
    name: 'backup-distrusts-node-without-id',
    guarantee: 'an empty node that has not met its cluster does not count as a copy',
    file: 'src/tools/backup/take-backup.ts',
    find: 'clusterIds.size > 0 && copy.record.id === undefined',
    replace: 'false',
    tests,
  },
  {
    name: 'backup-skips-fewer-than-w',
    guarantee: 'a backup never starts again without W nodes',
    file: 'src/tools/backup/skipped-nodes.ts',
    find: 'canSpare(names) ? names : []',
    replace: 'names',
    tests: ['src/tools/backup/skipped-nodes.test.ts'],
  },
  {
    name: 'restore-partial-copy',
    guarantee: 'a node that was still fetching during the backup denies no write after the restore',
    file: restore,
    find: ' || node.isFetching === true',
    replace: '',
    tests: restoreTests,
  },
  {
    name: 'restore-alone-without-authority',
    guarantee: 'nodes that were restored singly do not serve their old data as current',
    file: restore,
    find: '!isFullRestore || ',
    replace: '',
    tests: ['src/tools/backup/restored-cluster.test.ts'],
  },
  {
    name: 'restore-keeps-old-disks-out',
    guarantee: 'a machine that missed the restore of its cluster does not undo it',
    file: 'src/node/peers/identity/cluster-identity.ts',
    find: '!haveMet && this.#isFounded',
    replace: 'false',
    tests: ['src/tools/backup/restored-cluster.test.ts'],
  },
  {
    name: 'restore-counts-as-founded',
    guarantee: 'a backup from before the founding stays restored too',
    file: 'src/tools/backup/restore-folders.ts',
    find: 'Math.max(record.version, initialVersion + 1)',
    replace: 'Math.max(record.version, initialVersion)',
    tests: ['src/tools/backup/restored-cluster.test.ts'],
  },
];
