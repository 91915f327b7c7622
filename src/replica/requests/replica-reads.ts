/**
 * The replica's side of reads. Returns records to a coordinator that answers a client, and fingerprints to a coordinator that only compares
 * versions.
 *
 * The node "vouches" for an answer if the answer is authoritative: the key is in a partition that this node owns and in which it has lost
 * no acknowledged write, or the node stores a hint for the key. Other records are returned too, but marked as unsure. It sends only
 * fingerprints that it vouches for; for other keys the coordinator asks for the record.
 */

import { copyShort } from '../../core/bytes.ts';
import { Fingerprints, tokenWords } from '../../core/record/fingerprint.ts';
import { keyOf, type KeyBytes, type TokenKey } from '../../core/record/key-bytes.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { MaybePromise } from '../../core/maybe-promise.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { partitionOfHigh } from '../../core/ring/token.ts';
import type { HeldRecords } from '../../protocol/messages.ts';
import type { Store } from '../../storage/store.ts';

/** The empty set of unsure positions, which nearly all replies share. */
const noPositions: ReadonlySet<number> = new Set();

export interface ReplicaReadsOptions {
  readonly store: Pick<Store, 'get' | 'fingerprints' | 'findHinted' | 'cutoffFor'>;
  readonly partitions: number;
  readonly owns: (partition: number) => boolean;
  /** True if this node still has every write that it acknowledged in a partition that it owns. */
  readonly vouchesFor: (partition: number) => boolean;
  /** Called with the error of each failed read. */
  readonly onRefused: (error: unknown) => void;
}

export class ReplicaReads {
  readonly #options: ReplicaReadsOptions;
  readonly #keys = new KeyScratch();

  constructor(options: ReplicaReadsOptions) {
    this.#options = options;
  }

  /** Returns one result for each key, in order. Returns a `Promise` only if some key needs I/O. Never throws or rejects. */
  records(keys: readonly TokenKey[]): MaybePromise<HeldRecords> {
    const records = new Array<StoredRecord | undefined>(keys.length).fill(undefined);
    let unsure: Set<number> | undefined;
    const doubt = (at: number): void => {
      unsure ??= new Set();
      unsure.add(at);
    };
    let waits: Promise<void>[] | undefined;
    let index = 0;
    for (const key of keys) {
      const at = index++;
      const record = this.#record(key, at, doubt);
      if (!(record instanceof Promise)) {
        records[at] = record;
        continue;
      }
      waits ??= [];
      waits.push(
        record.then(
          (later) => {
            records[at] = later;
          },
          (error: unknown) => {
            doubt(at);
            this.#options.onRefused(error);
          },
        ),
      );
    }
    if (waits === undefined) return { records, unsure: unsure ?? noPositions };
    return Promise.all(waits).then(() => ({ records, unsure: unsure ?? noPositions }));
  }

  /** Reads records for a peer. Records that don't fit in one reply are omitted, and the peer asks for each of them separately. */
  recordsForPeer(keys: readonly TokenKey[]): MaybePromise<HeldRecords> {
    const held = this.records(keys);
    return held instanceof Promise ? held.then(withinOneMessage) : withinOneMessage(held);
  }

  /** The fingerprints for a list of tokens, each given as two 32-bit words. Never throws or rejects. */
  fingerprints(tokens: readonly number[]): MaybePromise<Fingerprints> {
    // Check before reading the store: if the node starts to vouch during the read, the result may still predate that.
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
  #record(key: TokenKey, at: number, doubt: (at: number) => void): MaybePromise<StoredRecord | undefined> {
    const { store, partitions, owns, vouchesFor } = this.#options;
    const { token } = key;
    const partition = partitionOfHigh(token.high, partitions);
    if (!owns(partition)) {
      // A fallback without a hint can't answer "not found": the replicas may hold a value.
      return store.findHinted(keyOf(key), token).then((hinted) => {
        // A hint is kept until it is replayed, even if its version has been evicted from its cache. Ignore such a hint.
        if (hinted !== undefined && hinted.wallMs > store.cutoffFor(hinted)) return hinted;
        doubt(at);
        return undefined;
      });
    }
    if (!vouchesFor(partition)) doubt(at);
    const record = store.get(this.#keys.lend(key), token);
    if (record instanceof Promise) this.#keys.giveAway(key);
    return record;
  }
}

/** Keeps the records that fit in one reply. A single record is sent whatever its size. */
function withinOneMessage({ records, unsure }: HeldRecords): HeldRecords {
  let bytes = 0;
  const leftOut = new Set(unsure);
  const fitting = records.map((record, index) => {
    bytes += record?.length ?? 0;
    if (bytes <= replicaLimits.keysAtOnceBytesMax || records.length === 1) return record;
    if (record !== undefined) leftOut.add(index);
    return undefined;
  });
  return leftOut.size === unsure.size ? { records, unsure } : { records: fitting, unsure: leftOut };
}

/** Marks versions as unsure where this node does not vouch for them. */
function onlyVouched(held: Fingerprints, isVouched: readonly boolean[] | undefined): Fingerprints {
  if (isVouched === undefined) return held;
  const vouched = new Fingerprints();
  isVouched.forEach((isSo, index) => {
    if (isSo) vouched.addSame(held, index);
    else vouched.addUnsure();
  });
  return vouched;
}

/** Longer keys are not copied into a reusable buffer: copying them costs as much as creating a view. */
const lentBytesMax = 64;

/**
 * Reusable key buffers for a store that does not retain its keys. Creating a view of a key costs more than finding the key in memory. Keys
 * have few distinct lengths, so there is one buffer for each length.
 */
class KeyScratch {
  readonly #byLength: (Uint8Array | undefined)[] = [];

  /** Returns the key. It is valid until the next call, unless `giveAway` is called first. */
  lend(key: KeyBytes): Uint8Array {
    const { source, keyStart, keyLength } = key;
    if (keyLength > lentBytesMax) return keyOf(key);
    const copy = (this.#byLength[keyLength] ??= new Uint8Array(keyLength));
    copyShort(source, keyStart, keyLength, copy, 0);
    return copy;
  }

  /** Leaves the last lent buffer to the caller, who still needs it. */
  giveAway({ keyLength }: KeyBytes): void {
    if (keyLength <= lentBytesMax) this.#byLength[keyLength] = undefined;
  }
}
