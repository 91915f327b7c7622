/**
 * RPCs to peers: sends requests, matches their replies, and fails requests that get no reply.
 *
 * Every request has exactly one result per peer: the reply, `timeout`, or `unreachable` (not sent, or the connection closed). After
 * `timeout` or `unreachable`, the peer may or may not have executed the request. A reply is accepted only from the peer incarnation to
 * which the request was sent. Duplicate replies are ignored, and a late reply reaches only a caller that passed `onLateReply`. The failure
 * detector is notified of replies and timeouts.
 */

import type { NodeId } from '../../../core/config.ts';
import type { HlcTime } from '../../../core/clock/hybrid-logical-clock.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import { limits } from '../../../core/limits.ts';
import type { CancelTimer, Clock } from '../../../ports/clock.ts';
import type { PeerIdentity, Transport } from '../../../ports/transport.ts';
import { encodeRequest } from '../../../protocol/message-codec.ts';
import type { MessageHeader } from '../../../protocol/message-frame.ts';
import type { Reply, Request, TraceContext } from '../../../protocol/messages.ts';
import { largeTail } from '../../../protocol/request-codec.ts';
import { hasTrait } from '../../../protocol/request-traits.ts';
import { CallTable } from './call-table.ts';
import type { PeerSuspicion } from '../liveness/peer-suspicion.ts';
import { toTick } from './request-age.ts';

export type CallResult = Reply | { readonly kind: 'timeout' } | { readonly kind: 'unreachable' };

/** Receives the result of a request. Called once for each target peer. */
export type OnResult = (peer: NodeId, result: CallResult) => void;

/** Called for a peer whose result was `timeout`, if its reply arrives within a second timeout period. */
export type OnLateReply = (peer: NodeId, reply: Reply) => void;

interface Call {
  readonly sequence: number;
  readonly onResult: OnResult;
  readonly onLateReply: OnLateReply | undefined;
  readonly kind: Request['kind'];
  readonly sentAtMs: number;
  readonly timeoutMs: number;
  /** The peers that have not replied yet. There are nearly always two, so this is an array: a `Map` would double the cost of a call. */
  readonly pendingTargets: CallTarget[];
  cancelTimer: CancelTimer;
}

interface CallTarget {
  readonly id: NodeId;
  /** The peer's incarnation when the request was sent. */
  readonly incarnation: number;
}

/** A call that has timed out, but whose caller still wants the replies. */
interface LateCall {
  readonly onLateReply: OnLateReply;
  readonly pendingTargets: CallTarget[];
  readonly cancelTimer: CancelTimer;
}

export class RemoteCalls {
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #header: { readonly epoch: number; readonly incarnation: number };
  readonly #clockReading: () => HlcTime;
  readonly #peerIncarnation: (peer: NodeId) => number | undefined;
  readonly #suspicion: Pick<PeerSuspicion, 'onReply' | 'onTimeout' | 'detectLocalPause'> | undefined;
  readonly #calls = new CallTable<Call>();
  /** Timed-out calls that still accept late replies, oldest first. Holds at most `replicaLimits.lateRepliesMax`. */
  readonly #lateCalls = new Map<number, LateCall>();
  readonly #inFlightCounts = new Map<NodeId, number>();
  readonly #onStaleEpoch: ((peer: NodeId) => void) | undefined;
  #isStopped = false;
  #isEpochStale = false;

  constructor(options: {
    readonly transport: Transport;
    readonly clock: Clock;
    readonly epoch: number;
    readonly incarnation: number;
    readonly clockReading: () => HlcTime;
    readonly peerIncarnation: (peer: NodeId) => number | undefined;
    /** The failure detector, which is notified of replies and timeouts. */
    readonly suspicion?: Pick<PeerSuspicion, 'onReply' | 'onTimeout' | 'detectLocalPause'>;
    /** Called when a peer rejects a request because the peer is already in a later placement epoch. */
    readonly onStaleEpoch?: (peer: NodeId) => void;
  }) {
    this.#transport = options.transport;
    this.#clock = options.clock;
    this.#header = { epoch: options.epoch, incarnation: options.incarnation };
    this.#clockReading = options.clockReading;
    this.#peerIncarnation = options.peerIncarnation;
    this.#suspicion = options.suspicion;
    this.#onStaleEpoch = options.onStaleEpoch;
  }

