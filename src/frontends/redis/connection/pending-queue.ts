/**
 * The pending requests of a connection, in order. Decides which of them may run concurrently.
 *
 * Requests on different keys run concurrently. Requests on the same key keep their order. A request with no key or several keys runs alone.
 * The exceptions:
 * - Blind writes (`SET` without Paxos) of one key run concurrently and share an fsync. The node timestamps them in order, so the last write
 *   wins.
 * - Atomic updates of one key, such as `INCR`, run concurrently, since they are batched in order. The same applies to scripts on one key
 *   group (keys stored as one unit, such as those with the same {hash tag}).
 * - Requests that are forwarded to another region run concurrently, since that region preserves their order.
 * - A pub/sub message is sent once all earlier requests are done, but later requests don't wait for its delivery.
 * - A write that can wake a blocked client waits for all earlier writes, so that the woken client sees their results. Such writes
 *   may wait together (waking-writes.ts). A script starts early, and waits only if it reaches such a write (`EarlierWrites`).
 */

import { limits } from '../../../core/limits.ts';
import type { Token } from '../../../core/ring/token.ts';
import type { ReplyOrder } from '../../memory/reservation.ts';
import type { PendingReply } from './pending-reply.ts';

export class PendingQueue {
  /** The oldest request. */
  head: PendingReply | undefined = undefined;
  #tail: PendingReply | undefined;
  length = 0;
  running = 0;
  /** The total size of the running requests. */
  runningBytes = 0;
  /**
   * The number of running requests that need exclusive access (`alone`). The number exceeds 1 only if the requests are batched on the same
   * key group.
   */
  #runningAlone = 0;
  #groupOfAlone: Token | undefined;
  /** The number of running requests that don't block later requests (`ahead`). */
  #runningAhead = 0;
  /** The number of running requests that are forwarded to another region. */
  #runningAtHome = 0;
  /**
   * 32-bit Bloom filters of the keys read and written since the connection was last idle. Each key's token (hash) selects one bit. The
   * filters rule out most conflicts without a scan of the queue.
   */
  #readKeys = 0;
  #writtenKeys = 0;
  /** The scripts that wait for earlier writes. */
  #awaiting: Map<PendingReply, () => void> | undefined;

