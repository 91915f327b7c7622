/**
 * Admission control for commands on several records, by the work that they bring. The admission gate counts such a command as one request,
 * but a hundred wide ones that start together all outlive their timeouts. So they wait here, and their timeouts start when they are admitted.
 *
 * A command's cost is its number of records, or its bytes if those weigh more. Commands are sorted into classes by their cost, and each
 * class has a budget and a FIFO queue of its own (size-interval task assignment, Harchol-Balter et al. 1999). A command therefore waits
 * only for commands of about its own size. One that exceeds the budget runs alone in its class.
 *
 * A command is refused at once if its queue is full, which keeps the wait of the others to a few seconds.
 */

import type { MaybePromise } from '../../../core/async/maybe-promise.ts';
import { assert, outOfRange } from '../../../core/errors.ts';
import type { CancelTimer, Clock } from '../../../ports/clock.ts';
import type { Observer } from '../../../ports/observer.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import { findDropCause, type WaitingClient } from './departed-clients.ts';

export interface Work {
  readonly records: number;
  /** The size of the values that the command holds. For a transaction, these are the old and the new ones. */
  readonly bytes: number;
  /** True if the command had to run to learn its size. It is queued even if the queue is full, because each retry would run it again. */
  readonly isMeasured?: boolean;
}

/** An admitted command's share of a budget. Only the limiter changes it. */
export interface WorkPermit {
  cost: number;
}

/** `too-much-work`: the queue is full, or the command has waited too long in it. */
export type WorkRefusal = 'too-much-work' | 'client-gone' | 'stopping';

interface Waiter {
  readonly cost: number;
  readonly client: WaitingClient | undefined;
  readonly resolve: (admission: WorkPermit | WorkRefusal) => void;
  readonly cancelTimer: CancelTimer;
}

class SizeClass {
  /** Both are in order of arrival. */
  readonly permits = new Set<WorkPermit>();
  readonly waiters = new Set<Waiter>();
  admittedCost = 0;
  queuedCost = 0;
  readonly costMax: number;
  readonly #budget: number;

  constructor({ costMax, budget }: (typeof replicaLimits.workClasses)[number]) {
    this.costMax = costMax;
    this.#budget = budget;
  }

  hasRoomFor(cost: number): boolean {
    return this.permits.size === 0 || this.admittedCost + cost <= this.#budget;
  }

  add(permit: WorkPermit): WorkPermit {
    this.permits.add(permit);
    this.admittedCost += permit.cost;
    return permit;
  }
}

const { workQueuedMax, workBytesPerRecord } = replicaLimits;

export class WorkLimiter {
  readonly #clock: Clock;
  readonly #observer: Pick<Observer, 'count'>;
  readonly #recordCost: number;
  readonly #classes = replicaLimits.workClasses.map((limits) => new SizeClass(limits));

  constructor(
    { clock, observer }: { readonly clock: Clock; readonly observer: Pick<Observer, 'count'> },
    access: 'read' | 'write',
  ) {
    this.#clock = clock;
    this.#observer = observer;
    this.#recordCost = access === 'read' ? replicaLimits.workPerReadRecord : 1;
  }

  get permitCount(): number {
    return this.#classes.reduce((sum, { permits }) => sum + permits.size, 0);
  }

  get queueLength(): number {
    return this.#classes.reduce((sum, { waiters }) => sum + waiters.size, 0);
  }

  /** Returns true, and counts a refusal, if the queue has no room for this work. */
  refuseIfFull(work: Work): boolean {
    const cost = this.#costOf(work);
    const sizeClass = this.#classOf(cost);
    const isFull = sizeClass.waiters.size > 0 && sizeClass.queuedCost + cost > workQueuedMax;
    if (isFull) this.#observer.count('admission.refused.full');
    return isFull;
  }

