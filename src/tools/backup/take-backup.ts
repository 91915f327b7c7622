/**
 * Copies the stores of running nodes to a folder. Each node makes a consistent copy in its data directory. If that directory is on
 * this machine and on the same file system, its files are hard-linked into the backup, which takes no space; otherwise they are
 * fetched from the node.
 */

import { link, mkdir, open, readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';

import type { NodeId } from '../../core/config.ts';
import { errnoOf } from '../../platform/disk/disk-error.ts';
import { syncFolder } from '../../platform/disk/sync-folder.ts';
import { requestNode } from '../../program/api-client/node-client.ts';
import { ask } from '../../program/api-client/typed-request.ts';
import { failIfAny, followJob } from '../../program/api-client/node-job.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { reasonOf } from '../../program/system-error.ts';
import { describeRefusal } from '../../program/api-client/reply-fields.ts';
import type { InspectedNode } from '../../program/api-client/health-check.ts';
import type { Report } from '../../program/api-client/routes.ts';
import {
  beginManifest,
  checksumOf,
  dropManifest,
  missingIn,
  writeManifest,
  type BackupFile,
  type NodeBackup,
} from './backup-manifest.ts';
import { CommonMoment } from './consistent-cut.ts';
import { RetryingClient } from '../retrying-client.ts';

const removalTimeoutMs = 60_000;

/** A permanent failure, which a retry would not fix. */
export class LastingFailure extends CommandFailure {}

export interface TakenBackup {
  readonly nodes: readonly NodeBackup[];
  /** Members that the backup does not include. */
  readonly missing: readonly NodeId[];
}

export interface BackupTask {
  /** A folder that does not exist yet, or is empty. */
  readonly folder: string;
  readonly nodes: readonly InspectedNode[];
  /** W: each acknowledged write is on this many members. */
  readonly writeQuorum: number;
  readonly onNode: (node: NodeBackup, linked: number) => void;
}

/** Throws `CommandFailure` naming each node that failed; then nothing is left of the backup. */
export async function takeBackup({ folder, nodes, writeQuorum, onNode }: BackupTask): Promise<TakenBackup> {
  const made = new Date().toISOString();
  await takeFolder(folder);
  try {
    const copies = await copyNodes(nodes, { backupFolder: folder, onNode });
    const [newest] = copies.toSorted((left, right) => right.copy.record.version - left.copy.record.version);
    if (newest === undefined) throw new CommandFailure('There is no node to copy.');
    const clusterIds = new Set(copies.flatMap(({ copy }) => copy.record.id ?? []));
    if (clusterIds.size > 1) {
      const ids = copies.map(({ copy }) => `${copy.id} to ${copy.record.id ?? 'none'}`).join(', ');
      throw new LastingFailure(`The nodes belong to different clusters (${ids}). Check their addresses.`);
    }
    const { replicas, level = newest.copy.record.level } = newest.copy;
    const record = { ...newest.copy.record, level };
    const owners = JSON.stringify(record.owners);
    if (copies.some(({ copy }) => JSON.stringify(copy.record.owners) !== owners)) {
      // Keys may have moved from a node that was copied late to nodes that were copied earlier.
      throw new CommandFailure(
        'Partitions moved while the nodes were copied, so some keys could be missing.',
      );
    }
    const taken = copies.map(({ backup }) => backup);
    const missing = missingIn({ record, nodes: taken });
    const isComplete = missing.length < writeQuorum;
    await writeManifest(folder, { made, replicas, isComplete, record, nodes: taken });
    return { nodes: taken, missing };
  } catch (error) {
    for (const name of await readdir(folder)) await rm(join(folder, name), { recursive: true, force: true });
    throw error;
  }
}

/** Claims the folder for this backup. If two backups start in it at the same time, one fails. */
async function takeFolder(folder: string): Promise<void> {
  await mkdir(folder, { recursive: true });
  const isFirst = await beginManifest(folder);
  if (isFirst && (await readdir(folder)).length === 1) return;
  if (isFirst) await dropManifest(folder);
  throw new LastingFailure(`${folder} is not empty. Name a new folder for the backup.`);
}

interface CopiedNode {
  readonly copy: Report<'backup'>;
  readonly backup: NodeBackup;
}

type Destination = Pick<BackupTask, 'onNode'> & { readonly backupFolder: string };

/** Has all nodes make copies with a consistent cut, and collects their files. */
async function copyNodes(
  nodes: readonly InspectedNode[],
  destination: Destination,
): Promise<readonly CopiedNode[]> {
  const input = nodes.length > 1 ? { query: { moment: 'common' } } : {};
  const starts = await Promise.allSettled(
    nodes.map(async (node) => ({ node, job: await ask(node, 'POST /debug/backup', input) })),
  );
  const begun = valuesOf(starts);
  let isOver = false;
  const following = Promise.allSettled(
    begun.map(async ({ node, job }) => {
      const copy = await followJob(node, 'backup', job).finally(() => (isOver = true));
      return { node, copy };
    }),
  );
  using moment = new CommonMoment(nodes.length > 1 ? begun.map(({ node }) => node) : []);
  const marking = begun.length < nodes.length ? Promise.resolve(false) : moment.mark(() => isOver);
  const [marked] = await Promise.allSettled([marking]);
  await Promise.allSettled([moment.finish()]);
  const made = await following;
  try {
    failIfAny([...starts, ...made, marked]);
    if (marked.status === 'fulfilled' && !marked.value) {
      throw new CommandFailure(
        'A node finished its copy before the others, so the backup could have half of a transaction.',
      );
    }
    const copied = await Promise.allSettled(
      valuesOf(made).map(({ node, copy }) => takeOver(node, copy, destination)),
    );
    failIfAny(copied);
    return valuesOf(copied);
  } finally {
    await Promise.all(
      // If this fails, the node removes the copy automatically after a while.
      valuesOf(made).map(({ node, copy }) =>
        requestNode(node.address, {
          method: 'DELETE',
          path: `/debug/backup?copy=${copy.copy}`,
          timeoutMs: removalTimeoutMs,
        }),
      ),
    );
  }
}

function valuesOf<Value>(results: readonly PromiseSettledResult<Value>[]): readonly Value[] {
  return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
}

/** Links or fetches the files of a node's copy. */
async function takeOver(
  node: InspectedNode,
  copy: Report<'backup'>,
  { backupFolder, onNode }: Destination,
): Promise<CopiedNode> {
  const folder = join(backupFolder, copy.id);
  await makeFolderOf(node, copy.id, folder);
  const linked = new Set<string>();
  // All files are linked before the first checksum: checksums take long, and the node removes a copy that nobody reads for a while.
  for (const { path } of copy.files) {
    await mkdir(dirname(join(folder, path)), { recursive: true });
    if (await hasLinked(join(copy.folder, path), join(folder, path))) linked.add(path);
  }
  using client = new RetryingClient(node.address);
  const files: BackupFile[] = [];
  for (const file of copy.files) {
    const to = join(folder, file.path);
    if (!linked.has(file.path)) {
      await fetchFile(client, { copy: copy.copy, ...file }, to).catch((error: unknown) => {
        throw new CommandFailure(`${node.name}: ${reasonOf(error)}`, { cause: error });
      });
    }
    files.push({ ...file, sha256: await checksumOf(to) });
  }
  for (const name of new Set([...copy.files.map(({ path }) => dirname(path)), '.'])) {
    await syncFolder(join(folder, name));
  }
  const backup = { id: copy.id, files };
  onNode(backup, linked.size);
  return { copy, backup };
}

/** Refuses an existing folder, since its files may be links to a running node's files. */
async function makeFolderOf(node: InspectedNode, id: NodeId, folder: string): Promise<void> {
  try {
    await mkdir(folder);
  } catch (error) {
    if (errnoOf(error) !== 'EEXIST') throw error;
    throw new CommandFailure(
      `${node.name}: its address leads to ${id}, and so does the address of another node`,
      {
        cause: error,
      },
    );
  }
}

/**
 * False if the file is not on this file system, or this user may not link it. The folder has a random name, so it
 * can't be confused with another node's folder.
 */
async function hasLinked(from: string, to: string): Promise<boolean> {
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
  to: string,
): Promise<void> {
  await using target = await open(to, 'wx');
  for (let done = 0; done < file.bytes;) {
    const query = new URLSearchParams({ copy: file.copy, path: file.path, from: String(done) });
    const reply = await client.send({ method: 'GET', path: `/debug/backup/file?${query.toString()}` });
    if (reply.status !== 200) throw new CommandFailure(describeRefusal(reply.status, reply.body));
    if (reply.body.length === 0) throw new CommandFailure(`${file.path} ends at ${done} bytes`);
    await target.writeFile(reply.body);
    done += reply.body.length;
  }
  await target.sync();
}
