/**
 * Copies the stores of running nodes to a backup folder. Each node first makes a consistent copy of its store in its data directory. If
 * that directory is on this machine and on the same file system as the backup, the copy's files are hard-linked, which uses no extra disk
 * space. Otherwise they are fetched from the node.
 */

import { link, mkdir, open, readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';

import type { NodeId } from '../../core/config.ts';
import { countCopies } from '../../core/ring/cluster-record.ts';
import { lockDirectory } from '../../platform/disk/directory-lock.ts';
import { errnoOf } from '../../platform/disk/disk-error.ts';
import { syncFolder } from '../../platform/disk/sync-folder.ts';
import type { ReleaseLock } from '../../ports/disk.ts';
import { requestNode } from '../../program/api-client/node-client.ts';
import { callRoute } from '../../program/api-client/typed-request.ts';
import { throwIfAnyFailed, pollJob } from '../../program/api-client/node-job.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { describeCause } from '../../program/system-error.ts';
import { formatErrorReply } from '../../program/api-client/reply-fields.ts';
import type { InspectedNode } from '../../program/api-client/health-check.ts';
import type { JobReport } from '../../program/api-client/routes.ts';
import {
  beginManifest,
  computeSha256,
  abortManifest,
  findMissingMembers,
  recordNodeFolder,
  writeManifest,
  type BackupFile,
  type NodeBackup,
} from './backup-manifest.ts';
import { ConsistentCutCoordinator } from './consistent-cut-coordinator.ts';
import { removeInterruptedBackup } from './interrupted-backup.ts';
import { RetryingClient } from '../retrying-client.ts';

const removalTimeoutMs = 60_000;

/** A permanent failure, which a retry would not fix. */
export class PermanentFailure extends CommandFailure {}

export interface BackupResult {
  readonly nodes: readonly NodeBackup[];
  /** Members that the backup does not include. */
  readonly missing: readonly NodeId[];
  /** Members that had lost data. Their copies may lack acknowledged writes. */
  readonly rebuilding: readonly NodeId[];
  readonly isComplete: boolean;
}

export interface TakeBackupOptions {
  /** The destination folder. It must be empty or not exist. */
  readonly folder: string;
  readonly nodes: readonly InspectedNode[];
  /** The write quorum W: each acknowledged write is on at least this many members. */
  readonly writeQuorum: number;
  readonly onNode: (node: NodeBackup, linkedCount: number) => void;
}

/** Takes a backup. On failure, removes the partial backup and throws a `CommandFailure` that names each failed node. */
export async function takeBackup({
  folder,
  nodes,
  writeQuorum,
  onNode,
}: TakeBackupOptions): Promise<BackupResult> {
  const startedAt = new Date().toISOString();
  await reserveFolder(folder);
  let releaseLock: ReleaseLock | undefined;
  try {
    releaseLock = await lockDirectory(folder);
    const copies = await copyNodes(nodes, { backupFolder: folder, onNode });
    const [newest] = copies.toSorted((left, right) => right.copy.record.version - left.copy.record.version);
    if (newest === undefined) throw new CommandFailure('There is no node to copy.');
    const clusterIds = new Set(copies.flatMap(({ copy }) => copy.record.id ?? []));
    if (clusterIds.size > 1) {
      const ids = copies.map(({ copy }) => `${copy.id} to ${copy.record.id ?? 'none'}`).join(', ');
      throw new PermanentFailure(`The nodes belong to different clusters (${ids}). Check their addresses.`);
    }
    const { replicas, level = newest.copy.record.level } = newest.copy;
    const record = { ...newest.copy.record, level };
    const placementJson = JSON.stringify(record.owners);
    if (copies.some(({ copy }) => JSON.stringify(copy.record.owners) !== placementJson)) {
      // A key may have moved from a node that was copied later to a node that was copied earlier, and so be in neither copy.
      throw new CommandFailure(
        'Partitions moved while the nodes were being copied, so some keys could be missing.',
      );
    }
    const nodeBackups = copies.map(({ backup }) => backup);
    const missing = findMissingMembers({ record, nodes: nodeBackups });
    const rebuilding = copies.flatMap(({ copy }) => (copy.rebuilding === true ? copy.id : []));
    const isComplete = countCopies(record, [...missing, ...rebuilding], replicas) < writeQuorum;
    await writeManifest(folder, { made: startedAt, replicas, isComplete, record, nodes: nodeBackups });
    return { nodes: nodeBackups, missing, rebuilding, isComplete };
  } catch (error) {
    for (const name of await readdir(folder)) await rm(join(folder, name), { recursive: true, force: true });
    throw error;
  } finally {
    await releaseLock?.();
  }
}

/** Locks the folder for this backup. If two backups start in the same folder concurrently, one of them fails. */
async function reserveFolder(folder: string): Promise<void> {
  await removeInterruptedBackup(folder);
  await mkdir(folder, { recursive: true });
  const didLock = await beginManifest(folder);
  if (didLock && (await readdir(folder)).length === 1) return;
  if (didLock) await abortManifest(folder);
  throw new PermanentFailure(`${folder} is not empty. Choose a new folder for the backup.`);
}

interface CopiedNode {
  readonly copy: JobReport<'backup'>;
  readonly backup: NodeBackup;
}

type Destination = Pick<TakeBackupOptions, 'onNode'> & { readonly backupFolder: string };

/** Requests a copy from each node, makes all copies end at the same moment (consistent-cut-coordinator.ts), and collects their files. */
async function copyNodes(
  nodes: readonly InspectedNode[],
  destination: Destination,
): Promise<readonly CopiedNode[]> {
  const routeInput = nodes.length > 1 ? { query: { moment: 'common' } } : {};
  const startResults = await Promise.allSettled(
    nodes.map(async (node) => ({ node, job: await callRoute(node, 'POST /debug/backup', routeInput) })),
  );
  const jobs = fulfilledValues(startResults);
  let isAnyCopyFinished = false;
  const copiesFinished = Promise.allSettled(
    jobs.map(async ({ node, job }) => {
      const copy = await pollJob(node, 'backup', job).finally(() => (isAnyCopyFinished = true));
      return { node, copy };
    }),
  );
  using coordinator = new ConsistentCutCoordinator(nodes.length > 1 ? jobs.map(({ node }) => node) : []);
  const cutPromise =
    jobs.length < nodes.length ? Promise.resolve(false) : coordinator.markCut(() => isAnyCopyFinished);
  const [cutResult] = await Promise.allSettled([cutPromise]);
  await Promise.allSettled([coordinator.finish()]);
  const copyResults = await copiesFinished;
  try {
    throwIfAnyFailed([...startResults, ...copyResults, cutResult]);
    if (cutResult.status === 'fulfilled' && !cutResult.value) {
      throw new CommandFailure(
        'A node finished its copy before the others, so the backup could contain a partial transaction.',
      );
    }
    const collectResults = await Promise.allSettled(
      fulfilledValues(copyResults).map(({ node, copy }) => collectFiles(node, copy, destination)),
    );
    throwIfAnyFailed(collectResults);
    return fulfilledValues(collectResults);
  } finally {
    await Promise.all(
      // If this request fails, the node removes its copy automatically after a timeout.
      fulfilledValues(copyResults).map(({ node, copy }) =>
        requestNode(node.address, {
          method: 'DELETE',
          path: `/debug/backup?copy=${copy.copy}`,
          timeoutMs: removalTimeoutMs,
        }),
      ),
    );
  }
}

function fulfilledValues<Value>(results: readonly PromiseSettledResult<Value>[]): readonly Value[] {
  return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
}

/** Links or fetches the files of a node's copy. */
async function collectFiles(
  node: InspectedNode,
  copy: JobReport<'backup'>,
  { backupFolder, onNode }: Destination,
): Promise<CopiedNode> {
  const folder = join(backupFolder, copy.id);
  await recordNodeFolder(backupFolder, copy.id);
  await createNodeFolder(node, copy.id, folder);
  const linkedPaths = new Set<string>();
  // Link all files before computing any checksum. Checksums are slow, and the node removes its copy after a period without requests for it.
  for (const { path } of copy.files) {
    await mkdir(dirname(join(folder, path)), { recursive: true });
    if (await tryLink(join(copy.folder, path), join(folder, path))) linkedPaths.add(path);
  }
  using client = new RetryingClient(node.address);
  const files: BackupFile[] = [];
  for (const file of copy.files) {
    const targetPath = join(folder, file.path);
    if (!linkedPaths.has(file.path)) {
      await fetchFile(client, { copy: copy.copy, ...file }, targetPath).catch((error: unknown) => {
        const isDestinationFull = ['ENOSPC', 'EDQUOT'].includes(errnoOf(error) ?? '');
        throw new CommandFailure(`${isDestinationFull ? backupFolder : node.name}: ${describeCause(error)}`, {
          cause: error,
        });
      });
    }
    files.push({ ...file, sha256: await computeSha256(targetPath) });
  }
  for (const name of new Set([...copy.files.map(({ path }) => dirname(path)), '.'])) {
    await syncFolder(join(folder, name));
  }
  const backup = { id: copy.id, files, ...(copy.lineage && { lineage: copy.lineage }) };
  onNode(backup, linkedPaths.size);
  return { copy, backup };
}

/**
 * Creates the node's folder in the backup. Fails if the folder already exists: its files may be hard links to a running node's files, and
 * must not be overwritten.
 */
async function createNodeFolder(node: InspectedNode, id: NodeId, folder: string): Promise<void> {
  try {
    await mkdir(folder);
  } catch (error) {
    if (errnoOf(error) !== 'EEXIST') throw error;
    throw new CommandFailure(
      `${node.name}: this address and that of another node both reach ${id}. Check the addresses.`,
      {
        cause: error,
      },
    );
  }
}

/**
 * Tries to hard-link a file. Returns false if the file is not on this file system, or the user lacks permission. The source folder has a
 * random name, so the path cannot accidentally match a file of another node on this machine.
 */
async function tryLink(from: string, to: string): Promise<boolean> {
  try {
    await link(from, to);
    return true;
  } catch (error) {
    if (errnoOf(error) === 'ENOSPC') throw error;
    return false;
  }
}

async function fetchFile(
  client: RetryingClient,
  file: { readonly copy: string; readonly path: string; readonly bytes: number },
  targetPath: string,
): Promise<void> {
  await using target = await open(targetPath, 'wx');
  for (let receivedBytes = 0; receivedBytes < file.bytes;) {
    const query = new URLSearchParams({ copy: file.copy, path: file.path, from: String(receivedBytes) });
    const reply = await client.send({ method: 'GET', path: `/debug/backup/file?${query.toString()}` });
    if (reply.status !== 200) throw new CommandFailure(formatErrorReply(reply.status, reply.body));
    if (reply.body.length === 0)
      throw new CommandFailure(`${file.path} is truncated: received ${receivedBytes} of ${file.bytes} bytes`);
    await target.writeFile(reply.body);
    receivedBytes += reply.body.length;
  }
  await target.sync();
}
