/**
 * Refuses a data directory that a later release has written, before anything in it changes. This release would mistake the
 * unknown formats for corruption, and remove them.
 *
 * Every file with a format names it at its start, in all formats to come: binary files as
 * `u32 magic · u16 format`, text files as `{"format":…`.
 */

import { readUint16 } from '../../core/bytes.ts';
import { errorCodeOf, StoreError } from '../../core/errors.ts';
import type { Disk } from '../../ports/disk.ts';
import { cacheFile } from '../caches/store-caches.ts';
import { floorFileName, floorsFormat } from '../floors/stability-floors.ts';
import { logDirectory } from '../log/segment-name.ts';
import { segmentFormat } from '../log/segment-format.ts';
import { clusterFileFormat, clusterFilePath } from '../node-files/cluster-file.ts';
import { knownPeersFormat, knownPeersPath } from '../node-files/known-peers.ts';
import { nodeStateFormat, nodeStatePath } from '../node-files/node-state.ts';
import { checkpointFormat, snapshotDirectory } from './checkpoint-file.ts';

/** Name endings of each kind of file, by folder, with the newest format that this version reads. */
const kinds: readonly { readonly folder: string; readonly ending: string; readonly format: number }[] = [
  { folder: '', ending: nodeStatePath, format: nodeStateFormat },
  { folder: '', ending: knownPeersPath, format: knownPeersFormat },
  { folder: '', ending: clusterFilePath, format: clusterFileFormat },
  { folder: '', ending: floorFileName, format: floorsFormat },
  { folder: '', ending: cacheFile.path, format: cacheFile.format },
  { folder: logDirectory, ending: '.seg', format: segmentFormat },
  { folder: snapshotDirectory, ending: '.ckpt', format: checkpointFormat.format },
];

/** Throws `FORMAT_UNSUPPORTED`, naming the file and its format, or a disk error. */
export async function refuseNewerFormats(disk: Disk): Promise<void> {
  for (const { folder, ending, format } of kinds) {
    for (const { name } of await disk.list(folder)) {
      if (!name.endsWith(ending)) continue;
      const path = folder === '' ? name : `${folder}/${name}`;
      const found = await formatOf(disk, path);
      if (found > format) throw newerFormat(path, found, format);
    }
  }
}

/** The format at the start of a file; 0 if the file has none, because of a crash or corruption, or is unreadable. */
async function formatOf(disk: Disk, path: string): Promise<number> {
  const file = await disk.open(path, 'read');
  try {
    const bytes = new Uint8Array(32);
    const read = await file.read(bytes, 0);
    const text = String.fromCharCode(...bytes.subarray(0, read));
    // All magic numbers begin with MD.
    return text.startsWith('MD') ? readUint16(bytes, 4) : Number(/^\{"format":(\d+)/.exec(text)?.[1] ?? 0);
  } catch (error) {
    // The log can do without some files. For the others, their reader reports the error.
    if (errorCodeOf(error) !== 'DISK_READ_FAILED') throw error;
    return 0;
  } finally {
    await file.close();
  }
}

function newerFormat(path: string, found: number, format: number): StoreError {
  return new StoreError(
    'FORMAT_UNSUPPORTED',
    `${path} has format ${found}, and this version reads up to format ${format}: a newer version has ` +
      'written there. Start that version; nothing was changed.',
  );
}
