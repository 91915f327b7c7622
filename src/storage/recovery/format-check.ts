/**
 * Refuses to open a data directory that was written by a newer release. The check must run first, because recovery would treat files in
 * unknown formats as corrupt and remove them.
 *
 * Every versioned file starts with its format number, and future formats must keep this rule. Binary files start with `u32 magic · u16
 * format`, and text files with `{"format":…`.
 */

import { readUint16 } from '../../core/bytes/bytes.ts';
import { errorCodeOf, StoreError } from '../../core/errors.ts';
import type { Disk } from '../../ports/disk.ts';
import { cacheFile } from '../caches/store-caches.ts';
import { floorFileName, floorsFormat } from '../floor/tombstone-floors.ts';
import { logDirectory } from '../log/segment-name.ts';
import { segmentFormat } from '../log/segment-format.ts';
import { clusterFileFormat, clusterFilePath } from '../node-files/cluster-file.ts';
import { knownPeersFormat, knownPeersPath } from '../node-files/known-peers.ts';
import { nodeStateFormat, nodeStatePath } from '../node-files/node-state.ts';
import { checkpointFormat, snapshotDirectory } from './checkpoint-file.ts';

/** For each kind of file: its folder, its name suffix, and the newest format that this version can read. */
const fileKinds: readonly { readonly folder: string; readonly suffix: string; readonly format: number }[] = [
  { folder: '', suffix: nodeStatePath, format: nodeStateFormat },
  { folder: '', suffix: knownPeersPath, format: knownPeersFormat },
  { folder: '', suffix: clusterFilePath, format: clusterFileFormat },
  { folder: '', suffix: floorFileName, format: floorsFormat },
  { folder: '', suffix: cacheFile.path, format: cacheFile.format },
  { folder: logDirectory, suffix: '.seg', format: segmentFormat },
  { folder: snapshotDirectory, suffix: '.ckpt', format: checkpointFormat.format },
];

/** Throws `FORMAT_UNSUPPORTED` if any file has a format that is too new. May also throw a disk error. */
export async function refuseNewerFormats(disk: Disk): Promise<void> {
  for (const { folder, suffix, format } of fileKinds) {
    for (const { name } of await disk.list(folder)) {
      if (!name.endsWith(suffix)) continue;
      const path = folder === '' ? name : `${folder}/${name}`;
      const fileFormat = await readFormat(disk, path);
      if (fileFormat > format) throw newerFormatError(path, fileFormat, format);
    }
  }
}

/**
 * Reads the format number at the start of a file. Returns 0 if the file is unreadable, or if a crash or corruption left it without a format
 * number.
 */
export async function readFormat(disk: Disk, path: string): Promise<number> {
  const file = await disk.open(path, 'read');
  try {
    const bytes = new Uint8Array(32);
    const bytesRead = await file.read(bytes, 0);
    const text = String.fromCharCode(...bytes.subarray(0, bytesRead));
    // All magic numbers begin with MD.
    return text.startsWith('MD') ? readUint16(bytes, 4) : Number(/^\{"format":(\d+)/.exec(text)?.[1] ?? 0);
  } catch (error) {
    // Recovery tolerates some unreadable files. For any other file, the code that loads it reports the error.
    if (errorCodeOf(error) !== 'DISK_READ_FAILED') throw error;
    return 0;
  } finally {
    await file.close();
  }
}

function newerFormatError(path: string, fileFormat: number, format: number): StoreError {
  return new StoreError(
    'FORMAT_UNSUPPORTED',
    `${path} has format ${fileFormat}, but this version reads only up to format ${format}. A newer version has ` +
      'written to this data directory. Start that version instead; nothing was changed.',
  );
}
