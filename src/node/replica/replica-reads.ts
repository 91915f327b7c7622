/**
 * The replica side of reads. A coordinator requests either full records, to answer its client, or fingerprints, to compare
 * versions.
 *
 * A result is authoritative if the node owns the key's partition and has lost no
 * acknowledged write in it, or if the node stores a hint for the key. If a record is not authoritative, the node still returns the record, but marks it so. If a fingerprint is not, it withholds
 * the fingerprint, and the coordinator then requests the
 * record.
 *
 * A read waits for this node's direct commits of its keys (storage/write/held-keys.ts). If one of them takes too long, the key is withheld.
 */

import { copyShort } from '../../core/bytes/bytes.ts';
import { Fingerprints, tokenWords } from '../../core/record/fingerprint.ts';
import { copyKey, keyBytes, keyView, type KeyBytes, type TokenKey } from '../../core/record/key-bytes.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { MaybePromise } from '../../core/async/maybe-promise.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { partitionOfHighBits, type Token } from '../../core/ring/token.ts';
import { hasOnlyExpiryUpdates } from '../../core/siblings/sibling-record.ts';
import type { GetRequest, ReplicaRecords } from '../../protocol/messages.ts';
import type { Store } from '../../storage/store.ts';

/** The empty set of non-authoritative key indexes, shared by nearly all replies. */
const noIndexes: ReadonlySet<number> = new Set();

/** A read that omits large values returns only the size of a record that is larger than this. */
export const largeRecordBytes = 64 * 1024;

export interface ReplicaReadsOptions {
  readonly store: Pick<
    Store,
    'get' | 'recordBytes' | 'fingerprints' | 'findHint' | 'evictionCutoffFor' | 'commits'
  >;
  readonly partitionCount: number;
  readonly owns: (partition: number) => boolean;
  /** True if this node still has every write that it acknowledged in the partition. Called only for partitions that this node owns. */
  readonly isAuthoritative: (partition: number) => boolean;
  /** Called with the error of each failed read. */
  readonly onReadError: (error: unknown) => void;
}

export type ReadOptions = Pick<GetRequest, 'omitsLargeValues'>;

export class ReplicaReads {
  readonly #options: ReplicaReadsOptions;
  readonly #keyBuffers = new KeyBufferPool();

  constructor(options: ReplicaReadsOptions) {
    this.#options = options;
  }

  /** Returns one result for each key, in order. Returns a `Promise` only if some key needs I/O. Never throws or rejects. */
  records(keys: readonly TokenKey[], readOptions?: ReadOptions): MaybePromise<ReplicaRecords> {
    const isHolding = !this.#options.store.commits.heldKeys.isEmpty;
    const waiting = isHolding ? this.#awaitHolds(keys.map(({ token }) => token)) : undefined;
    if (waiting === undefined) return this.storedRecords(keys, readOptions);
    // The peers may answer the read meanwhile, and its request then releases the key.
    const copies = keys.map((key): TokenKey => ({ ...keyBytes(copyKey(keyView(key))), token: key.token }));
    return waiting.then(async (withheld) => {
      const stored = await this.storedRecords(copies, readOptions);
      const records = stored.records.map((record, index) => (withheld.has(index) ? undefined : record));
      return { ...stored, records, nonAuthoritativeIndexes: withheld.union(stored.nonAuthoritativeIndexes) };
    });
  }

