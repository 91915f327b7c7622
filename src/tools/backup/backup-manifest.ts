/**
 * The manifest `backup.json` lists the nodes in a backup and the checksum of each file. It is written last, so a backup without it is
 * unfinished.
 *
 *   <backup>/backup.json
 *   <backup>/<node id>/log/…, snapshot/…      the store of a node, as in its data directory
 */

import { createHash } from 'node:crypto';
import { constants, createReadStream } from 'node:fs';
import { appendFile, open, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';

import * as z from 'zod';

import { isNodeId, type NodeId } from '../../core/config.ts';
import { parseClusterRecord, serializeClusterRecord } from '../../core/cluster/cluster-record-json.ts';
import { errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import type { PartitionerName } from '../../core/ring/partitioner.ts';
import { partitionerMarkerPath } from '../../storage/node-files/partitioner-marker.ts';
import { errnoOf } from '../../platform/disk/disk-error.ts';
import { decodeTextFile } from '../../platform/text-file.ts';
import { syncFolder } from '../../platform/disk/sync-folder.ts';
import { checkDiskPath } from '../../ports/disk-path.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { packageVersion } from '../../program/version.ts';
import type { LongTask } from '../long-task.ts';
import { renameWithRetries } from '../../platform/disk/rename-with-retries.ts';

export const manifestName = 'backup.json';
/** This file exists while a backup is in progress, and locks other backups out of the folder. It lists the node folders. */
const pendingManifestName = `${manifestName}.tmp`;
/** Format 2 is written only for `redis-slots`, so that releases that would misread such a backup refuse it. */
const format = 2;

const fileSchema = z.object({
  /** The path relative to the node's folder, with `/` as the separator. */
  path: z.string().transform(checkDiskPath),
  bytes: z.int(),
  sha256: z.string(),
});
const nodeSchema = z.object({
  id: z.string().refine(isNodeId),
  files: z.array(fileSchema).readonly(),
  /** True if the node was not yet authoritative for all its partitions, so that its copy may lack writes that only its peers have. */
  isFetching: z.boolean().optional(),
});

const manifestSchema = z.object({
  format: z.number(),
  program: z.string(),
  /** The start time of the backup, in ISO 8601. The backup includes every write acknowledged before that time. */
  made: z.string(),
  replicas: z.int().positive(),
  /** Whether the backup includes enough nodes to contain every acknowledged write. Absent in backups from earlier releases. */
  isComplete: z.boolean().optional(),
  /** The newest version of the cluster record that any of the nodes had. */
  record: z.looseObject({}).transform((value) => parseClusterRecord(JSON.stringify(value))),
  nodes: z.array(nodeSchema).min(1).readonly(),
});

export type BackupFile = z.infer<typeof fileSchema>;
export type NodeBackup = z.infer<typeof nodeSchema>;
export type BackupManifest = Omit<z.infer<typeof manifestSchema>, 'format' | 'program'>;

/** The partitioner of the backed-up cluster, from the marker in its stores. */
export function findPartitioner({ nodes }: Pick<BackupManifest, 'nodes'>): PartitionerName {
  const hasSlotsMarker = nodes.some(({ files }) => files.some(({ path }) => path === partitionerMarkerPath));
  return hasSlotsMarker ? 'redis-slots' : 'murmur3';
}

/** The members whose stores are not in a backup. */
export function findMissingMembers({
  record,
  nodes,
}: Pick<BackupManifest, 'record'> & {
  readonly nodes: readonly Pick<NodeBackup, 'id'>[];
}): readonly NodeId[] {
  const ids = new Set(nodes.map(({ id }) => id));
  return record.members.map(({ id }) => id).filter((id) => !ids.has(id));
}

/** Returns a message that names the members missing from a backup; undefined if none is missing. */
export function describeMissingMembers(manifest: BackupManifest): string | undefined {
  const missingIds = findMissingMembers(manifest).join(', ');
  if (missingIds === '') return undefined;
  const includedIds = manifest.nodes.map(({ id }) => id).join(', ');
  const summary = `The backup includes ${includedIds} but not ${missingIds}`;
  if (manifest.isComplete === true) return `${summary}. The included nodes had every acknowledged write.`;
  return `${summary}. It lacks any writes that were stored only on the missing nodes.`;
}

/** Locks the folder for a new backup. Returns false if the folder contains another unfinished backup. */
export async function beginManifest(folder: string): Promise<boolean> {
  try {
    const file = await open(join(folder, pendingManifestName), 'wx');
    await file.close();
    return true;
  } catch (error) {
    if (errnoOf(error) === 'EEXIST') return false;
    throw error;
  }
}

/** Notes a node's folder before it is created, so that the folder can be told from others if the backup is interrupted. */
export async function recordNodeFolder(folder: string, id: NodeId): Promise<void> {
  await appendFile(join(folder, pendingManifestName), `${id}\n`, {
    flag: constants.O_WRONLY | constants.O_APPEND,
  });
}

/** The node folders of an unfinished backup. Rejects with `ENOENT` if the folder has no such backup. */
export async function readNodeFolders(folder: string): Promise<readonly string[]> {
  return (await readFile(join(folder, pendingManifestName), 'utf8')).split('\n');
}

/** Removes the lock file that `beginManifest` created, after which `writeManifest` fails. */
export async function abortManifest(folder: string): Promise<void> {
  await rm(join(folder, pendingManifestName), { force: true });
}

/** Completes a backup by writing its manifest. Resolves once the manifest is durable. */
export async function writeManifest(folder: string, manifest: BackupManifest): Promise<void> {
  const partitioner = findPartitioner(manifest);
  const text = JSON.stringify({
    ...(partitioner === 'murmur3' ? { format: 1 } : { format, partitioner }),
    program: `mini-dynamo ${packageVersion()}`,
    ...manifest,
    record: JSON.parse(serializeClusterRecord(manifest.record)) as unknown,
  });
  const temporaryPath = join(folder, pendingManifestName);
  {
    await using file = await open(temporaryPath, 'r+');
    // The manifest names each node too, so it is longer than the list that it overwrites.
    await file.writeFile(`${text}\n`);
    await file.sync();
  }
  await renameWithRetries(temporaryPath, join(folder, manifestName));
  await syncFolder(folder);
}

/** Reads the manifest. Throws `CommandFailure` if the folder is not a readable, finished backup. */
export async function readManifest(folder: string): Promise<BackupManifest> {
  const path = join(folder, manifestName);
  let bytes: Buffer;
  try {
    bytes = await readFile(path);
  } catch (error) {
    if (errnoOf(error) === 'EACCES') {
      throw new CommandFailure(
        `${folder} can only be read by the system user who created the backup. Restore it as that user or as root; ` +
          'when run as root, the restore chowns the files to the owner of the data directory.',
        { cause: error },
      );
    }
    if (errnoOf(error) !== 'ENOENT') throw error;
    throw new CommandFailure(
      `${folder} is not a backup, or is an unfinished one: it has no ${manifestName}.`,
      {
        cause: error,
      },
    );
  }
  let value: unknown;
  try {
    value = JSON.parse(decodeTextFile(bytes));
  } catch (error) {
    throw new CommandFailure(`${path} is corrupt: it is not JSON.`, { cause: error });
  }
  const header = z.object({ format: z.number() }).safeParse(value);
  if (header.success && header.data.format > format) {
    throw new CommandFailure(
      `${path} has format ${header.data.format}, but this version supports only formats up to ${format}. Restore the backup with the version that created it.`,
    );
  }
  try {
    return manifestSchema.parse(value);
  } catch (error) {
    const problem =
      errorCodeOf(error) === 'FORMAT_UNSUPPORTED'
        ? `cannot be read: ${errorMessageOf(error)}`
        : 'is corrupt: it has missing or invalid fields';
    throw new CommandFailure(`${path} ${problem}.`, { cause: error });
  }
}

/**
 * Verifies the size and checksum of each file, and throws `CommandFailure` at the first mismatch. If `copyFolder` is given, verifies the
 * copies in that folder instead, but errors still name the original file.
 */
export async function verifyFiles(
  folder: string,
  nodes: readonly NodeBackup[],
  task: LongTask,
  copyFolder?: string,
): Promise<void> {
  const files = nodes.flatMap(({ id, files: nodeFiles }) => nodeFiles.map((file) => ({ id, file })));
  const totalBytes = files.reduce((sum, { file }) => sum + file.bytes, 0);
  let checkedBytes = 0;
  for (const { id, file } of files) {
    if (task.isInterrupted) throw new CommandFailure('Interrupted; nothing was restored.');
    task.progress(checkedBytes / totalBytes, () => `verifying the backup of ${id}`);
    await verifyFile(join(copyFolder ?? join(folder, id), file.path), file, join(folder, id, file.path));
    checkedBytes += file.bytes;
  }
}

async function verifyFile(path: string, file: BackupFile, displayPath: string): Promise<void> {
  const stats = await stat(path).catch((error: unknown) => {
    if (errnoOf(error) === 'ENOENT') return undefined;
    throw error;
  });
  if (stats === undefined) throw new CommandFailure(`The backup is incomplete: ${displayPath} is missing.`);
  if (stats.size !== file.bytes) {
    throw new CommandFailure(
      `The backup is corrupt: ${displayPath} has ${stats.size} bytes, not ${file.bytes}.`,
    );
  }
  if ((await computeSha256(path)) !== file.sha256) {
    throw new CommandFailure(`The backup is corrupt: ${displayPath} does not match its checksum.`);
  }
}

/** The SHA-256 of a file in hex, as `sha256sum` prints it. */
export async function computeSha256(path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path, { highWaterMark: 1 << 20 })) hash.update(chunk as Buffer);
  return hash.digest('hex');
}
