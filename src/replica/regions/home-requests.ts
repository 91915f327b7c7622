/**
 * Forwards client requests to the home region of their keys (the region that executes their writes), and serves the requests that other
 * regions forward here.
 *
 * A request is forwarded whole, in its frontend's own encoding, and the same frontend runs it in the home region. So a request needs only
 * one round trip between regions, and all its reads happen in the home region. A request is sent at most once. The receiving node ignores
 * duplicates, and never forwards the request any further. If the keys have moved to another region meanwhile, the request fails and changes
 * nothing.
 *
 * When a peer becomes unreachable, the requests sent to it have an unknown outcome. Requests received from that peer are cancelled if they
 * are still waiting to execute.
 */

import type { NodeId } from '../../core/config.ts';
import { assert, errorMessageOf, type ErrorCode } from '../../core/errors.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { Homes } from '../../core/ring/homes.ts';
import { anyRegion } from '../../core/ring/prefix-homes.ts';
import type { Regions } from '../../core/ring/regions.ts';
import { serialValues, unwrapSerial } from '../../core/serial-number.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PeerIdentity } from '../../ports/transport.ts';
import type { ForwardEnd, ForwardRequest } from '../../protocol/forward-messages.ts';
import type { Reply } from '../../protocol/messages.ts';
import type { CallResult, OnResult } from '../peers/remote-calls.ts';
import type { WaitingClient } from '../requests/admission-gate.ts';
import type { Refusal } from '../requests/version-check.ts';
import { regionLimits } from './region-limits.ts';

/** The client of a request that another region has forwarded to this node. */
export interface DistantClient extends WaitingClient {
  /** Called once, when the client disconnects or its node becomes unreachable. */
  onGone: () => void;
}

/** A frontend's handler for forwarded requests. Resolves to the reply, in the frontend's own encoding. */
export type HomeService = (content: Uint8Array, client: DistantClient) => Promise<Uint8Array>;

export interface HomeRequest {
  readonly service: string;
  /** Any one of the request's keys. The request is sent to a replica of this key if possible. */
  readonly key: Uint8Array;
  readonly content: Uint8Array;
  /** How long to wait for the reply. The default is long enough for any non-blocking request. */
  readonly timeoutMs?: number | undefined;
  /** Aborts when the client disconnects. */
  readonly signal?: AbortSignal | undefined;
}

type Refused = { readonly kind: 'refused' } & Refusal;

export type HomeAnswer =
  | { readonly kind: 'answered'; readonly content: Uint8Array }
  /** The request was refused, and changed nothing. */
  | Refused
  /** The request may have run, or may still run. */
  | { readonly kind: 'unknown'; readonly message: string };

/** The frontends' interface for forwarding requests to the home region. */
export interface HomeApi {
  /** Whether any key's home region is another region. This flag is checked on every request. */
  readonly isAway: boolean;
  /**
   * The home region of a key. `record` is the key under which its record is stored: for a key in a key group, the key of the group's
   * record. Undefined if the home region is this region, or if the key is active-active.
   */
  awayOf(record: Uint8Array): string | undefined;
  /** The default home region; undefined if it is this region. */
  readonly usual: string | undefined;
  /** Runs a request in `region`, at most once. Never rejects. */
  send(region: string, request: HomeRequest): Promise<HomeAnswer>;
  /** Registers the handler for the requests that other regions forward to `service`. */
  serve(service: string, carryOut: HomeService): void;
}

export type LifeOfPeer = Pick<PeerIdentity, 'id' | 'incarnation'>;

/** Finds nodes in other regions, and sends requests to them. */
export interface RegionWays {
  /**
   * Returns the live nodes of a region, with the key's replicas first. If this node has just started, waits briefly for its first contact
   * with the region.
   */
  nodesFor(region: string, key: Uint8Array): Promise<readonly NodeId[]>;
  ask(peer: NodeId, request: ForwardRequest | ForwardEnd, timeoutMs: number, onResult: OnResult): void;
}

export class HomeRequests implements HomeApi {
  isAway = false;
  readonly #ways: RegionWays;
  readonly #observer: Observer;
  readonly #homes = new Homes();
  readonly #services = new Map<string, HomeService>();
  /** The number of the latest request sent to each peer since this node started. Only its low 32 bits are sent. */
  readonly #sent = new Map<NodeId, number>();
  readonly #serialStart: number;
  readonly #arrivals = new Map<NodeId, Arrivals>();
  #bytesHere = 0;

  constructor(ways: RegionWays, observer: Observer, serialStart = 0) {
    this.#serialStart = serialStart;
    this.#ways = ways;
    this.#observer = observer;
  }

  follow(regions: Regions | undefined): void {
    this.#homes.follow(regions);
    const homes = [regions?.home, ...(regions?.homes ?? []).map(({ home }) => home)];
    this.isAway = homes.some((home) => home !== regions?.here && home !== anyRegion);
  }

