/**
 * A write-ahead log of the keys that a follower owns (ownership.ts), stored in the cluster. A key is logged before the follower creates it,
 * so a later run can tell it from a key that another application has created at the same time. A lost entry only makes a key foreign.
 *
 * The log is a sequence of chunks, which ends before the first missing one. The last chunk is rewritten until it is full. Once most entries
 * are obsolete, the owned keys are appended again, and the earlier chunks are deleted.
 *
 *   <name>        the number of the first chunk, in decimal; 0 if this key is missing
 *   <name>/<n>    entries of 7 bytes: | hash of the key (6, big-endian) | 1 if it is now owned, else 0 |
 */

import { keyPath } from '../../program/api-client/node-client.ts';
import { formatErrorReply } from '../../program/api-client/reply-fields.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { printDiagnostic } from '../../program/terminal.ts';
import { KeyRefusedError, KeyUnavailableError } from '../retrying-client.ts';
import { writeVersion, type KeyVersion } from '../version-writer.ts';
import { hashKey, keyHashBytes, KeyHashSet } from './key-hash-set.ts';
import type { NodeClients } from './node-clients.ts';
import type { RedisKey } from './store-keys.ts';

const entryBytes = keyHashBytes + 1;
/** A larger chunk would slow down each append, and a smaller one the start of a run. */
const entriesPerChunk = 1_024;
/** The log is compacted once it has this many more entries than twice the number of owned keys. */
const slackEntries = 8 * entriesPerChunk;

/** Twice the hash, plus 1 if the key is now owned. */
type Entry = number;

export class OwnershipLog {
  readonly #clients: NodeClients;
  readonly #name: string;
  #owned = new KeyHashSet();
  #firstChunk = 0;
  #lastChunk = 0;
  /** The entries of the last chunk, and those that have not been written yet. */
  #tail: Entry[] = [];
  #isDirty = true;
  #exists = false;
  #isDiscarded = false;
  #isRefused = false;
  #currentWrite: Promise<unknown> = Promise.resolve();
  #nextWrite: Promise<void> | undefined;

  constructor(clients: NodeClients, name: string) {
    this.#clients = clients;
    this.#name = name;
  }

  /** Whether `load` has found a log. */
  get exists(): boolean {
    return this.#exists;
  }

