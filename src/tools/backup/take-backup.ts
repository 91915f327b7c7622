/**
 * Copies the stores of running nodes to a backup folder. Each node first makes a consistent copy of its store in its data directory. If
 * that directory is on this machine and on the same file system as the backup, the copy's files are hard-linked, which uses no extra disk
 * space. Otherwise they are fetched from the node.
 */

import { link, mkdir, open, readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';

import type { NodeId } from '../../core/config.ts';
import { errorMessageOf } from '../../core/errors.ts';
import { countCopies } from '../../core/cluster/cluster-record.ts';
import { lockDirectory } from '../../platform/disk/directory-lock.ts';
import { errnoOf } from '../../platform/disk/disk-error.ts';
import { syncFolder } from '../../platform/disk/sync-folder.ts';
import type { ReleaseLock } from '../../ports/disk.ts';
import { requestNode } from '../../program/api-client/node-client.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { describeCause } from '../../program/system-error.ts';
import { AuthFailure, formatErrorReply } from '../../program/api-client/reply-fields.ts';
import type { InspectedNode } from '../../program/api-client/health-check.ts';
import type { JobReport } from '../../program/api-client/routes.ts';
import { awaitCopy } from './await-copy.ts';
import {
  beginManifest,
  computeSha256,
  abortManifest,
  findMissingMembers,
  recordNodeFolder,
  writeManifest,
  type BackupFile,
  type BackupManifest,
  type NodeBackup,
} from './backup-manifest.ts';
import { ConsistentCutCoordinator } from './consistent-cut-coordinator.ts';
import {
  combineFailures,
  CopyFailure,
  NodeBusy,
  PermanentFailure,
  TooFewCopies,
  type CopyFault,
} from './copy-failure.ts';
import { removeInterruptedBackup } from './interrupted-backup.ts';
import { startCopies, waitForTurn, type PastCopyRequest } from './start-copies.ts';
import { RetryingClient } from '../retrying-client.ts';

const removalTimeoutMs = 60_000;

export interface BackupResult {
  readonly nodes: readonly NodeBackup[];
  /** Members that the backup does not include. */
  readonly missing: readonly NodeId[];
  /** Members that had lost data, or had yet to fetch it. Their copies may lack acknowledged writes. */
  readonly rebuilding: readonly NodeId[];
  readonly isComplete: boolean;
}

export interface TakeBackupOptions {
  /** The destination folder. It must be empty or not exist. */
  readonly folder: string;
  readonly nodes: readonly InspectedNode[];
  /** The write quorum W: each acknowledged write is on at least this many members. */
  readonly writeQuorum: number;
  /** Whether to throw `TooFewCopies`, before any file is fetched, if the backup could lack acknowledged writes. */
  readonly mustBeComplete?: boolean;
  /** How long a node may be silent while it makes its copy; a minute by default. */
  readonly silenceTimeoutMs?: number;
  /** Until when to wait for other backups, by `performance.now()`. By default, a busy node fails the backup. */
  readonly waitUntilMs?: number;
  /** Copies only these keys, as they were at that time. The time then takes the place of the consistent cut. */
  readonly past?: PastCopyRequest | undefined;
  /** Ends the wait for the nodes' copies. */
  readonly isInterrupted?: () => boolean;
  readonly onWait?: (reason: string) => void;
  readonly onNode: (node: NodeBackup, linkedCount: number) => void;
}

/** Takes a backup. On failure, removes the partial backup and throws a `CommandFailure`: a `CopyFailure` if nodes are at fault. */
export async function takeBackup(options: TakeBackupOptions): Promise<BackupResult> {
  const { folder } = options;
  const startedAt = new Date().toISOString();
  await reserveFolder(folder);
  let releaseLock: ReleaseLock | undefined;
  try {
    releaseLock = await lockDirectory(folder);
    return await withCopiesInTurn(options, async (copies) => {
      const { record, replicas, missing, rebuilding, isComplete } = judgeCopies(copies, options);
      const results = await Promise.allSettled(copies.map((copy) => collectFiles(copy, options)));
      throwIfAnyRejected(results);
      const nodeBackups = fulfilledValues(results);
      await writeManifest(folder, { made: startedAt, replicas, isComplete, record, nodes: nodeBackups });
      return { nodes: nodeBackups, missing, rebuilding, isComplete };
    });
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

interface NodeCopy {
  readonly node: InspectedNode;
  readonly copy: JobReport<'backup'>;
}

/** Repeats `withCopies` for as long as it must give way to other backups. */
async function withCopiesInTurn(
  options: TakeBackupOptions,
  use: (copies: readonly NodeCopy[]) => Promise<BackupResult>,
): Promise<BackupResult> {
  const { nodes, waitUntilMs = 0, onWait } = options;
  for (;;) {
    try {
      return await withCopies(nodes, { ...options, mayWait: performance.now() < waitUntilMs }, use);
    } catch (error) {
      if (!(error instanceof NodeBusy)) throw error;
      onWait?.(error.message);
      await waitForTurn(nodes, waitUntilMs);
    }
  }
}

/**
 * Requests a copy from each node, makes all copies end at the same moment (consistent-cut-coordinator.ts), and passes them to `use`. The
 * nodes then remove their copies. Throws `NodeBusy` only with `mayWait`.
 */
async function withCopies(
  nodes: readonly InspectedNode[],
  { silenceTimeoutMs, mayWait, past, isInterrupted }: TakeBackupOptions & { readonly mayWait: boolean },
  use: (copies: readonly NodeCopy[]) => Promise<BackupResult>,
): Promise<BackupResult> {
  const isCoordinated = nodes.length > 1 && past === undefined;
  const startResults = await startCopies(nodes, { isCoordinated, mayWait, past });
  const jobs = fulfilledValues(startResults);
  using coordinator = new ConsistentCutCoordinator(isCoordinated ? jobs.map(({ node }) => node) : []);
  let isAnyCopyFinished = false;
  const copiesFinished = Promise.allSettled(
    jobs.map(async ({ node, jobNumber }) => {
      const isKnownSilent = (): boolean => coordinator.isSilent(node);
      const copy = await awaitCopy(node, {
        jobNumber,
        isCoordinated,
        isKnownSilent,
        isInterrupted,
        silenceTimeoutMs,
      }).finally(() => (isAnyCopyFinished = true));
      return { node, copy };
    }),
  );
  const cutPromise =
    jobs.length < nodes.length ? Promise.resolve(false) : coordinator.markCut(() => isAnyCopyFinished);
  const [cutResult] = await Promise.allSettled([cutPromise]);
  await coordinator.finish();
  const copyResults = await copiesFinished;
  let copies = fulfilledValues(copyResults);
  try {
    const busy = rejectionReasons([...startResults, ...copyResults]).find(
      (error) => error instanceof NodeBusy,
    );
    if (mayWait && busy !== undefined) throw busy;
    throwIfAnyRejected([...startResults, ...copyResults, cutResult]);
    if (cutResult.status === 'fulfilled' && !cutResult.value) {
      throw new CommandFailure(
        'A node finished its copy before the others, so the backup could be inconsistent.',
      );
    }
    return await use(copies);
  } catch (error) {
    if (error instanceof CopyFailure)
      copies = copies.filter(({ node }) => error.faults.get(node.name) !== 'silent');
    throw error;
  } finally {
    await Promise.all(
      // If this request fails or is not sent, the node removes its copy automatically after a timeout.
      copies.map(({ node, copy }) =>
        requestNode(node.address, {
          method: 'DELETE',
          path: `/debug/backup?copy=${copy.copy}`,
          timeoutMs: removalTimeoutMs,
        }),
      ),
    );
  }
}

/** Checks that the copies belong together, and finds out whether they hold every acknowledged write. */
function judgeCopies(
  nodeCopies: readonly NodeCopy[],
  { writeQuorum, mustBeComplete = false }: TakeBackupOptions,
): Omit<BackupResult, 'nodes'> & Pick<BackupManifest, 'record' | 'replicas'> {
  const copies = nodeCopies.map(({ copy }) => copy);
  const [newest] = copies.toSorted((left, right) => right.record.version - left.record.version);
  if (newest === undefined) throw new CommandFailure('There is no node to copy.');
  const clusterIds = new Set(copies.flatMap((copy) => copy.record.id ?? []));
  if (clusterIds.size > 1) {
    const ids = copies.map((copy) => `${copy.id} to ${copy.record.id ?? 'none'}`).join(', ');
    throw new PermanentFailure(`The nodes belong to different clusters (${ids}). Check their addresses.`);
  }
  for (const [index, { node, copy }] of nodeCopies.entries()) {
    if (copies.findIndex(({ id }) => id === copy.id) === index) continue;
    throw new CommandFailure(
      `${node.name}: this address and that of another node both reach ${copy.id}. Check the addresses.`,
    );
  }
  const { replicas, level } = newest;
  const record = { ...newest.record, level };
  const placementJson = JSON.stringify(record.owners);
  if (copies.some((copy) => JSON.stringify(copy.record.owners) !== placementJson)) {
    // A key may have moved from a node that was copied later to a node that was copied earlier, and so be in neither copy.
    throw new CommandFailure(
      'Partitions moved while the nodes were being copied, so some keys could be missing.',
    );
  }
  const missing = findMissingMembers({ record, nodes: copies });
  // After an edit of the nodes file, or a merge with older data, a missing node may have the only copies of what the others still fetch.
  // In an online rebalance, the former owners keep theirs.
  const mayAwaitMissing = missing.length > 0 && record.next === undefined;
  // A node that has lost its disk learns of the loss from its peers. Until it has met them, only its lack of the cluster id shows it.
  const rebuilding = copies.flatMap((copy) =>
    copy.rebuilding ||
    (mayAwaitMissing && copy.fetching) ||
    (clusterIds.size > 0 && copy.record.id === undefined)
      ? copy.id
      : [],
  );
  const isComplete = countCopies(record, [...missing, ...rebuilding], replicas) < writeQuorum;
  if (mustBeComplete && !isComplete) {
    const causes = [
      ...missing.map((id) => `${id} is not included`),
      ...rebuilding.map((id) => `${id} is being rebuilt`),
    ];
    throw new TooFewCopies(
      `The backup could lack acknowledged writes: ${causes.join(', ')}. To copy one node regardless, use --node.`,
    );
  }
  return { record, replicas, missing, rebuilding, isComplete };
}

function fulfilledValues<Value>(results: readonly PromiseSettledResult<Value>[]): readonly Value[] {
  return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
}

function rejectionReasons(results: readonly PromiseSettledResult<unknown>[]): readonly unknown[] {
  return results.flatMap((result): unknown[] => (result.status === 'rejected' ? [result.reason] : []));
}

function throwIfAnyRejected(results: readonly PromiseSettledResult<unknown>[]): void {
  const errors = rejectionReasons(results);
  if (errors.length > 0) throw combineFailures(errors);
}

/** Links or fetches the files of a node's copy. */
async function collectFiles(
  { node, copy }: NodeCopy,
  { folder: backupFolder, onNode }: TakeBackupOptions,
): Promise<NodeBackup> {
  const folder = join(backupFolder, copy.id);
  await recordNodeFolder(backupFolder, copy.id);
  // This fails if the folder exists. Its files could be hard links to a running node's files, which must not be overwritten.
  await mkdir(folder);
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
      await fetchFile({ node, client }, { copy: copy.copy, ...file }, targetPath).catch((error: unknown) => {
        if (error instanceof CommandFailure) throw error;
        throw new CommandFailure(`${backupFolder}: ${describeCause(error)}`, { cause: error });
      });
    }
    files.push({ ...file, sha256: await computeSha256(targetPath) });
  }
  for (const name of new Set([...copy.files.map(({ path }) => dirname(path)), '.'])) {
    await syncFolder(join(folder, name));
  }
  const backup = {
    id: copy.id,
    files,
    ...(copy.fetching && { isFetching: true }),
  };
  onNode(backup, linkedPaths.size);
  return backup;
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

/** Throws `CopyFailure` if the node does not deliver the file, and a system error if the destination does not take it. */
async function fetchFile(
  { node, client }: { readonly node: InspectedNode; readonly client: RetryingClient },
  file: { readonly copy: string; readonly path: string; readonly bytes: number },
  targetPath: string,
): Promise<void> {
  const blame = (fault: CopyFault, reason: string): CopyFailure =>
    new CopyFailure(`${node.name}: ${reason}`, [[node.name, fault]]);
  await using target = await open(targetPath, 'wx');
  for (let receivedBytes = 0; receivedBytes < file.bytes;) {
    const query = new URLSearchParams({ copy: file.copy, path: file.path, from: String(receivedBytes) });
    const reply = await client
      .send({ method: 'GET', path: `/debug/backup/file?${query.toString()}` })
      .catch((error: unknown) => {
        // The client has already retried for a minute.
        throw error instanceof AuthFailure ? error : blame('silent', errorMessageOf(error));
      });
    if (reply.status !== 200) throw blame('failed', formatErrorReply(reply.status, reply.body));
    if (reply.body.length === 0)
      throw blame('failed', `${file.path} is truncated: received ${receivedBytes} of ${file.bytes} bytes`);
    await target.writeFile(reply.body);
    receivedBytes += reply.body.length;
  }
  await target.sync();
}
