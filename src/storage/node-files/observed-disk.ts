/** Wraps a `Disk` to report the end of each operation that replacing a file needs (atomic-write.ts). */

import type { Disk, DiskFile } from '../../ports/disk.ts';

/** Returns a disk that calls `onStep` whenever a file has been opened, written, fsynced, closed or renamed, or that has failed. */
export function observeDisk(disk: Disk, onStep: () => void): Disk {
  const observeFile = (file: DiskFile): DiskFile => ({
    path: file.path,
    size: () => file.size(),
    isShared: () => file.isShared(),
    isLinked: () => file.isLinked(),
    read: (target, position) => file.read(target, position),
    readSync: (target, position) => file.readSync(target, position),
    truncate: (length) => file.truncate(length),
    write: (chunks, position) => file.write(chunks, position).finally(onStep),
    sync: () => file.sync().finally(onStep),
    close: () => file.close().finally(onStep),
  });
  return {
    lock: () => disk.lock(),
    makeDirectory: (path) => disk.makeDirectory(path),
    list: (path) => disk.list(path),
    link: (from, to) => disk.link(from, to),
    availableBytes: () => disk.availableBytes(),
    remove: (path) => disk.remove(path),
    open: (path, mode) => disk.open(path, mode).finally(onStep).then(observeFile),
    rename: (from, to) => disk.rename(from, to).finally(onStep),
    syncDirectory: (path) => disk.syncDirectory(path).finally(onStep),
  };
}