  async load(): Promise<void> {
    this.#owned = new KeyHashSet();
    this.#firstChunk = this.#lastChunk = Number(
      (await readFollowerState(this.#clients, this.#name))?.toString() ?? 0,
    );
    for (let index = this.#firstChunk; ; index++) {
      const chunk = await readFollowerState(this.#clients, `${this.#name}/${index}`);
      if (chunk === undefined) return;
      [this.#exists, this.#lastChunk, this.#tail] = [true, index, decodeChunk(chunk)];
      for (const entry of this.#tail) this.#apply(entry);
    }
  }

  /** Gives up all keys. The stored log changes only with the next `flush`. */
  discard(): void {
    this.#owned = new KeyHashSet();
    this.#isDiscarded = this.#exists;
  }

  has(key: RedisKey): boolean {
    return this.#owned.has(hashKey(key));
  }

  copyHashes(): KeyHashSet {
    const hashes = new KeyHashSet();
    for (const hash of this.#owned) hashes.add(hash);
    return hashes;
  }

  add(key: RedisKey): void {
    if (!this.has(key)) this.#append(2 * hashKey(key) + 1);
  }

  delete(hash: number): void {
    if (this.#owned.has(hash)) this.#append(2 * hash);
  }

  /** Stores all changes so far. Concurrent calls share a write. Throws `CommandFailure` if the cluster is unavailable. */
  flush(): Promise<void> {
    if (this.#nextWrite === undefined) {
      this.#nextWrite = this.#currentWrite.then(() => {
        this.#nextWrite = undefined;
        return this.#store();
      });
      // The callers get the error, and the next write repeats this one.
      this.#currentWrite = this.#nextWrite.catch(() => undefined);
    }
    return this.#nextWrite;
  }

  #append(entry: Entry): void {
    this.#apply(entry);
    if (!this.#isRefused) this.#tail.push(entry);
    this.#isDirty = true;
  }

  #apply(entry: Entry): void {
    if (entry % 2 === 1) this.#owned.add((entry - 1) / 2);
    else this.#owned.delete(entry / 2);
  }

  async #store(): Promise<void> {
    if (!this.#isDirty || this.#isRefused) return;
    this.#isDirty = false;
    try {
      await this.#writeTail();
      const entryCount = (this.#lastChunk - this.#firstChunk) * entriesPerChunk;
      if (this.#isDiscarded || entryCount > 2 * this.#owned.size + slackEntries) await this.#compact();
    } catch (error) {
      this.#isDirty = true;
      if (!(error instanceof KeyRefusedError)) throw error;
      printDiagnostic(
        `The list of copied keys can't be saved, so a restart may need --accept-loss: ${error.message}`,
      );
      this.#isRefused = true;
    }
  }

  /** Afterwards, the last chunk exists, even if it is empty. */
  async #writeTail(): Promise<void> {
    const entries = this.#tail.slice();
    const fullCount = Math.max(0, Math.ceil(entries.length / entriesPerChunk) - 1);
    for (let index = 0; index <= fullCount; index++) {
      const chunk = encodeChunk(entries.slice(index * entriesPerChunk, (index + 1) * entriesPerChunk));
      await this.#write(`${this.#name}/${this.#lastChunk + index}`, chunk);
    }
    this.#tail.splice(0, fullCount * entriesPerChunk);
    this.#lastChunk += fullCount;
  }

  async #compact(): Promise<void> {
    const [oldFirst, newFirst] = [this.#firstChunk, ++this.#lastChunk];
    this.#tail = Array.from(this.#owned, (hash) => 2 * hash + 1);
    await this.#writeTail();
    await this.#write(this.#name, Buffer.from(String(newFirst)));
    [this.#firstChunk, this.#isDiscarded] = [newFirst, false];
    for (let index = oldFirst; index < newFirst; index++)
      await this.#write(`${this.#name}/${index}`, undefined);
  }

  async #write(key: string, value: Buffer | undefined): Promise<void> {
    await writeFollowerState(this.#clients, { key: Buffer.from(key), value });
  }
}

/** Reads a key below `followerStatePrefix`; undefined if it is missing. */
export async function readFollowerState(clients: NodeClients, key: string): Promise<Buffer | undefined> {
  const request = { method: 'GET', path: keyPath(Buffer.from(key)) };
  const { status, body } = await clients.withFailover(({ client }) => client.send(request));
  // A user who is limited to a prefix cannot have written such a key.
  if (status !== 200 && status !== 404 && status !== 403)
    throw new CommandFailure(`${key}: ${formatErrorReply(status, body)}`);
  return status === 200 ? body : undefined;
}

/** Writes a key below `followerStatePrefix`. Throws `KeyRefusedError` only if the cluster would also reject a later write. */
export async function writeFollowerState({ client }: NodeClients, write: KeyVersion): Promise<void> {
  try {
    await writeVersion(client, write);
  } catch (error) {
    throw error instanceof KeyUnavailableError ? new CommandFailure(error.message, { cause: error }) : error;
  }
}

function encodeChunk(entries: readonly Entry[]): Buffer {
  const chunk = Buffer.alloc(entries.length * entryBytes);
  for (const [index, entry] of entries.entries())
    chunk.writeUInt8(entry % 2, chunk.writeUIntBE(Math.floor(entry / 2), index * entryBytes, keyHashBytes));
  return chunk;
}

function decodeChunk(chunk: Buffer): Entry[] {
  return Array.from({ length: Math.floor(chunk.length / entryBytes) }, (_, index) => {
    const offset = index * entryBytes;
    return 2 * chunk.readUIntBE(offset, keyHashBytes) + chunk.readUInt8(offset + keyHashBytes);
  });
}
