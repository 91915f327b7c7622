/** Merges the records of a backup into a running cluster, which may have different members and partitions. */

import { StoreError } from '../../core/errors.ts';
import { GroupKeys } from '../../core/groups/group-keys.ts';
import { isGroupRecord } from '../../core/groups/group-record.ts';
import { formatDot } from '../../core/record/dot.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { siblingsContentType } from '../../core/siblings/sibling-codec.ts';
import { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import type { BackupRecords } from '../../node/backup/backup-records.ts';
import type { KeyContent } from '../../node/groups/group-contents.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { verifyFiles, type BackupManifest } from './backup-manifest.ts';
import { openBackup, readCollectionParts } from './backup-folders.ts';
import { KeyList } from './key-list.ts';
import { KeySelection } from './key-selection.ts';
import { MergeReport } from './merge-report.ts';
import { restoreIfUnchanged } from './restore-if-unchanged.ts';
import { predictOutcome, readStoredState, ReportReader } from './stored-state.ts';
import { isEqualInCluster, type ValuePart } from '../denied-admin-key.ts';
import type { LongTask } from '../long-task.ts';
import { forEachConcurrently, KeyRefusedError, type RetryingClient } from '../retrying-client.ts';
import { RefusedKeys } from '../refused-keys.ts';
import {
  AdminKeyDeniedError,
  throwIfMostRefused,
  zeroCounts,
  totalCount,
  writeParts,
  writeVersion,
  type ImportOutcome,
} from '../version-writer.ts';

const batchRecordsMax = 1_000;
const batchBytesMax = 4 * 1024 * 1024;

export interface MergeBackupOptions {
  readonly folder: string;
  readonly manifest: BackupManifest;
  readonly client: RetryingClient;
  readonly task: LongTask;
  /** The first partition of the backup to merge. */
  readonly firstPartition: number;
  /** Whether values from the backup overwrite newer values in the cluster. */
  readonly overwrite: boolean;
  /** The keys to merge; all by default. Those of a `KeyList` are written by compare-and-set, and taken from the list. */
  readonly selection?: KeySelection | KeyList;
  /** Whether to only read the cluster, and report what a merge would do. */
  readonly isDryRun?: boolean;
}

export interface MergeBackupResult {
  readonly counts: Readonly<Record<ImportOutcome, number>>;
  readonly report: MergeReport;
  /** The keys that the cluster rejected. */
  readonly refused: RefusedKeys;
  /** The partition to resume from; undefined if the merge is complete. */
  readonly next: number | undefined;
  /** The error that stopped the merge; undefined if it completed or was interrupted by Ctrl+C. */
  readonly failure?: CommandFailure;
}

/** Verifies the backup, then merges it. If the backup is corrupt, throws `CommandFailure` before anything is written. */
export async function mergeBackup(options: MergeBackupOptions): Promise<MergeBackupResult> {
  const { folder, manifest, client, task, firstPartition, overwrite } = options;
  const { selection = new KeySelection(), isDryRun = false } = options;
  await verifyFiles(folder, manifest.nodes, task);
  const nodeIds = manifest.nodes.map(({ id }) => id);
  await using records = await openBackup(folder, nodeIds, manifest.record);
  const { partitionCount } = records;
  const counts: Record<ImportOutcome, number> = { ...zeroCounts };
  const report = new MergeReport({ overwrite });
  const reportReader = new ReportReader(client);
  const refused = new RefusedKeys();
  const { groups = [], wholeGroups: migratedGroups = [], siblings = [] } = manifest.record.settings ?? {};
  const groupKeys = new GroupKeys(new SiblingKeys(siblings), groups);
  const isMigrating = groups.some((name) => !migratedGroups.includes(name));
  const writeListedKey = async (list: KeyList, content: KeyContent): Promise<void> => {
    const entry = content.version.tombstone ? undefined : list.take(content.key);
    if (entry === undefined) return;
    const outcome = await restoreIfUnchanged(client, content, { versions: entry.versions, isDryRun });
    counts[outcome === 'created' || outcome === 'replaced' ? 'written' : 'newer']++;
    report.addListed(content.key, outcome);
  };
  const writeKey = async (content: KeyContent): Promise<void> => {
    const { key } = content;
    const { tombstone, contentType } = content.version;
    try {
      if (selection instanceof KeyList) return await writeListedKey(selection, content);
      if (!tombstone) selection.markFound(key);
      // With `overwrite`, skip tombstones: an unconditional delete would remove values written after the backup.
      if (tombstone && overwrite) return;
      // If a key keeps siblings, its tombstone is written as a value, because the tombstone contains the causal
      // context.
      const isDelete = tombstone && contentType !== siblingsContentType;
      // When a key migrates into a key group, its former record becomes a tombstone. Restoring that tombstone
      // would delete the migrated key.
      if (isDelete && groupKeys.groupOf(keyBytes(key)) !== undefined) return;
      const stored = await (isDryRun ? readStoredState(client, content) : reportReader.read(content));
      const outcome = isDryRun
        ? predictOutcome(stored, { overwrite, isDelete: tombstone })
        : await writeContent(client, content, { overwrite, isDelete });
      counts[outcome]++;
      report.add(key, { outcome, stored, isDelete: tombstone });
    } catch (error) {
      if (!(error instanceof KeyRefusedError) && !(error instanceof StoreError)) throw error;
      refused.add(key, error.message);
    }
  };
  const writeRecord = async (record: StoredRecord): Promise<void> => {
    try {
      const group = record.tombstone ? undefined : groupKeys.groupOf(record);
      const isGroup = isGroupRecord(record);
      if (!isGroup && !record.tombstone) selection.noteDatabase(record.key);
      if (!isGroup && !selection.has(record.key)) return;
      if (group !== undefined && !isGroup && (await records.isSupersededInGroup(group, record))) return;
      for await (const content of records.listKeys(record)) {
        if (isGroup) selection.noteDatabase(content.key);
        if (!selection.has(content.key)) continue;
        const isDeleted = isGroup && isMigrating && (await records.hasPendingDelete(record, content.key));
        if (!isDeleted) await writeKey(content);
      }
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      refused.add(record.key, error.message);
    }
  };
  // All partitions before `next` have been written.
  let next = firstPartition;
  try {
    for await (const batch of readBatches(records, firstPartition)) {
      await forEachConcurrently(batch.records, writeRecord);
      next = batch.next;
      throwIfMostRefused('keys cannot be written', refused.count, totalCount(counts));
      task.progress(
        next / partitionCount,
        () => `${counts.written} ${isDryRun ? 'to write' : 'written'}, ${counts.newer} newer in the cluster`,
      );
      if (task.isInterrupted && next < partitionCount) return { counts, report, refused, next };
    }
    // A resumed merge has not seen the earlier partitions.
    const absent = selection instanceof KeyList && firstPartition === 0 ? selection.remaining : [];
    for (const { key, suggestion } of absent) report.addListed(key, 'not_in_backup', suggestion);
    return { counts, report, refused, next: undefined };
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error;
    return { counts, report, refused, next, failure: error };
  }
}

/** Writes one key of a backup. Throws `KeyRefusedError` if the cluster rejects it. */
export async function writeContent(
  client: RetryingClient,
  content: KeyContent,
  { overwrite, isDelete }: { readonly overwrite: boolean; readonly isDelete: boolean },
): Promise<ImportOutcome> {
  const { key, originalVersion } = content;
  const { contentType, expiresAtMs, value } = content.version;
  const version = overwrite ? undefined : formatDot(originalVersion);
  try {
    if (isDelete) return await writeVersion(client, { key, version, value: undefined });
    const parts = readCollectionParts(content);
    return parts === undefined
      ? await writeVersion(client, { key, version, value, contentType, expiresAtMs })
      : await writeParts(client, { key, version, expiresAtMs }, parts);
  } catch (error) {
    if (!(error instanceof AdminKeyDeniedError)) throw error;
    const parts: ValuePart[] = [];
    for await (const part of readCollectionParts(content) ?? [{ value, contentType }]) parts.push(part);
    if (await isEqualInCluster(client, key, isDelete ? [] : parts)) return 'newer';
    throw error;
  }
}

/** Groups the records into batches for concurrent writing. A batch may span several partitions, or only part of a partition. */
async function* readBatches(
  records: BackupRecords,
  firstPartition: number,
): AsyncGenerator<{ readonly records: readonly StoredRecord[]; readonly next: number }> {
  let batch: StoredRecord[] = [];
  let bytes = 0;
  for (let partition = firstPartition; partition < records.partitionCount; partition++) {
    for await (const page of records.readBatches(partition)) {
      batch.push(...page);
      bytes += page.reduce((sum, record) => sum + record.length, 0);
      if (batch.length < batchRecordsMax && bytes < batchBytesMax) continue;
      yield { records: batch, next: partition };
      batch = [];
      bytes = 0;
    }
  }
  yield { records: batch, next: records.partitionCount };
}
