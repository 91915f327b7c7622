/**
 * Backs up the store to a new folder, mostly with hard links. Sealed files never change, so a link is as good as a copy
 * (`backup-files.ts`).
 *
 * The last segment is copied, because both the original and the backup may still be appended to. The `beforeFinish` hook lets
 * the backups of several nodes end at the same point in time. A backup has no `node-state.json`, so a node that starts from it gets a new
 * actor id and can't reuse a version id.
 */

import type { Checksum } from '../../core/bytes/crc32.ts';
import { badRequest, StoreError } from '../../core/errors.ts';
import type { PartitionerName } from '../../core/ring/partitioner.ts';
import { partitionerMarkerPath, writePartitionerMarker } from '../node-files/partitioner-marker.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Store } from '../store.ts';
import type { Disk, DiskFile } from '../../ports/disk.ts';
import { checkpointPath, snapshotDirectory } from '../recovery/checkpoint-file.ts';
import { writeAtomically } from '../node-files/atomic-write.ts';
import { writeChecksummed } from '../node-files/checksummed-file.ts';
import { quarantineDirectory } from '../recovery/quarantine.ts';
import { encodeBuffer } from '../log/doublewrite.ts';
import { segmentHeaderBytes } from '../log/segment-format.ts';
import { logDirectory } from '../log/segment-name.ts';
import type { Segment } from '../log/segment.ts';
import type { CacheCutoffs } from '../caches/cache-cutoffs.ts';
import { cacheFile } from '../caches/store-caches.ts';
import { BackupFiles } from './backup-files.ts';
import { floorFileName, type TombstoneFloors } from '../floor/tombstone-floors.ts';

export interface BackupOptions {
  readonly disk: Disk;
  /** The destination folder, which must be absent or empty. */
  readonly path: string;
  /** Returns all segments in log order, including the segments that the checkpoint lists. */
  readonly listSegments: () => readonly Segment[];
  readonly beforeFinish: Parameters<Store['backup']>[1];
  readonly checkpointNumber: number;
  readonly floors: TombstoneFloors;
  readonly cutoffs: CacheCutoffs;
  readonly checksum: Checksum;
  readonly partitioner: PartitionerName;
  readonly segmentBytesMax: number;
  readonly signal: AbortSignal;
}

/** Writes the backup, which is durable once the call resolves. No segment or checkpoint may be deleted until then. */
export async function copyStore(options: BackupOptions): Promise<void> {
  const { disk, path, listSegments, checkpointNumber, checksum, beforeFinish } = options;
  await checkTarget(disk, path);
  // Capture the tombstone floors first. Later values might exceed the timestamps of records that the backup lacks.
  const floorBytes = options.floors.range.floorMaxMs > 0 ? options.floors.encode([], checksum) : undefined;
  const cuts = options.cutoffs.all;
  await beginCopy(options, cuts);
  const checkpointFile = checkpointPath(checkpointNumber);
  let capturedSegments = listSegments();
  let end = capturedSegments.at(-1)?.end ?? 0;
  const listPaths = (): readonly string[] => [
    checkpointFile,
    ...capturedSegments.map((segment) => segment.path),
  ];
  const files = new BackupFiles({ ...options, listPaths });
  await files.add(checkpointFile);
  for (const segment of capturedSegments.slice(0, -1)) await files.add(segment.path);
  await beforeFinish?.(() => {
    capturedSegments = listSegments();
    end = capturedSegments.at(-1)?.end ?? 0;
  });
  for (const segment of capturedSegments.slice(0, -1)) await files.add(segment.path);
  const lastSegment = capturedSegments.at(-1);
  if (lastSegment !== undefined)
    await copySegment(disk, lastSegment, { to: `${path}/${lastSegment.path}`, end, checksum });
  if (floorBytes !== undefined)
    await writeAtomically(disk, `${path}/${floorFileName}`, (file) => file.write([floorBytes], 0));
  await disk.syncDirectory(`${path}/${logDirectory}`);
  await disk.syncDirectory(`${path}/${snapshotDirectory}`);
  for (let folder = path; ; folder = parentPath(folder)) {
    await disk.syncDirectory(folder);
    if (folder === '') break;
  }
}

/** Creates the folders of a copy, and the small files without which its log would be misread. */
export async function beginCopy(
  { disk, path, partitioner }: Pick<BackupOptions, 'disk' | 'path' | 'partitioner'>,
  cuts: CacheCutoffs['all'],
): Promise<void> {
  await disk.makeDirectory(`${path}/${logDirectory}`);
  await disk.makeDirectory(`${path}/${snapshotDirectory}`);
  if (partitioner === 'redis-slots') await writePartitionerMarker(disk, `${path}/${partitionerMarkerPath}`);
  if (cuts.length === 0) return;
  await writeChecksummed(
    disk,
    { ...cacheFile, path: `${path}/${cacheFile.path}` },
    JSON.stringify({ cuts, settings: { caches: [], setAtMs: 0 } }),
  );
}

async function checkTarget(disk: Disk, path: string): Promise<void> {
  const topDirectory = path.split('/')[0] ?? '';
  const reservedNames = [logDirectory, snapshotDirectory, quarantineDirectory, floorFileName, cacheFile.path];
  if (path === '' || reservedNames.includes(topDirectory)) {
    throw badRequest(`cannot write a backup to ${path}: the store keeps its own files there`);
  }
  if ((await disk.list(path)).length > 0) {
    throw badRequest(`${path} is not empty: choose a new folder for the backup`);
  }
}

async function copySegment(
  disk: Disk,
  segment: Segment,
  { to, end, checksum }: { readonly to: string; readonly end: number; readonly checksum: Checksum },
): Promise<void> {
  const copy: DiskFile = await disk.open(to, 'create');
  try {
    const buffer = new Uint8Array(Math.min(end, storageLimits.segmentReadBytes));
    for (let copiedBytes = 0; copiedBytes < end;) {
      const chunk = buffer.subarray(0, Math.min(buffer.length, end - copiedBytes));
      const bytesRead = await segment.file.read(chunk, copiedBytes);
      if (bytesRead < chunk.length) {
        throw new StoreError(
          'DISK_READ_FAILED',
          `${segment.path} is truncated: expected ${end} bytes, found ${copiedBytes + bytesRead}`,
        );
      }
      await copy.write([chunk], copiedBytes);
      copiedBytes += bytesRead;
    }
    // The original's doublewrite buffer may by now describe batches after `end`.
    const { batchMark, sequence, slotBytes } = segment;
    if (batchMark !== undefined && slotBytes > 0 && end > 0)
      await copy.write([encodeBuffer({ batchMark, sequence, slotBytes }, end, checksum)], segmentHeaderBytes);
    await copy.sync();
  } finally {
    await copy.close();
  }
}

function parentPath(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')));
}
