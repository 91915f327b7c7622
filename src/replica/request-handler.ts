/**
 * Decodes, validates and serves RPCs from peers.
 *
 * A frame that does not parse is logged and dropped. A request from an earlier placement epoch is refused, and a request from a later epoch
 * waits until this node serves that epoch. Requests are idempotent merges and reads, so a duplicate frame does no harm.
 *
 * A request without values is dropped if it was in transit for longer than its sender's timeout. This saves useless replies after a pause
 * or a network partition. A request that carries values is executed however late it is.
 */

import type { NodeId } from '../core/config.ts';
import { errorCodeOf, errorMessageOf, type ErrorCode } from '../core/errors.ts';
import type { HlcTime } from '../core/hybrid-logical-clock.ts';
import type { MaybePromise } from '../core/maybe-promise.ts';
import type { Clock } from '../ports/clock.ts';
import type { Observer } from '../ports/observer.ts';
import type { Span, Tracing } from '../ports/tracing.ts';
import type { PeerIdentity, Transport } from '../ports/transport.ts';
import { everyEpoch } from '../protocol/channel-messages.ts';
import { decodeMessage, encodeReply } from '../protocol/message-codec.ts';
import type { MessageHeader } from '../protocol/message-frame.ts';
import type {
  Message,
  NodeCondition,
  PutRequest,
  Reply,
  Request,
  StoredReply,
} from '../protocol/messages.ts';
import type { RecordRequest } from '../protocol/record-messages.ts';
import { longTailOf } from '../protocol/request-codec.ts';
import type { HealingRequests } from './repair/anti-entropy-requests.ts';
import type { LeaseKeeper } from './peers/lease-keeper.ts';
import type { KeyWatch } from './pubsub/key-watch.ts';
import type { MessageExchange } from './pubsub/message-exchange.ts';
import type { PageExchange } from './pages/page-exchange.ts';
import type { NodeClock } from './peers/node-clock.ts';
import type { RemoteCalls } from './peers/remote-calls.ts';
import { problemIn } from './peers/traced-calls.ts';
import type { Replica } from './replica.ts';
import { ageErrorMs, type RequestAge } from './peers/request-age.ts';
import type { StabilityFloor } from './floor/stability-floor.ts';

/** Deals with peers that serve another epoch than this node. */
export interface OtherEpochs {
  /** A peer serves a later epoch. */
  hearOfLater(peer: NodeId): void;
  /** Keeps a request of a later epoch until this node serves that epoch. */
  keep(from: PeerIdentity, frame: Uint8Array): void;
  /** Serves a request about the cluster record, in any epoch. */
  answer(request: RecordRequest): Promise<Reply>;
}

interface RequestHandlerOptions {
  readonly transport: Transport;
  readonly replica: Replica;
  readonly calls: RemoteCalls;
  /** Answers the requests of anti-entropy. */
  readonly healing: Pick<HealingRequests, 'onPing' | 'answer'>;
  /** Answers the nodes that advance the tombstone GC watermarks (stability floors). */
  readonly floor: Pick<StabilityFloor, 'answer'>;
  /** Grants leases on contended keys. */
  readonly leases: Pick<LeaseKeeper, 'take' | 'end'>;
  /** Receives pub/sub messages, in every epoch. */
  readonly messages: Pick<MessageExchange, 'answer' | 'onReply'>;
  /** Answers nodes that watch a key, in every epoch. */
  readonly keyWatch: Pick<KeyWatch, 'answer' | 'onReply'>;
  /** Serves the pages of large collections. */
  readonly pages: Pick<PageExchange, 'answer'>;
  readonly nodeClock: NodeClock;
  readonly observer: Observer;
  readonly epoch: number;
  readonly clock: Clock;
  /** This node's own condition, for heartbeats. */
  readonly condition?: () => NodeCondition;
  /** Receives the nodes that a peer names in its probe, so that this node probes them too. */
  readonly onRumours?: (from: NodeId, rumours: readonly NodeId[]) => void;
  readonly requestAge: RequestAge;
  readonly otherEpochs: OtherEpochs;
  /** Receives the spans of traced requests. */
  readonly tracing?: Tracing | undefined;
  /** True for a removed peer with an intact disk, which hands over its records. */
  readonly isReturning?: (peer: NodeId) => boolean;
}

