/**
 * Decodes, validates and serves RPCs from peers.
 *
 * A frame that does not parse is logged and dropped. A request from an earlier placement epoch is refused, and a request from a later epoch
 * waits until this node serves that epoch. Requests are idempotent merges and reads, so a duplicate frame does no harm.
 *
 * A request that carries no values, such as a read, is dropped if it was in transit for longer than its sender's timeout. This saves
 * useless replies after a pause or a network partition. A request that carries values is executed however late it is.
 */

import type { NodeId } from '../core/config.ts';
import type { Checksum } from '../core/bytes/crc32.ts';
import { errorCodeOf, errorMessageOf } from '../core/errors.ts';
import type { MaybePromise } from '../core/async/maybe-promise.ts';
import type { Partitioner } from '../core/ring/partitioner.ts';
import type { Clock } from '../ports/clock.ts';
import type { Observer } from '../ports/observer.ts';
import type { Span, Tracing } from '../ports/tracing.ts';
import type { PeerIdentity, Transport } from '../ports/transport.ts';
import { anyEpoch } from '../protocol/pubsub-messages.ts';
import { createRefusal, decodeMessage, encodeReply } from '../protocol/message-codec.ts';
import type { MessageHeader } from '../protocol/message-frame.ts';
import type { NodeStatus, PutRequest, Reply, Request, PutReply } from '../protocol/messages.ts';
import type { ClusterRecordRequest } from '../protocol/cluster-record-messages.ts';
import { largeReplyTail } from '../protocol/request-codec.ts';
import { hasTrait, type KindWith } from '../protocol/request-traits.ts';
import type { CommitRequest } from '../protocol/direct-commit-messages.ts';
import type { Store } from '../storage/store.ts';
import type { Consensus } from './quorum/node-context.ts';
import { answerInquiry } from './transactions/direct/commit-inquiry.ts';
import type { AntiEntropyRequests } from './repair/anti-entropy-requests.ts';
import type { LeaseKeeper } from './replica/lease-keeper.ts';
import type { KeyWatch } from './pubsub/key-watch.ts';
import type { MessageExchange } from './pubsub/message-exchange.ts';
import type { PageExchange } from './repair/page-exchange.ts';
import type { NodeClock } from './peers/clock/node-clock.ts';
import type { RemoteCalls } from './peers/rpc/remote-calls.ts';
import { describeFailure } from './peers/rpc/traced-calls.ts';
import type { Replica } from './replica/replica.ts';
import { ageErrorMs, toTick, type RequestAge } from './peers/rpc/request-age.ts';
import type { FloorAdvancer } from './floor/floor-advancer.ts';
import type { WorkerRequests } from './workers/worker-requests.ts';

/** Handles peers that are in a different placement epoch from this node. */
export interface CrossEpochHandler {
  /** Called when a peer turns out to be in a later epoch. */
  onNewerEpoch(peer: NodeId): void;
  /** Queues a request from a later epoch until this node enters that epoch. */
  defer(from: PeerIdentity, frame: Uint8Array): void;
  /** Serves a request about the cluster record, regardless of its epoch. */
  handleRecordRequest(request: ClusterRecordRequest): Promise<Reply>;
}

