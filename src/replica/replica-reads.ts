/**
 * The replica side of reads. A coordinator requests either full records, to answer its client, or fingerprints (digests), to compare
 * versions.
 *
 * This node "vouches" for a result if the result is authoritative. That is the case if the node owns the key's partition and has lost no
 * acknowledged write in it, or if the node stores a hint for the key. If the node does not vouch for a record, it still returns the record,
 * but marks it as unsure. If it does not vouch for a fingerprint, it withholds the fingerprint, and the coordinator then requests the
 * record.
 */

import { copyShort } from '../core/bytes/bytes.ts';
import { Fingerprints, tokenWords } from '../core/record/fingerprint.ts';
import { keyOf, type KeyBytes, type TokenKey } from '../core/record/key-bytes.ts';
import { replicaLimits } from './replica-limits.ts';
import type { MaybePromise } from '../core/async/maybe-promise.ts';
import type { StoredRecord } from '../core/record/record.ts';
import { partitionOfHigh } from '../core/ring/token.ts';
import type { GetRequest, HeldRecords } from '../protocol/messages.ts';
import type { Store } from '../storage/store.ts';

/** The empty set of unsure key indexes, shared by nearly all replies. */
const noPositions: ReadonlySet<number> = new Set();

/** A bounded read returns only the size of a record that is larger than this. */
const boundedRecordBytesMax = 64 * 1024;

export interface ReplicaReadsOptions {
  readonly store: Pick<Store, 'get' | 'recordBytes' | 'fingerprints' | 'findHinted' | 'cutoffFor'>;
  readonly partitions: number;
  readonly owns: (partition: number) => boolean;
  /** True if this node still has every write that it acknowledged in the partition. Called only for partitions that this node owns. */
  readonly vouchesFor: (partition: number) => boolean;
  /** Called with the error of each failed read. */
  readonly onRefused: (error: unknown) => void;
}

export type ReadBounds = Pick<GetRequest, 'isBounded'>;

export class ReplicaReads {
  readonly #options: ReplicaReadsOptions;
  readonly #keys = new KeyScratch();

  constructor(options: ReplicaReadsOptions) {
    this.#options = options;
  }

  /**
   * Returns one result for each key, in order. Returns a `Promise` only if some key needs I/O. Never throws or rejects. A bounded read
   * reports the size of a large record instead of reading it.
   */
  records(keys: readonly TokenKey[], bounds?: ReadBounds): MaybePromise<HeldRecords> {
    const { store } = this.#options;
    const held: GatheredRecords = {
      records: new Array<undefined>(keys.length).fill(undefined),
      unsure: noPositions,
    };
    let waits: Promise<void>[] | undefined;
    let index = 0;
    for (const key of keys) {
      const at = index++;
      const bytes = bounds?.isBounded === true ? store.recordBytes(key.token) : 0;
      if (bytes > boundedRecordBytesMax) {
        (held.oversized ??= new Map()).set(at, bytes);
        markUnsure(held, at);
        continue;
      }
      const record = this.#record(key, at, held);
      if (record instanceof Promise) (waits ??= []).push(this.#addWhenRead(record, at, held));
      else held.records[at] = record;
    }
    return waits === undefined ? held : afterAll(waits, held);
  }

  async #addWhenRead(
    reading: Promise<StoredRecord | undefined>,
    at: number,
    held: GatheredRecords,
  ): Promise<void> {
    try {
      held.records[at] = await reading;
    } catch (error) {
      markUnsure(held, at);
      this.#options.onRefused(error);
    }
  }

  /**
   * Reads records for a peer. Records that don't fit in one reply are omitted and marked as unsure, and the peer then requests each of them
   * separately.
   */
  recordsForPeer(keys: readonly TokenKey[], bounds?: ReadBounds): MaybePromise<HeldRecords> {
    const held = this.records(keys, bounds);
    return held instanceof Promise ? held.then(withinOneMessage) : withinOneMessage(held);
  }

  /** The fingerprints for a list of tokens, each given as two 32-bit words. Never throws or rejects. */
  fingerprints(tokens: readonly number[]): MaybePromise<Fingerprints> {
    // Decide what this node vouches for before reading the store. Otherwise the node could become authoritative during the read, and vouch
    // for a result that it had read earlier.
    const isVouched = this.#vouchedAmong(tokens);
    const held = this.#options.store.fingerprints(tokens);
    if (!(held instanceof Promise)) return onlyVouched(held, isVouched);
    return held.then(
      (later) => onlyVouched(later, isVouched),
      (error: unknown) => {
        this.#options.onRefused(error);
        return onlyVouched(new Fingerprints(), new Array<boolean>(tokens.length / tokenWords).fill(false));
      },
    );
  }