export class RequestHandler {
  readonly #options: RequestHandlerOptions;
  #stopping = false;
  #isOver = false;

  constructor(options: RequestHandlerOptions) {
    this.#options = options;
  }

  /** Never throws. */
  onFrame(from: PeerIdentity, frame: Uint8Array): void {
    const { nodeClock, observer, epoch, otherEpochs, requestAge, clock, tracing } = this.#options;
    try {
      const message = decodeMessage(frame);
      // Keeps the clocks of communicating nodes close. A timestamp too far ahead is not adopted.
      if (!nodeClock.observePeer(from.id, message.header.clock)) observer.count('clock.refused');
      if (message.type === 'reply') {
        this.#callsOf(message).onReply(from, message.header, message.reply);
        return;
      }
      const { header, request, traceparent } = message;
      if (header.epoch > epoch) {
        otherEpochs.hearOfLater(from.id);
        if (request.kind !== 'ping' && request.kind !== 'record') {
          otherEpochs.keep(from, frame);
          return;
        }
      }
      // Heartbeats are measured too: they show the usual transit time when there is little other traffic.
      const ageMs = requestAge.of(from.id, header, clock.monotonicNow());
      if (isTooLate(request, ageMs)) {
        observer.count('requests.expired');
        return;
      }
      const span =
        traceparent === undefined
          ? undefined
          : tracing?.answer(request.kind, { of: traceparent, fields: { 'mini_dynamo.peer': from.id } });
      this.#answer(from, message, ageMs, span);
    } catch (error) {
      observer.count('frames.refused');
      observer.log('warn', 'frame.refused', errorMessageOf(error), {
        peer: from.id,
        code: errorCodeOf(error),
      });
    }
  }

