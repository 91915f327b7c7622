/**
 * Restores the stores in a backup to the data directories of stopped nodes.
 *
 * All files are copied and checked before any is moved into place. So if the backup is corrupt or the disk is full, the existing data is
 * unchanged. The files are copied, not linked: the node will append to some of them. `node-state.json` is never backed up, so each node
 * continues with a new actor id.
 */

import { chmod, chown, copyFile, constants, mkdir, open, readdir, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';

import { initialVersion, toPlacement, type ClusterRecord } from '../../core/cluster/cluster-record.ts';
import { partitionerMarkerPath } from '../../storage/node-files/partitioner-marker.ts';
import { errnoOf } from '../../platform/disk/disk-error.ts';
import { FileDisk } from '../../platform/disk/file-disk.ts';
import { syncFolder } from '../../platform/disk/sync-folder.ts';
import type { Disk, ReleaseLock } from '../../ports/disk.ts';
import { initialAuthority } from '../../node/replica/partition-authority.ts';
import { ClusterFile, toStoredFields } from '../../storage/node-files/cluster-file.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { verifyFiles, type BackupManifest, type NodeBackup } from './backup-manifest.ts';
import type { LongTask } from '../long-task.ts';
import { renameWithRetries } from '../../platform/disk/rename-with-retries.ts';

export interface RestoreTarget {
  readonly node: NodeBackup;
  readonly dataDirectory: string;
  /** Whether this node is missing from the backup. If so, it starts empty and is rebuilt from the other nodes. */
  readonly startsEmpty: boolean;
}

export interface RestoreOptions {
  readonly folder: string;
  readonly manifest: BackupManifest;
  readonly targets: readonly RestoreTarget[];
  /** Whether to move existing data into a subfolder instead of failing. */
  readonly replaceExisting: boolean;
  /** Whether all members outside `targets` are also being restored from this backup, on their own machines. */
  readonly isWholeCluster?: boolean;
  readonly task: LongTask;
}

/** The staging folder, which holds the restored files until all of them have been copied. */
const stagingName = 'restore-under-way';
const replacedPrefix = 'replaced-';
/**
 * Matches the entries of a data directory that are not part of its store, such as PID and lock files, other workers' folders, and data that
 * an earlier restore moved aside.
 */
const nonStorePattern =
  /^(?:node\.(?:log|pid)|workers\.pid|worker-|lock-|replaced-|restore-under-way$|lost\+found$)/;

/** When running as root, chowns the restored files to the data directory's owner, such as a service account. */
async function chownToDirectoryOwner(dataDirectory: string, folder: string): Promise<void> {
  if (process.getuid?.() !== 0) return;
  const { uid, gid } = await stat(dataDirectory);
  for (const name of ['', ...(await readdir(folder, { recursive: true }))]) {
    await chown(join(folder, name), uid, gid);
  }
}

/**
 * Restores the target directories, and returns the subfolders into which existing data was moved. If it throws `CommandFailure` or
 * `DIRECTORY_LOCKED`, nothing has been changed.
 */
export async function restoreFolders(options: RestoreOptions): Promise<readonly string[]> {
  const { targets, replaceExisting } = options;
  const lockReleases: ReleaseLock[] = [];
  try {
    for (const { dataDirectory } of targets) {
      lockReleases.push(await new FileDisk({ root: dataDirectory }).lock());
      if (!replaceExisting && (await listStoreEntries(dataDirectory)).length > 0) {
        throw new CommandFailure(
          `${dataDirectory} already contains data. Add --replace to move the data into a subfolder, or start the cluster and use --merge.`,
        );
      }
    }
    for (const { dataDirectory } of targets) {
      // A worker's folder may just have been created, inside the data directory of its node.
      if (targets.some((target) => target.dataDirectory === dirname(dataDirectory)))
        await chownToDirectoryOwner(dirname(dataDirectory), dataDirectory);
    }
    for (const target of targets) await stageFiles(options, target);
    const replacedFolders: string[] = [];
    for (const { dataDirectory } of targets)
      replacedFolders.push(...(await installStagedFiles(dataDirectory)));
    return replacedFolders;
  } finally {
    for (const { dataDirectory } of targets.slice(0, lockReleases.length)) {
      await rm(join(dataDirectory, stagingName), { recursive: true, force: true });
    }
    for (const release of lockReleases) await release();
  }
}

async function listStoreEntries(dataDirectory: string): Promise<readonly string[]> {
  return (await readdir(dataDirectory)).filter((name) => !nonStorePattern.test(name));
}

async function stageFiles(
  { folder, manifest, targets, isWholeCluster = false, task }: RestoreOptions,
  target: RestoreTarget,
): Promise<void> {
  const { node, dataDirectory } = target;
  const stagingFolder = join(dataDirectory, stagingName);
  await rm(stagingFolder, { recursive: true, force: true });
  await mkdir(stagingFolder, { recursive: true });
  for (const { path } of node.files) {
    if (task.isInterrupted) throw new CommandFailure('Interrupted; nothing was restored.');
    const targetPath = join(stagingFolder, path);
    await mkdir(dirname(targetPath), { recursive: true });
    try {
      await copyFile(join(folder, node.id, path), targetPath, constants.COPYFILE_FICLONE);
      // The backup's files may be read-only, but the node must be able to append to its copies.
      await chmod(targetPath, 0o600);
    } catch (error) {
      // `verifyFiles` reports missing files below.
      if (errnoOf(error) !== 'ENOENT') throw error;
      continue;
    }
    await using file = await open(targetPath, 'r+');
    await file.sync();
  }
  // Verify the copies rather than the originals, to also detect corruption during copying.
  await verifyFiles(folder, [node], task, stagingFolder);
  const isFullRestore = isWholeCluster || targets.length === manifest.record.members.length;
  await writeClusterFile(new FileDisk({ root: stagingFolder }), target, { isFullRestore, manifest });
  await chownToDirectoryOwner(dataDirectory, stagingFolder);
  for (const name of new Set([...node.files.map(({ path }) => dirname(path)), '.'])) {
    await syncFolder(join(stagingFolder, name));
  }
}

/**
 * Writes the cluster record if all members are restored together. A member that is restored alone learns it from its peers.
 *
 * A member that starts empty is recorded as not authoritative for any partition (`authoritativePartitions` is empty). Otherwise it would look like a new
 * node, and its "not found" replies would count towards read quorums. The same holds for a member that was still fetching its partitions,
 * and for one that is restored alone, since it lacks the writes that it has acknowledged since the backup.
 */
export async function writeClusterFile(
  disk: Disk,
  { node, startsEmpty }: Pick<RestoreTarget, 'node' | 'startsEmpty'>,
  {
    isFullRestore,
    manifest,
  }: { readonly isFullRestore: boolean; readonly manifest: Pick<BackupManifest, 'record' | 'replicas'> },
): Promise<void> {
  const record = isFullRestore ? restoredClusterRecord(manifest) : undefined;
  const mayLackWrites = !isFullRestore || startsEmpty || node.isFetching === true;
  const authoritativePartitions = mayLackWrites
    ? new Set<number>()
    : initialAuthority(undefined, toPlacement(manifest.record, manifest.replicas), node.id);
  const file = await ClusterFile.open(disk);
  await file.update(() => ({
    ...(record && toStoredFields(record)),
    vouched: authoritativePartitions,
  }));
}

/** The cluster record for the restored members. */
function restoredClusterRecord({ record }: Pick<BackupManifest, 'record'>): ClusterRecord {
  // The original cluster may still be running, so drop its cluster id. The restored members will choose a new one.
  const { id: _, ...withoutId } = record;
  // A record counts as founded from its second version, and only then keeps the disks from before the restore out.
  const version = Math.max(record.version, initialVersion + 1);
  // Clear the recorded disk ids, so that each member can vote in consensus with its new disk.
  return { ...withoutId, version, members: record.members.map((member) => ({ ...member, disk: '' })) };
}

/**
 * Moves the existing data aside, then moves the staged files into place. The store's log is moved in first, because a store can be rebuilt
 * from its log alone. Only the partitioner's marker precedes it.
 */
async function installStagedFiles(dataDirectory: string): Promise<readonly string[]> {
  const existingNames = await listStoreEntries(dataDirectory);
  const replacedFolder = join(
    dataDirectory,
    `${replacedPrefix}${new Date().toISOString().replaceAll(':', '')}`,
  );
  if (existingNames.length > 0) {
    await mkdir(replacedFolder);
    await chownToDirectoryOwner(dataDirectory, replacedFolder);
  }
  for (const name of existingNames)
    await renameWithRetries(join(dataDirectory, name), join(replacedFolder, name));
  const stagingFolder = join(dataDirectory, stagingName);
  const priority = (name: string): number => ['log', partitionerMarkerPath].indexOf(name);
  const names = (await readdir(stagingFolder)).toSorted((left, right) => priority(right) - priority(left));
  for (const name of names) await renameWithRetries(join(stagingFolder, name), join(dataDirectory, name));
  await syncFolder(dataDirectory);
  return existingNames.length > 0 ? [replacedFolder] : [];
}