  /** Undefined if no token is held. Otherwise resolves to the indexes of the tokens that are still held after the wait. */
  #awaitHolds(tokens: readonly Token[]): Promise<ReadonlySet<number>> | undefined {
    const { heldKeys } = this.#options.store.commits;
    const holds = new Set(tokens.flatMap((token) => heldKeys.onReads(token) ?? []));
    if (holds.size === 0) return undefined;
    const isStillHeld = (token: Token): boolean =>
      heldKeys.onReads(token)?.some((hold) => holds.has(hold)) === true;
    return heldKeys
      .whenReleased(holds)
      .then((areReleased) =>
        areReleased
          ? noIndexes
          : new Set(tokens.flatMap((token, index) => (isStillHeld(token) ? index : []))),
      );
  }

  /** Like `records`, but does not wait for direct commits. It serves proposers, whose promises a held key refuses. */
  storedRecords(keys: readonly TokenKey[], readOptions?: ReadOptions): MaybePromise<ReplicaRecords> {
    const { store } = this.#options;
    const result: RecordsBuilder = {
      records: new Array<undefined>(keys.length).fill(undefined),
      nonAuthoritativeIndexes: noIndexes,
    };
    let pendingReads: Promise<void>[] | undefined;
    let index = 0;
    for (const key of keys) {
      const position = index++;
      const bytes = readOptions?.omitsLargeValues === true ? store.recordBytes(key.token) : 0;
      if (bytes > largeRecordBytes) {
        (result.omittedSizes ??= new Map()).set(position, bytes);
        markNonAuthoritative(result, position);
        continue;
      }
      const record = this.#readOne(key, position, result);
      if (record instanceof Promise) (pendingReads ??= []).push(this.#addWhenRead(record, position, result));
      else result.records[position] = record;
    }
    return pendingReads === undefined ? result : resolveAfter(pendingReads, result);
  }

  async #addWhenRead(
    pendingRead: Promise<StoredRecord | undefined>,
    position: number,
    result: RecordsBuilder,
  ): Promise<void> {
    try {
      result.records[position] = await pendingRead;
    } catch (error) {
      markNonAuthoritative(result, position);
      this.#options.onReadError(error);
    }
  }

  /** Reads records for a peer. Records that don't fit in one reply are omitted, and the peer then requests them again. */
  recordsForPeer(keys: readonly TokenKey[], readOptions?: ReadOptions): MaybePromise<ReplicaRecords> {
    const stored = this.records(keys, readOptions);
    return stored instanceof Promise
      ? stored.then((resolved) => truncateToMessage(resolved, readOptions))
      : truncateToMessage(stored, readOptions);
  }

  /** The fingerprints for a list of tokens, each given as two 32-bit words. Never throws or rejects. */
  fingerprints(tokens: readonly number[]): MaybePromise<Fingerprints> {
    const isHolding = !this.#options.store.commits.heldKeys.isEmpty;
    const waiting = isHolding ? this.#awaitHolds(unpackTokens(tokens)) : undefined;
    if (waiting === undefined) return this.#storedFingerprints(tokens);
    return waiting.then(async (withheld) => {
      const flags = Array.from({ length: tokens.length / tokenWords }, (_, index) => !withheld.has(index));
      return maskNonAuthoritative(
        await this.#storedFingerprints(tokens),
        withheld.size === 0 ? undefined : flags,
      );
    });
  }

  #storedFingerprints(tokens: readonly number[]): MaybePromise<Fingerprints> {
    // Decide what this node is authoritative for before reading the store. Otherwise the node could become authoritative during the read, and vouch
    // for a result that it had read earlier.
    const authorityFlags = this.#authorityFlags(tokens);
    const stored = this.#options.store.fingerprints(tokens);
    if (!(stored instanceof Promise)) return maskNonAuthoritative(stored, authorityFlags);
    return stored.then(
      (resolved) => maskNonAuthoritative(resolved, authorityFlags),
      (error: unknown) => {
        this.#options.onReadError(error);
        return maskNonAuthoritative(
          new Fingerprints(),
          new Array<boolean>(tokens.length / tokenWords).fill(false),
        );
      },
    );
  }

  /** For each token, whether this node is authoritative for it. Undefined in the usual case that it is for all. */
  #authorityFlags(tokens: readonly number[]): readonly boolean[] | undefined {
    const { partitionCount, owns, isAuthoritative } = this.#options;
    const isAuthoritativeAt = (position: number): boolean => {
      const partition = partitionOfHighBits(tokens[position] ?? 0, partitionCount);
      return owns(partition) && isAuthoritative(partition);
    };
    let position = 0;
    while (position < tokens.length && isAuthoritativeAt(position)) position += tokenWords;
    if (position >= tokens.length) return undefined;
    return Array.from({ length: tokens.length / tokenWords }, (_, index) =>
      isAuthoritativeAt(index * tokenWords),
    );
  }

  /** Reads one key, and marks a non-authoritative answer. */
  #readOne(key: TokenKey, position: number, result: RecordsBuilder): MaybePromise<StoredRecord | undefined> {
    const { store, partitionCount, owns, isAuthoritative } = this.#options;
    const { token } = key;
    const partition = partitionOfHighBits(token.high, partitionCount);
    if (!owns(partition)) return this.#readHint(key, position, result);
    if (!isAuthoritative(partition)) markNonAuthoritative(result, position);
    const record = store.get(this.#keyBuffers.borrow(key), token);
    if (record instanceof Promise) this.#keyBuffers.detach(key);
    return record;
  }

  async #readHint(
    key: TokenKey,
    position: number,
    result: RecordsBuilder,
  ): Promise<StoredRecord | undefined> {
    const { store } = this.#options;
    const hint = await store.findHint(keyView(key), key.token);
    // In a cache, a hint is kept until it is replayed, even if its version has since been evicted. Ignore such a hint.
    if (hint !== undefined && hint.wallMs > store.evictionCutoffFor(hint) && !hasOnlyExpiryUpdates(hint))
      return hint;
    // A fallback node without a hint must not reply "not found", because the replicas may hold a value.
    markNonAuthoritative(result, position);
    return undefined;
  }
}