  awayOf(record: Uint8Array): string | undefined {
    const home = this.#homes.of(keyBytes(record));
    return home.kind === 'away' ? home.region : undefined;
  }

  get usual(): string | undefined {
    return this.#homes.away;
  }

  serve(service: string, carryOut: HomeService): void {
    this.#services.set(service, carryOut);
  }

  async send(region: string, request: HomeRequest): Promise<HomeAnswer> {
    const { length } = request.content;
    if (length > regionLimits.homeContentBytesMax) {
      const tooLong = `a request of ${length} bytes is too large to forward to the home region of its keys, ${region}`;
      return { kind: 'refused', code: 'LIMIT_EXCEEDED', message: tooLong };
    }
    const message = `the home region of this key, ${region}, is unreachable`;
    let refusal: Refused = { kind: 'refused', code: 'HOME_AWAY', message };
    const nodes = await this.#ways.nodesFor(region, request.key);
    for (const peer of nodes.slice(0, regionLimits.homeNodesTried)) {
      const answer = await this.#sendTo(peer, request);
      if (answer === 'not sent') continue;
      this.#observer.count(`home.${answer.kind}`);
      if (answer.kind !== 'refused') return answer;
      // A refused request changes nothing, so it is safe to retry on another peer.
      refusal = answer;
    }
    if (refusal.code === 'HOME_AWAY') this.#observer.count('home.away');
    return refusal;
  }

  #sendTo(
    peer: NodeId,
    { service, content, signal, timeoutMs = regionLimits.homeAnswerMsMax }: HomeRequest,
  ): Promise<HomeAnswer | 'not sent'> {
    const number = (this.#sent.get(peer) ?? this.#serialStart) + 1;
    const end = (): void => {
      const { homeAnswerMsMax } = regionLimits;
      this.#ways.ask(peer, { kind: 'forward-end', number }, homeAnswerMsMax, () => undefined);
    };
    return new Promise((resolve) => {
      // If the request can't be sent, `ask` calls the callback synchronously.
      let isLeaving = true;
      let hasLeft = true;
      const request = { kind: 'forward', timeoutMs, number, service, content } as const;
      this.#ways.ask(peer, request, timeoutMs, (_, result) => {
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

  /** Serves a request from a node in another region. Returns undefined for a duplicate request. Never rejects. */
  answer(from: PeerIdentity, request: ForwardRequest | ForwardEnd): Promise<Reply> | undefined {
    const arrivals = this.#arrivalsFrom(from);
    if (request.kind === 'forward-end') {
      arrivals?.clients.get(request.number)?.leave();
      return Promise.resolve(nothing);
    }
    if (arrivals?.isNew(request.number) !== true) {
      this.#observer.count('home.came-again');
      return undefined;
    }
    const carryOut = this.#services.get(request.service);
    if (carryOut === undefined) {
      return Promise.resolve(
        refused('NOT_READY', `this node is not ready to serve forwarded ${request.service} requests`),
      );
    }
    const { length } = request.content;
    if (this.#bytesHere > 0 && this.#bytesHere + length > regionLimits.homeRequestBytesMax) {
      return Promise.resolve(
        refused('OVERLOADED', 'the memory limit for requests forwarded from other regions has been reached'),
      );
    }
    return this.#carryOut(request, { carryOut, arrivals });
  }

  async #carryOut(
    { number, content }: ForwardRequest,
    { carryOut, arrivals }: { readonly carryOut: HomeService; readonly arrivals: Arrivals },
  ): Promise<Reply> {
    const client = new ClientFarAway();
    arrivals.clients.set(number, client);
    this.#bytesHere += content.length;
    this.#observer.count('home.served');
    try {
      const answer = await carryOut(content, client);
      assert(
        answer.length <= regionLimits.homeContentBytesMax,
        'the reply to a forwarded request must fit in one frame',
      );
      return { kind: 'forwarded', content: answer };
    } catch (error) {
      this.#observer.log(
        'error',
        'home.failed',
        `a request from another region failed: ${errorMessageOf(error)}`,
      );
      return nothing;
    } finally {
      this.#bytesHere -= content.length;
      arrivals.clients.delete(number);
    }
  }

  /** Called when a node in another region becomes unreachable. Treats the clients of its forwarded requests as disconnected. */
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

function answerOf(peer: NodeId, result: CallResult): HomeAnswer {
  if (result.kind === 'refused') return { kind: 'refused', code: result.code, message: result.message };
  if (result.kind === 'forwarded' && result.content.length > 0) {
    return { kind: 'answered', content: result.content };
  }
  return { kind: 'unknown', message: `the request was forwarded to ${peer}, but its reply was lost` };
}

function refused(code: ErrorCode, message: string): Reply {
  return { kind: 'refused', code, message };
}
