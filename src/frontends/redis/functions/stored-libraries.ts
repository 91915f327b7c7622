/**
 * The function libraries that all nodes share.
 *
 * The libraries are fields of one hash, which is replicated like any other key. Each node caches the libraries, and checks for changes with
 * a quorum read before each call. A library is therefore visible on all nodes once `FUNCTION LOAD` is acknowledged. Concurrent calls share
 * one read.
 */

import { textOf } from '../collections/elements.ts';
import { keptPrefix } from '../databases/database.ts';
import type { Collection } from '../../values/collection-codec.ts';
import { Hash } from '../../values/collections/hash.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { CommandError, nullReply, okReply, type Reply } from '../protocol/reply.ts';
import type { ServerView } from '../session.ts';
import { runOperation } from '../engine/operation.ts';
import type { Libraries, Library } from './library.ts';
import { inFirstDatabase } from '../databases/database-contexts.ts';

/**
 * The key of the hash that maps each library's name to its code. The field with the empty name holds a version stamp, which changes with
 * every update.
 */
export const storedLibrariesKey = Buffer.concat([keptPrefix, Buffer.from('functions')]);

/**
 * Limits on the number and total size of libraries, since every node holds them all in memory. A typical application has a few libraries of
 * a few kilobytes each.
 */
const librariesMax = 1_000;
const codeBytesMax = 8 << 20;
const stampName = '';

/** Builds a library from its code. Throws `CommandError` for invalid code. */
export type ReadLibrary = (code: Buffer) => Library;

interface Shelf {
  /** The version stamp of the stored hash; undefined if no library is stored. */
  readonly stamp: string | undefined;
  readonly libraries: Libraries;
}

const emptyShelf: Shelf = { stamp: undefined, libraries: new Map() };

export class StoredLibraries {
  readonly #read: ReadLibrary;
  #known: Shelf = emptyShelf;
  /**
   * The read in flight, and the next read. Callers that arrive during a read share the next one, since the current read may miss a recent
   * change.
   */
  #look: Promise<Shelf> = Promise.resolve(emptyShelf);
  #nextLook: Promise<Shelf> | undefined;

  constructor(read: ReadLibrary) {
    this.#read = read;
  }

  /**
   * Returns the current libraries. If no read quorum is available, returns the cached libraries instead, or throws `CommandError` if
   * nothing is cached.
   */
  async current(server: ServerView): Promise<Libraries> {
    try {
      return (await this.#lookAgain(server)).libraries;
    } catch (error) {
      if (this.#known === emptyShelf) throw error;
      return this.#known.libraries;
    }
  }

  /** Updates the libraries by compare-and-set. `edit` may run several times, and may throw `CommandError` to abort the update. */
  async change(server: ServerView, edit: (held: Libraries) => Libraries): Promise<Reply> {
    for (;;) {
      const { stamp, libraries } = await this.#lookAgain(server);
      const wanted = edit(libraries);
      checkSize(wanted);
      const work = (cell: KeyCell): Reply => (stampIn(cell) === stamp ? put(cell, wanted) : nullReply);
      const reply = await runOperation(inFirstDatabase(server), [], {
        mode: 'update',
        keys: [storedLibrariesKey],
        work,
      });
      // A null reply means that another client has changed the libraries meanwhile: retry.
      if (reply !== nullReply) return reply;
    }
  }

  #lookAgain(server: ServerView): Promise<Shelf> {
    this.#nextLook ??= this.#look
      .catch(() => emptyShelf)
      .then(() => {
        this.#nextLook = undefined;
        this.#look = this.#lookAt(server);
        return this.#look;
      });
    return this.#nextLook;
  }

  async #lookAt(server: ServerView): Promise<Shelf> {
    const known = this.#known;
    const work = (cell: KeyCell) => {
      const stamp = stampIn(cell);
      return { stamp, fields: stamp === known.stamp ? undefined : new Map(cell.as('hash')) };
    };
    const found = await runOperation(inFirstDatabase(server), [], {
      mode: 'dry run',
      keys: [storedLibrariesKey],
      work,
    });
    if ('kind' in found) throw new CommandError(found.text);
    const { stamp, fields } = found;
    if (fields === undefined) return known;
    const libraries = new Map<string, Library>();
    for (const [name, text] of fields) {
      if (name === stampName) continue;
      const code = Buffer.from(text, 'latin1');
      const held = known.libraries.get(name);
      libraries.set(name, held?.code.equals(code) === true ? held : this.#readStored(name, code));
    }
    this.#known = { stamp, libraries };
    return this.#known;
  }

  /**
   * Loads a stored library. A library that this node cannot load is treated as having no functions, so that the other libraries still work.
   */
  #readStored(name: string, code: Buffer): Library {
    try {
      return this.#read(code);
    } catch (error) {
      if (error instanceof CommandError) return { name, code, functions: [] };
      throw error;
    }
  }
}

/** Extracts the source code of each library from the libraries hash, or from a subset of its fields. */
export function codesOfLibraries(held: Collection | undefined): readonly Buffer[] {
  if (held?.kind !== 'hash') return [];
  return Array.from(held, ([name, code]) => (name === stampName ? [] : [Buffer.from(code, 'latin1')])).flat();
}

function stampIn(cell: KeyCell): string | undefined {
  return cell.as('hash')?.get(stampName);
}

function put(cell: KeyCell, libraries: Libraries): Reply {
  const fields = new Hash().set(stampName, `${cell.nowMs} ${cell.random()}`);
  for (const { name, code } of libraries.values()) fields.set(name, textOf(code));
  if (libraries.size > 0) cell.put(fields);
  else if (cell.isThere) cell.delete();
  return okReply;
}

function checkSize(libraries: Libraries): void {
  const bytes = [...libraries.values()].reduce((sum, { code }) => sum + code.length, 0);
  if (libraries.size > librariesMax || bytes > codeBytesMax) {
    throw new CommandError(
      `ERR function libraries are limited to ${librariesMax} libraries and ${codeBytesMax} bytes in total; remove unused libraries with FUNCTION DELETE`,
    );
  }
}
