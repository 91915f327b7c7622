/**
 * Forwards client requests to the home region of their keys, and serves the requests that other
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
import { HomeRegions } from '../../core/cluster/home-regions.ts';
import { anyRegion } from '../../core/cluster/home-transfer.ts';
import type { Regions } from '../../core/cluster/regions.ts';
import { yieldToEventLoop, type Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PeerIdentity } from '../../ports/transport.ts';
import type { ForwardCancel, ForwardRequest } from '../../protocol/forward-messages.ts';
import type { Reply } from '../../protocol/messages.ts';
import {
  ForwardedRequests,
  type ForwardOutcome,
  type ForwardedRequest,
  type ForwardHandler,
  type PeerIncarnation,
  type RefusedOutcome,
} from '../requests/forwarded-requests.ts';
import type { OnResult } from '../peers/rpc/remote-calls.ts';
import type { WaitingClient } from '../requests/admission/departed-clients.ts';
import type { StallDetector } from '../requests/admission/stall-detector.ts';
import { clientGoneRefusal } from '../requests/api/write-validation.ts';
import { regionLimits } from '../base/region-limits.ts';

export interface HomeRegionRequest extends ForwardedRequest {
  /** Any one of the request's keys. The request is sent to a replica of this key if possible. */
  readonly key: Uint8Array;
  /** The client, unless the request only reads. A write that it has abandoned during a stall of this node is not sent. */
  readonly writer?: WaitingClient | undefined;
}

export interface HomeForwarderOptions {
  readonly clock: Clock;
  readonly observer: Observer;
  /** See `NodeOptions.serialStart`. */
  readonly serialStart?: number | undefined;
  readonly stallDetector: () => Pick<StallDetector, 'waitForPendingEofs' | 'dropIfAbandoned'>;
}

/** The frontends' interface for forwarding requests to the home region. */
export interface HomeApi {
  /** Whether any key's home region is another region. This flag is checked on every request. */
  readonly hasRemoteHomes: boolean;
  /**
   * The home region of a key. `recordKey` is the key under which its record is stored: for a key in a key group, the key of the group's
   * record. Undefined if the home region is this region, or if the key is active-active.
   */
  remoteHomeOf(recordKey: Uint8Array): string | undefined;
  /** The default home region; undefined if it is this region. */
  readonly defaultRemoteHome: string | undefined;
  /** Runs a request in `region`, at most once. Never rejects. */
  send(region: string, request: HomeRegionRequest): Promise<ForwardOutcome>;
  /** Registers the handler for the requests that other regions forward to `service`. */
  serve(service: string, handler: ForwardHandler): void;
}

/** Finds nodes in other regions, and sends requests to them. */
export interface RegionTransport {
  /**
   * Returns the live nodes of a region, with the key's replicas first. If this node has just started, waits briefly for its first contact
   * with the region.
   */
  findNodes(region: string, key: Uint8Array): Promise<readonly NodeId[]>;
  call(peer: NodeId, request: ForwardRequest | ForwardCancel, timeoutMs: number, onResult: OnResult): void;
}

export class HomeForwarder implements HomeApi {
  hasRemoteHomes = false;
  readonly #transport: RegionTransport;
  readonly #clock: Clock;
  readonly #observer: Observer;
  readonly #stallDetector: HomeForwarderOptions['stallDetector'];
  readonly #homes = new HomeRegions();
  readonly #requests: ForwardedRequests;

  constructor(
    transport: RegionTransport,
    { clock, observer, stallDetector, serialStart = 0 }: HomeForwarderOptions,
  ) {
    const call: RegionTransport['call'] = (...call) => transport.call(...call);
    this.#requests = new ForwardedRequests({ name: 'home', call, observer, serialStart });
    this.#transport = transport;
    this.#clock = clock;
    this.#observer = observer;
    this.#stallDetector = stallDetector;
  }

  applyRegions(regions: Regions | undefined): void {
    this.#homes.configure(regions);
    const homes = [regions?.home, ...(regions?.homes ?? []).map(({ home }) => home)];
    this.hasRemoteHomes = homes.some((home) => home !== regions?.here && home !== anyRegion);
  }

  remoteHomeOf(recordKey: Uint8Array): string | undefined {
    const home = this.#homes.getHome(keyBytes(recordKey));
    return home.kind === 'remote' ? home.region : undefined;
  }

  get defaultRemoteHome(): string | undefined {
    return this.#homes.remoteHome;
  }

  serve(service: string, handler: ForwardHandler): void {
    this.#requests.registerService(service, handler);
  }

  async send(region: string, request: HomeRegionRequest): Promise<ForwardOutcome> {
    const { length } = request.content;
    if (length > regionLimits.forwardContentBytesMax) {
      const tooLargeMessage = `a request of ${length} bytes is too large to forward to the home region of its keys, ${region}`;
      return { kind: 'refused', code: 'LIMIT_EXCEEDED', message: tooLargeMessage };
    }
    const message = `the home region of this key, ${region}, is unreachable`;
    let refusal: RefusedOutcome = { kind: 'refused', code: 'HOME_AWAY', message };
    const nodes = await this.#transport.findNodes(region, request.key);
    for (const peer of nodes.slice(0, regionLimits.forwardNodesMax)) {
      if (request.writer !== undefined) {
        // Only the peers' messages reveal a freeze, and their sockets may be read after the client's.
        await yieldToEventLoop(this.#clock);
        await this.#stallDetector().waitForPendingEofs();
        if (this.#stallDetector().dropIfAbandoned(request.writer))
          return { kind: 'refused', ...clientGoneRefusal };
      }
      const outcome = await this.#requests.sendTo(peer, request);
      if (outcome === 'not sent') continue;
      this.#observer.count(`home.${outcome.kind}`);
      if (outcome.kind !== 'refused') return outcome;
      // A refused request changes nothing, so it is safe to retry on another peer.
      refusal = outcome;
    }
    if (refusal.code === 'HOME_AWAY') this.#observer.count('home.away');
    return refusal;
  }

  /** Serves a request from a node in another region. Returns undefined for a duplicate request. Never rejects. */
  handle(from: PeerIdentity, request: ForwardRequest | ForwardCancel): Promise<Reply> | undefined {
    return this.#requests.handleRequest(from, request);
  }

  /** Called when a node in another region becomes unreachable. */
  onPeerLost(peer: PeerIncarnation): void {
    this.#requests.onPeerLost(peer);
  }
}