/** The result of `records` while it is being built. */
interface RecordsBuilder extends ReplicaRecords {
  readonly records: (StoredRecord | undefined)[];
  nonAuthoritativeIndexes: ReadonlySet<number>;
  omittedSizes?: Map<number, number>;
}

function markNonAuthoritative(result: RecordsBuilder, position: number): void {
  result.nonAuthoritativeIndexes = (
    result.nonAuthoritativeIndexes === noIndexes
      ? new Set<number>()
      : (result.nonAuthoritativeIndexes as Set<number>)
  ).add(position);
}

async function resolveAfter(
  pendingReads: readonly Promise<void>[],
  result: ReplicaRecords,
): Promise<ReplicaRecords> {
  await Promise.all(pendingReads);
  return result;
}

/**
 * Omits the records that don't fit in one reply. They are marked as non-authoritative, so that no peer takes them for absent, and their
 * sizes are reported if the peer has asked for that. If only one key was requested, its record is always sent.
 */
export function truncateToMessage(stored: ReplicaRecords, readOptions?: ReadOptions): ReplicaRecords {
  if (stored.records.length === 1) return stored;
  let freeBytes: number = replicaLimits.batchedCallBytesMax;
  let omittedSizes: Map<number, number> | undefined;
  const records = stored.records.map((record, index) => {
    if (record !== undefined && record.length > freeBytes) {
      (omittedSizes ??= new Map(stored.omittedSizes)).set(index, record.length);
      return undefined;
    }
    freeBytes -= record?.length ?? 0;
    return record;
  });
  if (omittedSizes === undefined) return stored;
  const nonAuthoritativeIndexes = new Set([...stored.nonAuthoritativeIndexes, ...omittedSizes.keys()]);
  return readOptions?.omitsLargeValues === true
    ? { records, nonAuthoritativeIndexes, omittedSizes }
    : { records, nonAuthoritativeIndexes };
}

function unpackTokens(words: readonly number[]): readonly Token[] {
  const tokens: Token[] = [];
  for (let position = 0; position < words.length; position += tokenWords)
    tokens.push({ high: (words[position] ?? 0) >>> 0, low: (words[position + 1] ?? 0) >>> 0 });
  return tokens;
}

/** Replaces each fingerprint that this node is not authoritative for with "unknown". */
function maskNonAuthoritative(
  stored: Fingerprints,
  authorityFlags: readonly boolean[] | undefined,
): Fingerprints {
  if (authorityFlags === undefined) return stored;
  const masked = new Fingerprints();
  authorityFlags.forEach((isAuthoritative, index) => {
    if (isAuthoritative) masked.addCopy(stored, index);
    else masked.addUnknown();
  });
  return masked;
}

/**
 * The maximum length of a key that is copied into a reusable buffer. For a longer key, copying is no cheaper than creating a `Uint8Array`
 * view.
 */
const pooledKeyBytesMax = 64;

/**
 * Reusable buffers for passing keys to the store, which does not retain the keys. Without these buffers, each key would need a `Uint8Array`
 * view, and creating one costs more than the in-memory lookup itself. Keys have few distinct lengths, so there is one buffer for each
 * length.
 */
class KeyBufferPool {
  readonly #byLength: (Uint8Array | undefined)[] = [];

  /** Returns the key's bytes. They are valid only until the next call, unless `detach` is called first. */
  borrow(key: KeyBytes): Uint8Array {
    const { source, keyStart, keyLength } = key;
    if (keyLength > pooledKeyBytesMax) return keyView(key);
    const copy = (this.#byLength[keyLength] ??= new Uint8Array(keyLength));
    copyShort(source, keyStart, keyLength, copy, 0);
    return copy;
  }

  /** Transfers ownership of the last lent buffer to the caller, so that it is not reused. */
  detach({ keyLength }: KeyBytes): void {
    if (keyLength <= pooledKeyBytesMax) this.#byLength[keyLength] = undefined;
  }
}
