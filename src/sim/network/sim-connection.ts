/**
 * One simulated TCP connection between two nodes. It is tied to one incarnation of each node.
 *
 * The two ends learn at different times that the connection has opened or closed, so an end may send frames that never arrive. The
 * handshake applies the rules of real nodes, at the same steps as `protocol/handshake/handshake.ts`. Its messages are not encoded, and
 * either end may dial.
 *
 * Unlike real nodes, the ends compare compatibility levels instead of protocol versions, and a node without a cluster id accepts a
 * connection without waiting for its first probe.
 */

import type { NodeId } from '../../core/config.ts';
import { limits } from '../../core/limits.ts';
import type { PeerInfo } from '../../ports/transport.ts';
import type { DialResult } from '../../protocol/handshake/dial-results.ts';
import type { HandshakeRefusal, Hello } from '../../protocol/handshake/handshake-codec.ts';
import type { HandshakePolicy } from '../../protocol/handshake/handshake-policy.ts';
import {
  checkClusterId,
  checkHello,
  createHello,
  persistPeer,
  toPeerInfoWithCluster,
  type HandshakeContext,
} from '../../protocol/handshake/handshake-rules.ts';
import type { ProcessScope } from '../kernel/process-scope.ts';
import type { Scheduler } from '../kernel/scheduler.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { BlockMode, LinkConditions } from './link-conditions.ts';

/** A frame that has been sent, and whose fate is left to the network's `intercept` hook. */
export interface InterceptedFrame {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly frame: Uint8Array;
  /** Whether the frame can no longer arrive: a node has died, or the receiver's end has closed. */
  isLost(): boolean;
  /** Makes the frame arrive at once, unless a network partition is in its way. */
  deliver(): void;
  drop(): void;
}

/** The parts of the network that a connection needs. */
export interface ConnectionNetwork {
  readonly scheduler: Scheduler;
  readonly random: SimRandom;
  framesSent: number;
  framesDelivered: number;
  readonly intercept: ((frame: InterceptedFrame) => boolean) | undefined;
  getLinkConditions(from: NodeId, to: NodeId): LinkConditions;
  getBlockMode(from: NodeId, to: NodeId): BlockMode | undefined;
  isPairBlocked(connection: SimConnection): boolean;
  /** Returns a random one-way delay for a frame. */
  drawDelayMicros(from: NodeId, to: NodeId): number;
  /** Reports what happened to a frame to the run's readable log (the narrator) and its JSON trace. */
  traceFrame(event: string, from: NodeId, to: NodeId, frame: Uint8Array): void;
  onFrameCut(connection: SimConnection): void;
  /** Called once both ends of a connection are closed. */
  removeConnection(connection: SimConnection): void;
}

/** The incarnation of a node at one end of a connection. */
export interface Endpoint {
  readonly id: NodeId;
  readonly maxLevel: number;
  readonly policy: HandshakePolicy;
  readonly scope: Pick<ProcessScope, 'enter'>;
  readonly isListening: boolean;
  isCompatibleWith(peer: Endpoint): boolean;
  accept(connection: SimConnection, end: ConnectionEnd, from: Endpoint, peerInfo: PeerInfo): boolean;
  onDialFailed(peer: NodeId): void;
  onFrame(from: Endpoint, frame: Uint8Array): void;
  onConnectionLost(connection: SimConnection, peer: Endpoint, reason: string): void;
}

export interface ConnectionEnd {
  readonly endpoint: Endpoint;
  readonly context: HandshakeContext;
  isOpen: boolean;
  /** When this end learns that the connection is open. */
  opensAtMicros: number;
  /** Arrival time of the latest frame sent to this end. Later frames are scheduled after it, to preserve their order. */
  lastArrivalMicros: number;
  /** When a link of limited bandwidth will have carried all frames that were sent to this end. */
  queuedUntilMicros: number;
  /** Frames for this end that are held until a network partition heals. */
  heldFrames: Uint8Array[];
}

/** A reordered frame is late by up to this multiple of its normal delay. */
const reorderDelayFactorMax = 10;
/** The transport's queue counts as full if a link of limited bandwidth needs this long to carry it. */
const queueMicrosMax = 5_000_000;
/** TCP's first retransmission timeout, which doubles each time, and the number of times after which a frame is taken to get through. */
const retransmission = { timeoutMicros: 200_000, countMax: 4 };

export class SimConnection {
  readonly ends: readonly [dialer: ConnectionEnd, acceptor: ConnectionEnd];
  readonly #network: ConnectionNetwork;
  #isAbandoned = false;
  #cutsNextFrame = false;
  #isEstablished = false;
  #hasFailed = false;

