/**
 * Runs commands that arrive over HTTP or from another region, rather than on a Redis connection. They run with the same ordering and
 * concurrency as a pipeline.
 */

import { clientLimits } from '../../client-limits.ts';
import type { Reservation } from '../../memory/reservation.ts';
import type { TimeSlices } from '../../operations/time-slices.ts';
import { nullReply, replyBytesOf, type Reply } from '../protocol/reply.ts';
import type { Session } from '../session.ts';
import { keysAtOnce } from '../engine/key-batches.ts';
import { PendingQueue } from './pending-queue.ts';
import { pendingOf, PendingReply, type Requester } from './pending-reply.ts';

/** A single call or a transaction. `args` is undefined for a transaction. */
export interface CallAside {
  readonly args?: readonly Buffer[];
  /** Executes the call. If it fails, the error becomes the reply. */
  readonly run: () => Promise<Reply>;
}

/** Options for a client that must get a reply to every call, even if the replies exceed the size limit. */
interface WholeRequest {
  /**
   * The errors that replace replies once the size limit is exceeded. `tooLong` is for a call that was executed, and `notRead` is for a
   * read-only call that was skipped.
   */
  readonly tooLong: Reply;
  readonly notRead: Reply;
  readonly slices: TimeSlices;
}

export class CallsAside implements Requester {
  readonly session: Session;
  readonly #whole: WholeRequest | undefined;
  readonly #queue = new PendingQueue();
  #replyBytes = 0;
  #ended = 0;
  #onEnd = (): void => {};

  /**
   * All replies stay in memory until the last one arrives, so their total size is limited. If `whole` is omitted, exceeding the limit
   * prevents further calls from starting.
   */
  constructor(session: Session, whole?: WholeRequest) {
    this.session = session;
    this.#whole = whole;
  }

  /** Resolves to the replies of the calls that were started. At least one call is always started. */
  async run(calls: readonly CallAside[]): Promise<readonly Reply[]> {
    const begun: PendingReply[] = [];
    const { request } = this.session;
    if (request !== undefined && calls.length > 1)
      request.reservation.lumpBytes = clientLimits.replyLumpBytes;
    for (const { args, run } of calls) {
      if (this.#whole?.slices.isOver === true) await this.#whole.slices.next();
      // A transaction must not run concurrently with other calls.
      const pending = args === undefined ? new PendingReply(this) : pendingOf(this, args, 0);
      while (pending.reply === undefined && !this.#mayBegin(pending)) await this.#nextEnd();
      if (this.#isFull && this.#whole === undefined) break;
      if (this.#isFull && pending.command?.flags.includes('write') === false && pending.access !== 'ahead')
        pending.reply ??= this.#whole?.notRead;
      begun.push(pending);
      if (pending.reply !== undefined) continue;
      this.#queue.begin(pending);
      run().then(
        (reply) => this.settle(pending, reply),
        (error: unknown) => pending.onThrown(error),
      );
    }
    while (this.#queue.running > 0) await this.#nextEnd();
    return begun.map(({ reply = nullReply }) => reply);
  }

  reserve(): Reservation {
    throw new Error('expected the calls to share the reservation of their request');
  }

  settle(pending: PendingReply, reply: Reply): void {
    this.#queue.end(pending);
    const bytes = replyBytesOf(reply);
    this.#replyBytes += bytes;
    const refusal = this.#isFull ? this.#whole?.tooLong : undefined;
    const { request } = this.session;
    if (refusal !== undefined && request !== undefined)
      request.usedBytes = Math.max(0, request.usedBytes - bytes);
    pending.answer(refusal ?? reply, bytes);
    this.#ended++;
    // Drop finished calls, since the conflict check scans the whole queue.
    while (this.#queue.head?.running === false) this.#queue.shift();
    this.#onEnd();
  }

  #mayBegin(next: PendingReply): boolean {
    // Allow fewer concurrent reads than other calls, since each read may return a value of the maximum size.
    const runningMax =
      next.access === 'read' ? keysAtOnce(this.#ended, this.#replyBytes) : clientLimits.clientPipelineMax;
    return (this.#whole === undefined || this.#queue.running < runningMax) && this.#queue.allows(next);
  }

  get #isFull(): boolean {
    return this.#replyBytes > clientLimits.clientOutputBytesMax;
  }

  #nextEnd(): Promise<void> {
    return new Promise((resolve) => (this.#onEnd = resolve));
  }
}
