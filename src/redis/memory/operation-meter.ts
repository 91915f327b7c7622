/**
 * Charges the memory of one operation (a command, script or transaction) to the reservation of its request (memory/reservation.ts).
 *
 * If the reservation cannot grow, the operation is *deferred*: its run is aborted before anything is proposed, and it runs again once the
 * memory is reserved. While an operation is deferred, the later operations of its connection are deferred too, so that pipelined updates
 * keep their order. They resume one at a time.
 */

import type { RequestTimeline } from '../../core/latency/request-timeline.ts';
import { errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import type { MaybeSliced } from '../../core/async/time-slicing.ts';
import type { Token } from '../../core/ring/token.ts';
import type { ReadMemoryBudget } from '../../node/requests/api/request-outcomes.ts';
import { clientLimits } from '../../serving/client-limits.ts';
import type { ReplyBudget } from '../../serving/memory/reply-budget.ts';
import type { Reservation } from '../../serving/memory/reservation.ts';
import {
  CommandError,
  OperationAbortedError,
  type ProtocolVersion,
  type Reply,
  type ErrorReply,
} from '../protocol/reply.ts';

const { clientOutputBytesMax } = clientLimits;

/** A client's request, which runs one or more operations. */
export interface MeteredRequest {
  readonly reservation: Reservation;
  /** The position of the request on its connection. */
  readonly order: number;
  /** The bytes that the request's operations have charged. */
  usedBytes: number;
  readonly timeline?: RequestTimeline | undefined;
}

/** One of several commands that share the memory of `request`. Each is timed on its own. */
export class RequestPart implements MeteredRequest {
  readonly reservation: Reservation;
  readonly order: number;
  readonly timeline: RequestTimeline;
  readonly #request: MeteredRequest;

  constructor(request: MeteredRequest, timeline: RequestTimeline) {
    this.reservation = request.reservation;
    this.order = request.order;
    this.timeline = timeline;
    this.#request = request;
  }

  get usedBytes(): number {
    return this.#request.usedBytes;
  }

  set usedBytes(bytes: number) {
    this.#request.usedBytes = bytes;
  }
}

/** The part of a session that its meters use. */
export interface MeteredClient {
  readonly server?: { readonly replyBudget: ReplyBudget };
  readonly protocol: ProtocolVersion;
  /** The operations that have been deferred and have not finished, in order. */
  readonly deferredMeters: OperationMeter[];
}

interface MeteredHandle {
  readonly operation: { meter?: OperationMeter | undefined };
}

/** The result of a deferred run. It never reaches a client. */
export const deferredReply: ErrorReply = {
  kind: 'error',
  text: 'ERR the command has to wait for memory',
  reason: 'deferred',
};
const noMemoryRefusal = { code: 'OVERLOADED', message: deferredReply.text } as const;

let meterCount = 0;

export class OperationMeter implements ReadMemoryBudget {
  /** Whether the operation only reads. Such an operation holds no key, so it can pause at no cost to others. */
  isReadOnly = false;
  /** Whether the current attempt is void. */
  isDeferred = false;
  readonly #client: MeteredClient;
  readonly #request: MeteredRequest | undefined;
  readonly #sequence = meterCount++;
  /** The sizes of the large records and the pages that were read. */
  #loadedSizes: Map<number | 'pages', number> | undefined;
  #loadedBytes = 0;
  /** The replies and the temporary data of the current run. */
  #replyBytes = 0;
  #scratchBytes = 0;
  /** This operation's part of `MeteredRequest.usedBytes`. */
  #usedBytes = 0;
  #neededBytes = 0;
  /** Resumes this operation, if it is waiting for earlier deferred operations. */
  #wake: (() => void) | undefined;

  /** Without a `request`, memory is not limited. */
  constructor(client: MeteredClient, request: MeteredRequest | undefined) {
    this.#client = client;
    this.#request = request;
  }

  get protocol(): ProtocolVersion {
    return this.#client.protocol;
  }

  get timeline(): RequestTimeline | undefined {
    return this.#request?.timeline;
  }

  get hasClientConnection(): boolean {
    return this.#request !== undefined;
  }

  get isOverdrawn(): boolean {
    return this.#request?.reservation.account.budget.isOverdrawn === true;
  }

  get replyBytes(): number {
    return this.#replyBytes;
  }

  /**
   * Runs `attempt` until it is not deferred. `attempt` resolves to `deferredReply` if it was deferred and changed nothing. Rejects with
   * `OVERLOADED` if the memory does not become free in time.
   */
  run(attempt: () => Promise<Reply>): Promise<Reply> {
    if (this.#request === undefined) return attempt();
    return attempt().then(
      (reply) => {
        if (this.#shouldRetry(reply)) return this.#retry(attempt);
        this.#finish();
        return reply;
      },
      (error: unknown) => {
        if (this.isDeferred && this.isReadOnly) return this.#retry(attempt);
        this.#finish();
        throw error;
      },
    );
  }

  /** An update is repeated only if the store confirms that the aborted run is its result. An earlier run may have been committed. */
  #shouldRetry(reply: Reply): boolean {
    return this.isDeferred && (this.isReadOnly || (reply.kind === 'error' && reply.reason === 'deferred'));
  }

  async #retry(attempt: () => Promise<Reply>): Promise<Reply> {
    const request = this.#request;
    this.releaseReads();
    this.resetRunCharges();
    this.#updateUsage();
    this.timeline?.enter('memory');
    try {
      while (this.#client.deferredMeters[0] !== this) await new Promise<void>((wake) => (this.#wake = wake));
      const { usedBytes = 0, reservation } = request ?? {};
      const bytesMax = reservation?.account.budget.limits.requestBytesMax ?? 0;
      await reservation?.wait(Math.min(usedBytes + this.#neededBytes, bytesMax), {
        retainedBytes: usedBytes,
      });
    } catch (error) {
      this.#finish();
      throw error;
    } finally {
      this.isDeferred = false;
    }
    this.timeline?.enter('replicas');
    return await this.run(attempt);
  }

  /** Keeps only the charge for the reply, and lets the next deferred operation resume. */
  #finish(): void {
    if (this.#usedBytes > this.#replyBytes) {
      this.releaseReads();
      this.#scratchBytes = 0;
      this.#updateUsage();
    }
    const { deferredMeters } = this.#client;
    const index = deferredMeters.length === 0 ? -1 : deferredMeters.indexOf(this);
    if (index < 0) return;
    deferredMeters.splice(index, 1);
    const [next] = deferredMeters;
    if (next !== undefined) next.#wake?.();
  }

  /** Starts a run of `work`, unless the operation is deferred. The charges of earlier runs are dropped. */
  begin<Handle extends MeteredHandle>(
    handle: Handle,
    work: (handle: Handle) => MaybeSliced<Reply>,
  ): MaybeSliced<Reply> {
    if (this.#shouldDefer()) return deferredReply;
    this.resetRunCharges();
    handle.operation.meter = this;
    return work(handle);
  }

  /** Drops the charges of the current run, but keeps the reservation for the next run. */
  resetRunCharges(): void {
    this.#replyBytes = this.#scratchBytes = 0;
  }

  /** Drops the charges of the current run, and returns their memory to the budget. */
  release(): void {
    if (this.#usedBytes === 0 && this.#neededBytes === 0) return;
    this.resetRunCharges();
    this.#updateUsage();
    this.#request?.reservation.resize(this.#request.usedBytes);
  }

  #shouldDefer(): boolean {
    const first = this.#client.deferredMeters[0];
    if (first !== undefined && first.#isBefore(this)) this.#defer(0);
    return this.isDeferred;
  }

  #isBefore(other: OperationMeter): boolean {
    const [order, otherOrder] = [this.#request?.order ?? 0, other.#request?.order ?? 0];
    return order === otherOrder ? this.#sequence < other.#sequence : order < otherOrder;
  }

  get isRevoked(): boolean {
    return this.#request?.reservation.account.isClosed === true;
  }

  admit(subject: Token | 'pages', bytes: number): ReturnType<ReadMemoryBudget['admit']> {
    const sizeKey = subject === 'pages' ? subject : subject.low;
    const loadedSizes = (this.#loadedSizes ??= new Map());
    this.#loadedBytes += bytes - (loadedSizes.get(sizeKey) ?? 0);
    loadedSizes.set(sizeKey, bytes);
    try {
      // Pages are loaded in several rounds, so ask for more than the next round needs.
      return this.#reserveOrDefer(0, subject === 'pages' && this.#wasDeferred ? 2 : 1)
        ? undefined
        : noMemoryRefusal;
    } catch (error) {
      return { code: errorCodeOf(error), message: errorMessageOf(error) };
    }
  }

  /** Whether an earlier attempt already had a reservation, which turned out to be too small. */
  get #wasDeferred(): boolean {
    return this.#neededBytes > 0;
  }

  /** Drops the charge for the records and pages that were read. */
  releaseReads(): void {
    this.#loadedSizes = undefined;
    this.#loadedBytes = 0;
  }

  /** Reserves memory for a reply of about this size, before it is built. Like the two methods below, it may abort the operation. */
  expectReply(bytes: number): void {
    this.#reserveOrAbort(Math.min(bytes, clientOutputBytesMax), 1);
  }

  /** Charges part of a reply. `isLast` means that the reply will not grow further. */
  chargeReply(bytes: number, isLast?: 'last'): void {
    this.#replyBytes += bytes;
    this.#reserveOrAbort(0, isLast === undefined ? 2 : 1);
  }

  /** Reserves memory for temporary data, such as the members of a set that is being sorted. The largest amount of a run counts. */
  reserveScratch(bytes: number): void {
    if (bytes <= this.#scratchBytes) return;
    this.#scratchBytes = bytes;
    this.#reserveOrAbort(0, this.#wasDeferred ? 2 : 1);
  }

  #reserveOrAbort(expectedBytes: number, growthFactor: number): void {
    try {
      if (this.#reserveOrDefer(expectedBytes, growthFactor)) return;
    } catch (error) {
      throw new OperationAbortedError(new CommandError(`ERR ${errorMessageOf(error)}`));
    }
    throw new OperationAbortedError(new CommandError(deferredReply.text, undefined, 'deferred'));
  }

  /** Grows the reservation, or defers the operation until `growthFactor` times its current need is free. */
  #reserveOrDefer(expectedBytes: number, growthFactor: number): boolean {
    const request = this.#request;
    if (request === undefined) return true;
    this.#updateUsage();
    const bytes = Math.max(this.#loadedBytes, this.#replyBytes + expectedBytes) + this.#scratchBytes;
    const total = request.usedBytes - this.#usedBytes + bytes;
    const { unreservedBytesMax } = this.#client.server?.replyBudget.allowances ?? clientLimits;
    if (!this.isDeferred && (total <= unreservedBytesMax || request.reservation.tryGrow(total))) return true;
    this.#defer(Math.min(growthFactor * bytes, bytes + clientOutputBytesMax));
    return false;
  }

  /** A reply mostly consists of views of what was read, so only the larger of the two counts. */
  #updateUsage(): void {
    const bytes = Math.max(this.#loadedBytes, this.#replyBytes) + this.#scratchBytes;
    if (this.#request !== undefined) this.#request.usedBytes += bytes - this.#usedBytes;
    this.#usedBytes = bytes;
  }

  #defer(neededBytes: number): void {
    this.isDeferred = true;
    this.#neededBytes = Math.max(this.#neededBytes, neededBytes);
    const { deferredMeters } = this.#client;
    if (!deferredMeters.includes(this))
      deferredMeters.splice(deferredMeters.findLastIndex((other) => other.#isBefore(this)) + 1, 0, this);
  }
}
