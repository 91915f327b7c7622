/**
 * Grants advisory leases on contended keys. The lease holder runs the next Paxos round.
 *
 * Proposers that prepare the same key concurrently keep preempting each other. So once a node has seen contention on a key, it requests a
 * lease from the key's first live replica before it prepares. Leases are only an optimisation. Paxos alone keeps the key correct, even if a
 * lease is lost, granted twice or left unused.
 *
 * A lease covers several keys. A request joins the queues of all its keys at once, and is granted when it is first in each. All queues
 * thus have one order, so requests at one keeper can neither deadlock nor starve.
 *
 * A waiting request is answered after a while, which shows that this node is alive. It keeps its place if the node asks again. A holder
 * whose update is slow extends its lease in the same way.
 */

import type { NodeId } from '../../core/config.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type { LeaseRequest, LeaseResult } from '../../protocol/messages.ts';
import { replicaLimits } from '../base/replica-limits.ts';

/** An extended lease lasts this many times as long as a new lease. The holder renews the lease well before it expires. */
const extensionFactor = 4;

interface Lease {
  readonly name: string;
  readonly node: NodeId;
  readonly keyHashes: readonly number[];
  readonly extraMs: number;
  /** The number of queues in which this lease is not first. It is granted at 0. */
  blockedCount: number;
  /** Whether it has been queued behind another node. */
  hasWaited: boolean;
  /** What the node has been told: nothing yet, that it holds the lease, or that it has extended the lease. */
  state: 'waiting' | 'held' | 'extended';
  /** Answer the node's open requests. */
  readonly replies: ((result: LeaseResult) => void)[];
  cancelTimer: CancelTimer | undefined;
}

export class LeaseKeeper {
  /** Peers that did not reply to this node's lease requests, mapped to the monotonic time until which they are skipped. */
  readonly skippedKeepers = new Map<NodeId, number>();
  readonly #clock: Clock;
  /** The leases that are held or awaited, by node and id. */
  readonly #leases = new Map<string, Lease>();
  /** The same leases by the hash of each key, in order of arrival. */
  readonly #queues = new Map<number, Lease[]>();
  readonly #keyLeaseMsMax: number;
  readonly #silenceMsOf: (node: NodeId) => number;

  constructor(
    clock: Clock,
    { requestTimeoutMs }: { readonly requestTimeoutMs: number },
    silentMs: (node: NodeId) => number = () => 0,
  ) {
    this.#clock = clock;
    this.#silenceMsOf = silentMs;
    // Keep leases short, so that if the holder fails, the next node can still finish within its request timeout.
    this.#keyLeaseMsMax = Math.min(replicaLimits.keyLeaseMsMax, requestTimeoutMs / 4);
  }

  /** Requests or extends a lease. Resolves when it is granted, or after half a lease term. */
  acquire(node: NodeId, request: Omit<LeaseRequest, 'kind' | 'timeoutMs'>): Promise<LeaseResult> {
    const known = this.#leases.get(nameOf(node, request.id));
    if (known === undefined && !request.mayWait && request.keyHashes.some((hash) => this.#queues.has(hash)))
      return Promise.resolve('taken');
    const lease = known ?? this.#enqueue(node, request);
    return new Promise((resolve) => {
      // Batches of one node can share a lease. If one's request ended the other's, they would ask again in turns, without a pause.
      const isFirst = lease.replies.push(resolve) === 1;
      if (lease.blockedCount === 0) this.#grant(lease);
      else if (isFirst) this.#setTimer(lease, this.#keyLeaseMsMax / 2, () => this.#askToWait(lease));
    });
  }

  /** Ends a lease, whether it is held or awaited. */
  release(node: NodeId, id: number): void {
    const lease = this.#leases.get(nameOf(node, id));
    if (lease !== undefined) this.#remove(lease);
  }

  /** Ends the leases of a node that is down. */
  onDown(node: NodeId): void {
    for (const lease of this.#leases.values()) if (lease.node === node) this.#remove(lease);
  }

  #enqueue(node: NodeId, { id, keyHashes, extraMs }: Omit<LeaseRequest, 'kind' | 'timeoutMs'>): Lease {
    const lease: Lease = {
      name: nameOf(node, id),
      node,
      keyHashes: [...new Set(keyHashes)],
      extraMs,
      blockedCount: 0,
      hasWaited: false,
      state: 'waiting',
      replies: [],
      cancelTimer: undefined,
    };
    this.#leases.set(lease.name, lease);
    for (const hash of lease.keyHashes) {
      const queue = this.#queues.get(hash) ?? [];
      this.#queues.set(hash, queue);
      lease.hasWaited ||= queue.some((other) => other.node !== node);
      if (queue.push(lease) > 1) lease.blockedCount++;
    }
    return lease;
  }

  /** Starts a term of the lease. If the node has no open request, it learns of the lease from its next one. */
  #grant(lease: Lease): void {
    const { state } = lease;
    const termCount = state === 'waiting' ? 1 : extensionFactor;
    this.#setTimer(lease, termCount * this.#keyLeaseMsMax + lease.extraMs, () => this.#remove(lease));
    if (lease.replies.length === 0) return;
    lease.state = state === 'waiting' ? 'held' : 'extended';
    answer(lease, lease.hasWaited && state === 'waiting' ? 'granted-after-wait' : 'granted');
  }

  #askToWait(lease: Lease): void {
    const isSlow = lease.keyHashes.some((hash) => this.#queues.get(hash)?.[0]?.state === 'extended');
    answer(lease, isSlow ? 'extended' : 'taken');
    this.#setTimer(lease, this.#keyLeaseMsMax + lease.extraMs, () => this.#remove(lease));
  }

  #remove(lease: Lease): void {
    lease.cancelTimer?.();
    answer(lease, 'taken');
    this.#leases.delete(lease.name);
    const unblocked: Lease[] = [];
    for (const hash of lease.keyHashes) {
      const queue = this.#queues.get(hash) ?? [];
      const wasFirst = queue[0] === lease;
      queue.splice(queue.indexOf(lease), 1);
      const [next] = queue;
      if (next === undefined) this.#queues.delete(hash);
      else if (wasFirst && --next.blockedCount === 0) unblocked.push(next);
    }
    for (const next of unblocked) {
      // An unresponsive node would hold the lease until it expires.
      if (this.#silenceMsOf(next.node) >= this.#keyLeaseMsMax + next.extraMs) this.#remove(next);
      else this.#grant(next);
    }
  }

  #setTimer(lease: Lease, delayMs: number, onDue: () => void): void {
    lease.cancelTimer?.();
    lease.cancelTimer = this.#clock.startTimer(delayMs, onDue);
  }
}

function answer({ replies }: Lease, result: LeaseResult): void {
  for (const reply of replies.splice(0)) reply(result);
}

function nameOf(node: NodeId, id: number): string {
  return `${node} ${id}`;
}
