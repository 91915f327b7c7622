/**
 * `backup.json`, the last file of a backup: which nodes are in it, and the checksum of each file. A backup without it
 * is unfinished.
 *
 *   <backup>/backup.json
 *   <backup>/<node id>/log/…, snapshot/…      the store of a node, as in its data directory
 */

import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open, readFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';

import * as z from 'zod';

import { isNodeId, type NodeId } from '../../core/config.ts';
import { parseRecord, recordText } from '../../core/ring/cluster-record-text.ts';
import { errnoOf } from '../../platform/disk/disk-error.ts';
import { syncFolder } from '../../platform/disk/sync-folder.ts';
import { checkDiskPath } from '../../ports/disk-path.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { packageVersion } from '../../program/version.ts';
import type { LongTask } from '../long-task.ts';

export const manifestName = 'backup.json';
/** Exists while a backup is in progress, and locks other backups out of the folder. */
const unfinishedName = `${manifestName}.tmp`;
const format = 1;

const fileSchema = z.object({
  /** Relative to the folder of its node, with `/`. */
  path: z.string().transform(checkDiskPath),
  bytes: z.int(),
  sha256: z.string(),
});
const nodeSchema = z.object({ id: z.string().refine(isNodeId), files: z.array(fileSchema).readonly() });

const manifestSchema = z.object({
  format: z.number(),
  program: z.string(),
  /** The time at which the backup began, ISO 8601: the backup includes every write acknowledged before that time. */
  made: z.string(),
  replicas: z.int().positive(),
  /** Whether its nodes have every acknowledged write. Earlier versions did not record this. */
  isComplete: z.boolean().optional(),
  /** The cluster record (members and partition owners), in the newest version that any node had. */
  record: z.looseObject({}).transform((value) => parseRecord(JSON.stringify(value))),
  nodes: z.array(nodeSchema).min(1).readonly(),
});

export type BackupFile = z.infer<typeof fileSchema>;
export type NodeBackup = z.infer<typeof nodeSchema>;
export type BackupManifest = Omit<z.infer<typeof manifestSchema>, 'format' | 'program'>;

/** The members whose stores are not in a backup. */
export function missingIn({ record, nodes }: Pick<BackupManifest, 'record' | 'nodes'>): readonly NodeId[] {
  const ids = new Set(nodes.map(({ id }) => id));
  return record.members.map(({ id }) => id).filter((id) => !ids.has(id));
}

/** Names the members that are not in a backup; undefined if it has all. */
export function lackOf(manifest: BackupManifest): string | undefined {
  const missing = missingIn(manifest).join(', ');
  if (missing === '') return undefined;
  const nodes = manifest.nodes.map(({ id }) => id).join(', ');
  const lack = `The backup has ${nodes}, without ${missing}`;
  if (manifest.isComplete === true) return `${lack}. These nodes had every acknowledged write.`;
  return `${lack}: writes that only the missing nodes had are not in it.`;
}

/** False if another backup has begun in this folder and is not finished. */
export async function beginManifest(folder: string): Promise<boolean> {
  try {
    const file = await open(join(folder, unfinishedName), 'wx');
    await file.close();
    return true;
  } catch (error) {
    if (errnoOf(error) === 'EEXIST') return false;
    throw error;
  }
}

/** Removes the file that `beginManifest` has made. */
export async function dropManifest(folder: string): Promise<void> {
  await rm(join(folder, unfinishedName));
}

/** Finishes a backup; durable when it resolves. */
export async function writeManifest(folder: string, manifest: BackupManifest): Promise<void> {
  const text = JSON.stringify({
    format,
    program: `mini-dynamo ${packageVersion()}`,
    ...manifest,
    record: JSON.parse(recordText(manifest.record)) as unknown,
  });
  const temporary = join(folder, unfinishedName);
  {
    await using file = await open(temporary, 'w');
    await file.writeFile(`${text}\n`);
    await file.sync();
  }
  await rename(temporary, join(folder, manifestName));
  await syncFolder(folder);
}

/** Throws `CommandFailure` that says why the folder is not a complete backup. */
export async function readManifest(folder: string): Promise<BackupManifest> {
  const path = join(folder, manifestName);
  let text: string;
  try {
    text = await readFile(path, 'utf8');
  } catch (error) {
    if (errnoOf(error) === 'EACCES') {
      throw new CommandFailure(
        `${folder} can only be read by the system user who made the backup. Restore it as that user or as root; ` +
          'root gives the restored files to the owner of the data directory.',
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
    value = JSON.parse(text);
  } catch (error) {
    throw new CommandFailure(`${path} is corrupt: it is not JSON.`, { cause: error });
  }
  const found = z.object({ format: z.number() }).safeParse(value);
  if (found.success && found.data.format > format) {
    throw new CommandFailure(
      `${path} has format ${found.data.format}, and this version reads up to ${format}: restore it with the version that made it.`,
    );
  }
  try {
    return manifestSchema.parse(value);
  } catch (error) {
    throw new CommandFailure(`${path} is corrupt: its fields are not those of a backup.`, { cause: error });
  }
}

/**
 * Throws `CommandFailure` for the first file that is not as it was when the backup was made. With `copiedTo` it reads the
 * copies there, and still names the file of the backup.
 */
export async function checkFiles(
  folder: string,
  nodes: readonly NodeBackup[],
  task: LongTask,
  copiedTo?: string,
): Promise<void> {
  const files = nodes.flatMap(({ id, files: ofNode }) => ofNode.map((file) => ({ id, file })));
  const bytes = files.reduce((sum, { file }) => sum + file.bytes, 0);
  let checked = 0;
  for (const { id, file } of files) {
    if (task.isInterrupted) throw new CommandFailure('Interrupted; nothing was restored.');
    task.progress(checked / bytes, () => 'of the backup checked');
    await checkFile(join(copiedTo ?? join(folder, id), file.path), file, join(folder, id, file.path));
    checked += file.bytes;
  }
}

async function checkFile(path: string, file: BackupFile, shown: string): Promise<void> {
  const found = await stat(path).catch((error: unknown) => {
    if (errnoOf(error) === 'ENOENT') return undefined;
    throw error;
  });
  if (found === undefined) throw new CommandFailure(`The backup is incomplete: ${shown} is missing.`);
  if (found.size !== file.bytes) {
    throw new CommandFailure(`The backup is corrupt: ${shown} has ${found.size} bytes, not ${file.bytes}.`);
  }
  if ((await checksumOf(path)) !== file.sha256) {
    throw new CommandFailure(`The backup is corrupt: ${shown} does not match its checksum.`);
  }
}

/** SHA-256 of a file, as `sha256sum` prints it. */
export async function checksumOf(path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path, { highWaterMark: 1 << 20 })) hash.update(chunk as Buffer);
  return hash.digest('hex');
}
