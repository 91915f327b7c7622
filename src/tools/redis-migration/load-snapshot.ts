/** Loads the snapshot of a full sync (follower.ts) into the cluster. */

import { databaseCount } from '../../redis/command/database.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { printDiagnostic } from '../../program/terminal.ts';
import { importKeys, type ImportEntry } from '../import-keys.ts';
import type { LongTask } from '../long-task.ts';
import { KeyRefusedError } from '../retrying-client.ts';
import type { Copier } from './copier.ts';
import type { DatabaseClients } from './database-clients.ts';
import { IncrementalReader } from './incremental-reader.ts';
import type { NodeClients } from './node-clients.ts';
import type { Ownership } from './ownership.ts';
import type { StreamPosition } from './pending-keys.ts';
import { readSnapshot } from './rdb-reader.ts';
import { toImportEntry } from './redis-file.ts';
import type { SpooledSnapshot } from './spooled-snapshot.ts';
import { decodeKeyId, encodeKeyId, librariesKey } from './store-keys.ts';

export interface LoadOptions {
  readonly task: LongTask;
  readonly server: DatabaseClients;
  readonly node: NodeClients;
  readonly copier: Copier;
  readonly ownership: Ownership;
  /** The position up to which the replication stream has been read. */
  readonly getPosition: () => StreamPosition;
}

/** How far the server's clock and the cluster's clock are ahead of the local clock. */
interface ClockOffsets {
  readonly serverAheadMs: number;
  readonly clusterAheadMs: number;
}

/**
 * Converts an expiry time from the server's clock to the cluster's clock. Returns 0 for no expiry, and undefined if the time has passed.
 */
export function toClusterExpiry(
  expiresAtMs: number,
  clockOffsets: ClockOffsets,
  nowMs: number,
): number | undefined {
  if (expiresAtMs === 0) return 0;
  const localMs = expiresAtMs - clockOffsets.serverAheadMs;
  return localMs <= nowMs ? undefined : localMs + clockOffsets.clusterAheadMs;
}

/** Returns early if the task is interrupted. Keys that it cannot write are queued in the copier. */
export async function loadSnapshot(snapshot: SpooledSnapshot, options: LoadOptions): Promise<void> {
  const { task, server, node, copier, getPosition } = options;
  const clockOffsets = {
    serverAheadMs: await server.measureClockOffsetMs(),
    clusterAheadMs: node.clockAheadMs,
  };
  for (let from: number | undefined = 1; from !== undefined && !task.isInterrupted;) {
    const { counts, next, failure } = await importKeys({
      client: node.client,
      task,
      from,
      skipErrors: true,
      overwrite: false,
      entries: readEntries(new IncrementalReader(snapshot.chunks()), clockOffsets, options),
      progress: () => snapshot.fractionRead,
      onError: (keyId, reason, error) => {
        copier.recordRefusal(keyId, reason);
        // The key is copied again after the snapshot, so that it does not hold up the other keys. If that fails too, it is released.
        if (error instanceof KeyRefusedError) copier.pendingKeys.add(decodeKeyId(keyId), getPosition());
      },
    });
    copier.copiedCount += counts.written;
    from = next;
    if (failure !== undefined) await copier.recover(failure);
  }
}

/**
 * Yields the snapshot's entries. A key that has expired since the snapshot was taken is not yielded. It is queued to be copied from the
 * server, which deletes any older value in the cluster.
 */
async function* readEntries(
  input: IncrementalReader,
  clockOffsets: ClockOffsets,
  { server: { scope }, node, copier, ownership, getPosition }: LoadOptions,
): AsyncGenerator<ImportEntry> {
  const { pendingKeys } = copier;
  let number = 0;
  try {
    for await (const serverEntry of readSnapshot(input)) {
      number++;
      if ('code' in serverEntry) {
        if (scope.isWhole) pendingKeys.add(librariesKey, getPosition());
        continue;
      }
      const entry = scope.toClusterKey(serverEntry);
      if (entry === undefined) continue;
      const expiresAtMs = toClusterExpiry(entry.expiresAtMs, clockOffsets, Date.now());
      if (expiresAtMs === undefined) pendingKeys.add(entry, getPosition());
      else {
        const withExpiry = { ...entry, expiresAtMs };
        yield {
          ...toImportEntry(withExpiry, number, node.sender),
          name: () => encodeKeyId(entry),
          check: () => ownership.claim(entry),
        };
      }
    }
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error;
    printDiagnostic(`${error.message} Falling back to copying each key from the server.`);
    copier.scheduleScan(Array(databaseCount).keys(), { needsRecopy: true, position: getPosition() });
  }
}
