/**
 * The file of an export. A new file is written as `<name>.<id>.partial`, and gets its final name only when the export has finished. So the
 * output of a killed export is never mistaken for a complete one. No existing data is overwritten.
 */

import { randomBytes } from 'node:crypto';
import { link, lstat, open, readdir, rename, rm, type FileHandle } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';

import { errnoOf } from '../platform/disk/disk-error.ts';
import { syncFolder } from '../platform/disk/sync-folder.ts';
import { CommandFailure } from '../program/command-failure.ts';

const partialSuffixPattern = /^\.[0-9a-f]{8}\.partial$/;

export class ExportFile implements AsyncDisposable {
  /** The file that is being written. */
  readonly path: string;
  readonly #finalPath: string;
  readonly #handle: FileHandle;
  /** The size of the file after the last complete write. */
  #sizeBytes: number;
  #lastWrite: Promise<void> = Promise.resolve();
  /** The data of the write that has not started yet. */
  readonly #pending: Uint8Array[] = [];
  #isResumable = false;

  private constructor(handle: FileHandle, file: { path: string; finalPath: string; sizeBytes: number }) {
    this.#handle = handle;
    this.path = file.path;
    this.#finalPath = file.finalPath;
    this.#sizeBytes = file.sizeBytes;
  }

  /** Starts a new file or, if `isResumed`, appends to the file of the interrupted export. Throws `CommandFailure` if the name is taken. */
  static async open(finalPath: string, { isResumed }: { readonly isResumed: boolean }): Promise<ExportFile> {
    const isTaken = await exists(finalPath);
    if (isTaken && !isResumed)
      throw new CommandFailure(`${finalPath} already exists. Choose a different file name.`);
    const candidates = isResumed
      ? [...(isTaken ? [finalPath] : []), ...(await listPartialFiles(finalPath))]
      : [];
    if (candidates.length > 1) {
      throw new CommandFailure(
        `Several files could be resumed: ${candidates.join(', ')}. Keep only the file of the interrupted export.`,
      );
    }
    const [path = `${finalPath}.${randomBytes(4).toString('hex')}.partial`] = candidates;
    const handle = await open(path, candidates.length === 0 ? 'ax' : 'a');
    return new ExportFile(handle, { path, finalPath, sizeBytes: (await handle.stat()).size });
  }

  /** Appends after all earlier writes. Writes that wait share one system call. Once a write has failed, all later writes fail too. */
  write(data: string | Uint8Array): Promise<void> {
    if (this.#pending.push(typeof data === 'string' ? Buffer.from(data) : data) > 1) return this.#lastWrite;
    this.#lastWrite = this.#lastWrite.then(async () => {
      const bytes = Buffer.concat(this.#pending.splice(0));
      await this.#handle.appendFile(bytes);
      this.#sizeBytes += bytes.length;
    });
    return this.#lastWrite;
  }

  /** Keeps the file under its temporary name, for a resumed export. */
  async suspend(): Promise<void> {
    this.#isResumable = true;
    // A full disk may have left a partial line. Remove it, since a resumed export would append its first line to that fragment.
    await this.#lastWrite.catch(() => this.#handle.truncate(this.#sizeBytes));
    await this.#handle.sync();
  }

  /** Makes the file durable under its final name. Throws `CommandFailure` if another file has taken that name. */
  async finish(): Promise<void> {
    const { path } = this;
    await this.#handle.sync();
    await this.#handle.close();
    if (path === this.#finalPath) return;
    // Unlike `rename`, `link` never replaces a file. Some file systems have no hard links.
    try {
      await link(path, this.#finalPath);
      await rm(path);
    } catch (error) {
      if (await exists(this.#finalPath)) {
        throw new CommandFailure(
          `${this.#finalPath} was created during the export. The complete export is in ${path}.`,
          {
            cause: error,
          },
        );
      }
      await rename(path, this.#finalPath);
    }
    // A folder that may be written but not read cannot be synced.
    await syncFolder(dirname(path)).catch((error: unknown) => {
      if (errnoOf(error) !== 'EACCES') throw error;
    });
  }

  /** Closes the file. Removes a temporary file if it is empty, unless the export can be resumed. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#handle.close();
    if (this.#sizeBytes === 0 && !this.#isResumable && this.path !== this.#finalPath)
      await rm(this.path, { force: true });
  }
}

async function listPartialFiles(finalPath: string): Promise<readonly string[]> {
  const [folder, name] = [dirname(finalPath), basename(finalPath)];
  return (await readdir(folder))
    .filter((other) => other.startsWith(name) && partialSuffixPattern.test(other.slice(name.length)))
    .map((other) => join(folder, other));
}

async function exists(path: string): Promise<boolean> {
  try {
    await lstat(path);
    return true;
  } catch (error) {
    if (errnoOf(error) === 'ENOENT') return false;
    throw error;
  }
}