  /** True after `stop`: the replies to all calls must be ignored. */
  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** True once a peer has rejected a request because the peer is in a later placement epoch. */
  get isEpochStale(): boolean {
    return this.#isEpochStale;
  }

  /** The total number of outstanding requests to all peers. */
  get inFlight(): number {
    let count = 0;
    for (const peerCount of this.#inFlightCounts.values()) count += peerCount;
    return count;
  }

  /** Sends one request to several peers, encoding it only once. `onResult` may be called before this method returns. */
  call(
    peers: readonly NodeId[],
    request: Request & TraceContext,
    timeoutMs: number,
    onResult: OnResult,
    onLateReply?: OnLateReply,
  ): void {
    const sequence = this.#calls.nextSequence();
    const sentAtMs = this.#clock.monotonicNow();
    const frame = encodeRequest(this.#createHeader(sequence, sentAtMs), request);
    const tail = largeTail(request);
    const call: Call = {
      sequence,
      onResult,
      onLateReply,
      kind: request.kind,
      timeoutMs,
      sentAtMs,
      pendingTargets: [],
      cancelTimer: noop,
    };
    let unreachablePeers: NodeId[] | undefined;
    for (const peer of peers) {
      const incarnation = this.#peerIncarnation(peer);
      const inFlightCount = this.#inFlightCounts.get(peer) ?? 0;
      if (
        incarnation !== undefined &&
        !this.#isStopped &&
        inFlightCount < replicaLimits.peerRequestsInFlightMax &&
        this.#transport.send(peer, frame, tail)
      ) {
        call.pendingTargets.push({ id: peer, incarnation });
        this.#inFlightCounts.set(peer, inFlightCount + 1);
      } else {
        unreachablePeers ??= [];
        unreachablePeers.push(peer);
      }
    }
    if (call.pendingTargets.length > 0) {
      this.#calls.add(call);
      call.cancelTimer = this.#clock.startTimer(timeoutMs, () => this.#onTimeout(call));
    }
    if (unreachablePeers !== undefined)
      for (const peer of unreachablePeers) onResult(peer, { kind: 'unreachable' });
  }

  /** Runs `work`, then immediately flushes the messages that it sent to peers. */
  flushAfter(work: () => void): void {
    this.#transport.flushAfter(work);
  }

  /** Sends one request to one peer and waits for its result. */
  callOne(peer: NodeId, request: Request, timeoutMs: number): Promise<CallResult> {
    return new Promise((resolve) => {
      this.call([peer], request, timeoutMs, (_, result) => resolve(result));
    });
  }

  onReply(from: PeerIdentity, header: MessageHeader, reply: Reply): void {
    if (header.incarnation !== this.#header.incarnation || header.epoch !== this.#header.epoch) return;
    const call = this.#calls.get(header.sequence);
    if (call === undefined) return this.#onLateReply(from, header.sequence, reply);
    if (!isAwaited(call.pendingTargets, from)) return;
    if (reply.kind === 'refused' && reply.code === 'PLACEMENT_MISMATCH') {
      this.#isEpochStale = true;
      this.#onStaleEpoch?.(from.id);
    }
    if (isLatencySample(call, reply)) {
      this.#suspicion?.onReply(from.id, { sentAtMs: call.sentAtMs, nowMs: this.#clock.monotonicNow() });
    }
    this.#finish(call, from.id, reply);
  }

  /** Fails the pending requests to a peer whose connection has closed. */
  onDisconnected(peer: Pick<PeerIdentity, 'id' | 'incarnation'>): void {
    for (const call of this.#calls.all()) {
      if (isAwaited(call.pendingTargets, peer)) this.#finish(call, peer.id, { kind: 'unreachable' });
    }
  }

  /** Fails all calls in flight, and all later calls, as `unreachable`. */
  stop(): void {
    this.#isStopped = true;
    for (const call of this.#calls.all()) {
      for (const { id } of [...call.pendingTargets]) this.#finish(call, id, { kind: 'unreachable' });
    }
    for (const sequence of this.#lateCalls.keys()) this.#dropLateCall(sequence);
  }

  #onTimeout(call: Call): void {
    const nowMs = this.#clock.monotonicNow();
    const { sentAtMs, timeoutMs } = call;
    this.#suspicion?.detectLocalPause({ dueAtMs: sentAtMs + timeoutMs, nowMs });
    if (call.onLateReply !== undefined) this.#awaitLateReplies(call, call.onLateReply);
    for (const { id } of [...call.pendingTargets]) {
      if (!hasTrait(call, 'background')) this.#suspicion?.onTimeout(id, { sentAtMs, nowMs });
      this.#finish(call, id, { kind: 'timeout' });
    }
  }

  #awaitLateReplies({ sequence, pendingTargets, timeoutMs }: Call, onLateReply: OnLateReply): void {
    const oldest = this.#lateCalls.keys().next();
    if (this.#lateCalls.size >= replicaLimits.lateRepliesMax && oldest.done !== true)
      this.#dropLateCall(oldest.value);
    this.#lateCalls.set(sequence, {
      onLateReply,
      pendingTargets: [...pendingTargets],
      cancelTimer: this.#clock.startTimer(timeoutMs, () => this.#lateCalls.delete(sequence)),
    });
  }

  #dropLateCall(sequence: number): void {
    this.#lateCalls.get(sequence)?.cancelTimer();
    this.#lateCalls.delete(sequence);
  }

