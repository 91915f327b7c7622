/** A read-only view of a disk: a store can be opened and read on it, and its writes are discarded. */

import type { Disk, DiskFile } from '../../ports/disk.ts';

const done = (): Promise<void> => Promise.resolve();

/** Wraps `disk` so that reads pass through and writes are discarded. */
export function frozen(disk: Disk): Disk {
  return {
    lock: () => Promise.resolve(done),
    makeDirectory: done,
    list: (path) => disk.list(path),
    open: async (path, mode) => {
      if (mode === 'create') return frozenFile(path, undefined);
      return frozenFile(path, await disk.open(path, 'read'));
    },
    rename: done,
    link: done,
    remove: done,
    syncDirectory: done,
  };
}

/** Behaves as an empty file if `file` is undefined. */
function frozenFile(path: string, file: DiskFile | undefined): DiskFile {
  return {
    path,
    size: () => file?.size() ?? Promise.resolve(0),
    isShared: () => Promise.resolve(false),
    read: (target, position) => file?.read(target, position) ?? Promise.resolve(0),
    readSync: (target, position) => file?.readSync(target, position) ?? 0,
    write: done,
    sync: done,
    truncate: done,
    close: () => file?.close() ?? done(),
  };
}