  constructor(network: ConnectionNetwork, dialer: Endpoint, acceptor: Endpoint) {
    this.#network = network;
    this.ends = [createEnd(dialer, acceptor.id), createEnd(acceptor, undefined)];
  }

  /** Whether the process at one end has died without closing the connection. */
  get isAbandoned(): boolean {
    return this.#isAbandoned;
  }

  /** Total size of the frames held up by a network partition, in both directions. */
  get heldBytes(): number {
    let bytes = 0;
    for (const end of this.ends) for (const frame of end.heldFrames) bytes += frame.length;
    return bytes;
  }

  hasEndpoint(endpoint: Endpoint): boolean {
    return this.ends[0].endpoint === endpoint || this.ends[1].endpoint === endpoint;
  }

  hasNode(id: NodeId): boolean {
    return this.ends[0].endpoint.id === id || this.ends[1].endpoint.id === id;
  }

  connects(left: NodeId, right: NodeId): boolean {
    return this.hasNode(left) && this.hasNode(right) && left !== right;
  }

  /**
   * Runs the handshake: the ends exchange hello messages, and then the dialer confirms. The acceptor's end opens when the confirmation
   * arrives, and the dialer's end half a round trip later.
   */
  establish(): void {
    const [dialer, acceptor] = this.ends;
    const drawForwardDelay = (): number =>
      this.#network.drawDelayMicros(dialer.endpoint.id, acceptor.endpoint.id);
    const drawReturnDelay = (): number =>
      this.#network.drawDelayMicros(acceptor.endpoint.id, dialer.endpoint.id);
    const { scheduler } = this.#network;
    scheduler.after(limits.handshakeTimeoutMs * 1_000, () => this.#failHandshake());
    this.#sendHello(dialer, drawForwardDelay(), (dialerHello) => {
      this.#sendHello(acceptor, drawReturnDelay(), (acceptorHello) => {
        this.#reportDial({ kind: 'open' });
        scheduler.after(drawForwardDelay(), () =>
          this.#open({ dialerHello, acceptorHello }, drawReturnDelay()),
        );
      });
    });
  }

  /** Delivers the hello of `from` after a delay. Calls `onAdmitted` once the other end has validated it and stored its incarnation. */
  #sendHello(from: ConnectionEnd, delayMicros: number, onAdmitted: (hello: Hello) => void): void {
    const to = this.#otherEnd(from);
    const hello = createHello(from.context);
    this.#network.scheduler.after(delayMicros, () => {
      if (!this.#canConnect(to)) return this.#failHandshake();
      const returnDelayMicros = this.#network.drawDelayMicros(to.endpoint.id, from.endpoint.id);
      // This stands for the negotiation of the protocol version, which precedes the hello.
      if (!to.endpoint.isCompatibleWith(from.endpoint)) return this.#failHandshake();
      const validate = (): boolean => {
        const refusal = checkHello(hello, to.context);
        if (refusal !== undefined) this.#refuse(from, refusal, returnDelayMicros);
        return refusal === undefined;
      };
      if (!validate()) return;
      const resume = (): void => {
        if (this.#hasFailed || !to.endpoint.isListening) this.#failHandshake();
        else if (validate()) onAdmitted(hello);
      };
      const pendingWrite = persistPeer(hello, to.context);
      if (pendingWrite === undefined) onAdmitted(hello);
      else void pendingWrite.then(resume);
    });
  }

  /** Ends the handshake, and delivers the other end's refusal to `refused` after a delay. */
  #refuse(refused: ConnectionEnd, refusal: HandshakeRefusal, delayMicros: number): void {
    const { endpoint } = refused;
    const isDialerRefused = refused === this.ends[0];
    this.#network.scheduler.after(delayMicros, () => {
      endpoint.scope.enter(() => {
        if (!endpoint.isListening) return;
        if (isDialerRefused) this.#reportDial({ kind: 'refused-by-peer', refusal });
        endpoint.policy.onRefusedBy(this.#otherEnd(refused).endpoint.id, refusal);
      });
    });
    if (!isDialerRefused) this.#reportDial({ kind: 'refused' });
    this.#hasFailed = true;
    this.#abortDial();
  }

  #reportDial(result: DialResult): void {
    const [dialer, acceptor] = this.ends;
    dialer.endpoint.policy.onDialResult(acceptor.endpoint.id, result);
  }

  #open(
    { dialerHello, acceptorHello }: { readonly dialerHello: Hello; readonly acceptorHello: Hello },
    returnDelayMicros: number,
  ): void {
    const [dialer, acceptor] = this.ends;
    const { scheduler } = this.#network;
    // Set this before notifying the acceptor, which may send immediately. Its frames must not arrive before the dialer's end is open.
    dialer.opensAtMicros = scheduler.nowMicros + returnDelayMicros;
    if (!this.#canConnect(dialer) || !this.#openEnd(acceptor, dialerHello)) return this.#failHandshake();
    this.#isEstablished = true;
    scheduler.at(dialer.opensAtMicros, () => {
      if (!acceptor.isOpen || !this.#openEnd(dialer, acceptorHello)) this.#abortHalfOpen();
    });
  }

  /** Returns false if this end no longer accepts the peer, for example because it has adopted a cluster id since the hello. */
  #openEnd(end: ConnectionEnd, peerHello: Hello): boolean {
    const { endpoint, context } = end;
    if (checkClusterId(peerHello, context) !== undefined) return false;
    return endpoint.accept(
      this,
      end,
      this.#otherEnd(end).endpoint,
      toPeerInfoWithCluster(context, peerHello),
    );
  }

  #canConnect(end: ConnectionEnd): boolean {
    return !this.#hasFailed && !this.#network.isPairBlocked(this) && end.endpoint.isListening;
  }

  /** If set, the connection is reset halfway through the next frame. The sender's `send` still succeeds. */
  set cutsNextFrame(shouldCut: boolean) {
    this.#cutsNextFrame = shouldCut;
  }

  /** Sends a frame to the other end, subject to the link's delays and faults. Returns false if the link refuses the frame. */
  send(from: ConnectionEnd, frame: Uint8Array): boolean {
    const network = this.#network;
    const to = this.#otherEnd(from);
    const link = network.getLinkConditions(from.endpoint.id, to.endpoint.id);
    if (link.refusePerMillion > 0 && network.random.chance(link.refusePerMillion)) return false;
    if (to.queuedUntilMicros - network.scheduler.nowMicros > queueMicrosMax) return false;
    network.framesSent += 1;
    if (network.intercept?.(this.#toIntercepted(from, to, frame)) === true) return true;
    if (this.#cutsNextFrame) {
      this.#cutsNextFrame = false;
      network.traceFrame('cut', from.endpoint.id, to.endpoint.id, frame);
      network.onFrameCut(this);
      return true;
    }
    if (link.lossPerMillion > 0 && network.random.chance(link.lossPerMillion)) {
      network.traceFrame('lost', from.endpoint.id, to.endpoint.id, frame);
      return true;
    }
    const blockMode = network.getBlockMode(from.endpoint.id, to.endpoint.id);
    network.traceFrame(blockMode ?? 'sent', from.endpoint.id, to.endpoint.id, frame);
    if (blockMode === 'hold') to.heldFrames.push(frame);
    if (blockMode !== undefined) return true;
    this.#deliver(from, to, frame);
    if (link.duplicatePerMillion > 0 && network.random.chance(link.duplicatePerMillion)) {
      this.#deliver(from, to, frame);
    }
    return true;
  }

  /** Delivers the held frames that `from` sent during a network partition. Called when the partition heals. */
  releaseHeldFrames(from: NodeId): void {
    for (const end of this.ends) {
      if (end.endpoint.id === from) continue;
      for (const frame of end.heldFrames.splice(0)) this.#deliver(this.#otherEnd(end), end, frame);
    }
  }

  /** Notifies one end that the connection is closed. */
  close(end: ConnectionEnd, reason: string): void {
    if (!this.#isEstablished) return this.#failHandshake();
    if (end.isOpen) {
      end.isOpen = false;
      end.heldFrames = [];
      end.endpoint.onConnectionLost(this, this.#otherEnd(end).endpoint, reason);
    }
    if (!this.ends[0].isOpen && !this.ends[1].isOpen) this.#network.removeConnection(this);
  }

  /** Closes the connection's end that belongs to a dead process, without notifying the other end. */
  abandon(endpoint: Endpoint): void {
    this.#isAbandoned = true;
    for (const end of this.ends) {
      if (end.endpoint === endpoint) end.isOpen = false;
    }
  }

  /** Closes the connection from one end. The other end is notified after the network delay. */
  closeFrom(end: ConnectionEnd, reason: string): void {
    const otherEnd = this.#otherEnd(end);
    end.isOpen = false;
    const delay = this.#network.drawDelayMicros(end.endpoint.id, otherEnd.endpoint.id);
    this.#network.scheduler.after(delay, () => this.close(otherEnd, reason));
  }

  #otherEnd(end: ConnectionEnd): ConnectionEnd {
    return end === this.ends[0] ? this.ends[1] : this.ends[0];
  }

  #deliver(from: ConnectionEnd, to: ConnectionEnd, frame: Uint8Array): void {
    const network = this.#network;
    const { scheduler, random } = network;
    const link = network.getLinkConditions(from.endpoint.id, to.endpoint.id);
    const delay = network.drawDelayMicros(from.endpoint.id, to.endpoint.id);
    const waitMicros = this.#queueForBandwidth(link, to, frame) + this.#drawRetransmissionMicros(link);
    let arrivalMicros = Math.max(scheduler.nowMicros + waitMicros + delay, to.opensAtMicros + 1);
    if (link.reorderPerMillion > 0 && random.chance(link.reorderPerMillion)) {
      arrivalMicros += random.below(reorderDelayFactorMax * delay + 1);
    } else {
      arrivalMicros = Math.max(arrivalMicros, to.lastArrivalMicros + 1);
      to.lastArrivalMicros = arrivalMicros;
    }
    this.#arriveAt(arrivalMicros, from, to, frame);
  }

  #toIntercepted(from: ConnectionEnd, to: ConnectionEnd, frame: Uint8Array): InterceptedFrame {
    const network = this.#network;
    const [fromId, toId] = [from.endpoint.id, to.endpoint.id];
    const drop = (): void => network.traceFrame('lost', fromId, toId, frame);
    const deliver = (): void => {
      if (network.getBlockMode(fromId, toId) !== undefined) return drop();
      network.traceFrame('sent', fromId, toId, frame);
      to.lastArrivalMicros =
        Math.max(network.scheduler.nowMicros, to.opensAtMicros, to.lastArrivalMicros) + 1;
      this.#arriveAt(to.lastArrivalMicros, from, to, frame);
    };
    const isLost = (): boolean =>
      this.#isAbandoned || (!to.isOpen && network.scheduler.nowMicros > to.opensAtMicros);
    return { from: fromId, to: toId, frame, isLost, deliver, drop };
  }

  #arriveAt(arrivalMicros: number, from: ConnectionEnd, to: ConnectionEnd, frame: Uint8Array): void {
    const network = this.#network;
    const { scheduler } = network;
    scheduler.at(arrivalMicros, () => {
      to.endpoint.scope.enter(() => {
        if (!to.isOpen) return;
        network.framesDelivered += 1;
        scheduler.trace.addBytes(frame);
        network.traceFrame('arrived', from.endpoint.id, to.endpoint.id, frame);
        to.endpoint.onFrame(from.endpoint, frame.slice());
      });
    });
  }

  /** Returns the time until the link has carried this frame, and those before it. */
  #queueForBandwidth({ bytesPerSecond }: LinkConditions, to: ConnectionEnd, frame: Uint8Array): number {
    if (bytesPerSecond === undefined) return 0;
    const { nowMicros } = this.#network.scheduler;
    to.queuedUntilMicros =
      Math.max(nowMicros, to.queuedUntilMicros) + Math.ceil((frame.length * 1_000_000) / bytesPerSecond);
    return to.queuedUntilMicros - nowMicros;
  }

  #drawRetransmissionMicros({ retransmitPerMillion = 0 }: LinkConditions): number {
    if (retransmitPerMillion === 0) return 0;
    let count = 0;
    while (count < retransmission.countMax && this.#network.random.chance(retransmitPerMillion)) count++;
    return retransmission.timeoutMicros * (2 ** count - 1);
  }

  /** Aborts a failed handshake; has no effect on an open connection. */
  #failHandshake(): void {
    if (this.#hasFailed || this.#isEstablished) return;
    this.#reportDial({ kind: 'failed' });
    this.#hasFailed = true;
    this.#abortDial();
  }

  /** Aborts a handshake that failed after the acceptor's end had opened, but before the dialer's end did. */
  #abortHalfOpen(): void {
    this.close(this.ends[1], 'the handshake failed');
    this.#abortDial();
  }

  #abortDial(): void {
    const [dialer, acceptor] = this.ends;
    this.#network.removeConnection(this);
    dialer.endpoint.onDialFailed(acceptor.endpoint.id);
  }
}

function createEnd(endpoint: Endpoint, dialledId: NodeId | undefined): ConnectionEnd {
  return {
    endpoint,
    context: {
      ...endpoint.policy.createContext(dialledId),
      checkChannel: () => undefined,
      mayEitherEndDial: true,
    },
    isOpen: false,
    opensAtMicros: 0,
    lastArrivalMicros: 0,
    queuedUntilMicros: 0,
    heldFrames: [],
  };
}
