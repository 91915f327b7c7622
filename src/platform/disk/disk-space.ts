/** The size and the free space of a file system. */

import { statfs } from 'node:fs/promises';

export interface DiskSpace {
  readonly sizeBytes: number;
  /** The space that an unprivileged process can use. */
  readonly freeBytes: number;
}

interface BlockCounts {
  readonly blocks: number;
  readonly bavail: number;
  /** The preferred size of a transfer. On virtiofs, it can be 256 times the size of a block. */
  readonly bsize: number;
  /** The size of a block. Older versions of Node do not report it. */
  readonly frsize?: number;
}

/** Measures the file system that holds `path`; undefined if that fails. */
export function readDiskSpace(path: string): Promise<DiskSpace | undefined> {
  return statfs(path).then(toDiskSpace, () => undefined);
}

/** Converts the result of `statfs` to bytes. */
export function toDiskSpace({ blocks, bavail, bsize, frsize = 0 }: BlockCounts): DiskSpace {
  const blockBytes = frsize || bsize;
  return { sizeBytes: blocks * blockBytes, freeBytes: bavail * blockBytes };
}
