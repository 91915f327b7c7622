/** The directory tree of a simulated disk. Its root always exists. */

import { StoreError } from '../../core/errors.ts';
import { SimDirectory, type SimEntry } from './sim-directory.ts';
import { SimInode } from './sim-inode.ts';

export interface SimLocation {
  readonly parent: SimDirectory;
  readonly name: string;
}

export class SimNamespace {
  root = new SimDirectory();
  readonly #nowMicros: () => number;

  constructor(nowMicros: () => number = () => 0) {
    this.#nowMicros = nowMicros;
  }

  newFile(): SimInode {
    return new SimInode(this.#nowMicros);
  }

  /** Resolves a path to its parent directory and base name. Throws `DISK_NOT_FOUND` if the parent does not exist. */
  locate(path: string): SimLocation {
    const names = splitPath(path);
    const name = names.pop();
    if (name === undefined) throw new StoreError('DISK_WRITE_FAILED', `${path}: the path has no file name`);
    let parent = this.root;
    for (const part of names) {
      const entry = parent.get(part);
      if (entry?.kind !== 'directory') {
        throw new StoreError('DISK_NOT_FOUND', `${path}: the directory ${part} does not exist`);
      }
      parent = entry;
    }
    return { parent, name };
  }

  findEntry(path: string): SimEntry | undefined {
    let entry: SimEntry = this.root;
    for (const part of splitPath(path)) {
      const child: SimEntry | undefined = entry.kind === 'directory' ? entry.get(part) : undefined;
      if (child === undefined) return undefined;
      entry = child;
    }
    return entry;
  }

  findFile(path: string): SimInode | undefined {
    const entry = this.findEntry(path);
    return entry?.kind === 'file' ? entry : undefined;
  }

  /**
   * Returns the file at `path`. A missing file is created along with its parent directories, and the new entries are durable immediately.
   */
  ensureFile(path: string): SimInode {
    const names = splitPath(path);
    const name = names.pop() ?? '';
    const parent = this.makeDirectory(names.join('/'), (folder) => folder.syncTo(folder.syncMark()));
    const existing = parent.get(name);
    if (existing?.kind === 'file') return existing;
    const inode = this.newFile();
    parent.set(name, inode);
    parent.syncTo(parent.syncMark());
    return inode;
  }

  /** Creates a directory and any missing parents. Calls `onCreated` with the parent of each new directory. */
  makeDirectory(path: string, onCreated: (parent: SimDirectory) => void): SimDirectory {
    let folder = this.root;
    for (const part of splitPath(path)) {
      const entry = folder.get(part);
      if (entry?.kind === 'file')
        throw new StoreError('DISK_WRITE_FAILED', `${path}: ${part} is a file, not a directory`);
      if (entry === undefined) {
        const child = new SimDirectory();
        folder.set(part, child);
        onCreated(folder);
        folder = child;
      } else folder = entry;
    }
    return folder;
  }

  /** Time of the oldest non-durable write to the files under `folder` whose names end in `suffix`; undefined if there is no such write. */
  unsyncedSinceMicros(folder: string, suffix: string): number | undefined {
    let oldestMicros: number | undefined;
    walk(this.root, '', (path, inode) => {
      const micros = path.startsWith(folder) && path.endsWith(suffix) ? inode.unsyncedSinceMicros : undefined;
      if (micros !== undefined && micros < (oldestMicros ?? Infinity)) oldestMicros = micros;
    });
    return oldestMicros;
  }

  paths(): string[] {
    const paths: string[] = [];
    walk(this.root, '', (path) => paths.push(path));
    return paths.sort();
  }

  linkCount(inode: SimInode): number {
    let count = 0;
    walk(this.root, '', (_path, other) => {
      if (other === inode) count++;
    });
    return count;
  }

  /** Total size of all files, including deleted files that are still open. */
  usedBytes(openFiles: Iterable<{ readonly inode: SimInode }>): number {
    const inodes = new Set(Array.from(openFiles, ({ inode }) => inode));
    walk(this.root, '', (_path, inode) => void inodes.add(inode));
    return [...inodes].reduce((bytes, { written }) => bytes + written.length, 0);
  }
}

function walk(folder: SimDirectory, prefix: string, visit: (path: string, inode: SimInode) => void): void {
  for (const [name, entry] of folder.entries()) {
    if (entry.kind === 'file') visit(prefix + name, entry);
    else walk(entry, `${prefix}${name}/`, visit);
  }
}

function splitPath(path: string): string[] {
  return path.split('/').filter((part) => part !== '' && part !== '.');
}