  /** The component that sent the request to which this reply belongs. */
  #callsOf({ header, reply }: Extract<Message, { readonly type: 'reply' }>): Pick<RemoteCalls, 'onReply'> {
    if (header.epoch !== everyEpoch) return this.#options.calls;
    return reply.kind === 'fingerprints' ? this.#options.keyWatch : this.#options.messages;
  }

  /** Refuses all requests of this epoch from now on. */
  stopServing(): void {
    this.#isOver = true;
  }

  /** Refuses new requests, so that coordinators turn to other replicas at once. */
  stop(): void {
    this.#stopping = true;
  }

  /**
   * This method and the functions that it calls are not async: an immediate answer then needs no promise, and
   * a later answer needs only one.
   */
  #answer(
    from: PeerIdentity,
    { header, request }: { readonly header: MessageHeader; readonly request: Request },
    ageMs: number,
    span: Span | undefined,
  ): void {
    const reply = this.#carryOut(from, header, request, ageMs);
    if (reply instanceof Promise) void reply.then((later) => this.#send(from, header, later, span));
    else this.#send(from, header, reply, span);
  }

  #send(
    from: PeerIdentity,
    { epoch, incarnation, sequence, sentTick }: MessageHeader,
    reply: Reply,
    span: Span | undefined,
  ): void {
    span?.end({ problem: problemIn(reply) });
    const { nodeClock, transport, observer } = this.#options;
    const clock: HlcTime = nodeClock.last;
    const frame = encodeReply({ epoch, incarnation, sequence, sentTick, clock }, reply);
    if (!transport.send(from.id, frame, longTailOf(reply))) observer.count('replies.dropped');
  }

  #carryOut(
    from: PeerIdentity,
    header: MessageHeader,
    request: Request,
    ageMs: number,
  ): Reply | Promise<Reply> {
    const { replica, healing, leases, epoch, condition } = this.#options;
    if (request.kind === 'ping') {
      if (request.rumours !== undefined) this.#options.onRumours?.(from.id, request.rumours);
      const pong = healing.onPing(from, request, header.epoch === epoch);
      return condition === undefined ? pong : { ...pong, condition: condition() };
    }
    if (request.kind === 'record') return this.#options.otherEpochs.answer(request);
    if (request.kind === 'publish' || request.kind === 'subscriptions') {
      return this.#options.messages.answer(from, request);
    }
    if (request.kind === 'watch') return this.#options.keyWatch.answer(request);
    if (this.#stopping) return refused('STOPPING', 'this node is stopping');
    if (header.epoch < epoch || this.#isOver) {
      return refused('PLACEMENT_MISMATCH', `placement epoch ${header.epoch} is over for this node`);
    }
    switch (request.kind) {
      case 'put':
        return this.#put(from, request, ageMs);
      case 'claim':
        return replica.prepare(request.run, { ageMsMax: request.timeoutMs + ageMs });
      case 'take-turn':
        return leases
          .take(request.key, from.id)
          .then((given) =>
            given === 'none'
              ? refused('OVERLOADED', 'another node holds the lease on this key: ask again')
              : { kind: 'turn', isWanted: given === 'after others' },
          );
      case 'end-turn':
        leases.end(request.key, from.id);
        return { kind: 'turn', isWanted: false };
      case 'get':
        return replying(replica.reads.recordsForPeer(request.keys), (held) => ({
          kind: 'got',
          ...held,
        }));
      case 'get-fingerprints':
        return replying(replica.reads.fingerprints(request.tokens), (fingerprints) => ({
          kind: 'fingerprints',
          fingerprints,
        }));
      case 'get-mixed':
        return replying(replica.reads.fingerprints(request.tokens), (fingerprints) =>
          replying(replica.reads.recordsForPeer(request.keys), (held) => ({
            kind: 'got-mixed',
            fingerprints,
            ...held,
          })),
        );
      case 'get-pages':
        return this.#options.pages.answer(request);
      case 'floor-report':
      case 'raise-floors':
        return this.#options.floor.answer(request);
      case 'forward':
      case 'forward-end':
        return refused('BAD_REQUEST', 'only another region sends requests of its clients');
      default:
        return healing.answer(from.id, request);
    }
  }

  /** Adds the transit time to the allowed age, so that a late write does not look like a lagging clock. */
  #put(
    from: PeerIdentity,
    { run, path, hintFor, ageMsMax }: PutRequest,
    waitedMs: number,
  ): Promise<StoredReply> {
    const { replica, isReturning } = this.#options;
    const arrival = {
      origin: replica.arrivals.originOf(path, from.id),
      hintFor,
      ageMsMax: ageMsMax === undefined ? undefined : ageMsMax + waitedMs,
      path: path === 'handoff' && isReturning?.(from.id) === true ? 'return' : path,
      waitedMs,
    } as const;
    const storing =
      path === 'handoff' || path === 'replay' ? replica.takeOver(run, arrival) : replica.put(run, arrival);
    return storing.then((refusals) => ({ kind: 'stored', count: run.records.length, refusals }));
  }
}

/** Turns an answer into a reply, at once if the answer is there. */
function replying<Answer>(
  answer: MaybePromise<Answer>,
  replyOf: (answer: Answer) => MaybePromise<Reply>,
): MaybePromise<Reply> {
  return answer instanceof Promise ? answer.then(replyOf) : replyOf(answer);
}

function refused(code: ErrorCode, message: string): Reply {
  return { kind: 'refused', code, message };
}

/** True for a request whose sender has timed out. A request that carries values is never too late. */
function isTooLate(request: Request, ageMs: number): boolean {
  switch (request.kind) {
    case 'get':
    case 'get-fingerprints':
    case 'get-mixed':
    case 'get-pages':
    case 'claim':
    case 'take-turn':
    case 'partition-sums':
    case 'range-sums':
    case 'list-versions':
    case 'list-filtered':
    case 'list-branches':
    case 'fetch-range':
    case 'fetch-tokens':
    case 'trace-key':
    case 'subscriptions':
      return ageMs > request.timeoutMs + ageErrorMs;
    default:
      return false;
  }
}