interface RequestHandlerOptions {
  readonly transport: Transport;
  readonly partitioner: Partitioner;
  readonly replica: Replica;
  readonly store: Store;
  readonly checksum: Checksum;
  readonly consensus: Pick<Consensus, 'grantDirectCommits'>;
  readonly rpc: RemoteCalls;
  readonly antiEntropy: Pick<AntiEntropyRequests, 'onPing' | 'handle'>;
  /** Serves requests from the nodes that advance the tombstone floors. */
  readonly floor: Pick<FloorAdvancer, 'handle'>;
  /** Grants leases on contended keys. */
  readonly leases: Pick<LeaseKeeper, 'acquire' | 'release'>;
  /** Receives pub/sub messages, regardless of their epoch. */
  readonly messages: Pick<MessageExchange, 'handle' | 'onReply'>;
  /** Serves watch requests, regardless of their epoch. */
  readonly keyWatch: Pick<KeyWatch, 'handle' | 'onReply'>;
  /** Serves the updates that other workers of this node forward, regardless of their epoch. */
  readonly workers?: Pick<WorkerRequests, 'handle' | 'onReply'> | undefined;
  /** Serves the pages of large collections. */
  readonly pages: Pick<PageExchange, 'handle'>;
  readonly nodeClock: NodeClock;
  readonly observer: Observer;
  readonly epoch: number;
  readonly clock: Clock;
  /** Returns this node's state, for heartbeat replies. */
  readonly status: () => NodeStatus;
  /** Called with the gossip in a peer's probe: a list of nodes that this node should probe too. */
  readonly onSuspectGossip: (from: NodeId, suspects: readonly NodeId[]) => void;
  readonly requestAge: RequestAge;
  readonly crossEpoch: CrossEpochHandler;
  /** Receives the spans of traced requests. */
  readonly tracing?: Tracing | undefined;
  /** True if the peer was removed from the cluster, and has come back with an intact disk to hand over its records. */
  readonly isReturningMember: (peer: NodeId) => boolean;
}

/** The sender of each `no-epoch` request, and its replies. Senders number their calls separately, so a reply is routed by its kind. */
const noEpochCalls = Object.values<readonly ['messages' | 'keyWatch' | 'workers', ...Reply['kind'][]]>({
  publish: ['messages', 'published'],
  subscriptions: ['messages', 'subscriptions'],
  watch: ['keyWatch', 'fingerprints'],
  forward: ['workers', 'forwarded', 'declined'],
  'forward-end': ['workers', 'forwarded', 'declined'],
} as const satisfies Record<KindWith<'no-epoch'>, unknown>);

export class RequestHandler {
  readonly #options: RequestHandlerOptions;
  #isStopping = false;
  #isEpochEnded = false;

  constructor(options: RequestHandlerOptions) {
    this.#options = options;
  }

  /** Handles one frame from a peer. Never throws. */
  onFrame(from: PeerIdentity, frame: Uint8Array): void {
    const { nodeClock, observer, epoch, crossEpoch, requestAge, clock, tracing } = this.#options;
    try {
      const message = decodeMessage(frame, this.#options.partitioner);
      // Keeps the clocks of communicating nodes close. A timestamp too far ahead is not adopted.
      if (!nodeClock.observePeer(from.id, message.header.clock)) observer.count('clock.refused');
      const nowMs = clock.monotonicNow();
      if (message.type === 'reply') {
        nodeClock.freezeDetector.onMessage(from.id, message.header.sentTick, nowMs);
        this.#findRequester(message.header, message.reply).onReply(from, message.header, message.reply);
        return;
      }
      const { header, request, traceparent } = message;
      if (header.epoch > epoch) {
        crossEpoch.onNewerEpoch(from.id);
        if (!hasTrait(request, 'any-epoch')) {
          crossEpoch.defer(from, frame);
          return;
        }
      }
      if (request.kind === 'ping') {
        requestAge.onPing(from.id, header, nowMs);
        nodeClock.freezeDetector.onMessage(from.id, header.sentTick, nowMs);
      }
      // Measure the transit time of heartbeats too, so that a baseline is known even when there is little other traffic.
      const ageMs = requestAge.measure(from.id, header, nowMs);
      if (hasTrait(request, 'expires') && ageMs > request.timeoutMs + ageErrorMs) {
        observer.count('requests.expired');
        return;
      }
      const span =
        traceparent === undefined
          ? undefined
          : tracing?.startServerSpan(request.kind, {
              parent: traceparent,
              fields: { 'mini_dynamo.peer': from.id },
            });
      this.#respond(from, message, ageMs, span);
    } catch (error) {
      observer.count('frames.refused');
      observer.log('warn', 'frame.refused', errorMessageOf(error), {
        peer: from.id,
        code: errorCodeOf(error),
      });
    }
  }

  /** The component that sent the request to which this reply belongs. */
  #findRequester({ epoch }: MessageHeader, reply: Reply): Pick<RemoteCalls, 'onReply'> {
    if (epoch !== anyEpoch) return this.#options.rpc;
    const requester = noEpochCalls.find((call) => call.includes(reply.kind))?.[0] ?? 'messages';
    return this.#options[requester] ?? this.#options.messages;
  }

