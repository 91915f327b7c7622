/**
 * Ensures that the last of a client's pipelined writes to a key wins (rule W6 in docs/internals/consensus.md).
 *
 * Suppose that a client pipelines `SET k 1` and `SET k 2`. The first is sent as a plain write, and the replicas refuse it because `k` is
 * under consensus. It is retried as a Paxos round, which gives it a new timestamp, so 1 could overwrite 2. There are three cases:
 *
 * - `SET k 2` goes straight to Paxos. It waits until `SET k 1` has finished.
 * - `SET k 2` is a plain write, and is refused first, since replicas answer a batch only once its other writes are durable. `SET k 1` then
 *   starts its round first, without waiting for its own refusals.
 * - `SET k 2` is stored only as hints. It is acknowledged only after the round of `SET k 1`, and needs a round of its own if that round
 *   got a later timestamp.
 *
 * Keys are tracked in a fixed-size table, indexed by the low bits of their tokens. A collision only delays a write.
 */

import { assert } from '../../core/errors.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import type { ReplicaSet } from '../../core/ring/quorum.ts';
import { compareTokens, type Token } from '../../core/ring/token.ts';

/** The size of the table. It is far larger than the number of concurrent requests that admission control allows. */
const slotCount = 1 << 15;

/** A batch of plain writes, of which some are unanswered. */
export interface OpenBatch {
  readonly replicaSet: ReplicaSet;
  /** Passes the batch's unanswered writes of a key to Paxos, in order. */
  completeWritesOf(token: Token): void;
}

/** What a key's concurrent writes must know about each other's rounds and hints. */
interface KeyOrder {
  readonly token: Token;
  roundCount: number;
  /** Called once no round is running. */
  readonly waiters: (() => void)[];
  /** The latest version that a round has stored. */
  roundDot?: Dot;
  /** The latest write that was acknowledged without a quorum of replicas. */
  hintedDot?: Dot;
}

export class WriteOrder {
  /** The open batches, oldest first. */
  readonly #batches: OpenBatch[] = [];
  readonly #inFlightCounts = new Uint16Array(slotCount);
  readonly #waitersBySlot = new Map<number, (() => void)[]>();
  /** An entry lasts until no write of its slot is in flight. */
  readonly #keysBySlot = new Map<number, KeyOrder[]>();

  /** Registers a plain write as in flight, until `end` is called. */
  begin(token: Token): void {
    const slot = slotOf(token);
    this.#inFlightCounts[slot] = (this.#inFlightCounts[slot] ?? 0) + 1;
  }

  end(token: Token): void {
    const slot = slotOf(token);
    const remaining = (this.#inFlightCounts[slot] ?? 0) - 1;
    assert(remaining >= 0, 'only a write in flight can end');
    this.#inFlightCounts[slot] = remaining;
    if (remaining > 0) return;
    if (this.#keysBySlot.size > 0) this.#keysBySlot.delete(slot);
    if (this.#waitersBySlot.size === 0) return;
    const waiters = this.#waitersBySlot.get(slot) ?? [];
    this.#waitersBySlot.delete(slot);
    for (const send of waiters) send();
  }

  openBatch(batch: OpenBatch): void {
    this.#batches.push(batch);
  }

  closeBatch(batch: OpenBatch): void {
    this.#batches.splice(this.#indexOf(batch), 1);
  }

  /** Passes to Paxos the unanswered writes of a key that were sent before `batch`, which must be open. */
  completeEarlierWrites(batch: OpenBatch, token: Token): void {
    if (this.#inFlightCounts[slotOf(token)] === 1) return;
    for (const earlier of this.#batches.slice(0, this.#indexOf(batch)))
      if (earlier.replicaSet === batch.replicaSet) earlier.completeWritesOf(token);
  }

  /** Calls `send` once no plain write to the key is in flight, which is usually immediately. */
  whenIdle(token: Token, send: () => void): void {
    const slot = slotOf(token);
    if (this.#inFlightCounts[slot] === 0) send();
    else if (this.#waitersBySlot.get(slot)?.push(send) === undefined) this.#waitersBySlot.set(slot, [send]);
  }

  /** Whether a round for the write with this dot could overwrite a later write that hints have acknowledged. */
  precedesHintedWrite(token: Token, dot: Dot): boolean {
    return isAfter(this.#findKey(token)?.hintedDot, dot);
  }

  /** Registers the round of a write in flight. Call the result when the round ends, with the version that it has stored, if any. */
  beginRound(token: Token): (storedDot: Dot | undefined) => void {
    const key = this.#findKey(token) ?? this.#addKey(token);
    key.roundCount++;
    return (storedDot) => {
      if (storedDot !== undefined && !isAfter(key.roundDot, storedDot)) key.roundDot = storedDot;
      if (--key.roundCount === 0) for (const retry of key.waiters.splice(0)) retry();
    };
  }

  /** Decides whether a write that no quorum of replicas has stored may be acknowledged. After `wait`, `retry` is called once. */
  admitHinted(token: Token, dot: Dot, retry: () => void): 'acknowledge' | 'wait' | 'needs round' {
    const isAlone = this.#inFlightCounts[slotOf(token)] === 1;
    const key = this.#findKey(token) ?? (isAlone ? undefined : this.#addKey(token));
    if (key === undefined) return 'acknowledge';
    if (isAfter(key.roundDot, dot)) return 'needs round';
    if (key.roundCount > 0) {
      key.waiters.push(retry);
      return 'wait';
    }
    if (!isAfter(key.hintedDot, dot)) key.hintedDot = dot;
    return 'acknowledge';
  }

  #indexOf(batch: OpenBatch): number {
    const index = this.#batches.indexOf(batch);
    assert(index >= 0, 'the batch must be open');
    return index;
  }

  #findKey(token: Token): KeyOrder | undefined {
    return this.#keysBySlot.get(slotOf(token))?.find((key) => compareTokens(key.token, token) === 0);
  }

  #addKey(token: Token): KeyOrder {
    const key = { token, roundCount: 0, waiters: [] };
    this.#keysBySlot.set(slotOf(token), [...(this.#keysBySlot.get(slotOf(token)) ?? []), key]);
    return key;
  }
}

function isAfter(left: Dot | undefined, right: Dot): boolean {
  return left !== undefined && compareDots(left, right) > 0;
}

function slotOf({ low }: Token): number {
  return low & (slotCount - 1);
}