  #onLateReply(from: PeerIdentity, sequence: number, reply: Reply): void {
    const lateCall = this.#lateCalls.get(sequence);
    if (lateCall === undefined || !isAwaited(lateCall.pendingTargets, from)) return;
    removeTarget(lateCall.pendingTargets, from.id);
    if (lateCall.pendingTargets.length === 0) this.#dropLateCall(sequence);
    lateCall.onLateReply(from.id, reply);
  }

  #finish(call: Call, peer: NodeId, result: CallResult): void {
    if (!removeTarget(call.pendingTargets, peer)) return;
    this.#inFlightCounts.set(peer, (this.#inFlightCounts.get(peer) ?? 1) - 1);
    if (call.pendingTargets.length === 0) {
      this.#calls.delete(call);
      call.cancelTimer();
    }
    call.onResult(peer, result);
  }

  #createHeader(sequence: number, sentAtMs: number): MessageHeader {
    const { epoch, incarnation } = this.#header;
    return { epoch, incarnation, sequence, sentTick: toTick(sentAtMs), clock: this.#clockReading() };
  }
}

/**
 * Sends a request to one peer. Resolves to `unreachable` as soon as `signal` aborts, so that shutdown does not wait for an unresponsive
 * peer.
 */
export function callUntilAborted(
  rpc: Pick<RemoteCalls, 'call'>,
  peer: NodeId,
  request: Request & { readonly timeoutMs: number },
  signal: AbortSignal,
): Promise<CallResult> {
  return new Promise((resolve) => {
    const onAbort = (): void => resolve({ kind: 'unreachable' });
    if (signal.aborted) return onAbort();
    signal.addEventListener('abort', onAbort, { once: true });
    rpc.call([peer], request, request.timeoutMs, (_, result) => {
      signal.removeEventListener('abort', onAbort);
      resolve(result);
    });
  });
}

/** True if the call still waits for exactly this incarnation of the peer. */
function isAwaited(pendingTargets: readonly CallTarget[], peer: CallTarget): boolean {
  for (const { id, incarnation } of pendingTargets)
    if (id === peer.id) return incarnation === peer.incarnation;
  return false;
}

function removeTarget(pendingTargets: CallTarget[], peer: NodeId): boolean {
  const index = pendingTargets.findIndex(({ id }) => id === peer);
  if (index >= 0) pendingTargets.splice(index, 1);
  return index >= 0;
}

function noop(): void {
  // A no-op `CancelTimer` for calls without a timer.
}

/** True if this reply's latency is a valid sample of the peer's read latency: it is a small reply to a read or a heartbeat. */
function isLatencySample(call: Call, reply: Reply): boolean {
  if (reply.kind !== 'got' && reply.kind !== 'got-mixed') return hasTrait(call, 'short-read');
  return reply.records.every(
    (record) => record === undefined || record.length <= limits.sampledReplyBytesMax,
  );
}
