/**
 * Carries client requests between two processes: to another region (regions/home-forwarder.ts), or to another worker of this node
 * (workers/worker-requests.ts). A request is opaque here. It is sent at most once, and the receiver ignores duplicates.
 */

import type { NodeId } from '../../core/config.ts';
import { assert, errorMessageOf } from '../../core/errors.ts';
import { serialNumberRange, unwrapSerial } from '../../core/clock/serial-number.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PeerIdentity } from '../../ports/transport.ts';
import type { ForwardCancel, ForwardRequest } from '../../protocol/forward-messages.ts';
import { createRefusal } from '../../protocol/message-codec.ts';
import type { Reply } from '../../protocol/messages.ts';
import { regionLimits } from '../base/region-limits.ts';
import { ClientPresence, type WaitingClient } from '../requests/admission/departed-clients.ts';
import type { Refusal } from '../requests/api/write-validation.ts';
import type { CallResult, OnResult } from '../peers/rpc/remote-calls.ts';

/** The client of a request that a peer has forwarded to this node. */
export interface RemoteClient extends WaitingClient {
  readonly presence: ClientPresence;
  /** Called once, when the client disconnects or its node becomes unreachable. */
  onGone: () => void;
}

/** A frontend's handler for forwarded requests. Resolves to the reply, in the frontend's own encoding. */
export type ForwardHandler = (content: Uint8Array, client: RemoteClient) => Promise<Uint8Array>;

export interface ForwardedRequest {
  readonly service: string;
  readonly content: Uint8Array;
  /** How long to wait for the reply. The default is long enough for any non-blocking request. */
  readonly timeoutMs?: number | undefined;
  /** Aborts when the client may have given up. The receiver then takes it for disconnected. */
  readonly signal?: AbortSignal | undefined;
}

export type RefusedOutcome = { readonly kind: 'refused' } & Refusal;

export type ForwardOutcome =
  | { readonly kind: 'answered'; readonly content: Uint8Array }
  /** The request was refused, and changed nothing. */
  | RefusedOutcome
  /** The request may have run, or may still run. */
  | { readonly kind: 'unknown'; readonly message: string };

export type PeerIncarnation = Pick<PeerIdentity, 'id' | 'incarnation'>;

export interface ForwardedRequestsOptions {
  /** The prefix of the names of counters and log events. */
  readonly name: 'home' | 'workers';
  readonly call: (
    peer: NodeId,
    request: ForwardRequest | ForwardCancel,
    timeoutMs: number,
    onResult: OnResult,
  ) => void;
  readonly observer: Observer;
  /** See `NodeOptions.serialStart`. */
  readonly serialStart: number;
}

export class ForwardedRequests {
  readonly #options: ForwardedRequestsOptions;
  readonly #handlers = new Map<string, ForwardHandler>();
  /** The number of the latest request sent to each peer since this node started. Only its low 32 bits are sent. */
  readonly #lastSentSerials = new Map<NodeId, number>();
  readonly #inboundByPeer = new Map<NodeId, InboundRequests>();
  #bytesInFlight = 0;

  constructor(options: ForwardedRequestsOptions) {
    this.#options = options;
  }

  registerService(service: string, handler: ForwardHandler): void {
    this.#handlers.set(service, handler);
  }

