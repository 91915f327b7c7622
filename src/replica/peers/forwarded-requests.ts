/**
 * Carries client requests between two processes: to another region (regions/home-requests.ts), or to another worker of this node
 * (workers/worker-requests.ts). A request is opaque here. It is sent at most once, and the receiver ignores duplicates.
 */

import type { NodeId } from '../../core/config.ts';
import { assert, errorMessageOf, type ErrorCode } from '../../core/errors.ts';
import { serialValues, unwrapSerial } from '../../core/clock/serial-number.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PeerIdentity } from '../../ports/transport.ts';
import type { ForwardEnd, ForwardRequest } from '../../protocol/forward-messages.ts';
import type { Reply } from '../../protocol/messages.ts';
import { regionLimits } from '../regions/region-limits.ts';
import type { WaitingClient } from '../requests/admission/admission-gate.ts';
import type { Refusal } from '../requests/api/write-validation.ts';
import type { CallResult, OnResult } from './rpc/remote-calls.ts';

/** The client of a request that a peer has forwarded to this node. */
export interface DistantClient extends WaitingClient {
  /** Called once, when the client disconnects or its node becomes unreachable. */
  onGone: () => void;
}

/** A frontend's handler for forwarded requests. Resolves to the reply, in the frontend's own encoding. */
export type ForwardService = (content: Uint8Array, client: DistantClient) => Promise<Uint8Array>;

export interface ForwardedRequest {
  readonly service: string;
  readonly content: Uint8Array;
  /** How long to wait for the reply. The default is long enough for any non-blocking request. */
  readonly timeoutMs?: number | undefined;
  /** Aborts when the client disconnects. */
  readonly signal?: AbortSignal | undefined;
}

export type Refused = { readonly kind: 'refused' } & Refusal;

export type ForwardAnswer =
  | { readonly kind: 'answered'; readonly content: Uint8Array }
  /** The request was refused, and changed nothing. */
  | Refused
  /** The request may have run, or may still run. */
  | { readonly kind: 'unknown'; readonly message: string };

export type LifeOfPeer = Pick<PeerIdentity, 'id' | 'incarnation'>;

export interface ForwardedRequestsOptions {
  /** The prefix of the names of counters and log events. */
  readonly name: 'home' | 'workers';
  readonly ask: (
    peer: NodeId,
    request: ForwardRequest | ForwardEnd,
    timeoutMs: number,
    onResult: OnResult,
  ) => void;
  readonly observer: Observer;
  /** See `NodeOptions.serialStart`. */
  readonly serialStart: number;
}

export class ForwardedRequests {
  readonly #options: ForwardedRequestsOptions;
  readonly #services = new Map<string, ForwardService>();
  /** The number of the latest request sent to each peer since this node started. Only its low 32 bits are sent. */
  readonly #sent = new Map<NodeId, number>();
  readonly #arrivals = new Map<NodeId, Arrivals>();
  #bytesHere = 0;

  constructor(options: ForwardedRequestsOptions) {
    this.#options = options;
  }

  serve(service: string, carryOut: ForwardService): void {
    this.#services.set(service, carryOut);
  }

