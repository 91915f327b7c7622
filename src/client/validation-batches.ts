/**
 * Validates the reads of many transactions in one request. When a product sells out, no queued order writes, and the nodes would
 * validate these orders one after another, because they share a key.
 *
 * If all reads of a batch were current at one moment, so were those of each member. A failed batch says nothing about any member.
 *
 * The batches of a key never overlap. Competing Paxos rounds would rewrite the key under new versions, and so fail each other.
 */

import { encodeKey } from './key-path.ts';
import type { KeyRead } from './transaction.ts';

/** A node's limit for one transaction. */
const keysMax = 1_000;

interface Batch {
  readonly reads: Map<string, KeyRead>;
  readonly isValid: Promise<boolean>;
  isSent: boolean;
}

export class ValidationBatches {
  readonly #send: (reads: readonly KeyRead[]) => Promise<void>;
  /** The latest batch of each shared key. It collects reads while its predecessor is in flight. */
  readonly #batches = new Map<string, Batch>();

  /** `send` must reject unless all versions are current. */
  constructor(send: (reads: readonly KeyRead[]) => Promise<void>) {
    this.#send = send;
  }

  /** Resolves to true if the reads are valid, and to false if the caller must validate them alone. */
  async validate(sharedKey: string, reads: readonly KeyRead[]): Promise<boolean> {
    const latest = this.#batches.get(sharedKey);
    const batch = latest !== undefined && canJoin(latest, reads) ? latest : this.#open(sharedKey, latest);
    for (const read of reads) batch.reads.set(encodeKey(read.key), read);
    return await batch.isValid;
  }

  #open(sharedKey: string, predecessor: Batch | undefined): Batch {
    const run = async (): Promise<boolean> => {
      await predecessor?.isValid;
      batch.isSent = true;
      const [{ status }] = await Promise.allSettled([this.#send([...batch.reads.values()])]);
      if (this.#batches.get(sharedKey) === batch) this.#batches.delete(sharedKey);
      return status === 'fulfilled';
    };
    const batch: Batch = { reads: new Map(), isValid: run(), isSent: false };
    this.#batches.set(sharedKey, batch);
    return batch;
  }
}

function canJoin(batch: Batch, reads: readonly KeyRead[]): boolean {
  const contradictsBatch = reads.some(({ key, current }) => {
    const other = batch.reads.get(encodeKey(key));
    return other !== undefined && other.current?.version !== current?.version;
  });
  return !contradictsBatch && !batch.isSent && batch.reads.size + reads.length <= keysMax;
}
