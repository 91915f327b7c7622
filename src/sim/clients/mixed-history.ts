/**
 * The history of clients that mix plain writes and atomic updates on the same keys. It contains only what
 * clients sent and received, so the same checkers work for simulated and real nodes.
 *
 * A value is a list of operation ids. `set` and `replace` start a new list with their own id. `append` adds its id to the list, or starts a
 * list if the key is absent. So every value shows which writes produced it. An absent key is represented as the empty list.
 */

interface Request {
  readonly key: string;
  readonly startMicros: number;
  /** When the client received the reply or timed out. */
  readonly endMicros: number;
  /** A `refused` request had no effect. An `unknown` request may take effect at any later time, or never. */
  readonly outcome: 'acknowledged' | 'refused' | 'unknown';
}

export type PlainKind = 'set' | 'delete' | 'read';
/** The kinds of atomic operation. `check` writes nothing: it stands for a failed condition, or for a key that a transaction only reads. */
export type AtomicKind = 'append' | 'replace' | 'remove' | 'expire' | 'check';

/** One request on one key. A transaction is recorded as one operation per key. */
export interface MixedOperation extends Request {
  /** A positive id, unique within the history. */
  readonly id: number;
  readonly kind: PlainKind | AtomicKind;
  /** The value before the operation, if the reply reveals it. */
  readonly observedList?: readonly number[] | undefined;
  /** The TTL that the operation sets on its key. */
  readonly ttlMs?: number | undefined;
  /**
   * True for a plain read or write whose quorum may not intersect every Paxos prepare quorum. That happens if hints may have counted toward
   * its quorum, or if its W or R is too small.
   */
  readonly isWeak?: boolean | undefined;
  /** True if the request began after all hints had been delivered and all replicas had converged. */
  readonly isSettled?: boolean | undefined;
}

/** A `SET NX PX` that acquired a lock. */
export interface LockAcquisition extends Omit<Request, 'outcome'> {
  readonly id: number;
  readonly ttlMs: number;
  /** When the holder sent its release request, whether or not that request succeeded. */
  releasedMicros?: number;
}