  /** For each token, whether this node vouches for it. Undefined in the usual case that it vouches for all. */
  #vouchedAmong(tokens: readonly number[]): readonly boolean[] | undefined {
    const { partitions, owns, vouchesFor } = this.#options;
    const isSure = (at: number): boolean => {
      const partition = partitionOfHigh(tokens[at] ?? 0, partitions);
      return owns(partition) && vouchesFor(partition);
    };
    let at = 0;
    while (at < tokens.length && isSure(at)) at += tokenWords;
    if (at >= tokens.length) return undefined;
    return Array.from({ length: tokens.length / tokenWords }, (_, index) => isSure(index * tokenWords));
  }

  /** Reads one key, and calls `doubt` if the node does not vouch for the answer. */
  #record(key: TokenKey, at: number, held: GatheredRecords): MaybePromise<StoredRecord | undefined> {
    const { store, partitions, owns, vouchesFor } = this.#options;
    const { token } = key;
    const partition = partitionOfHigh(token.high, partitions);
    if (!owns(partition)) return this.#hintedRecord(key, at, held);
    if (!vouchesFor(partition)) markUnsure(held, at);
    const record = store.get(this.#keys.lend(key), token);
    if (record instanceof Promise) this.#keys.giveAway(key);
    return record;
  }

  async #hintedRecord(key: TokenKey, at: number, held: GatheredRecords): Promise<StoredRecord | undefined> {
    const { store } = this.#options;
    const hinted = await store.findHinted(keyOf(key), key.token);
    // In a cache, a hint is kept until it is replayed, even if its version has since been evicted. Ignore such a hint.
    if (hinted !== undefined && hinted.wallMs > store.cutoffFor(hinted)) return hinted;
    // A fallback node without a hint must not reply "not found", because the replicas may hold a value.
    markUnsure(held, at);
    return undefined;
  }
}

/** The result of `records` while it is being built. */
interface GatheredRecords extends HeldRecords {
  readonly records: (StoredRecord | undefined)[];
  unsure: ReadonlySet<number>;
  oversized?: Map<number, number>;
}

function markUnsure(held: GatheredRecords, at: number): void {
  held.unsure = (held.unsure === noPositions ? new Set<number>() : (held.unsure as Set<number>)).add(at);
}

async function afterAll(waits: readonly Promise<void>[], held: HeldRecords): Promise<HeldRecords> {
  await Promise.all(waits);
  return held;
}

/** Omits the records that don't fit in one reply, and marks them as unsure. If only one key was requested, its record is always sent. */
function withinOneMessage(held: HeldRecords): HeldRecords {
  const { records, unsure } = held;
  let bytes = 0;
  const leftOut = new Set(unsure);
  const fitting = records.map((record, index) => {
    bytes += record?.length ?? 0;
    if (bytes <= replicaLimits.keysAtOnceBytesMax || records.length === 1) return record;
    if (record !== undefined) leftOut.add(index);
    return undefined;
  });
  return leftOut.size === unsure.size ? held : { ...held, records: fitting, unsure: leftOut };
}

/** Replaces each fingerprint that this node does not vouch for with "unsure". */
function onlyVouched(held: Fingerprints, isVouched: readonly boolean[] | undefined): Fingerprints {
  if (isVouched === undefined) return held;
  const vouched = new Fingerprints();
  isVouched.forEach((isSo, index) => {
    if (isSo) vouched.addSame(held, index);
    else vouched.addUnsure();
  });
  return vouched;
}

/**
 * The maximum length of a key that is copied into a reusable buffer. For a longer key, copying is no cheaper than creating a `Uint8Array`
 * view.
 */
const lentBytesMax = 64;

/**
 * Reusable buffers for passing keys to the store, which does not retain the keys. Without these buffers, each key would need a `Uint8Array`
 * view, and creating one costs more than the in-memory lookup itself. Keys have few distinct lengths, so there is one buffer for each
 * length.
 */
class KeyScratch {
  readonly #byLength: (Uint8Array | undefined)[] = [];

  /** Returns the key's bytes. They are valid only until the next call, unless `giveAway` is called first. */
  lend(key: KeyBytes): Uint8Array {
    const { source, keyStart, keyLength } = key;
    if (keyLength > lentBytesMax) return keyOf(key);
    const copy = (this.#byLength[keyLength] ??= new Uint8Array(keyLength));
    copyShort(source, keyStart, keyLength, copy, 0);
    return copy;
  }

  /** Transfers ownership of the last lent buffer to the caller, so that it is not reused. */
  giveAway({ keyLength }: KeyBytes): void {
    if (keyLength <= lentBytesMax) this.#byLength[keyLength] = undefined;
  }
}
