/**
 * Forwards an atomic update to the worker of this node that is a replica of its key. That worker can use the fast path, and it batches the
 * updates of a hot key that the node's workers would otherwise contend for. Nothing is forwarded to another node
 * (docs/internals/consensus.md#fast-path).
 *
 * An update is sent at most once. If the replica dies or falls silent, the outcome is unknown. If the replica declines the update, it has
 * not run there and never will, so the sender runs it itself. The RPCs are not tied to a placement epoch, because an update survives a
 * change of epoch on the worker that runs it.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import type { HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import { sleep, type Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PeerIdentity, Transport } from '../../ports/transport.ts';
import { anyEpoch } from '../../protocol/pubsub-messages.ts';
import type { ForwardCancel, ForwardRequest } from '../../protocol/forward-messages.ts';
import type { MessageHeader } from '../../protocol/message-frame.ts';
import type { Reply } from '../../protocol/messages.ts';
import {
  ForwardedRequests,
  type ForwardOutcome,
  type ForwardedRequest,
  type ForwardHandler,
  type PeerIncarnation,
} from '../requests/forwarded-requests.ts';
import type { PeerHealth } from '../peers/liveness/peer-health.ts';
import type { PeerSuspicion } from '../peers/liveness/peer-suspicion.ts';
import { RemoteCalls } from '../peers/rpc/remote-calls.ts';
import { regionLimits } from '../base/region-limits.ts';
import type { WaitingClient } from '../requests/admission/departed-clients.ts';
import type { StallDetector } from '../requests/admission/stall-detector.ts';

/** A declined request has changed nothing. */
export type WorkerReply =
  | Exclude<ForwardOutcome, { readonly kind: 'refused' }>
  | { readonly kind: 'declined' };

export interface WorkerRequest extends ForwardedRequest {
  readonly updateCount: number;
  readonly client: WaitingClient;
}

/** The frontends' interface for forwarding updates to another worker of this node. */
export interface WorkersApi {
  /** The worker that should run an update of this stored key; undefined if this worker should. */
  workerFor(key: Uint8Array): NodeId | undefined;
  /** Runs a request on `worker`, at most once. Never rejects. */
  send(worker: NodeId, request: WorkerRequest): Promise<WorkerReply>;
  /** Registers the handler for the requests that other workers forward to `service`. */
  serve(service: string, handler: ForwardHandler): void;
}

interface WorkerRequestsOptions {
  readonly incarnation: number;
  readonly serialStart: number;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly clockReading: () => HlcTime;
  readonly observer: Observer;
  readonly health: PeerHealth;
  readonly suspicion: Pick<PeerSuspicion, 'isSuspect'>;
  readonly epochState: () => {
    readonly config: NodeConfig;
    readonly placement: { readonly level: number };
  };
  readonly replicasOf: (key: Uint8Array) => readonly NodeId[];
  readonly stallDetector: () => Pick<StallDetector, 'waitForPendingEofs' | 'isAbandoned'>;
}

/**
 * A request that has been in transit for longer is declined. Its client may have given up, and written a newer value elsewhere; only the
 * sender can tell. The limit equals the shortest stall that a worker detects for its own clients.
 */
const transitMsMax = 250;
/** For this long after a freeze, the other workers may not have found it, and so may forward the updates of clients that gave up. */
const thawMs = 1_000;
/** How long a stopping worker waits for the forwarded updates that it is running. */
const drainMsMax = 2_000;

const declinedReply = { kind: 'declined' } as const;
const declinedRefusal = {
  kind: 'refused',
  code: 'NOT_READY',
  message: 'the worker declined the request',
} as const;

export class WorkerRequests implements WorkersApi {
  readonly #options: WorkerRequestsOptions;
  readonly #rpc: RemoteCalls;
  readonly #requests: ForwardedRequests;
  /** The other workers of this node, as of one configuration. */
  #workersCache: { readonly config: NodeConfig; readonly workers: ReadonlySet<NodeId> } | undefined;
  /** The number of requests from other workers that have no reply yet. */
  #servingCount = 0;
  #isStopping = false;
  #thawedAtMs: number | undefined;
  #onIdle: (() => void) | undefined;

