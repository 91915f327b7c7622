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
import { keyBytes } from '../../core/record/key-bytes.ts';
import { Homes } from '../../core/ring/homes.ts';
import { anyRegion } from '../../core/ring/prefix-homes.ts';
import type { Regions } from '../../core/ring/regions.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PeerIdentity } from '../../ports/transport.ts';
import type { ForwardEnd, ForwardRequest } from '../../protocol/forward-messages.ts';
import type { Reply } from '../../protocol/messages.ts';
import {
  ForwardedRequests,
  type ForwardAnswer,
  type ForwardedRequest,
  type ForwardService,
  type LifeOfPeer,
  type Refused,
} from '../peers/forwarded-requests.ts';
import type { OnResult } from '../peers/rpc/remote-calls.ts';
import { regionLimits } from './region-limits.ts';

export interface HomeRequest extends ForwardedRequest {
  /** Any one of the request's keys. The request is sent to a replica of this key if possible. */
  readonly key: Uint8Array;
}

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
  send(region: string, request: HomeRequest): Promise<ForwardAnswer>;
  /** Registers the handler for the requests that other regions forward to `service`. */
  serve(service: string, carryOut: ForwardService): void;
}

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
  readonly #requests: ForwardedRequests;

  constructor(ways: RegionWays, observer: Observer, serialStart = 0) {
    const ask: RegionWays['ask'] = (...call) => ways.ask(...call);
    this.#requests = new ForwardedRequests({ name: 'home', ask, observer, serialStart });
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

  serve(service: string, carryOut: ForwardService): void {
    this.#requests.serve(service, carryOut);
  }

  async send(region: string, request: HomeRequest): Promise<ForwardAnswer> {
    const { length } = request.content;
    if (length > regionLimits.homeContentBytesMax) {
      const tooLong = `a request of ${length} bytes is too large to forward to the home region of its keys, ${region}`;
      return { kind: 'refused', code: 'LIMIT_EXCEEDED', message: tooLong };
    }
    const message = `the home region of this key, ${region}, is unreachable`;
    let refusal: Refused = { kind: 'refused', code: 'HOME_AWAY', message };
    const nodes = await this.#ways.nodesFor(region, request.key);
    for (const peer of nodes.slice(0, regionLimits.homeNodesTried)) {
      const answer = await this.#requests.sendTo(peer, request);
      if (answer === 'not sent') continue;
      this.#observer.count(`home.${answer.kind}`);
      if (answer.kind !== 'refused') return answer;
      // A refused request changes nothing, so it is safe to retry on another peer.
      refusal = answer;
    }
    if (refusal.code === 'HOME_AWAY') this.#observer.count('home.away');
    return refusal;
  }

  /** Serves a request from a node in another region. Returns undefined for a duplicate request. Never rejects. */
  answer(from: PeerIdentity, request: ForwardRequest | ForwardEnd): Promise<Reply> | undefined {
    return this.#requests.answer(from, request);
  }

  /** Called when a node in another region becomes unreachable. */
  lost(peer: LifeOfPeer): void {
    this.#requests.lost(peer);
  }
}
