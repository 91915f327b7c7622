/**
 * An HTTP client for bulk requests to one node. It retries a request if the node is busy, is restarting or has no quorum, so every request
 * must be idempotent, or be sent with `isAtMostOnce`. The first attempts of concurrent requests share batches.
 */

import type { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

import * as z from 'zod';

import { formatAnnouncement, toolHeader, type ToolName, type ToolOptions } from '../api/tool-announcement.ts';
import { createKeepAliveAgent, requestNode, type NodeReply } from '../program/api-client/node-client.ts';
import { formatAddress, type Address } from '../program/address.ts';
import { CommandFailure } from '../program/command-failure.ts';
import { throwIfAuthFailed, formatErrorReply, parseReply } from '../program/api-client/reply-fields.ts';
import type { ReplyReservation } from './reply-budget.ts';
import { RequestBatches, type BulkRequest } from './request-batches.ts';

const requestTimeoutMs = 30_000;
const backoffMsMin = 100;
const backoffMsMax = 2_000;
const retryTimeoutMsDefault = 60_000;
/** The server errors that say "not supported", for example at this compatibility level. */
const permanentStatuses = new Set([501, 505]);
const notAppliedSchema = z.object({ outcome: z.literal('not-applied') });

/** Maximum requests in flight. It is high enough for writes to share fsyncs, and low enough to leave capacity for other clients. */
const concurrencyMax = 256;
/** Maximum open connections. A connection carries one request at a time, so additional requests wait for a free connection. */
const connectionsMax = 64;

/** The cluster cannot read or write this key, although it serves other keys. */
export class KeyRefusedError extends CommandFailure {}

/** The key was still unavailable when the retry timeout expired. */
export class KeyUnavailableError extends KeyRefusedError {}

export type HttpReply = Extract<NodeReply, { readonly kind: 'answered' }>;

export interface RetryOptions {
  readonly retryTimeoutMs?: number;
  /** Set if the node was just found not to be ready. A failed request then throws `CommandFailure` at once. */
  readonly failsFast?: boolean;
  /** Set if a 401 may concern only this request: an anonymous client gets that status instead of 403. */
  readonly mayNeedLogin?: boolean;
  /** Set to throw `KeyRefusedError` instead of resending a write that may have taken effect. The request must accept JSON. */
  readonly isAtMostOnce?: boolean;
  /** For a read: the reservation that its reply must fit, unless that is small enough for a batch. */
  readonly reservation?: ReplyReservation | undefined;
}

export class RetryingClient implements Disposable {
  readonly #address: Address;
  readonly #retryTimeoutMs: number;
  readonly #agent: Agent;
  readonly #batches = new RequestBatches((request) => this.#sendOnce(request));
  /** Resumes each request that waits for a connection: with undefined once it has one, or else with its failure. */
  readonly #waiting: ((failure?: NodeReply) => void)[] = [];
  #busyConnectionCount = 0;

  constructor(address: Address, retryTimeoutMs = retryTimeoutMsDefault) {
    this.#address = address;
    this.#retryTimeoutMs = retryTimeoutMs;
    this.#agent = createKeepAliveAgent(address, connectionsMax);
  }

  /**
   * Retries until it gets a reply that a retry would not change, and returns that reply. When the retry timeout expires, throws `KeyUnavailableError`
   * if the node is ready to serve other requests, and `CommandFailure` otherwise.
   */
  async send(
    request: BulkRequest,
    {
      retryTimeoutMs = this.#retryTimeoutMs,
      failsFast = false,
      mayNeedLogin = false,
      isAtMostOnce = false,
      reservation,
    }: RetryOptions = {},
  ): Promise<HttpReply> {
    let deadlineMs = performance.now() + retryTimeoutMs;
    // The wait for a reservation says nothing about the node.
    const onWaited = (waitedMs: number): void => void (deadlineMs += waitedMs);
    for (let backoffMs = backoffMsMin; ; backoffMs = Math.min(2 * backoffMs, backoffMsMax)) {
      const mayBatch = backoffMs === backoffMsMin && !isAtMostOnce;
      const reply =
        (mayBatch ? await this.#batches.trySend(request) : undefined) ??
        (await (reservation ? this.#sendReserved(request, reservation, onWaited) : this.#sendOnce(request)));
      // A 403 is not an authentication failure: the user may still have permission for other requests.
      if (reply.kind === 'answered' && reply.status !== 403 && !(mayNeedLogin && reply.status === 401))
        throwIfAuthFailed(this.#address, reply);
      if (reply.kind === 'answered' && (reply.status < 500 || permanentStatuses.has(reply.status)))
        return reply;
      if (reply.kind === 'unreachable' && reply.isUntrusted === true)
        throw new CommandFailure(`${formatAddress(this.#address)}: ${reply.message}`);
      if (isAtMostOnce && mayHaveTakenEffect(reply))
        throw new KeyRefusedError(
          `it is unknown whether the key was written: ${this.#describeFailure(reply)}`,
        );
      if (failsFast) throw new CommandFailure(this.#describeFailure(reply));
      if (performance.now() + backoffMs > deadlineMs) {
        const isKeySpecific = reply.kind === 'answered' && (await this.#isReady());
        throw new (isKeySpecific ? KeyUnavailableError : CommandFailure)(this.#describeFailure(reply));
      }
      await sleep(backoffMs);
    }
  }

  /** Names the tool in the node's audit log. A failure is left to the tool's own requests, which can explain it. */
  async announce(tool: ToolName, options: ToolOptions): Promise<void> {
    const headers = { [toolHeader]: formatAnnouncement(tool, options) };
    await this.#sendOnce({ method: 'GET', path: '/user', headers });
  }

  [Symbol.dispose](): void {
    this.#agent.destroy();
  }

  /** Repeats the read until its reply fits the reservation. It waits without a connection, which the keys that it waits for may need. */
  async #sendReserved(
    request: BulkRequest,
    reservation: ReplyReservation,
    onWaited: (waitedMs: number) => void,
  ): Promise<NodeReply> {
    for (;;) {
      const startMs = performance.now();
      await reservation.reserve();
      onWaited(performance.now() - startMs);
      const head: { isAccepted?: boolean } = {};
      const tryAccept = (status: number, bytes: number): boolean =>
        reservation.tryAccept(countHeldBytes(status, bytes));
      const reply = await this.#sendOnce({
        ...request,
        acceptsReply: (status, { 'content-length': length }) =>
          length === undefined || (head.isAccepted = tryAccept(status, Number(length))),
      });
      // A node always sends the length, but a proxy may remove it. The size is then known only from the body.
      if (head.isAccepted ?? (reply.kind !== 'answered' || tryAccept(reply.status, reply.body.length)))
        return reply;
    }
  }

  /**
   * The timeout starts once the request has a connection, because large values on a slow link make the wait for one long. If a request
   * times out, the waiting ones fail with it, so that a frozen node does not take a timeout for each of their turns.
   */
  async #sendOnce(request: BulkRequest): Promise<NodeReply> {
    if (this.#busyConnectionCount < connectionsMax) this.#busyConnectionCount++;
    else {
      const failure = await new Promise<NodeReply | undefined>((resolve) => void this.#waiting.push(resolve));
      if (failure !== undefined) return failure;
    }
    try {
      const options = { ...request, timeoutMs: requestTimeoutMs, agent: this.#agent };
      const reply = await requestNode(this.#address, options);
      if (reply.kind !== 'answered' && reply.failure === 'timeout')
        for (const resume of this.#waiting.splice(0)) resume({ ...reply, kind: 'unreachable' });
      return reply;
    } finally {
      const resume = this.#waiting.shift();
      if (resume === undefined) this.#busyConnectionCount--;
      else resume();
    }
  }

  async #isReady(): Promise<boolean> {
    const probe = { method: 'GET', path: '/ready', timeoutMs: requestTimeoutMs };
    const reply = await requestNode(this.#address, probe);
    return reply.kind === 'answered' && reply.status === 200;
  }

  #describeFailure(reply: NodeReply): string {
    const addressText = formatAddress(this.#address);
    if (reply.kind !== 'answered') return `${addressText} is not responding: ${reply.message}`;
    return `${addressText}: ${formatErrorReply(reply.status, reply.body)}`;
  }
}

/** The bytes that a reply makes its key hold. A part of a collection, or a list of siblings, is still held while the next reply arrives. */
function countHeldBytes(status: number, bytes: number): number {
  return status === 206 || status === 300 ? 2 * bytes : bytes;
}

function mayHaveTakenEffect(reply: NodeReply): boolean {
  return reply.kind === 'answered'
    ? parseReply(reply.body, notAppliedSchema) === undefined
    : reply.kind === 'unanswered';
}

/** Calls `work` for each item, with limited concurrency. After a failure, no more calls are started. */
export async function forEachConcurrently<Item>(
  items: readonly Item[],
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const remaining = items.values();
  let hasFailed = false;
  const worker = async (): Promise<void> => {
    for (const item of remaining) {
      if (hasFailed) return;
      try {
        await work(item);
      } catch (error) {
        hasFailed = true;
        throw error;
      }
    }
  };
  // All calls must finish before the caller continues or reports the failure.
  const results = await Promise.allSettled(Array.from({ length: concurrencyMax }, worker));
  const failure = results.find((result) => result.status === 'rejected');
  if (failure !== undefined) throw failure.reason;
}
