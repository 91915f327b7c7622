/**
 * The index, the checkpoints and the floors of a store depend on its partitioner, so the store's folder names it: by the empty file
 * `partitioner-redis-slots`, or else it is `murmur3`. The marker is durable before the log is created, and backups include it.
 */

import { StoreError } from '../../core/errors.ts';
import type { PartitionerName } from '../../core/ring/partitioner.ts';
import type { Disk } from '../../ports/disk.ts';
import { logDirectory } from '../log/segment-name.ts';
import { nodeStatePath } from './node-state.ts';
import { writeAtomically } from './atomic-write.ts';

export const partitionerMarkerPath = 'partitioner-redis-slots';

/** The partitioner of the store on this disk; undefined if there is no store yet. */
export async function readPartitioner(disk: Disk): Promise<PartitionerName | undefined> {
  const names = new Set((await disk.list('')).map(({ name }) => name));
  if (names.has(partitionerMarkerPath)) return 'redis-slots';
  return names.has(nodeStatePath) || (await disk.list(logDirectory)).length > 0 ? 'murmur3' : undefined;
}

/** If the store on this disk has another partitioner, returns text that completes "it belongs to …". */
export async function findPartitionerMismatch(
  disk: Disk,
  configured: PartitionerName = 'murmur3',
): Promise<string | undefined> {
  const stored = await readPartitioner(disk);
  if (stored === undefined || stored === configured) return undefined;
  return (
    `a cluster with the partitioner ${stored}, not ${configured}. The partitioner is fixed when a cluster is created, so set ` +
    `"partitioner": "${stored}" in the nodes file, or merge a backup into a new cluster.`
  );
}

/** Throws `CONFIG_INVALID` if the store on this disk has another partitioner. */
export async function checkPartitioner(disk: Disk, configured: PartitionerName | undefined): Promise<void> {
  const mismatch = await findPartitionerMismatch(disk, configured);
  if (mismatch !== undefined)
    throw new StoreError('CONFIG_INVALID', `the data directory belongs to ${mismatch}`);
}

/** Checks an existing store, or marks a new one. */
export async function markPartitioner(disk: Disk, configured: PartitionerName | undefined): Promise<void> {
  await checkPartitioner(disk, configured);
  if (configured === 'redis-slots' && (await readPartitioner(disk)) === undefined) {
    await disk.makeDirectory(logDirectory);
    await writePartitionerMarker(disk, partitionerMarkerPath);
  }
}

/** Writes the marker of `redis-slots`, and resolves once it is durable. */
export function writePartitionerMarker(disk: Disk, path: string): Promise<void> {
  return writeAtomically(disk, path, () => Promise.resolve());
}
