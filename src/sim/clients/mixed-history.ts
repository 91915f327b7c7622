/**
 * The history of clients that mix plain writes and atomic updates on the same keys. It holds only what clients sent and received, so the
 * same checkers judge simulated and real nodes.
 *
 * A value is a list of operation ids. `set` and `replace` begin a list with their own id, and `append` adds its id to the list, or begins
 * one. So every value shows which writes made it. An absent key is the empty list.
 */

interface Request {
  readonly key: string;
  readonly startMicros: number;
  /** When the client was answered, or gave up. */
  readonly endMicros: number;
  /** `refused` had no effect. `unknown` may take effect at any later time, or never. */
  readonly outcome: 'acknowledged' | 'refused' | 'unknown';
}

export type PlainKind = 'set' | 'delete' | 'read';
/** `check` writes nothing: a condition that failed, or a key that a transaction only reads. */
export type AtomicKind = 'append' | 'replace' | 'remove' | 'expire' | 'check';

/** One request on one key. A transaction is one operation for each of its keys. */
export interface MixedOperation extends Request {
  /** Unique in a history, and above 0. */
  readonly id: number;
  readonly kind: PlainKind | AtomicKind;
  /** The value before the operation, if the reply reveals it. */
  readonly seen?: readonly number[] | undefined;
  /** The TTL that the operation gives its key. */
  readonly ttlMs?: number | undefined;
  /**
   * Marks a plain request whose replicas may not intersect every Paxos prepare quorum, because hints may have counted toward its quorum, or
   * because its W or R is too small.
   */
  readonly isWeak?: boolean | undefined;
  /** Marks a request that began after all hints were delivered and all replicas were equal. */
  readonly isSettled?: boolean | undefined;
}

/** A `SET NX PX` that took a lock. */
export interface LockGrant extends Omit<Request, 'outcome'> {
  readonly id: number;
  readonly ttlMs: number;
  /** When its holder sent a release, whatever the answer was. */
  releasedMicros?: number;
}