  /** Returns a promise only if the command has to wait. A permit must be passed to `release` once. */
  acquire(
    work: Work,
    { client, waitMsMax }: { readonly client: WaitingClient | undefined; readonly waitMsMax: number },
  ): MaybePromise<WorkPermit | WorkRefusal> {
    const cost = this.#costOf(work);
    const sizeClass = this.#classOf(cost);
    if (sizeClass.waiters.size === 0 && sizeClass.hasRoomFor(cost)) return sizeClass.add({ cost });
    if (work.isMeasured !== true && this.refuseIfFull(work)) return 'too-much-work';
    this.#observer.count('admission.queued');
    return new Promise((resolve) => {
      const cancelTimer = this.#clock.startTimer(waitMsMax, () => {
        this.#observer.count('admission.refused.late');
        dequeue(sizeClass, waiter, 'too-much-work');
        this.#admitWaiting(sizeClass);
      });
      const waiter = { cost, client, resolve, cancelTimer };
      sizeClass.waiters.add(waiter);
      sizeClass.queuedCost += cost;
    });
  }

  /**
   * Covers the work that a running command has turned out to have, such as the keys that a script has found. Returns undefined if the command
   * must give up its permit, and queue again. That is never asked of the oldest command of a class, so one always finishes. Nor is it asked
   * of a small one, which would lose more than it adds.
   */
  tryGrow(permit: WorkPermit | undefined, work: Work): WorkPermit | undefined {
    const cost = this.#costOf(work);
    if (permit !== undefined && cost <= permit.cost) return permit;
    const sizeClass = this.#classOf(cost);
    const isSmall = sizeClass === this.#classes[0];
    if (permit !== undefined && sizeClass.permits.has(permit)) {
      const [oldest] = sizeClass.permits;
      if (!isSmall && permit !== oldest && !sizeClass.hasRoomFor(cost - permit.cost)) return undefined;
      sizeClass.admittedCost += cost - permit.cost;
      permit.cost = cost;
      return permit;
    }
    if (!isSmall && (sizeClass.waiters.size > 0 || !sizeClass.hasRoomFor(cost))) return undefined;
    if (permit !== undefined) this.release(permit);
    return sizeClass.add({ cost });
  }

  release(permit: WorkPermit): void {
    const sizeClass = this.#classOf(permit.cost);
    const wasAdmitted = sizeClass.permits.delete(permit);
    assert(wasAdmitted, 'a permit must be released only once');
    sizeClass.admittedCost -= permit.cost;
    if (sizeClass.waiters.size > 0) this.#admitWaiting(sizeClass);
  }

  /** Refuses all waiting commands. */
  stop(): void {
    for (const sizeClass of this.#classes)
      for (const waiter of sizeClass.waiters) dequeue(sizeClass, waiter, 'stopping');
  }

  #admitWaiting(sizeClass: SizeClass): void {
    for (const waiter of sizeClass.waiters) {
      const { cost, client } = waiter;
      if (findDropCause(client, 'overload') !== undefined) {
        this.#observer.count('admission.dropped');
        dequeue(sizeClass, waiter, 'client-gone');
      } else if (sizeClass.hasRoomFor(cost)) dequeue(sizeClass, waiter, sizeClass.add({ cost }));
      else return;
    }
  }

  #costOf({ records, bytes }: Work): number {
    return Math.ceil(this.#recordCost * Math.max(records, bytes / workBytesPerRecord));
  }

  #classOf(cost: number): SizeClass {
    return this.#classes.find(({ costMax }) => cost <= costMax) ?? outOfRange();
  }
}

function dequeue(sizeClass: SizeClass, waiter: Waiter, admission: WorkPermit | WorkRefusal): void {
  sizeClass.waiters.delete(waiter);
  sizeClass.queuedCost -= waiter.cost;
  waiter.cancelTimer();
  waiter.resolve(admission);
}

/** Estimates the work from this node's copies. A record of which it has none, so that `sizeOf` is undefined, counts as an average one. */
export function estimateWork<Key>(keys: readonly Key[], sizeOf: (key: Key) => number | undefined): Work {
  let [knownCount, knownBytes] = [0, 0];
  for (const key of keys) {
    const bytes = sizeOf(key);
    if (bytes === undefined) continue;
    knownCount++;
    knownBytes += bytes;
  }
  return { records: keys.length, bytes: (knownBytes * keys.length) / Math.max(1, knownCount) };
}
