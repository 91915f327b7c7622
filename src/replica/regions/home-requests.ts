/**
 * Forwards client requests to the home region of their keys (the region that executes their writes), and serves the requests that other
 * regions forward here.
 *
 * A request is forwarded whole, in its frontend's own encoding, and the same frontend runs it in the home region. So it takes one round
 * trip between regions, and reads all values locally. It is sent at most once. The receiving node ignores duplicates, and never forwards it
 * again: if the keys have moved to another region meanwhile, nothing is changed.
 *
 * When a node becomes unreachable, the outcome of requests to it is unknown, and the requests that it forwarded here are cancelled if they
 * are still waiting.
 */

import type { NodeId } from '../../core/config.ts';
import { assert, errorMessageOf, type ErrorCode } from '../../core/errors.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { Homes } from '../../core/ring/homes.ts';
import { anyRegion } from '../../core/ring/prefix-homes.ts';
import type { Regions } from '../../core/ring/regions.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PeerIdentity } from '../../ports/transport.ts';
import type { ForwardEnd, ForwardRequest } from '../../protocol/forward-messages.ts';
import type { Reply } from '../../protocol/messages.ts';
import type { CallResult, OnResult } from '../peers/remote-calls.ts';
import type { WaitingClient } from '../requests/admission-gate.ts';
import type { Refusal } from '../requests/version-check.ts';
import { regionLimits } from './region-limits.ts';

/** A client in another region, while its request is in flight. */
export interface DistantClient extends WaitingClient {
  /** Called once when the client has disconnected, or its node can't be reached. */
  onGone: () => void;
}

/** Runs a forwarded request. Resolves to the reply, in the service's own encoding. */
export type HomeService = (content: Uint8Array, client: DistantClient) => Promise<Uint8Array>;

export interface HomeRequest {
  readonly service: string;
  /** Any key of the request. The request goes to a replica of this key if possible. */
  readonly key: Uint8Array;
  readonly content: Uint8Array;
  /** The default is long enough for all requests except blocking ones. */
  readonly timeoutMs?: number | undefined;
  /** Aborts when the client disconnects. */
  readonly signal?: AbortSignal | undefined;
}

type Refused = { readonly kind: 'refused' } & Refusal;

export type HomeAnswer =
  | { readonly kind: 'answered'; readonly content: Uint8Array }
  /** Nothing was changed. */
  | Refused
  /** The request may have run, or may still run. */
  | { readonly kind: 'unknown'; readonly message: string };

/** The frontends' interface for forwarding requests to the home region. */
export interface HomeApi {
  /** Whether some keys have another region as their home. Read for every request. */
  readonly isAway: boolean;
  /** The home region of a key, or of its group's record; undefined if that is this region, or the key is active-active. */
  awayOf(record: Uint8Array): string | undefined;
  /** The default home region, if it is not this region. */
  readonly usual: string | undefined;
  /** Runs a request in that region, at most once. Never rejects. */
  send(region: string, request: HomeRequest): Promise<HomeAnswer>;
  /** Registers the handler for a service's requests from other regions. */
  serve(service: string, carryOut: HomeService): void;
}

export type LifeOfPeer = Pick<PeerIdentity, 'id' | 'incarnation'>;

/** Requests to nodes of other regions. */
export interface RegionWays {
  /** The live nodes of a region, replicas of the key first. Just after this node has started, waits briefly for a first contact. */
  nodesFor(region: string, key: Uint8Array): Promise<readonly NodeId[]>;
  ask(peer: NodeId, request: ForwardRequest | ForwardEnd, timeoutMs: number, onResult: OnResult): void;
}

export class HomeRequests implements HomeApi {
  isAway = false;
  readonly #ways: RegionWays;
  readonly #observer: Observer;
  readonly #homes = new Homes();
  readonly #services = new Map<string, HomeService>();
  /** The number of requests sent to each peer since this node started. */
  readonly #sent = new Map<NodeId, number>();
  readonly #arrivals = new Map<NodeId, Arrivals>();
  #bytesHere = 0;

  constructor(ways: RegionWays, observer: Observer) {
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
      // That peer has changed nothing, so it is safe to try another.
      refusal = answer;
    }
    if (refusal.code === 'HOME_AWAY') this.#observer.count('home.away');
    return refusal;
  }

  #sendTo(
    peer: NodeId,
    { service, content, signal, timeoutMs = regionLimits.homeAnswerMsMax }: HomeRequest,
  ): Promise<HomeAnswer | 'not sent'> {
    const number = (this.#sent.get(peer) ?? 0) + 1;
    const end = (): void => {
      const { homeAnswerMsMax } = regionLimits;
      this.#ways.ask(peer, { kind: 'forward-end', number }, homeAnswerMsMax, () => undefined);
    };
    return new Promise((resolve) => {
      // A request that can't be sent gets its result before `ask` returns.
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
        // The peer may only have stalled. Tell it to drop the request if that has not started.
        if (answer.kind === 'unknown') end();
        resolve(answer);
      });
      isLeaving = false;
      if (!hasLeft) return resolve('not sent');
      this.#sent.set(peer, number);
      signal?.addEventListener('abort', end, { once: true });
    });
  }

  /** Serves a peer of another region. Returns undefined for a duplicate request. Never rejects. */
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
      return Promise.resolve(refused('NOT_READY', `this node takes no requests for ${request.service} yet`));
    }
    const { length } = request.content;
    if (this.#bytesHere > 0 && this.#bytesHere + length > regionLimits.homeRequestBytesMax) {
      return Promise.resolve(
        refused('OVERLOADED', 'too many bytes of requests from other regions are in flight'),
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
        'the answer to another region fits into a message',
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

  /** A node of another region can't be reached any more. */
  lost({ id, incarnation }: LifeOfPeer): void {
    const arrivals = this.#arrivals.get(id);
    if (arrivals?.incarnation !== incarnation) return;
    for (const client of arrivals.clients.values()) client.leave();
  }

  /** The requests of a peer's current incarnation; undefined if the given incarnation is an earlier one. */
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

/** The requests from one incarnation of a peer. */
class Arrivals {
  readonly incarnation: number;
  /** The clients of the requests in flight, by request number. */
  readonly clients = new Map<number, ClientFarAway>();
  /** All requests up to this number have arrived, or would be too late. */
  #upTo = 0;
  readonly #ahead = new Set<number>();

  constructor(incarnation: number) {
    this.incarnation = incarnation;
  }

  /** False for a duplicate. */
  isNew(number: number): boolean {
    if (number <= this.#upTo || this.#ahead.has(number)) return false;
    this.#ahead.add(number);
    // A lost request would leave a gap for ever.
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
