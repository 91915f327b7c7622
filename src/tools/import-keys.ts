/** Imports the entries of a file, several at a time. An entry that cannot be written is reported and skipped. */

import { equalBytes } from '../core/bytes/bytes.ts';
import { StoreError } from '../core/errors.ts';
import { murmurHash } from '../core/ring/token.ts';
import { kindByContentType } from '../values/collection-codec.ts';
import { CommandFailure } from '../program/command-failure.ts';
import { parseLine, parsePlace } from './json-line.ts';
import { BoundedNumberSet } from './bounded-number-set.ts';
import { isEqualInCluster } from './denied-admin-key.ts';
import type { LongTask } from './long-task.ts';
import { PartSpool } from './part-spool.ts';
import type { KeyScope } from './redis-migration/key-scope.ts';
import { forEachConcurrently, KeyRefusedError, type RetryingClient } from './retrying-client.ts';
import {
  AdminKeyDeniedError,
  concurrentModificationMessage,
  throwIfMostRefused,
  ElementsSkippedError,
  zeroCounts,
  totalCount,
  writeVersion,
  type KeyVersion,
  type ImportOutcome,
} from './version-writer.ts';
import type { InputLine } from './line-reader.ts';

const batchEntriesMax = 1_000;
const batchBytesMax = 16 * 1024 * 1024;
/**
 * Maximum number of collections in `#openCollections`. This is enough: in an export, only keys from the same page of the key listing appear between
 * the parts of a collection, and a page has at most 1,000 keys.
 */
const openCollectionsMax = 10_000;

/** A key, a part of a large collection, or a command. */
export interface ImportEntry {
  /** The number of the entry, starting at 1. An import can resume at any entry. */
  readonly number: number;
  readonly bytes: number;
  /** The name of the entry in messages, such as `Line 7`. */
  readonly name: () => string;
  /** Parses the entry. Throws `StoreError` if it is invalid or unsupported. */
  readonly parse: () => KeyVersion | ExecutableEntry;
  /** Runs before the writes of the entry's batch, together with its other checks. Throws `KeyRefusedError` to skip the entry. */
  readonly check?: () => Promise<void>;
}

/** An entry that is executed instead of being written as a value, such as a Redis command. */
export interface ExecutableEntry {
  /** Entries with the same key run in order. An entry without a key never runs concurrently with another entry. */
  readonly key: Uint8Array | undefined;
  /** Further keys by which the entry is ordered. */
  readonly otherKeys?: readonly Uint8Array[];
  /** The number of commands in the entry; 1 by default. */
  readonly commandCount?: number;
  /** Executes the entry. Throws `KeyRefusedError` if the cluster rejects it. */
  readonly run: () => Promise<void>;
}

export interface ImportOptions {
  readonly entries: AsyncIterable<ImportEntry>;
  readonly client: RetryingClient;
  readonly task: LongTask;
  /** The number of the first entry to import. */
  readonly from: number;
  /** Whether to continue no matter how many entries are rejected. */
  readonly skipErrors?: boolean;
  /**
   * Whether the entries come from another database, such as Redis. If so, unsupported entries are expected. Only entries that the cluster
   * rejects then count towards the limit at which the import is aborted.
   */
  readonly isRedisFormat?: boolean;
  /** Whether imported values overwrite newer values in the cluster. */
  readonly overwrite: boolean;
  /** Returns the fraction of the file that has been read, from 0 to 1. */
  readonly progress: () => number;
  readonly onError: (name: string, reason: string, error?: Error) => void;
}

export interface ImportResult {
  readonly counts: Readonly<Record<ImportOutcome | 'refused', number>>;
  /** The number of the entry to resume from; undefined if the import is complete. */
  readonly next: number | undefined;
  readonly failure?: CommandFailure;
}

