/**
 * Restores the stores in a backup to the data directories of stopped nodes.
 *
 * All files are copied and checked before any is moved into place. So if the backup is corrupt or the disk is full, the existing data is
 * unchanged. The files are copied, not linked: the node will append to some of them. `node-state.json` is never backed up, so each node
 * continues with a new actor id (the writer's identity in version ids).
 */

import { chmod, chown, copyFile, constants, mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';

import { initialVersion, toPlacement, type ClusterRecord } from '../../core/ring/cluster-record.ts';
import { partitionerMarkerPath } from '../../storage/node-files/partitioner-marker.ts';
import { errnoOf } from '../../platform/disk/disk-error.ts';
import { FileDisk } from '../../platform/disk/file-disk.ts';
import { syncFolder } from '../../platform/disk/sync-folder.ts';
import type { ReleaseLock } from '../../ports/disk.ts';
import { initialAuthority } from '../../replica/partition-authority.ts';
import { ClusterFile, toStoredFields } from '../../storage/node-files/cluster-file.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { checkFiles, type BackupManifest, type NodeBackup } from './backup-manifest.ts';
import type { LongTask } from '../long-task.ts';

export interface FolderToFill {
  readonly node: NodeBackup;
  readonly dataDirectory: string;
  /** Whether this node is missing from the backup. If so, it starts empty and is rebuilt from the other nodes. */
  readonly startsEmpty: boolean;
}

export interface RestoreOptions {
  readonly folder: string;
  readonly manifest: BackupManifest;
  readonly targets: readonly FolderToFill[];
  /** Whether to move existing data into a subfolder instead of failing. */
  readonly replaces: boolean;
  /** Whether all members outside `targets` are also being restored from this backup, on their own machines. */
  readonly isWholeCluster?: boolean;
  readonly task: LongTask;
}

/** The staging folder, which holds the restored files until all of them have been copied. */
const incomingName = 'restore-under-way';
const setAsidePrefix = 'replaced-';
/**
 * Matches the entries of a data directory that are not part of its store, such as PID and lock files, other workers' folders, and data that
 * an earlier restore moved aside.
 */
const notOfStore =
  /^(?:node\.(?:log|pid)|workers\.pid|worker-|lock-|replaced-|restore-under-way$|lost\+found$)/;

/** When running as root, chowns the restored files to the data directory's owner, such as a service account. */
async function giveToOwnerOf(dataDirectory: string, folder: string): Promise<void> {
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
  const { targets, replaces } = options;
  const releases: ReleaseLock[] = [];
  try {
    for (const { dataDirectory } of targets) {
      releases.push(await new FileDisk({ root: dataDirectory }).lock());
      if (!replaces && (await storeNames(dataDirectory)).length > 0) {
        throw new CommandFailure(
          `${dataDirectory} already contains data. Add --replace to move the data into a subfolder, or start the cluster and use --merge.`,
        );
      }
    }
    for (const target of targets) await copyIn(options, target);
    const setAside: string[] = [];
    for (const { dataDirectory } of targets) setAside.push(...(await moveIn(dataDirectory)));
    return setAside;
  } finally {
    for (const { dataDirectory } of targets.slice(0, releases.length)) {
      await rm(join(dataDirectory, incomingName), { recursive: true, force: true });
    }
    for (const release of releases) await release();
  }
}

async function storeNames(dataDirectory: string): Promise<readonly string[]> {
  return (await readdir(dataDirectory)).filter((name) => !notOfStore.test(name));
}

async function copyIn(
  { folder, manifest, targets, isWholeCluster = false, task }: RestoreOptions,
  target: FolderToFill,
): Promise<void> {
  const { node, dataDirectory } = target;
  const incoming = join(dataDirectory, incomingName);
  await rm(incoming, { recursive: true, force: true });
  await mkdir(incoming, { recursive: true });
  for (const { path } of node.files) {
    if (task.isInterrupted) throw new CommandFailure('Interrupted; nothing was restored.');
    const to = join(incoming, path);
    await mkdir(dirname(to), { recursive: true });
    try {
      await copyFile(join(folder, node.id, path), to, constants.COPYFILE_FICLONE);
      // The backup's files may be read-only, but the node must be able to append to its copies.
      await chmod(to, 0o600);
    } catch (error) {
      // `checkFiles` reports missing files below.
      if (errnoOf(error) !== 'ENOENT') throw error;
      continue;
    }
    await using file = await open(to, 'r+');
    await file.sync();
  }
  // Verify the copies rather than the originals, to also detect corruption during copying.
  await checkFiles(folder, [node], task, incoming);
  const areAll = isWholeCluster || targets.length === manifest.record.members.length;
  const record = areAll ? agreedRecordOf(manifest) : undefined;
  await writeClusterFile(incoming, target, { record, replicas: manifest.replicas });
  await giveToOwnerOf(dataDirectory, incoming);
  for (const name of new Set([...node.files.map(({ path }) => dirname(path)), '.'])) {
    await syncFolder(join(incoming, name));
  }
}

/**
 * Writes the cluster record (membership and settings) if all members are restored together. A member that is restored alone learns the
 * record from its peers.
 *
 * A member that starts empty is recorded as not authoritative for any partition (`vouched` is empty). Otherwise it would look like a new
 * node, and its "not found" replies would count towards read quorums.
 */
async function writeClusterFile(
  incoming: string,
  { node, startsEmpty }: FolderToFill,
  { record, replicas }: { readonly record: ClusterRecord | undefined; readonly replicas: number },
): Promise<void> {
  if (record === undefined && !startsEmpty) return;
  const isWhole = record !== undefined && !startsEmpty;
  const vouched = isWhole
    ? initialAuthority(undefined, toPlacement(record, replicas), node.id)
    : new Set<number>();
  const file = await ClusterFile.open(new FileDisk({ root: incoming }));
  await file.update(() => ({ ...(record && toStoredFields(record)), vouched }));
}

/** The cluster record for the restored members; undefined if the cluster still had its initial record. */
function agreedRecordOf({ record }: BackupManifest): ClusterRecord | undefined {
  if (record.version === initialVersion) return undefined;
  // The original cluster may still be running, so drop its cluster id. The restored members will choose a new one.
  const { id: _, ...anonymous } = record;
  // Clear the recorded disk ids, so that each member can vote in consensus with its new disk.
  return { ...anonymous, members: record.members.map((member) => ({ ...member, disk: '' })) };
}

/**
 * Moves the existing data aside, then moves the staged files into place. The store's log is moved in first, because a store can be rebuilt
 * from its log alone. Only the partitioner's marker precedes it.
 */
async function moveIn(dataDirectory: string): Promise<readonly string[]> {
  const former = await storeNames(dataDirectory);
  const aside = join(dataDirectory, `${setAsidePrefix}${new Date().toISOString().replaceAll(':', '')}`);
  if (former.length > 0) {
    await mkdir(aside);
    await giveToOwnerOf(dataDirectory, aside);
  }
  for (const name of former) await rename(join(dataDirectory, name), join(aside, name));
  const incoming = join(dataDirectory, incomingName);
  const priority = (name: string): number => ['log', partitionerMarkerPath].indexOf(name);
  const names = (await readdir(incoming)).toSorted((left, right) => priority(right) - priority(left));
  for (const name of names) await rename(join(incoming, name), join(dataDirectory, name));
  await syncFolder(dataDirectory);
  return former.length > 0 ? [aside] : [];
}
