/**
 * Grants advisory leases on contended keys, which decide the node that runs the next round.
 *
 * Proposers that prepare the same key at the same time keep refusing each other. So once a node has seen contention on a key, it asks the
 * first live replica for a lease before it prepares. Leases are only an optimization. Paxos alone keeps the key correct, even if a lease is
 * lost, granted twice or left unused.
 *
 * A node with a slow change function asks again during its lease, which extends it. Waiting nodes are notified that the lease continues.
 */

import type { NodeId } from '../../core/config.ts';
import { keyText, type KeyBytes } from '../../core/record/key-bytes.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import { replicaLimits } from '../replica-limits.ts';

/** When a node got its lease. `none`: it got no lease, and may ask again. */
export type TurnGiven = 'at once' | 'after others' | 'none';

interface WaitingNode {
  readonly node: NodeId;
  readonly tell: (given: TurnGiven) => void;
}

/** An extended lease lasts this many times as long as a new lease. Its holder asks again well within that time. */
const keptFactor = 4;
/** A node that waits for an extended lease gets a reply after this time, which shows that this node is alive. */
const toldAfterMs = 100;

interface KeyTurn {
  readonly node: NodeId;
  /** In the order of arrival. */
  readonly waiting: WaitingNode[];
  readonly isKept: boolean;
  readonly cancelEnd: CancelTimer;
}

export class TurnKeeper {
  readonly #clock: Clock;
  /** The current leases, by key. */
  readonly #turns = new Map<string, KeyTurn>();

  /** Peers that did not answer this node's lease request, and until when they are skipped (monotonic time). */
  readonly silentPeers = new Map<NodeId, number>();
  readonly #turnMsMax: number;
  readonly #silentMs: (node: NodeId) => number;

  constructor(
    clock: Clock,
    { requestTimeoutMs }: { readonly requestTimeoutMs: number },
    silentMs: (node: NodeId) => number = () => 0,
  ) {
    this.#clock = clock;
    this.#silentMs = silentMs;
    // If a node fails during its lease, the next node must still be able to finish within its timeout.
    this.#turnMsMax = Math.min(replicaLimits.turnMsMax, requestTimeoutMs / 4);
  }

  /** Resolves when the node has the lease, or when it should ask again. */
  take(key: KeyBytes, node: NodeId): Promise<TurnGiven> {
    const name = keyText(key);
    const turn = this.#turns.get(name);
    if (turn === undefined) {
      this.#begin(name, node, []);
      return Promise.resolve('at once');
    }
    if (turn.node === node) {
      turn.cancelEnd();
      for (const { tell } of turn.waiting.splice(0)) tell('none');
      this.#begin(name, node, turn.waiting, 'kept');
      return Promise.resolve('at once');
    }
    return new Promise((resolve) => {
      const waiter = { node, tell: resolve };
      turn.waiting.push(waiter);
      if (!turn.isKept) return;
      this.#clock.startTimer(toldAfterMs, () => {
        const place = turn.waiting.indexOf(waiter);
        if (place >= 0) turn.waiting.splice(place, 1);
        resolve('none');
      });
    });
  }

  /**
   * Releases a node's lease, unless that has expired. If the node is still waiting for the lease, it gets `none`: it has continued without
   * a lease, or will ask again for another transaction.
   */
  end(key: KeyBytes, node: NodeId): void {
    const name = keyText(key);
    const turn = this.#turns.get(name);
    if (turn?.node === node) return this.#next(name);
    const place = turn?.waiting.findIndex((waiter) => waiter.node === node) ?? -1;
    if (place >= 0) turn?.waiting.splice(place, 1)[0]?.tell('none');
  }

  /** Releases the leases of a node that is down. */
  onDown(node: NodeId): void {
    for (const [name, turn] of [...this.#turns]) if (turn.node === node) this.#next(name);
  }

  #next(name: string): void {
    const turn = this.#turns.get(name);
    if (turn === undefined) return;
    turn.cancelEnd();
    this.#turns.delete(name);
    // Skip silent nodes, which would hold each lease until it expires.
    let next = turn.waiting.shift();
    while (next !== undefined && this.#silentMs(next.node) >= this.#turnMsMax) {
      next.tell('none');
      next = turn.waiting.shift();
    }
    if (next === undefined) return;
    this.#begin(name, next.node, turn.waiting);
    next.tell('after others');
  }

  #begin(name: string, node: NodeId, waiting: WaitingNode[], kept?: 'kept'): void {
    const isKept = kept !== undefined;
    const lastsMs = isKept ? keptFactor * this.#turnMsMax : this.#turnMsMax;
    const cancelEnd = this.#clock.startTimer(lastsMs, () => this.#next(name));
    this.#turns.set(name, { node, waiting, isKept, cancelEnd });
  }
}