export async function importKeys(options: ImportOptions): Promise<ImportResult> {
  const run = new ImportRun(options);
  const failures: CommandFailure[] = [];
  const recordFailure = (error: unknown): void => {
    if (!(error instanceof CommandFailure)) throw error;
    failures.push(error);
  };
  await addEntries(run, options).catch(recordFailure);
  // If reading the input failed, the entries read so far are still written.
  await run.flush().catch(recordFailure);
  await run.checkDeniedKeys();
  const [failure] = failures;
  if (failure !== undefined) return { counts: run.counts, next: run.nextEntryNumber, failure };
  return { counts: run.counts, next: options.task.isInterrupted ? run.nextEntryNumber : undefined };
}

async function addEntries(run: ImportRun, { entries, from, task }: ImportOptions): Promise<void> {
  for await (const entry of entries) {
    if (entry.number < from) continue;
    await run.add(entry);
    if (task.isInterrupted) return;
  }
}

/** A large collection whose last line has not been read yet. */
interface UnfinishedCollection {
  readonly key: Uint8Array;
  /** The number of its first line. */
  readonly number: number;
  readonly spool: PartSpool<{ readonly number: number; readonly isLast: boolean }>;
}

/** Converts JSON lines in the export format to import entries. A large collection is refused as a whole if its last line is missing. */
export async function* toImportEntries(lines: AsyncIterable<InputLine>): AsyncGenerator<ImportEntry> {
  let unfinished: UnfinishedCollection | undefined;
  try {
    for await (const { number, bytes } of lines) {
      // Most lines are whole values, and need not be parsed twice.
      const place = unfinished !== undefined || bytes.includes('"more"') ? parsePlace(bytes) : undefined;
      if (unfinished !== undefined && (place?.isFirst !== false || !equalBytes(place.key, unfinished.key))) {
        yield refuseUnfinished(unfinished);
        await unfinished.spool[Symbol.asyncDispose]();
        unfinished = undefined;
      }
      if (place?.isLast === false) {
        unfinished ??= { key: place.key, number, spool: new PartSpool() };
        await unfinished.spool.add({ number, value: bytes, isLast: false });
        continue;
      }
      if (unfinished !== undefined) {
        for await (const part of unfinished.spool.parts()) yield toLineEntry(part.number, part.value);
        await unfinished.spool[Symbol.asyncDispose]();
        unfinished = undefined;
      }
      yield toLineEntry(number, bytes);
    }
    if (unfinished !== undefined) yield refuseUnfinished(unfinished);
  } finally {
    await unfinished?.spool[Symbol.asyncDispose]();
  }
}

/** Yields the entries of JSON lines that are in the scope, with the cluster's database numbers. An invalid line stays, to be reported. */
export async function* restrictEntries(
  entries: AsyncIterable<ImportEntry>,
  scope: KeyScope,
): AsyncGenerator<ImportEntry> {
  for await (const entry of entries) {
    const write = tryParse(() => {
      const parsed = entry.parse();
      const key = parsed.key && scope.toClusterStoredKey(parsed.key);
      return key && { ...parsed, key };
    });
    if (write === undefined) continue;
    const parse = (): KeyVersion | ExecutableEntry => {
      if (write instanceof StoreError) throw write;
      return write;
    };
    yield { ...entry, parse };
  }
}

function toLineEntry(number: number, line: Uint8Array): ImportEntry {
  return { number, bytes: line.length, name: () => `Line ${number}`, parse: () => parseLine(line) };
}

function refuseUnfinished({ number }: UnfinishedCollection): ImportEntry {
  const parse = (): never => {
    throw new StoreError('BAD_REQUEST', 'this collection lacks its last line, so none of it was imported');
  };
  return { number, bytes: 0, name: () => `Line ${number}`, parse };
}

interface ParsedEntry extends Pick<ImportEntry, 'number' | 'name' | 'check'> {
  /** The write, or the reason why the entry can't be written. */
  readonly write: KeyVersion | ExecutableEntry | StoreError;
}

