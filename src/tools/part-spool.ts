/**
 * Holds the parts of a large collection until all have been read, so that an export never contains only some of them. The values wait in a
 * temporary file. It is unlinked as soon as it is open, so the OS removes it even if this process crashes.
 */

import { randomUUID } from 'node:crypto';
import { open, rm, type FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { CommandFailure } from '../program/command-failure.ts';
import { describeCause } from '../program/system-error.ts';
import type { ExportedPart } from './expired-field-filter.ts';

export class PartSpool implements AsyncDisposable {
  readonly #spooled: { readonly fields: Omit<ExportedPart, 'value'>; readonly bytes: number }[] = [];
  #file: { readonly handle: FileHandle; readonly path: string } | undefined;
  /** The last part stays in memory, so that a value of one part needs no file. */
  #lastPart: ExportedPart | undefined;

  /** Throws `CommandFailure` if the temporary file cannot be written. */
  async add(part: ExportedPart): Promise<void> {
    if (part.isLast) return void (this.#lastPart = part);
    const { value, ...fields } = part;
    try {
      if (this.#file === undefined) {
        const path = join(tmpdir(), `mini-dynamo-spool-${randomUUID()}`);
        this.#file = { handle: await open(path, 'wx+', 0o600), path };
        // If the system can't unlink an open file, the file is removed on disposal instead.
        await rm(path).catch(() => undefined);
      }
      await this.#file.handle.appendFile(value);
    } catch (error) {
      throw new CommandFailure(
        `Cannot keep a large collection in ${tmpdir()}: ${describeCause(error)}. Set TMPDIR to another folder.`,
      );
    }
    this.#spooled.push({ fields, bytes: value.length });
  }

  async *parts(): AsyncGenerator<ExportedPart> {
    let position = 0;
    for (const { fields, bytes } of this.#spooled) {
      const value = Buffer.alloc(bytes);
      const read = await this.#file?.handle.read(value, 0, bytes, position);
      if (read?.bytesRead !== bytes)
        throw new CommandFailure('The temporary file of a large collection is truncated.');
      position += bytes;
      yield { ...fields, value };
    }
    if (this.#lastPart !== undefined) yield this.#lastPart;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#file === undefined) return;
    await this.#file.handle.close();
    await rm(this.#file.path, { force: true });
  }
}
