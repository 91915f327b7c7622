/** A read-only view of a disk: a store can be opened and read on it, and its writes are discarded. */

import type { Disk, DiskFile } from '../../ports/disk.ts';

const noop = (): Promise<void> => Promise.resolve();

/** Wraps `disk` so that reads pass through and writes are discarded. */
export function readOnlyDisk(disk: Disk): Disk {
  return {
    lock: () => Promise.resolve(noop),
    makeDirectory: noop,
    list: (path) => disk.list(path),
    open: async (path, mode) => {
      if (mode === 'create') return readOnlyFile(path, undefined);
      return readOnlyFile(path, await disk.open(path, 'read'));
    },
    rename: noop,
    link: noop,
    remove: noop,
    syncDirectory: noop,
    availableBytes: () => disk.availableBytes(),
  };
}

/** Behaves as an empty file if `file` is undefined. */
function readOnlyFile(path: string, file: DiskFile | undefined): DiskFile {
  return {
    path,
    size: () => file?.size() ?? Promise.resolve(0),
    isShared: () => Promise.resolve(false),
    isLinked: () => Promise.resolve(true),
    read: (target, position) => file?.read(target, position) ?? Promise.resolve(0),
    readSync: (target, position) => file?.readSync(target, position) ?? 0,
    write: noop,
    sync: noop,
    truncate: noop,
    close: () => file?.close() ?? noop(),
  };
}
