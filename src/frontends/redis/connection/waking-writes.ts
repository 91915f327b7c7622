/**
 * Keeps pipelines of waking writes fast. A waking write, such as `RPUSH`, can wake a blocked client, who must then see all earlier writes
 * of the connection. Running such writes one by one would cost a round trip each. So consecutive waking writes that have to wait are
 * *parked*, and then run as one transaction, in which none can become visible before another. A script is only a possible waking
 * write, so it starts early (scripts/early-scripts.ts).
 */

import { clientLimits } from '../../client-limits.ts';
import type { Reply } from '../protocol/reply.ts';
import { runNestedCall } from '../engine/run-call.ts';
import type { Session } from '../session.ts';
import { replyOfThrown } from '../engine/store-replies.ts';
import { Transaction } from '../transactions/transaction.ts';
import type { PendingQueue } from './pending-queue.ts';
import { callOf, type PendingReply, type Requester } from './pending-reply.ts';

/** An application whose scripts all wake clients, such as a job queue, wastes a pipeline of runs only once in this many scripts. */
const cautiousScriptsMax = 1_000;

export class WakingWrites {
  readonly #requester: Requester;
  readonly #queue: PendingQueue;
  #parked: PendingReply[] = [];
  #parkedBytes = 0;
  /** The number of scripts that still wait from the start, because a recent script had to run twice. */
  #cautiousScripts = 0;

  constructor(requester: Requester, queue: PendingQueue) {
    this.#requester = requester;
    this.#queue = queue;
  }

  /** While writes are parked, only further writes that join them may start. */
  get hasParked(): boolean {
    return this.#parked.length > 0;
  }

  /** Whether a request has to wait for earlier writes, and can share a transaction with its neighbours. */
  mayPark(next: PendingReply): boolean {
    if (!next.mayWake || !next.followsTogether || !sharesTransactions(this.#requester.session)) return false;
    if (this.#parkedBytes + next.requestBytes > clientLimits.wakingWriteBytesAtOnce) return false;
    return this.hasParked || this.#queue.holdsBackWakingWrite(next);
  }

  /** Whether a request that may not start yet is a script that can start nevertheless. If so, marks it. */
  startsEarly(next: PendingReply): boolean {
    const queue = this.#queue;
    if (!next.mayWake || next.command?.script === undefined || this.#cautiousScripts > 0) return false;
    if (next.isForHome || !queue.allows(next, 'unless it wakes')) return false;
    next.earlierWrites = {
      areRunning: () => queue.hasWriteBefore(next),
      finished: () => {
        this.#cautiousScripts = cautiousScriptsMax;
        return queue.afterWritesBefore(next);
      },
    };
    return true;
  }

  onStarted({ command }: PendingReply): void {
    if (this.#cautiousScripts > 0 && command?.script !== undefined) this.#cautiousScripts--;
  }

  park(pending: PendingReply): void {
    this.#parked.push(pending);
    this.#parkedBytes += pending.requestBytes;
  }

  /** Starts the parked writes if all earlier requests have finished. */
  startWhenDue(): void {
    const parked = this.#parked;
    const [first] = parked;
    if (first === undefined || this.#queue.blocking > parked.length) return;
    this.#parked = [];
    this.#parkedBytes = 0;
    // Later updates of these keys must wait, because these writes don't pass through the keys' queues at once.
    for (const pending of parked) pending.followsTogether = false;
    void this.#run(first, parked);
  }

  /** Never rejects. */
  async #run(first: PendingReply, writes: readonly PendingReply[]): Promise<void> {
    const requester = this.#requester;
    const { session } = requester;
    const calls = writes.map(callOf);
    const keys = calls.flatMap(({ command, args }) => args[command.keyAt ?? 1] ?? []);
    session.request = first;
    const shared: Reply | undefined =
      writes.length > 1 && session.areTogether(keys)
        ? await new Transaction(0, calls).run(session).catch(replyOfThrown)
        : undefined;
    const isUnknown = shared?.kind === 'error' && shared.text.startsWith('UNKNOWN ');
    for (const [at, pending] of writes.entries()) {
      const reply = shared?.kind === 'array' ? shared.items[at] : isUnknown ? shared : undefined;
      // A refused transaction has changed nothing, so its writes run singly, and each gets its own reply.
      if (reply === undefined) session.request = pending;
      requester.settle(pending, reply ?? (await runNestedCall(session, callOf(pending))));
    }
  }
}

/** A tracking client is excluded, because `NOLOOP` needs to know each of its commands. */
function sharesTransactions(session: Session): boolean {
  const { node, server, transaction } = session;
  return (
    transaction === undefined &&
    server.transactions === 'all' &&
    node.supportsTransactions &&
    (node.members.record.regions?.others.length ?? 0) === 0 &&
    server.tracking.getState(session) === undefined
  );
}
