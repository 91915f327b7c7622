/**
 * Keeps pipelines of waking writes fast. A waking write, such as `RPUSH`, can wake a blocked client, who must then see all earlier writes
 * of the connection. Running such writes one by one would cost a round trip each. So consecutive waking writes that have to wait are
 * *parked*, and then run as one transaction, in which none can become visible before another.
 */

import { clientLimits } from '../../client-limits.ts';
import type { Reply } from '../protocol/reply.ts';
import { runNestedCall } from '../engine/run-call.ts';
import type { Session } from '../session.ts';
import { errorToReply } from '../engine/store-replies.ts';
import { Transaction } from '../transactions/transaction.ts';
import type { PendingQueue } from './pending-queue.ts';
import { toCall, type PendingRequest, type Requester } from './pending-request.ts';

export class WakingWrites {
  readonly #requester: Requester;
  readonly #queue: PendingQueue;
  #parkedWrites: PendingRequest[] = [];
  #parkedBytes = 0;

  constructor(requester: Requester, queue: PendingQueue) {
    this.#requester = requester;
    this.#queue = queue;
  }

  /** While writes are parked, only further writes that join them may start. */
  get hasParked(): boolean {
    return this.#parkedWrites.length > 0;
  }

  /** Whether a request has to wait for earlier writes, and can share a transaction with its neighbours. */
  mayPark(next: PendingRequest): boolean {
    if (!next.mayWake || !next.batchesByKey || !canShareTransaction(this.#requester.session)) return false;
    if (this.#parkedBytes + next.requestBytes > clientLimits.wakingWriteBatchBytesMax) return false;
    return this.hasParked || this.#queue.isBlockedOnlyByWrites(next);
  }

  park(pending: PendingRequest): void {
    this.#parkedWrites.push(pending);
    this.#parkedBytes += pending.requestBytes;
  }

  /** Starts the parked writes if all earlier requests have finished. */
  startIfReady(): void {
    const parkedWrites = this.#parkedWrites;
    const [first] = parkedWrites;
    if (first === undefined || this.#queue.nonPublishCount > parkedWrites.length) return;
    this.#parkedWrites = [];
    this.#parkedBytes = 0;
    // Later updates of these keys must wait, because these writes don't pass through the keys' queues at once.
    for (const pending of parkedWrites) pending.batchesByKey = false;
    void this.#run(first, parkedWrites);
  }

  /** Never rejects. */
  async #run(first: PendingRequest, writes: readonly PendingRequest[]): Promise<void> {
    const requester = this.#requester;
    const { session } = requester;
    const calls = writes.map(toCall);
    const keys = calls.flatMap(({ command, args }) => args[command.keyIndex ?? 1] ?? []);
    // A region may have been added since the writes were parked. The reply of a forwarded transaction could not be split.
    const transactionReply: Reply | undefined =
      writes.length > 1 && canShareTransaction(session) && session.canRunAtomically(keys)
        ? await new Transaction(0, calls).run(session, first).catch(errorToReply)
        : undefined;
    const isOutcomeUnknown =
      transactionReply?.kind === 'error' && transactionReply.text.startsWith('UNKNOWN ');
    for (const [index, pending] of writes.entries()) {
      const reply =
        transactionReply?.kind === 'array'
          ? transactionReply.items[index]
          : isOutcomeUnknown
            ? transactionReply
            : undefined;
      // A refused transaction has changed nothing, so its writes run singly, and each gets its own reply.
      requester.settle(pending, reply ?? (await runNestedCall(session, toCall(pending), pending)));
    }
  }
}

/** A tracking client is excluded, because `NOLOOP` needs to know each of its commands. */
function canShareTransaction(session: Session): boolean {
  const { node, server, transaction } = session;
  return (
    transaction === undefined &&
    server.transactions === 'all' &&
    node.supportsTransactions &&
    (node.members.record.regions?.others.length ?? 0) === 0 &&
    server.tracking.getState(session) === undefined
  );
}