  /** Refuses all requests of this epoch from now on. */
  endEpoch(): void {
    this.#isEpochEnded = true;
  }

  /** Refuses new requests, so that coordinators switch to other replicas immediately. */
  stop(): void {
    this.#isStopping = true;
  }

  /**
   * Executes a request and sends the reply. Neither this method nor its callees are async, so an immediate reply allocates no `Promise`,
   * and a deferred reply allocates only one.
   */
  #respond(
    from: PeerIdentity,
    { header, request }: { readonly header: MessageHeader; readonly request: Request },
    ageMs: number,
    span: Span | undefined,
  ): void {
    const { workers } = this.#options;
    if (workers !== undefined && (request.kind === 'forward' || request.kind === 'forward-end')) {
      return workers.handle(from, request, ageMs, (reply) => this.#sendReply(from, header, reply, span));
    }
    const reply = this.#execute(from, header, request, ageMs);
    if (reply instanceof Promise)
      void reply.then((resolved) => this.#sendReply(from, header, resolved, span));
    else this.#sendReply(from, header, reply, span);
  }

  /** Returns false if the transport has dropped the reply. */
  #sendReply(
    from: PeerIdentity,
    { epoch, incarnation, sequence }: MessageHeader,
    reply: Reply,
    span: Span | undefined,
  ): boolean {
    span?.end({ problem: describeFailure(reply) });
    const { nodeClock, transport, observer, clock } = this.#options;
    const sentTick = toTick(clock.monotonicNow());
    const frame = encodeReply(
      { epoch, incarnation, sequence, sentTick, clock: nodeClock.advertisedTimestamp },
      reply,
    );
    const isSent = transport.send(from.id, frame, largeReplyTail(reply));
    if (!isSent) observer.count('replies.dropped');
    return isSent;
  }

  #execute(
    from: PeerIdentity,
    header: MessageHeader,
    request: Request,
    ageMs: number,
  ): Reply | Promise<Reply> {
    const { replica, antiEntropy, leases, epoch, status } = this.#options;
    const refusal = hasTrait(request, 'same-epoch') ? this.#findRefusal(header) : undefined;
    if (refusal !== undefined) return refusal;
    switch (request.kind) {
      case 'ping': {
        if (request.suspects !== undefined) this.#options.onSuspectGossip(from.id, request.suspects);
        const pong = antiEntropy.onPing(from, request, header.epoch === epoch);
        return { ...pong, status: status() };
      }
      case 'record':
        return this.#options.crossEpoch.handleRecordRequest(request);
      case 'publish':
      case 'subscriptions':
        return this.#options.messages.handle(from, request);
      case 'watch':
        return this.#options.keyWatch.handle(request);
      case 'put':
        return this.#put(from, request, ageMs);
      case 'claim':
        return replica.prepare(request.run, { ageMsMax: request.timeoutMs + ageMs });
      case 'ask-grant':
        return { kind: 'grant', isGranted: this.#options.consensus.grantDirectCommits(from.id) };
      case 'commit':
        return this.#commit(from, request, ageMs);
      case 'inquire':
        return answerInquiry(this.#options, request.prepares, request.timeoutMs + ageMs);
      case 'take-lease':
        return leases.acquire(from.id, request).then((result) => ({ kind: 'lease', result }));
      case 'end-lease':
        leases.release(from.id, request.id);
        return { kind: 'lease', result: 'granted' };
      case 'take-turn': {
        const id = request.key.token.low;
        return leases
          .acquire(from.id, { id, keyHashes: [id], mayWait: true, extraMs: 0 })
          .then((result) =>
            result === 'taken' || result === 'extended'
              ? createRefusal('OVERLOADED', 'another node holds the lease on this key; try again')
              : { kind: 'turn', isContended: result === 'granted-after-wait' },
          );
      }
      case 'end-turn':
        leases.release(from.id, request.key.token.low);
        return { kind: 'turn', isContended: false };
      case 'get':
        return mapToReply(replica.reads.recordsForPeer(request.keys, request), (stored) => ({
          kind: 'got',
          ...stored,
        }));
      case 'get-fingerprints':
        return mapToReply(replica.reads.fingerprints(request.tokens), (fingerprints) => ({
          kind: 'fingerprints',
          fingerprints,
        }));
      case 'get-mixed':
        return mapToReply(replica.reads.fingerprints(request.tokens), (fingerprints) =>
          mapToReply(replica.reads.recordsForPeer(request.keys, request), (stored) => ({
            kind: 'got-mixed',
            fingerprints,
            ...stored,
          })),
        );
      case 'get-pages':
        return this.#options.pages.handle(request);
      case 'floor-report':
      case 'raise-floors':
        return this.#options.floor.handle(request);
      case 'forward':
      case 'forward-end': {
        const message = 'forwarded client requests are accepted only from other regions and workers';
        return this.#findRefusal(header) ?? createRefusal('BAD_REQUEST', message);
      }
      default:
        // A kind that has no case, and is no `AntiEntropyRequest`, is a type error here.
        return antiEntropy.handle(from.id, request);
    }
  }

  /** The ballot may be older by the time that the coordinator has taken to prepare and to log it. */
  #commit(from: PeerIdentity, { entry, timeoutMs }: CommitRequest, waitedMs: number): Promise<PutReply> {
    const { replica } = this.#options;
    const arrival = {
      origin: replica.arrivals.encodeOrigin('write', from.id),
      ageMsMax: 2 * timeoutMs + waitedMs,
      waitedMs,
    };
    return replica.commit(entry, arrival).then(([refusal]) => ({
      kind: 'stored',
      count: 1,
      refusals: refusal ? [{ ...refusal, index: 0 }] : [],
    }));
  }

  #findRefusal({ epoch }: MessageHeader): Reply | undefined {
    if (this.#isStopping) return createRefusal('STOPPING', 'this node is stopping');
    if (epoch >= this.#options.epoch && !this.#isEpochEnded) return undefined;
    return createRefusal('PLACEMENT_MISMATCH', `this node no longer serves placement epoch ${epoch}`);
  }

  /**
   * Stores the records of a put. The transit time is added to the maximum age allowed for their timestamps. Otherwise a network delay could
   * be mistaken for a lagging clock on the sender.
   */
  #put(
    from: PeerIdentity,
    { run, path, hintFor, ageMsMax }: PutRequest,
    waitedMs: number,
  ): Promise<PutReply> {
    const { replica, isReturningMember } = this.#options;
    const arrival = {
      origin: replica.arrivals.encodeOrigin(path, from.id),
      hintFor,
      ageMsMax: ageMsMax === undefined ? undefined : ageMsMax + waitedMs,
      path: path === 'handoff' && isReturningMember(from.id) ? 'hand-back' : path,
      waitedMs,
    } as const;
    const pendingStore =
      path === 'handoff' || path === 'replay' ? replica.putDurably(run, arrival) : replica.put(run, arrival);
    return pendingStore.then((refusals) => ({ kind: 'stored', count: run.records.length, refusals }));
  }
}

/** Converts a result into a reply, synchronously unless the result is a `Promise`. */
function mapToReply<Result>(
  result: MaybePromise<Result>,
  toReply: (result: Result) => MaybePromise<Reply>,
): MaybePromise<Reply> {
  return result instanceof Promise ? result.then(toReply) : toReply(result);
}
