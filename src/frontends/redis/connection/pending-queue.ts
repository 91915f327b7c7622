/**
 * The pending requests of a connection, in order. Decides which of them may run concurrently.
 *
 * Requests on different keys run concurrently. Requests on the same key keep their order. A request with no key or several keys runs alone.
 * The exceptions:
 * - Blind writes (`SET` without Paxos) of one key run concurrently and share an fsync. The node timestamps them in order, so the last write
 *   wins.
 * - Atomic updates of one key, such as `INCR`, run concurrently, since they are batched in order. The same applies to scripts on one key
 *   group.
 * - Requests that are forwarded to another region run concurrently, since that region preserves their order.
 * - A pub/sub message is sent once all earlier requests are done, but later requests don't wait for its delivery.
 * - A write that can wake a blocked client waits for all earlier writes, so that the woken client sees their results. Such writes
 *   may wait together (waking-writes.ts).
 */

import { limits } from '../../../core/limits.ts';
import type { Token } from '../../../core/ring/token.ts';
import type { ReplyOrder } from '../../memory/reservation.ts';
import type { PendingRequest } from './pending-request.ts';

export class PendingQueue {
  /** The oldest request. */
  head: PendingRequest | undefined = undefined;
  #tail: PendingRequest | undefined;
  length = 0;
  runningCount = 0;
  /** The total size of the running requests. */
  runningBytes = 0;
  /**
   * The number of running requests that need exclusive access. The number exceeds 1 only if the requests are batched on the same
   * key group.
   */
  #exclusiveCount = 0;
  #exclusiveToken: Token | undefined;
  /** The number of running requests that don't block later requests. */
  #publishCount = 0;
  /** The number of running requests that are forwarded to another region. */
  #forwardedCount = 0;
  /**
   * 32-bit Bloom filters of the keys read and written since the connection was last idle. Each key's token selects one bit. The
   * filters rule out most conflicts without a scan of the queue.
   */
  #readKeyFilter = 0;
  #writtenKeyFilter = 0;

  push(pending: PendingRequest): void {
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
  begin(pending: PendingRequest): void {
    this.push(pending);
    if (this.runningCount === this.#publishCount) {
      this.#readKeyFilter = 0;
      this.#writtenKeyFilter = 0;
    }
    pending.isRunning = true;
    if (pending.needsForwarding) this.#forwardedCount++;
    this.runningCount++;
    this.runningBytes += pending.requestBytes;
    if (pending.access === 'read') this.#readKeyFilter |= filterBit(pending.token);
    else if (pending.access === 'write') this.#writtenKeyFilter |= filterBit(pending.token);
    else if (pending.access === 'publish') this.#publishCount++;
    else {
      this.#exclusiveCount++;
      this.#exclusiveToken = pending.batchesByKey ? pending.token : undefined;
    }
  }

  /** Marks a request as finished. Its reply may still have to wait for earlier replies. */
  end(pending: PendingRequest): void {
    pending.isRunning = false;
    this.runningCount--;
    this.runningBytes -= pending.requestBytes;
    if (pending.needsForwarding) this.#forwardedCount--;
    if (pending.access === 'exclusive') this.#exclusiveCount--;
    else if (pending.access === 'publish') this.#publishCount--;
  }

  /** The number of running requests that later requests may have to wait for. */
  get nonPublishCount(): number {
    return this.runningCount - this.#publishCount;
  }

  /** Whether only the order of waking writes, and no exclusive request, keeps this request from starting. */
  isBlockedOnlyByWrites(next: PendingRequest): boolean {
    return this.#exclusiveCount === 0 && this.#hasWriteToOtherKey(next.token);
  }

  /** Whether a request may start while the current requests are running. */
  canStart(next: PendingRequest, option?: 'ignore waking'): boolean {
    if (this.runningCount === this.#publishCount) return true;
    // Forward requests to the other region concurrently. Sent one by one, each would cost a cross-region round trip.
    if (next.needsForwarding && this.runningCount === this.#forwardedCount) return true;
    if (next.access === 'publish') return false;
    if (next.access === 'exclusive') return next.batchesByKey && this.#isRunningOnlyGroup(next.token);
    if (this.#exclusiveCount > 0) return false;
    if (next.mayWake && option === undefined && this.#hasWriteToOtherKey(next.token)) return false;
    const isWrite = next.access === 'write';
    const keyFilter = isWrite ? this.#writtenKeyFilter | this.#readKeyFilter : this.#writtenKeyFilter;
    return (keyFilter & filterBit(next.token)) === 0 || !this.#conflictsWith(next);
  }

  /** Whether all running requests are scripts or similar calls on this key group. */
  #isRunningOnlyGroup({ high, low }: Token): boolean {
    const token = this.#exclusiveCount > 0 ? this.#exclusiveToken : undefined;
    return token?.low === low && token.high === high;
  }

  #hasWriteToOtherKey({ high, low }: Token): boolean {
    for (let pending = this.head; pending !== undefined; pending = pending.next) {
      const { isRunning, access, token } = pending;
      if (isRunning && access === 'write' && (token.low !== low || token.high !== high)) return true;
    }
    return false;
  }

  #conflictsWith(next: PendingRequest): boolean {
    const { high, low } = next.token;
    const isWrite = next.access === 'write';
    const isSmallWrite = isSmallPlainWrite(next);
    for (let pending = this.head; pending !== undefined; pending = pending.next) {
      if (!pending.isRunning || pending.access === 'publish') continue;
      if (pending.token.low !== low || pending.token.high !== high) continue;
      if (isSmallWrite && isSmallPlainWrite(pending)) continue;
      if (next.batchesByKey && pending.batchesByKey) continue;
      if (isWrite || pending.access === 'write') return true;
    }
    return false;
  }
}

interface ReplyConnection {
  isWriteBlocked(): boolean;
  /** Makes the connection call `PendingRequest.onHeadOfQueue` of its oldest request, if the client is reading. */
  onWait(): void;
}

/** The turn of a request to send its reply, which comes when the request reaches the head of its queue. */
export class QueueReplyOrder implements ReplyOrder {
  readonly #pending: PendingRequest;
  readonly #queue: PendingQueue;
  readonly #connection: ReplyConnection;
  #lastHead: PendingRequest | undefined;

  constructor(pending: PendingRequest, queue: PendingQueue, connection: ReplyConnection) {
    this.#pending = pending;
    this.#queue = queue;
    this.#connection = connection;
  }

  get isNext(): boolean {
    return this.#queue.head === this.#pending;
  }

  whenNext(callback: () => void): void {
    this.#pending.onHeadOfQueue = callback;
    this.#lastHead = this.#queue.head;
    this.#connection.onWait();
  }

  /** A client that is slow to read counts as progress. It has its own deadline, `unreadReplyTimeoutMs`. */
  hasAdvanced(): boolean {
    return this.#queue.head !== this.#lastHead || this.#connection.isWriteBlocked();
  }
}

/**
 * Whether a request is a small blind write. Large writes must not run concurrently: a large value is not stored until a later event-loop
 * tick, so the next write could overtake it.
 */
function isSmallPlainWrite({ isPlain, access, requestBytes }: PendingRequest): boolean {
  return isPlain && access === 'write' && requestBytes <= limits.batchBytesMax;
}

function filterBit({ low }: Token): number {
  return 1 << (low & 31);
}
