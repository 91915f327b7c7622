/**
 * Tracks records that a live replica keeps refusing. Each such record keeps the replicas from converging, and so holds back the tombstone
 * floor. The floor's own status can name only the nodes involved, so this node reports the keys to the operator.
 */

import type { NodeId } from '../../core/config.ts';
import type { ErrorCode } from '../../core/errors.ts';
import { copyKey } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { formatToken } from '../../core/ring/token.ts';
import type { Clock } from '../../ports/clock.ts';

export interface RecordTransfer {
  /**
   * - `hint`: this node delivers a hint to `peer`.
   * - `repair`: this node fetches a version from `peer` by anti-entropy, and refuses it itself.
   * - `handover`: this node hands a record that it does not own to `peer`.
   */
  readonly kind: 'hint' | 'repair' | 'handover';
  readonly peer: NodeId;
}

export interface BlockingKey extends RecordTransfer {
  readonly key: Uint8Array;
  /** The error code of the latest refusal. */
  readonly code: ErrorCode;
  /** The time since the first refusal. */
  readonly blockedMs: number;
}

/** Refusals are common while nodes start or keys are contended, so a key counts as blocking only once it has been refused for this long. */
export const blockingAfterMs = 15_000;
/** A key that has not been refused for this long is forgotten. Transfers are retried more often than this. */
const expireAfterMs = 120_000;
/** The operator needs examples, not the whole list. */
const keysMax = 100;

interface RefusalEntry extends Omit<BlockingKey, 'blockedMs'> {
  readonly firstAtMs: number;
  readonly lastAtMs: number;
}

export class BlockingKeys {
  readonly #clock: Pick<Clock, 'monotonicNow'>;
  readonly #refusals = new Map<string, RefusalEntry>();

  constructor(clock: Pick<Clock, 'monotonicNow'>) {
    this.#clock = clock;
  }

  /** Records a refusal. Returns whether the record's key has been refused for long enough to count as blocking. */
  onRefused({ kind, peer }: RecordTransfer, record: StoredRecord, code: ErrorCode): boolean {
    const nowMs = this.#clock.monotonicNow();
    const id = transferId({ kind, peer }, record);
    const previous = this.#refusals.get(id);
    if (previous === undefined && this.#refusals.size >= keysMax) this.#removeExpired(nowMs);
    if (previous === undefined && this.#refusals.size >= keysMax) return false;
    const firstAtMs =
      previous !== undefined && nowMs - previous.lastAtMs < expireAfterMs ? previous.firstAtMs : nowMs;
    const key = previous?.key ?? copyKey(record.key);
    this.#refusals.set(id, { kind, peer, key, code, firstAtMs, lastAtMs: nowMs });
    return nowMs - firstAtMs >= blockingAfterMs;
  }

  /** Records that a whole batch was refused or not answered. Its first record stands for all, since retries begin with the same record. */
  onBatchFailed(transfer: RecordTransfer, [first]: readonly StoredRecord[], code: ErrorCode): void {
    if (first !== undefined) this.onRefused(transfer, first, code);
  }

  /** Records that a transfer of the record's key has succeeded, or is no longer needed. */
  onSettled(transfer: RecordTransfer, record: StoredRecord): void {
    if (this.#refusals.size > 0) this.#refusals.delete(transferId(transfer, record));
  }

  /** The blocking keys, the longest refused first. */
  list(): readonly BlockingKey[] {
    this.#removeExpired(this.#clock.monotonicNow());
    return [...this.#refusals.values()]
      .map(({ firstAtMs, lastAtMs, ...refusal }) => ({ ...refusal, blockedMs: lastAtMs - firstAtMs }))
      .filter(({ blockedMs }) => blockedMs >= blockingAfterMs)
      .toSorted((left, right) => right.blockedMs - left.blockedMs);
  }

  #removeExpired(nowMs: number): void {
    for (const [id, { lastAtMs }] of this.#refusals) {
      if (nowMs - lastAtMs >= expireAfterMs) this.#refusals.delete(id);
    }
  }
}

function transferId({ kind, peer }: RecordTransfer, { token }: StoredRecord): string {
  return `${kind} ${peer} ${formatToken(token)}`;
}
