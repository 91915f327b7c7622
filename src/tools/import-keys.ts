/** Imports the entries of a file, several at a time. An entry that cannot be written is reported and skipped. */

import { StoreError } from '../core/errors.ts';
import { murmurHash } from '../core/ring/token.ts';
import { kindByContentType } from '../frontends/values/collection-codec.ts';
import { CommandFailure } from '../program/command-failure.ts';
import { keyOfLine } from './json-line.ts';
import { LastNumbers } from './last-numbers.ts';
import type { LongTask } from './long-task.ts';
import { forEachAtOnce, KeyRefused, type RetryingClient } from './retrying-client.ts';
import {
  changedMeanwhile,
  checkRefusals,
  ElementsMissing,
  noneWritten,
  sumOf,
  writeVersion,
  type KeyVersion,
  type Written,
} from './version-writer.ts';
import type { WrittenLine } from './written-lines.ts';

const batchEntriesMax = 1_000;
const batchBytesMax = 16 * 1024 * 1024;
/**
 * Maximum number of collections in `#begun`. This is enough: in an export, only keys from the same page of the key listing appear between
 * the parts of a collection, and a page has at most 1,000 keys.
 */
const begunMax = 10_000;

/** A key, a part of a large collection, or a command. */
export interface ImportEntry {
  /** The number of the entry, starting at 1. An import can resume at any entry. */
  readonly number: number;
  readonly bytes: number;
  /** The name of the entry in messages, such as `Line 7`. */
  readonly name: () => string;
  /** Parses the entry. Throws `StoreError` if it is invalid or unsupported. */
  readonly read: () => KeyVersion | Call;
}

/** An entry that is executed instead of being written as a value, such as a Redis command. */
export interface Call {
  /** Entries with the same key run in order. An entry without a key never runs concurrently with another entry. */
  readonly key: Uint8Array | undefined;
  /** Executes the entry. Throws `KeyRefused` if the cluster rejects it. */
  readonly run: () => Promise<void>;
}

export interface ImportOptions {
  readonly entries: AsyncIterable<ImportEntry>;
  readonly client: RetryingClient;
  readonly task: LongTask;
  /** The number of the first entry to import. */
  readonly from: number;
  /** Whether to continue no matter how many entries are rejected. */
  readonly skips?: boolean;
  /**
   * Whether the entries come from another database, such as Redis. If so, unsupported entries are expected. Only entries that the cluster
   * rejects then count towards the limit at which the import is aborted.
   */
  readonly areForeign?: boolean;
  /** Whether imported values overwrite newer values in the cluster. */
  readonly overwrites: boolean;
  /** Returns the fraction of the file that has been read, from 0 to 1. */
  readonly share: () => number;
  readonly onFault: (name: string, reason: string) => void;
}

export interface ImportResult {
  readonly counts: Readonly<Record<Written | 'refused', number>>;
  /** The number of the entry to resume from; undefined if the import is complete. */
  readonly next: number | undefined;
  readonly failure?: CommandFailure;
}

export async function importKeys(options: ImportOptions): Promise<ImportResult> {
  const run = new ImportRun(options);
  const failures: CommandFailure[] = [];
  const note = (error: unknown): void => {
    if (!(error instanceof CommandFailure)) throw error;
    failures.push(error);
  };
  await addEntries(run, options).catch(note);
  // If reading the input failed, the entries read so far are still written.
  await run.flush().catch(note);
  const [failure] = failures;
  if (failure !== undefined) return { counts: run.counts, next: run.next, failure };
  return { counts: run.counts, next: options.task.isInterrupted ? run.next : undefined };
}

async function addEntries(run: ImportRun, { entries, from, task }: ImportOptions): Promise<void> {
  for await (const entry of entries) {
    if (entry.number < from) continue;
    await run.add(entry);
    if (task.isInterrupted) return;
  }
}

/** Converts JSON lines in the export format to import entries. */
export async function* entriesOfLines(lines: AsyncIterable<WrittenLine>): AsyncGenerator<ImportEntry> {
  for await (const { number, bytes } of lines) {
    yield { number, bytes: bytes.length, name: () => `Line ${number}`, read: () => keyOfLine(bytes) };
  }
}

interface ReadEntry extends Pick<ImportEntry, 'number' | 'name'> {
  /** The write, or the reason why the entry can't be written. */
  readonly write: KeyVersion | Call | StoreError;
}

class ImportRun {
  readonly counts: Record<Written | 'refused', number> = { ...noneWritten, refused: 0 };
  /** The number of the entry to resume from. All earlier entries have been processed. */
  next: number;
  readonly #options: ImportOptions;
  #batch: ReadEntry[] = [];
  #batchBytes = 0;
  /** The number of rejected entries that count towards the limit at which the import is aborted. */
  #unexpected = 0;
  #keysOfBatch = new Set<number>();
  /** Key hashes of the collections that may still be incomplete. The first part of each has been written. */
  readonly #begun = new LastNumbers(begunMax);

