/** Walks through the keys of a scope that a past copy (storage/history/past-copy.ts) or the cluster has. */

import { formatDot } from '../../../core/record/dot.ts';
import type { GroupKeys } from '../../../core/groups/group-keys.ts';
import { isGroupRecord } from '../../../core/groups/group-record.ts';
import type { BackupRecords } from '../../../node/backup/backup-records.ts';
import type { KeyContent } from '../../../node/groups/group-contents.ts';
import { CommandFailure } from '../../../program/command-failure.ts';
import { programLimits } from '../../../program/program-limits.ts';
import { decodeKeyFields } from '../../../values/json-key.ts';
import { fetchKeysPage, firstCursor } from '../../export-keys.ts';
import type { LongTask } from '../../long-task.ts';
import { forEachConcurrently, type RetryingClient } from '../../retrying-client.ts';
import type { PastScope } from './past-scope.ts';

const batchKeysMax = 1_000;
const batchBytesMax = 4 * 1024 * 1024;

export interface SurveyOptions {
  readonly client: RetryingClient;
  readonly task: LongTask;
  readonly records: BackupRecords;
  readonly groupKeys: GroupKeys;
  readonly scope: PastScope;
  /** The keys that the scope had when the command began. */
  readonly initialKeys: Listing;
}

/** The keys that the cluster has, with one character per byte. The keys of a key group share their version. */
export type Listing = Map<string, { readonly version: string | undefined; readonly expiresAtMs: number }>;

export interface SurveyedKey {
  readonly key: Uint8Array;
  /** Undefined if the key had no value. */
  readonly past: KeyContent | undefined;
  /** Whether the cluster still has the very version that the past copy has. */
  readonly isUntouched: boolean;
  /** The key's expiry when the command began: 0 for none, and undefined if it had no value. */
  readonly initialExpiryMs: number | undefined;
}

/** Calls `visit` once for each key, concurrently. `activity` names the pass in the progress line, and `keyCount` is its expected length. Throws `CommandFailure` after Ctrl+C. */
export async function surveyScope(
  options: SurveyOptions,
  {
    activity,
    keyCount,
    visit,
  }: {
    readonly activity: string;
    readonly keyCount: number | undefined;
    readonly visit: (key: SurveyedKey) => Promise<void>;
  },
): Promise<void> {
  const { task, records, groupKeys, scope, initialKeys } = options;
  const listing = await listScope(options);
  for (const name of initialKeys.keys())
    if (!listing.has(name)) listing.set(name, { version: undefined, expiresAtMs: 0 });
  let batch: SurveyedKey[] = [];
  let [batchBytes, visitedCount] = [0, 0];
  const flush = async (): Promise<void> => {
    throwIfInterrupted(task);
    await forEachConcurrently(batch, visit);
    visitedCount += batch.length;
    [batch, batchBytes] = [[], 0];
    const describe = (): string => `${activity}, ${visitedCount} keys`;
    if (keyCount === undefined) task.show(describe);
    else task.progress(Math.min(1, visitedCount / keyCount), describe);
  };
  for (let partition = 0; partition < records.partitionCount; partition++) {
    for await (const page of records.readBatches(partition)) {
      for (const record of page) {
        // A history has no migration, so the group has all its keys.
        if (record.tombstone || (groupKeys.has(record) && !isGroupRecord(record))) continue;
        const version = formatDot(record);
        for await (const past of records.listKeys(record)) {
          if (!scope.has(past.key)) continue;
          const name = Buffer.from(past.key).toString('latin1');
          batch.push({
            key: past.key,
            past,
            isUntouched: listing.get(name)?.version === version,
            initialExpiryMs: initialKeys.get(name)?.expiresAtMs,
          });
          listing.delete(name);
          batchBytes += past.version.value.length;
          if (batch.length >= batchKeysMax || batchBytes >= batchBytesMax) await flush();
        }
      }
    }
  }
  for (const name of listing.keys()) {
    batch.push({
      key: Buffer.from(name, 'latin1'),
      past: undefined,
      isUntouched: false,
      initialExpiryMs: initialKeys.get(name)?.expiresAtMs,
    });
    if (batch.length >= batchKeysMax) await flush();
  }
  await flush();
}

export async function listScope({
  client,
  task,
  scope,
}: Pick<SurveyOptions, 'client' | 'task' | 'scope'>): Promise<Listing> {
  const listing: Listing = new Map();
  for (const prefix of scope.prefixes.includes('') ? [''] : scope.prefixes) {
    for (let cursor: string | null = firstCursor; cursor !== null;) {
      throwIfInterrupted(task);
      const page = await fetchKeysPage(client, prefix, cursor, { withVersions: true });
      for (const fields of page.keys) {
        const key = decodeKeyFields(fields);
        if (scope.has(key))
          listing.set(Buffer.from(key).toString('latin1'), {
            version: fields.record_version,
            expiresAtMs: fields.expires_at ?? 0,
          });
      }
      if (page.partial === true) throw new CommandFailure('This user may not read all keys of the scope.');
      if (listing.size > programLimits.asOfKeysMax)
        throw new CommandFailure(
          `The scope has over ${programLimits.asOfKeysMax} keys. Restore it in parts, by --db or --prefix.`,
        );
      task.show(() => `listing, ${listing.size} keys`);
      ({ cursor } = page);
    }
  }
  return listing;
}

function throwIfInterrupted({ isInterrupted }: LongTask): void {
  if (isInterrupted) throw new CommandFailure('Interrupted.');
}