  push(pending: PendingReply): void {
    if (this.#tail === undefined) this.head = pending;
    else this.#tail.next = pending;
    this.#tail = pending;
    this.length++;
  }

  /** Removes the oldest request, once its reply is sent. */
  shift(): void {
    const { head } = this;
    if (head === undefined) return;
    this.head = head.next;
    if (this.head === undefined) this.#tail = undefined;
    // Unlink the request. If it has been promoted to V8's old generation, its `next` pointer would keep all later requests in memory until
    // the next major garbage collection.
    head.next = undefined;
    this.length--;
  }

  /** Appends a request and marks it as running. */
  begin(pending: PendingReply): void {
    this.push(pending);
    if (this.running === this.#runningAhead) {
      this.#readKeys = 0;
      this.#writtenKeys = 0;
    }
    pending.running = true;
    if (pending.isForHome) this.#runningAtHome++;
    this.running++;
    this.runningBytes += pending.requestBytes;
    if (pending.access === 'read') this.#readKeys |= bitOf(pending.token);
    else if (pending.access === 'write') this.#writtenKeys |= bitOf(pending.token);
    else if (pending.access === 'ahead') this.#runningAhead++;
    else {
      this.#runningAlone++;
      this.#groupOfAlone = pending.followsTogether ? pending.token : undefined;
    }
  }

  /** Marks a request as finished. Its reply may still have to wait for earlier replies. */
  end(pending: PendingReply): void {
    pending.running = false;
    this.running--;
    this.runningBytes -= pending.requestBytes;
    if (pending.isForHome) this.#runningAtHome--;
    if (pending.access === 'alone') this.#runningAlone--;
    else if (pending.access === 'ahead') this.#runningAhead--;
    if (this.#awaiting !== undefined) this.#resumeFirstWrite(this.#awaiting);
  }

  /** The number of running requests that later requests may have to wait for. */
  get blocking(): number {
    return this.running - this.#runningAhead;
  }

  /** Whether only the order of waking writes, and no exclusive request, keeps this request from starting. */
  holdsBackWakingWrite(next: PendingReply): boolean {
    return this.#runningAlone === 0 && this.#writesOtherThan(next.token);
  }

  /** Whether a write that precedes this running request has not finished. */
  hasWriteBefore(request: PendingReply): boolean {
    for (let pending = this.head; pending !== undefined && pending !== request; pending = pending.next) {
      if (pending.running && pending.access === 'write') return true;
    }
    return false;
  }

  /** Resolves once `hasWriteBefore` is false. */
  afterWritesBefore(request: PendingReply): Promise<void> {
    if (!this.hasWriteBefore(request)) return Promise.resolve();
    return new Promise((resume) => (this.#awaiting ??= new Map()).set(request, resume));
  }

  /** Resumes the oldest running write, if it is waiting for earlier ones. */
  #resumeFirstWrite(awaiting: Map<PendingReply, () => void>): void {
    let first = this.head;
    while (first !== undefined && !(first.running && first.access === 'write')) first = first.next;
    if (first === undefined) return;
    awaiting.get(first)?.();
    awaiting.delete(first);
    if (awaiting.size === 0) this.#awaiting = undefined;
  }

  /** Whether a request may start while the current requests are running. */
  allows(next: PendingReply, proviso?: 'unless it wakes'): boolean {
    if (this.running === this.#runningAhead) return true;
    // Forward requests to the other region concurrently. Sent one by one, each would cost a cross-region round trip.
    if (next.isForHome && this.running === this.#runningAtHome) return true;
    if (next.access === 'ahead') return false;
    if (next.access === 'alone') return next.followsTogether && this.#isAllOf(next.token);
    if (this.#runningAlone > 0) return false;
    if (next.mayWake && proviso === undefined && this.#writesOtherThan(next.token)) return false;
    const isWrite = next.access === 'write';
    const keys = isWrite ? this.#writtenKeys | this.#readKeys : this.#writtenKeys;
    return (keys & bitOf(next.token)) === 0 || !this.#conflictsWith(next);
  }

  /** Whether all running requests are scripts or similar calls on this key group. */
  #isAllOf({ high, low }: Token): boolean {
    const group = this.#runningAlone > 0 ? this.#groupOfAlone : undefined;
    return group?.low === low && group.high === high;
  }

  #writesOtherThan({ high, low }: Token): boolean {
    for (let pending = this.head; pending !== undefined; pending = pending.next) {
      const { running, access, token } = pending;
      if (running && access === 'write' && (token.low !== low || token.high !== high)) return true;
    }
    return false;
  }

  #conflictsWith(next: PendingReply): boolean {
    const { high, low } = next.token;
    const isWrite = next.access === 'write';
    const isShortWrite = isShortPlainWrite(next);
    for (let pending = this.head; pending !== undefined; pending = pending.next) {
      if (!pending.running || pending.access === 'ahead') continue;
      if (pending.token.low !== low || pending.token.high !== high) continue;
      if (isShortWrite && isShortPlainWrite(pending)) continue;
      if (next.followsTogether && pending.followsTogether) continue;
      if (isWrite || pending.access === 'write') return true;
    }
    return false;
  }
}

/** The turn of a request to send its reply, which comes when the request reaches the head of its queue. */
export class TurnInQueue implements ReplyOrder {
  readonly #pending: PendingReply;
  readonly #queue: PendingQueue;
  readonly #checkSoon: () => void;

  /** `checkSoon` makes the connection call `PendingReply.onTurn` of its oldest request, if the client is reading. */
  constructor(pending: PendingReply, queue: PendingQueue, checkSoon: () => void) {
    this.#pending = pending;
    this.#queue = queue;
    this.#checkSoon = checkSoon;
  }

  get isNext(): boolean {
    return this.#queue.head === this.#pending;
  }

  whenNext(callback: () => void): void {
    this.#pending.onTurn = callback;
    this.#checkSoon();
  }
}

/**
 * Whether a request is a small blind write. Large writes must not run concurrently: a large value is not stored until a later event-loop
 * tick, so the next write could overtake it.
 */
function isShortPlainWrite({ isPlain, access, requestBytes }: PendingReply): boolean {
  return isPlain && access === 'write' && requestBytes <= limits.batchBytesMax;
}

function bitOf({ low }: Token): number {
  return 1 << (low & 31);
}