interface DeniedKey extends Pick<ImportEntry, 'name'> {
  readonly key: Uint8Array;
  readonly parts: KeyVersion[];
}

class ImportRun {
  readonly counts: Record<ImportOutcome | 'refused', number> = { ...zeroCounts, refused: 0 };
  /** The number of the entry to resume from. All earlier entries have been processed. */
  nextEntryNumber: number;
  readonly #options: ImportOptions;
  #batch: ParsedEntry[] = [];
  #batchBytes = 0;
  /** The number of rejected entries that count towards the limit at which the import is aborted. */
  #unexpectedErrorCount = 0;
  #batchKeyHashes = new Set<number>();
  /** Key hashes of the collections that may still be incomplete. The first part of each has been written. */
  readonly #openCollections = new BoundedNumberSet(openCollectionsMax);

  /** For each collection, by key hash, the number of elements that were skipped as too large. */
  readonly #skippedCountByKey = new Map<number, number>();
  /** The keys that need the admin permission, by key hash. They are compared with the cluster once all their parts have been read. */
  readonly #deniedKeys = new Map<number, DeniedKey>();

  constructor(options: ImportOptions) {
    this.#options = options;
    this.nextEntryNumber = options.from;
  }

  async add(entry: ImportEntry): Promise<void> {
    const { number, bytes, name, check } = entry;
    const write = tryParse(() => this.#parse(entry));
    // Entries for the same key must be written in order, so they go into separate batches.
    const keyHashes = write instanceof StoreError ? [] : listKeys(write).map(hashKey);
    const isBarrier = !(write instanceof StoreError) && keyHashes.length === 0;
    const isFull = this.#batch.length >= batchEntriesMax || this.#batchBytes + bytes > batchBytesMax;
    if (isBarrier || isFull || keyHashes.some((hash) => this.#batchKeyHashes.has(hash))) await this.flush();
    this.#batch.push({ number, name, write, ...(check && { check }) });
    this.#batchBytes += bytes;
    for (const hash of keyHashes) this.#batchKeyHashes.add(hash);
    if (isBarrier) await this.flush();
  }

  async flush(): Promise<void> {
    const batch = this.#batch;
    [this.#batch, this.#batchBytes, this.#batchKeyHashes] = [[], 0, new Set()];
    const finishedNumbers = new Set<number>();
    const invalidEntries = batch.filter(({ write }) => write instanceof StoreError);
    const { skipErrors, isRedisFormat, onError } = this.#options;
    const refuse = ({ number, name, write }: ParsedEntry, error: Error, otherEntryCount: number): void => {
      finishedNumbers.add(number);
      this.counts.refused++;
      onError(name(), error.message, error);
      if (skipErrors === true || (isRedisFormat === true && write instanceof StoreError)) return;
      const { refused: _, ...acceptedCounts } = this.counts;
      throwIfMostRefused(
        'entries cannot be imported',
        ++this.#unexpectedErrorCount,
        totalCount(acceptedCounts) + otherEntryCount,
      );
    };
    try {
      for (const entry of invalidEntries) {
        if (entry.write instanceof StoreError)
          refuse(entry, entry.write, batch.length - invalidEntries.length);
      }
      const checks = batch.map(({ write, check }) => (write instanceof StoreError ? undefined : check?.()));
      await Promise.allSettled(checks.filter((check) => check !== undefined));
      await forEachConcurrently([...batch.entries()], async ([index, entry]) => {
        const { number, write } = entry;
        if (write instanceof StoreError) return;
        try {
          await checks[index];
          await this.#write(write);
          finishedNumbers.add(number);
        } catch (error) {
          if (!(error instanceof KeyRefusedError)) throw error;
          if (!(error instanceof AdminKeyDeniedError) || 'run' in write) return refuse(entry, error, 0);
          this.#addDeniedPart(entry, write);
          finishedNumbers.add(number);
        }
      });
    } finally {
      const last = batch.at(-1);
      const firstUnfinished = batch.find(({ number }) => !finishedNumbers.has(number));
      if (last !== undefined) this.nextEntryNumber = firstUnfinished?.number ?? last.number + 1;
    }
    const { task, progress } = this.#options;
    task.progress(
      progress(),
      () => `${this.counts.written} written, ${this.counts.newer} newer in the cluster`,
    );
  }

  /** Skips each denied key that is equal in the cluster, and reports the others. */
  async checkDeniedKeys(): Promise<void> {
    for (const { name, key, parts } of this.#deniedKeys.values()) {
      const isEqual = await isEqualInCluster(this.#options.client, key, parts);
      this.counts[isEqual ? 'newer' : 'refused']++;
      if (!isEqual) this.#options.onError(name(), new AdminKeyDeniedError(key).message);
    }
  }

  #addDeniedPart({ name }: ParsedEntry, part: KeyVersion): void {
    const { key, firstIndex = 0 } = part;
    const denied = firstIndex === 0 ? undefined : this.#deniedKeys.get(hashKey(key));
    if (denied === undefined) this.#deniedKeys.set(hashKey(key), { name, key, parts: [part] });
    else denied.parts.push(part);
  }

  async #write(write: KeyVersion | ExecutableEntry): Promise<void> {
    if ('run' in write) {
      await write.run();
      this.counts.written += write.commandCount ?? 1;
      return;
    }
    const { firstIndex = 0, key } = write;
    const keyHash = hashKey(key);
    const outcome = await this.#writeVersion(write, keyHash);
    if (firstIndex > 0) {
      if (outcome !== 'newer' || !this.#openCollections.has(keyHash)) return;
      // The cluster has a newer version, so it will also reject the remaining parts. Report the conflict only once.
      this.#openCollections.delete(keyHash);
      throw new KeyRefusedError(concurrentModificationMessage);
    }
    this.counts[outcome]++;
    if (outcome === 'written' && isCollection(write)) this.#openCollections.add(keyHash);
    else this.#openCollections.delete(keyHash);
  }

  /**
   * Writes a value or a part of a collection. A part's start index is reduced by the number of earlier elements that were skipped as too
   * large.
   */
  async #writeVersion(write: KeyVersion, keyHash: number): Promise<ImportOutcome> {
    const { firstIndex = 0 } = write;
    if (firstIndex === 0) this.#skippedCountByKey.delete(keyHash);
    const skippedCount = this.#skippedCountByKey.get(keyHash) ?? 0;
    try {
      return await writeVersion(
        this.#options.client,
        skippedCount === 0 ? write : { ...write, firstIndex: firstIndex - skippedCount },
      );
    } catch (error) {
      if (error instanceof ElementsSkippedError) {
        this.#skippedCountByKey.set(keyHash, skippedCount + error.count);
        this.#openCollections.add(keyHash);
      }
      throw error;
    }
  }

  #parse({ parse }: ImportEntry): KeyVersion | ExecutableEntry {
    const write = parse();
    return this.#options.overwrite && !('run' in write) ? { ...write, version: undefined } : write;
  }
}

function tryParse<Parsed>(parse: () => Parsed): Parsed | StoreError {
  try {
    return parse();
  } catch (error) {
    if (error instanceof StoreError) return error;
    throw error;
  }
}

function listKeys(write: KeyVersion | ExecutableEntry): readonly Uint8Array[] {
  if (write.key === undefined) return [];
  return 'run' in write ? [write.key, ...(write.otherKeys ?? [])] : [write.key];
}

function isCollection({ contentType = '' }: KeyVersion): boolean {
  return kindByContentType.has(contentType);
}

/** A 53-bit hash of a key; collisions are very rare. */
function hashKey(key: Uint8Array): number {
  const { high, low } = murmurHash(key);
  return high * 0x20_0000 + (low >>> 11);
}