  /** For each collection, by key hash, the number of elements that were skipped as too large. */
  readonly #missing = new Map<number, number>();

  constructor(options: ImportOptions) {
    this.#options = options;
    this.next = options.from;
  }

  async add(entry: ImportEntry): Promise<void> {
    const { number, bytes, name } = entry;
    const write = this.#read(entry);
    // Entries for the same key must be written in order, so they go into separate batches.
    const key = write instanceof StoreError ? undefined : write.key && numberOf(write.key);
    const isAlone = !(write instanceof StoreError) && key === undefined;
    const isFull = this.#batch.length >= batchEntriesMax || this.#batchBytes + bytes > batchBytesMax;
    if (isAlone || isFull || (key !== undefined && this.#keysOfBatch.has(key))) await this.flush();
    this.#batch.push({ number, name, write });
    this.#batchBytes += bytes;
    if (key !== undefined) this.#keysOfBatch.add(key);
    if (isAlone) await this.flush();
  }

  async flush(): Promise<void> {
    const batch = this.#batch;
    [this.#batch, this.#batchBytes, this.#keysOfBatch] = [[], 0, new Set()];
    const done = new Set<number>();
    const wrong = batch.filter(({ write }) => write instanceof StoreError);
    const { skips, areForeign, onFault } = this.#options;
    const refuse = ({ number, name, write }: ReadEntry, error: Error, others: number): void => {
      done.add(number);
      this.counts.refused++;
      onFault(name(), error.message);
      if (skips === true || (areForeign === true && write instanceof StoreError)) return;
      const { refused: _, ...taken } = this.counts;
      checkRefusals('entries cannot be imported', ++this.#unexpected, sumOf(taken) + others);
    };
    try {
      for (const entry of wrong) {
        if (entry.write instanceof StoreError) refuse(entry, entry.write, batch.length - wrong.length);
      }
      await forEachAtOnce(batch, async (entry) => {
        const { number, write } = entry;
        if (write instanceof StoreError) return;
        try {
          await this.#write(write);
          done.add(number);
        } catch (error) {
          if (!(error instanceof KeyRefused)) throw error;
          refuse(entry, error, 0);
        }
      });
    } finally {
      const last = batch.at(-1);
      const open = batch.find(({ number }) => !done.has(number));
      if (last !== undefined) this.next = open?.number ?? last.number + 1;
    }
    const { task, share } = this.#options;
    task.progress(share(), () => `${this.counts.written} written, ${this.counts.newer} newer in the cluster`);
  }

  async #write(write: KeyVersion | Call): Promise<void> {
    if ('run' in write) {
      await write.run();
      this.counts.written++;
      return;
    }
    const { first = 0, key } = write;
    const name = numberOf(key);
    const written = await this.#writeVersion(write, name);
    if (first > 0) {
      if (written !== 'newer' || !this.#begun.has(name)) return;
      // The cluster has a newer version, so it will also reject the remaining parts. Report the conflict only once.
      this.#begun.delete(name);
      throw new KeyRefused(changedMeanwhile);
    }
    this.counts[written]++;
    if (written === 'written' && isCollection(write)) this.#begun.add(name);
    else this.#begun.delete(name);
  }

  /**
   * Writes a value or a part of a collection. A part's start index is reduced by the number of earlier elements that were skipped as too
   * large.
   */
  async #writeVersion(write: KeyVersion, name: number): Promise<Written> {
    const { first = 0 } = write;
    if (first === 0) this.#missing.delete(name);
    const missing = this.#missing.get(name) ?? 0;
    try {
      return await writeVersion(
        this.#options.client,
        missing === 0 ? write : { ...write, first: first - missing },
      );
    } catch (error) {
      if (error instanceof ElementsMissing) {
        this.#missing.set(name, missing + error.count);
        this.#begun.add(name);
      }
      throw error;
    }
  }

  #read({ read }: ImportEntry): ReadEntry['write'] {
    try {
      const write = read();
      return this.#options.overwrites && !('run' in write) ? { ...write, version: undefined } : write;
    } catch (error) {
      if (error instanceof StoreError) return error;
      throw error;
    }
  }
}

function isCollection({ contentType = '' }: KeyVersion): boolean {
  return kindByContentType.has(contentType);
}

/** A 53-bit hash of a key; collisions are very rare. */
function numberOf(key: Uint8Array): number {
  const { high, low } = murmurHash(key);
  return high * 0x20_0000 + (low >>> 11);
}
