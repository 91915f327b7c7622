/**
 * Per-key queues that prevent conflicts between the optimistic updates of all clients in a process. An `UpdateLock` is an in-process
 * readers-writer lock on a set of keys.
 *
 * Which keys a transaction writes is known only when its function has returned. So each queue predicts it: transactions hold a key
 * exclusively until their predecessors have only read it, and share it from then on. A transaction that writes a shared key releases it, and
 * queues again at its original position. A caller therefore waits only for earlier callers, so there is no deadlock, and writers keep their
 * order.
 *
 * The locks are only an optimisation. A lock on a key expires after `updateLockMsMax`, even if its holder is still working or is still
 * waiting for another key.
 */

const updateLockMsMax = 1_000;
/** A written key is shared again after this many readers in a row. With one, each refused order would make all queued orders run twice. */
const readersAfterWrite = 3;
/** The most callers that share a key. A long queue that started all at once would open thousands of connections, and its requests time out. */
const sharersMax = 64;

/** What a caller does with a key; `unknown` for a transaction whose function has not run yet. */
export type KeyAccess = 'read' | 'write' | 'unknown';

export interface UpdateLock {
  /** Resolves when the caller holds all keys. */
  readonly acquired: Promise<void>;
  /**
   * Reports which keys the holder writes. Returns undefined if it may go on. If it has shared one of those keys, returns a promise like
   * `acquired`, after which it must read again.
   */
  readonly declareWrites: (keys: ReadonlySet<string>) => Promise<void> | undefined;
  /** Releases the lock. Must be called, even if the lock was never acquired. */
  readonly release: () => void;
}

type SetTimer = (delayMs: number, callback: () => void) => () => void;

export class UpdateQueues {
  readonly #setTimer: SetTimer;
  readonly #queues = new Map<string, KeyQueue>();

  constructor(setTimer: SetTimer) {
    this.#setTimer = setTimer;
  }

  /** Requests a lock on all of these keys. The caller joins all their queues atomically, so two callers cannot deadlock. */
  acquire(keys: readonly string[], access: KeyAccess = 'write'): UpdateLock {
    const requests = keys.map((key) => {
      const queue = this.#queues.get(key) ?? new KeyQueue(this.#setTimer);
      this.#queues.set(key, queue);
      const request: LockRequest = { access };
      return { key, queue, request };
    });
    const enqueueAll = async (): Promise<void> => {
      await Promise.all(requests.map(({ queue, request }) => queue.enqueue(request)));
    };
    return {
      acquired: enqueueAll(),
      declareWrites: (writtenKeys) => {
        const writesSharedKey = requests.some(
          ({ key, request }) => writtenKeys.has(key) && request.grant?.isShared === true,
        );
        for (const { key, queue, request } of requests)
          queue.declare(request, writtenKeys.has(key) ? 'write' : 'read');
        return writesSharedKey ? enqueueAll() : undefined;
      },
      release: () => {
        for (const { key, queue, request } of requests.splice(0)) {
          queue.remove(request);
          if (queue.length === 0) this.#queues.delete(key);
        }
      },
    };
  }

  /** The number of callers that hold the key or wait for it. */
  lengthOf(key: string): number {
    return this.#queues.get(key)?.length ?? 0;
  }

  /** The number of those callers that are expected to write the key. */
  countWriters(key: string): number {
    return this.#queues.get(key)?.writerCount ?? 0;
  }
}

/** One caller's place in the queue of one key. */
interface LockRequest {
  access: KeyAccess;
  onGranted?: () => void;
  /** Undefined while the caller waits. */
  grant?: { isShared: boolean; isExpired: boolean; readonly cancelExpiry: () => void } | undefined;
}

class KeyQueue {
  readonly #setTimer: SetTimer;
  /** Holders and waiters, in the order of their arrival. */
  readonly #requests = new Set<LockRequest>();
  readonly #writers = new Set<LockRequest>();
  #readersUntilShared = 1;

  constructor(setTimer: SetTimer) {
    this.#setTimer = setTimer;
  }

  get length(): number {
    return this.#requests.size;
  }

  get writerCount(): number {
    return this.#readersUntilShared === readersAfterWrite ? this.length : this.#writers.size;
  }

  /** Resolves when the lock is granted. A request that holds the lock releases it, and keeps its position. */
  enqueue(request: LockRequest): Promise<void> {
    request.grant?.cancelExpiry();
    request.grant = undefined;
    this.#requests.add(request);
    if (request.access === 'write') this.#writers.add(request);
    return new Promise((resolve) => {
      request.onGranted = resolve;
      this.#grantNext();
    });
  }

  /** Notes what a holder does with the key. A writer remains one, so that it queues again at most once for the key. */
  declare(request: LockRequest, access: 'read' | 'write'): void {
    if (request.access === 'write' || request.access === access) return;
    request.access = access;
    if (access === 'write') {
      this.#readersUntilShared = readersAfterWrite;
    } else if (--this.#readersUntilShared <= 0 && request.grant !== undefined) {
      request.grant.isShared = true;
      this.#grantNext();
    }
  }

  remove(request: LockRequest): void {
    request.grant?.cancelExpiry();
    this.#requests.delete(request);
    this.#writers.delete(request);
    this.#grantNext();
  }

  /** Grants the lock to the first request, or to the readers at the head of the queue. */
  #grantNext(): void {
    let holderCount = 0;
    for (const request of this.#requests) {
      const { access, grant } = request;
      if (grant?.isExpired === true) continue;
      const isShared =
        grant?.isShared ?? (access === 'unknown' ? this.#readersUntilShared <= 0 : access === 'read');
      if (grant === undefined && (isShared || holderCount === 0)) this.#grant(request, { isShared });
      if (!isShared || ++holderCount === sharersMax) return;
    }
  }

  #grant(request: LockRequest, { isShared }: { readonly isShared: boolean }): void {
    const cancelExpiry = this.#setTimer(updateLockMsMax, () => {
      grant.isExpired = true;
      this.#grantNext();
    });
    const grant = { isShared, isExpired: false, cancelExpiry };
    request.grant = grant;
    request.onGranted?.();
  }
}
