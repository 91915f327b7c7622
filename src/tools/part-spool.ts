/**
 * Holds the parts of a large collection until all have been read, so that only some of them are never exported or imported. They wait in a
 * temporary file. It is unlinked as soon as it is open, so the OS removes it even if this process crashes.
 */

import { randomUUID } from 'node:crypto';
import { open, rm, type FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { CommandFailure } from '../program/command-failure.ts';
import { describeCause } from '../program/system-error.ts';

type Part<Fields> = Fields & { readonly value: Uint8Array };

export class PartSpool<Fields extends { readonly isLast: boolean }> implements AsyncDisposable {
  readonly #spooled: { readonly fields: Fields; readonly bytes: number }[] = [];
  #file: { readonly handle: FileHandle; readonly path: string } | undefined;
  /** The last part stays in memory, so that a value of one part needs no file. */
  #lastPart: Part<Fields> | undefined;

  /** Whether the value has several parts. */
  get isSplit(): boolean {
    return this.#spooled.length > 0;
  }

  /** Throws `CommandFailure` if the temporary file cannot be written. */
  async add(part: Part<Fields>): Promise<void> {
    if (part.isLast) return void (this.#lastPart = part);
    const { value } = part;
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
    this.#spooled.push({ fields: { ...part, value: undefined }, bytes: value.length });
  }

  async *parts(): AsyncGenerator<Part<Fields>> {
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