  constructor(options: WorkerRequestsOptions) {
    const { health, transport, clock, clockReading, incarnation } = options;
    this.#options = options;
    this.#rpc = new RemoteCalls({
      ...{ transport, clock, clockReading, incarnation, epoch: anyEpoch },
      peerIncarnation: (peer) => health.incarnationOf(peer),
    });
    this.#requests = new ForwardedRequests({
      ...options,
      name: 'workers',
      call: (peer, request, timeoutMs, onResult) => this.#rpc.call([peer], request, timeoutMs, onResult),
    });
  }

  workerFor(key: Uint8Array): NodeId | undefined {
    const { config } = this.#options.epochState();
    const replicaIds = this.#options.replicasOf(key);
    if (replicaIds.includes(config.id)) return undefined;
    const workers = this.#peerWorkers;
    return replicaIds.find((replicaId) => workers.has(replicaId) && this.#isHealthy(replicaId));
  }

  async send(worker: NodeId, request: WorkerRequest): Promise<WorkerReply> {
    const { observer, stallDetector } = this.#options;
    // After a stall, the request may come from a client that has long given up. The local path refuses such a request.
    const pendingEofs = stallDetector().waitForPendingEofs();
    if (pendingEofs !== undefined) await pendingEofs;
    const outcome = stallDetector().isAbandoned(request.client)
      ? 'not sent'
      : await this.#requests.sendTo(worker, request);
    if (outcome === 'not sent' || outcome.kind === 'refused') {
      observer.count('workers.declined', request.updateCount);
      return declinedReply;
    }
    observer.count(
      outcome.kind === 'answered' ? 'workers.forwarded' : 'workers.unknown',
      request.updateCount,
    );
    return outcome;
  }

  serve(service: string, handler: ForwardHandler): void {
    this.#requests.registerService(service, handler);
  }

  /** Serves a request that has been in transit for `ageMs`. `send` returns false if the transport has dropped the reply. */
  handle(
    from: PeerIdentity,
    request: ForwardRequest | ForwardCancel,
    ageMs: number,
    send: (reply: Reply) => boolean,
  ): void {
    const isThawing =
      this.#thawedAtMs !== undefined && this.#options.clock.monotonicNow() < this.#thawedAtMs + thawMs;
    const isAccepted =
      !this.#isStopping && !isThawing && ageMs <= transitMsMax && this.#peerWorkers.has(from.id);
    const pendingReply = this.#requests.handleRequest(
      from,
      request,
      isAccepted ? undefined : declinedRefusal,
    );
    if (pendingReply !== undefined) void this.#sendReply(from, pendingReply, send);
  }

  /** The request is never resent, so a reply that finds the send queue full is retried. */
  async #sendReply(
    to: PeerIdentity,
    pendingReply: Promise<Reply>,
    send: (reply: Reply) => boolean,
  ): Promise<void> {
    this.#servingCount++;
    const reply = await pendingReply;
    for (let attempt = 1; !send(reply.kind === 'refused' ? declinedReply : reply); attempt++) {
      if (attempt === regionLimits.forwardReplyAttemptsMax || !this.#isUp(to.id)) break;
      await sleep(this.#options.clock, regionLimits.forwardReplyRetryMs);
    }
    if (--this.#servingCount === 0) this.#onIdle?.();
  }

  onReply(from: PeerIdentity, header: MessageHeader, reply: Reply): void {
    this.#rpc.onReply(from, header, reply.kind === 'declined' ? declinedRefusal : reply);
  }

  onDisconnected(peer: PeerIncarnation): void {
    this.#rpc.onDisconnected(peer);
    this.#requests.onPeerLost(peer);
  }

  /** Drops the other workers' updates that have not been proposed yet. Their clients may have given up during the freeze. */
  onFreeze(): void {
    this.#thawedAtMs = this.#options.clock.monotonicNow();
    for (const id of this.#peerWorkers) {
      const incarnation = this.#options.health.incarnationOf(id);
      if (incarnation !== undefined) this.#requests.onPeerLost({ id, incarnation });
    }
  }

  /** Stops waiting for workers that count as down. A frozen process keeps its connections open. */
  abandonSilentWorkers(): void {
    for (const id of this.#peerWorkers) {
      const incarnation = this.#options.health.incarnationOf(id);
      if (incarnation !== undefined && !this.#isUp(id)) this.#rpc.onDisconnected({ id, incarnation });
    }
  }

  /** Declines further requests, and lets the running ones finish, so that stopping a worker leaves no outcome unknown. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    if (this.#servingCount > 0) {
      await new Promise<void>((resolve) => {
        const cancel = this.#options.clock.startTimer(drainMsMax, resolve);
        this.#onIdle = () => resolve(cancel());
      });
    }
    this.#rpc.stop();
  }

  get #peerWorkers(): ReadonlySet<NodeId> {
    const { config } = this.#options.epochState();
    if (this.#workersCache?.config !== config) {
      const ownNode = config.members.find(({ id }) => id === config.id)?.node;
      const others = config.members.filter(
        ({ id, node }) => node !== undefined && node === ownNode && id !== config.id,
      );
      this.#workersCache = { config, workers: new Set(others.map(({ id }) => id)) };
    }
    return this.#workersCache.workers;
  }

  #isUp(worker: NodeId): boolean {
    return this.#options.health.isUp(worker, this.#options.clock.monotonicNow());
  }

  /** A worker that cannot store records would have to run the update as a non-replica does. */
  #isHealthy(worker: NodeId): boolean {
    const { health, suspicion } = this.#options;
    if (!this.#isUp(worker) || suspicion.isSuspect(worker)) return false;
    const status = health.statusOf(worker);
    return status !== undefined && status.isWritable && status.hasSlowDisk !== true;
  }
}