  /** Never rejects. */
  sendTo(
    peer: NodeId,
    { service, content, signal, timeoutMs = regionLimits.forwardTimeoutMs }: ForwardedRequest,
  ): Promise<ForwardOutcome | 'not sent'> {
    const number = (this.#lastSentSerials.get(peer) ?? this.#options.serialStart) + 1;
    const cancel = (): void => {
      const { forwardTimeoutMs } = regionLimits;
      this.#options.call(peer, { kind: 'forward-end', number }, forwardTimeoutMs, () => undefined);
    };
    return new Promise((resolve) => {
      // If the request can't be sent, `call` calls the callback synchronously.
      let isSending = true;
      let wasSent = true;
      const request = { kind: 'forward', timeoutMs, number, service, content } as const;
      this.#options.call(peer, request, timeoutMs, (_, result) => {
        signal?.removeEventListener('abort', cancel);
        if (isSending) {
          wasSent = false;
          return;
        }
        const outcome = toForwardOutcome(peer, result);
        // The peer may only have paused, so tell it to cancel the request unless execution has started.
        if (outcome.kind === 'unknown') cancel();
        resolve(outcome);
      });
      isSending = false;
      if (!wasSent) return resolve('not sent');
      this.#lastSentSerials.set(peer, number);
      if (signal?.aborted === true) cancel();
      else signal?.addEventListener('abort', cancel, { once: true });
    });
  }

  /** Serves a request from a peer, or answers it with `refusal`. Returns undefined for a duplicate request. Never rejects. */
  handleRequest(
    from: PeerIdentity,
    request: ForwardRequest | ForwardCancel,
    refusal?: Reply,
  ): Promise<Reply> | undefined {
    const inbound = this.#getInbound(from);
    if (request.kind === 'forward-end') {
      inbound?.clients.get(request.number)?.disconnect();
      return Promise.resolve(emptyReply);
    }
    if (inbound?.tryAccept(request.number) !== true) {
      this.#options.observer.count(`${this.#options.name}.came-again`);
      return undefined;
    }
    if (refusal !== undefined) return Promise.resolve(refusal);
    const handler = this.#handlers.get(request.service);
    if (handler === undefined) {
      return Promise.resolve(
        createRefusal('NOT_READY', `this node is not ready to serve forwarded ${request.service} requests`),
      );
    }
    const { length } = request.content;
    if (this.#bytesInFlight > 0 && this.#bytesInFlight + length > regionLimits.forwardBufferBytesMax) {
      return Promise.resolve(
        createRefusal('OVERLOADED', 'the memory limit for forwarded requests has been reached'),
      );
    }
    return this.#execute(request, { handler, inbound });
  }

  async #execute(
    { number, content }: ForwardRequest,
    { handler, inbound }: { readonly handler: ForwardHandler; readonly inbound: InboundRequests },
  ): Promise<Reply> {
    const client = new ForwardedClient();
    inbound.clients.set(number, client);
    this.#bytesInFlight += content.length;
    this.#options.observer.count(`${this.#options.name}.served`);
    try {
      const replyContent = await handler(content, client);
      assert(
        replyContent.length <= regionLimits.forwardContentBytesMax,
        'the reply to a forwarded request must fit in one frame',
      );
      return { kind: 'forwarded', content: replyContent };
    } catch (error) {
      this.#options.observer.log(
        'error',
        `${this.#options.name}.failed`,
        `a forwarded request failed: ${errorMessageOf(error)}`,
      );
      return emptyReply;
    } finally {
      this.#bytesInFlight -= content.length;
      inbound.clients.delete(number);
    }
  }

  /** Called when a peer becomes unreachable. Treats the clients of its forwarded requests as disconnected. */
  onPeerLost({ id, incarnation }: PeerIncarnation): void {
    const inbound = this.#inboundByPeer.get(id);
    if (inbound?.incarnation !== incarnation) return;
    for (const client of inbound.clients.values()) client.disconnect();
  }

  /** Returns the tracker for requests from this incarnation of a peer; undefined if a newer incarnation is known. */
  #getInbound({ id, incarnation }: PeerIdentity): InboundRequests | undefined {
    const existing = this.#inboundByPeer.get(id);
    if (existing !== undefined && existing.incarnation >= incarnation) {
      return existing.incarnation === incarnation ? existing : undefined;
    }
    if (existing !== undefined) this.onPeerLost({ id, incarnation: existing.incarnation });
    const inbound = new InboundRequests(incarnation);
    this.#inboundByPeer.set(id, inbound);
    return inbound;
  }
}

class ForwardedClient implements RemoteClient {
  readonly presence = new ClientPresence();
  isDisconnected = false;
  onGone = (): void => undefined;

  disconnect(): void {
    if (this.isDisconnected) return;
    this.isDisconnected = true;
    this.onGone();
  }
}

/** Tracks the requests received from one incarnation of a peer, to detect duplicates and to cancel requests. */
class InboundRequests {
  readonly incarnation: number;
  /** The clients of the requests in flight, by request number. */
  readonly clients = new Map<number, ForwardedClient>();
  /** Every request up to this number has either arrived or is considered lost. */
  #contiguousUpTo = 0;
  /** The highest number so far, restored to its full value. */
  #highestSerial: number | undefined;
  readonly #outOfOrderSerials = new Set<number>();

  constructor(incarnation: number) {
    this.incarnation = incarnation;
  }

  /** Records the arrival of a request. Returns false if it is a duplicate, or was already considered lost. */
  tryAccept(lowBits: number): boolean {
    // The sender's count may have wrapped before its first request arrived here, so the low bits can be anything, even 0.
    const serial =
      this.#highestSerial === undefined
        ? serialNumberRange + lowBits
        : unwrapSerial(lowBits, this.#highestSerial);
    this.#highestSerial = Math.max(this.#highestSerial ?? 0, serial);
    if (serial <= this.#contiguousUpTo || this.#outOfOrderSerials.has(serial)) return false;
    this.#outOfOrderSerials.add(serial);
    // Skip the gap once too many later requests have arrived. Otherwise a lost request would make `#outOfOrderSerials` grow without bound.
    if (this.#outOfOrderSerials.size > regionLimits.forwardReorderMax)
      this.#contiguousUpTo = Math.min(...this.#outOfOrderSerials) - 1;
    while (this.#outOfOrderSerials.delete(this.#contiguousUpTo + 1)) this.#contiguousUpTo++;
    return true;
  }
}

const emptyReply: Reply = { kind: 'forwarded', content: new Uint8Array(0) };

function toForwardOutcome(peer: NodeId, result: CallResult): ForwardOutcome {
  if (result.kind === 'refused') return { kind: 'refused', code: result.code, message: result.message };
  if (result.kind === 'forwarded' && result.content.length > 0) {
    return { kind: 'answered', content: result.content };
  }
  return { kind: 'unknown', message: `the request was forwarded to ${peer}, but its reply was lost` };
}