  /** Never rejects. */
  sendTo(
    peer: NodeId,
    { service, content, signal, timeoutMs = regionLimits.homeAnswerMsMax }: ForwardedRequest,
  ): Promise<ForwardAnswer | 'not sent'> {
    const number = (this.#sent.get(peer) ?? this.#options.serialStart) + 1;
    const end = (): void => {
      const { homeAnswerMsMax } = regionLimits;
      this.#options.ask(peer, { kind: 'forward-end', number }, homeAnswerMsMax, () => undefined);
    };
    return new Promise((resolve) => {
      // If the request can't be sent, `ask` calls the callback synchronously.
      let isLeaving = true;
      let hasLeft = true;
      const request = { kind: 'forward', timeoutMs, number, service, content } as const;
      this.#options.ask(peer, request, timeoutMs, (_, result) => {
        signal?.removeEventListener('abort', end);
        if (isLeaving) {
          hasLeft = false;
          return;
        }
        const answer = answerOf(peer, result);
        // The peer may only have stalled, so tell it to cancel the request unless execution has started.
        if (answer.kind === 'unknown') end();
        resolve(answer);
      });
      isLeaving = false;
      if (!hasLeft) return resolve('not sent');
      this.#sent.set(peer, number);
      signal?.addEventListener('abort', end, { once: true });
    });
  }

  /** Serves a request from a peer, or answers it with `refusal`. Returns undefined for a duplicate request. Never rejects. */
  answer(
    from: PeerIdentity,
    request: ForwardRequest | ForwardEnd,
    refusal?: Reply,
  ): Promise<Reply> | undefined {
    const arrivals = this.#arrivalsFrom(from);
    if (request.kind === 'forward-end') {
      arrivals?.clients.get(request.number)?.leave();
      return Promise.resolve(nothing);
    }
    if (arrivals?.isNew(request.number) !== true) {
      this.#options.observer.count(`${this.#options.name}.came-again`);
      return undefined;
    }
    if (refusal !== undefined) return Promise.resolve(refusal);
    const carryOut = this.#services.get(request.service);
    if (carryOut === undefined) {
      return Promise.resolve(
        refused('NOT_READY', `this node is not ready to serve forwarded ${request.service} requests`),
      );
    }
    const { length } = request.content;
    if (this.#bytesHere > 0 && this.#bytesHere + length > regionLimits.homeRequestBytesMax) {
      return Promise.resolve(
        refused('OVERLOADED', 'the memory limit for forwarded requests has been reached'),
      );
    }
    return this.#carryOut(request, { carryOut, arrivals });
  }

  async #carryOut(
    { number, content }: ForwardRequest,
    { carryOut, arrivals }: { readonly carryOut: ForwardService; readonly arrivals: Arrivals },
  ): Promise<Reply> {
    const client = new ClientFarAway();
    arrivals.clients.set(number, client);
    this.#bytesHere += content.length;
    this.#options.observer.count(`${this.#options.name}.served`);
    try {
      const answer = await carryOut(content, client);
      assert(
        answer.length <= regionLimits.homeContentBytesMax,
        'the reply to a forwarded request must fit in one frame',
      );
      return { kind: 'forwarded', content: answer };
    } catch (error) {
      this.#options.observer.log(
        'error',
        `${this.#options.name}.failed`,
        `a forwarded request failed: ${errorMessageOf(error)}`,
      );
      return nothing;
    } finally {
      this.#bytesHere -= content.length;
      arrivals.clients.delete(number);
    }
  }

  /** Called when a peer becomes unreachable. Treats the clients of its forwarded requests as disconnected. */
  lost({ id, incarnation }: LifeOfPeer): void {
    const arrivals = this.#arrivals.get(id);
    if (arrivals?.incarnation !== incarnation) return;
    for (const client of arrivals.clients.values()) client.leave();
  }

  /** Returns the tracker for requests from this incarnation of a peer; undefined if a newer incarnation is known. */
  #arrivalsFrom({ id, incarnation }: PeerIdentity): Arrivals | undefined {
    const known = this.#arrivals.get(id);
    if (known !== undefined && known.incarnation >= incarnation) {
      return known.incarnation === incarnation ? known : undefined;
    }
    if (known !== undefined) this.lost({ id, incarnation: known.incarnation });
    const arrivals = new Arrivals(incarnation);
    this.#arrivals.set(id, arrivals);
    return arrivals;
  }
}

class ClientFarAway implements DistantClient {
  isGone = false;
  onGone = (): void => undefined;

  leave(): void {
    if (this.isGone) return;
    this.isGone = true;
    this.onGone();
  }
}

/** Tracks the requests received from one incarnation of a peer, to detect duplicates and to cancel requests. */
class Arrivals {
  readonly incarnation: number;
  /** The clients of the requests in flight, by request number. */
  readonly clients = new Map<number, ClientFarAway>();
  /** Every request up to this number has either arrived or is considered lost. */
  #upTo = 0;
  /** The highest number so far, restored to its full value. */
  #highest: number | undefined;
  readonly #ahead = new Set<number>();

  constructor(incarnation: number) {
    this.incarnation = incarnation;
  }

  /** Records the arrival of a request. Returns false if it is a duplicate, or was already considered lost. */
  isNew(lowBits: number): boolean {
    // The sender's count may have wrapped before its first request arrived here, so the low bits can be anything, even 0.
    const number =
      this.#highest === undefined ? serialValues + lowBits : unwrapSerial(lowBits, this.#highest);
    this.#highest = Math.max(this.#highest ?? 0, number);
    if (number <= this.#upTo || this.#ahead.has(number)) return false;
    this.#ahead.add(number);
    // Skip the gap once too many later requests have arrived. Otherwise a lost request would make `#ahead` grow without bound.
    if (this.#ahead.size > regionLimits.homeRequestsAhead) this.#upTo = Math.min(...this.#ahead) - 1;
    while (this.#ahead.delete(this.#upTo + 1)) this.#upTo++;
    return true;
  }
}

const nothing: Reply = { kind: 'forwarded', content: new Uint8Array(0) };

function answerOf(peer: NodeId, result: CallResult): ForwardAnswer {
  if (result.kind === 'refused') return { kind: 'refused', code: result.code, message: result.message };
  if (result.kind === 'forwarded' && result.content.length > 0) {
    return { kind: 'answered', content: result.content };
  }
  return { kind: 'unknown', message: `the request was forwarded to ${peer}, but its reply was lost` };
}

function refused(code: ErrorCode, message: string): Reply {
  return { kind: 'refused', code, message };
}
