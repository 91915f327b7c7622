/**
 * Finds the peers whose round trips have been late for seconds, although their frames may keep arriving. The fault may be on either side, so
 * this is only evidence, for a vote (`master/limp-vote.ts`) and for publishers. It does no I/O, and takes `nowMs` as an argument.
 *
 * Each late round trip is a strike, but at most one counts per heartbeat interval, by the time at which its request was sent. So the strikes
 * measure how long the trouble has lasted, whatever the rate of requests. A peer *lags* if it has more recent strikes than one pause of less
 * than `peerDownAfterMs` can cause. Every limit grows with the peer's best round trip, so distance alone is no lag.
 */

import type { NodeId, Timing } from '../../../core/config.ts';
import type { PeerIdentity } from '../../../ports/transport.ts';
import type { LagReport } from '../../../protocol/messages.ts';
import type { RequestTimes } from './peer-suspicion.ts';

/** A round trip is late beyond both limits. 200 ms is the shortest retransmission timeout of TCP on Linux. */
const lateLimit = { ms: 200, timesBest: 4 };
/** A heartbeat is slow beyond this share of the limit for lateness. The margin keeps equally slow links from being told apart by chance. */
const slowShare = 0.5;

interface PeerState {
  readonly incarnation: number;
  isConnected: boolean;
  /** The shortest round trip of a heartbeat to this incarnation. It outlasts a connection, since a bad link also breaks connections. */
  bestMs: number;
  /** When the recent late requests, and the recent slow heartbeats, were sent. Oldest first. */
  readonly lateStrikes: number[];
  readonly slowStrikes: number[];
  /** When the first heartbeat after the last one with a timely reply was sent. */
  unansweredSinceMs: number | undefined;
  /** When the heartbeats that may still get a timely reply were sent. Oldest first. */
  pendingProbesMs: readonly number[];
  /** When the peer first came back from being down since then. */
  backUpAtMs: number | undefined;
  /** When the first heartbeat after the last reply, timely or not, was sent. */
  ignoredSinceMs: number | undefined;
  /** When the peer last reported a busy CPU. */
  busyAtMs: number;
  /** The strikes since then whose late replies reported a CPU that was not busy. */
  idleStrikes: number[];
  /** Whether the peer has last reported that it is throttled. If its pauses are in step with the heartbeats, none of them is slow. */
  isThrottled: boolean;
}

export class PeerLag {
  readonly #peers = new Map<NodeId, PeerState>();
  readonly #timing: Pick<Timing, 'heartbeatMs' | 'peerDownAfterMs'>;
  /** The number of strikes from which a peer lags: 4 by default. */
  readonly #strikesMin: number;
  /** How long a strike counts. A peer lags if it is late for a third of this time, so two short outages add up. */
  readonly windowMs: number;

  constructor(timing: Pick<Timing, 'heartbeatMs' | 'peerDownAfterMs'>) {
    const { heartbeatMs, peerDownAfterMs } = (this.#timing = timing);
    this.#strikesMin = Math.max(4, Math.floor((peerDownAfterMs - lateLimit.ms) / heartbeatMs) + 2);
    this.windowMs = 3 * this.#strikesMin * heartbeatMs;
  }

  /** Forgets the nodes that are not in this list. */
  setPeers(peers: readonly NodeId[]): void {
    for (const id of [...this.#peers.keys()]) if (!peers.includes(id)) this.#peers.delete(id);
  }

  onConnected({ id, incarnation }: PeerIdentity, nowMs: number): void {
    const known = this.#peers.get(id);
    const state = known?.incarnation === incarnation ? known : createState(incarnation);
    this.#peers.set(id, state);
    state.isConnected = true;
    this.#expireStrikes(state, nowMs);
  }

  onDisconnected({ id, incarnation }: PeerIdentity): void {
    const state = this.#peers.get(id);
    if (state?.incarnation !== incarnation) return;
    state.isConnected = state.isThrottled = false;
    stopWaiting(state);
  }

  /** Called when a peer that was down has sent a frame. On a thin link, that happens again and again. */
  onPeerUp(peer: NodeId, nowMs: number): void {
    const state = this.#peers.get(peer);
    if (state?.unansweredSinceMs !== undefined) state.backUpAtMs ??= nowMs;
  }

  /** Called when this node itself may be why heartbeats have gone unanswered. */
  forgetProbes(): void {
    for (const state of this.#peers.values()) stopWaiting(state);
  }

  onProbeSent(peer: NodeId, nowMs: number): void {
    const state = this.#peers.get(peer);
    if (state?.isConnected !== true) return;
    state.unansweredSinceMs ??= nowMs;
    state.ignoredSinceMs ??= nowMs;
    const timedOutMs = nowMs - this.#timing.peerDownAfterMs;
    state.pendingProbesMs = [...state.pendingProbesMs.filter((sentAtMs) => sentAtMs > timedOutMs), nowMs];
  }

  /** Records the reply to a heartbeat that has not timed out. */
  onPong(
    peer: NodeId,
    times: RequestTimes,
    { isBusy = false, isThrottled = false }: Partial<LagReport>,
  ): void {
    const state = this.#peers.get(peer);
    if (state === undefined) return;
    const latencyMs = times.nowMs - times.sentAtMs;
    state.bestMs = Math.min(state.bestMs, latencyMs);
    // On a link that fills up, the reply to an old heartbeat does not excuse the later ones.
    state.pendingProbesMs = state.pendingProbesMs.filter((sentAtMs) => sentAtMs > times.sentAtMs);
    state.unansweredSinceMs = state.pendingProbesMs[0];
    state.backUpAtMs = state.ignoredSinceMs = undefined;
    state.isThrottled = isThrottled;
    if (isBusy) [state.busyAtMs, state.idleStrikes] = [times.nowMs, []];
    else if (latencyMs > lateAfterMs(state) && this.wasBusy(peer, times.nowMs))
      this.#addStrike(state.idleStrikes, times.sentAtMs);
    this.#judgeHeartbeat(state, times.sentAtMs, latencyMs);
  }

  /** Records the reply to a heartbeat that has timed out. */
  onLatePong(peer: NodeId): void {
    const state = this.#peers.get(peer);
    if (state !== undefined) state.ignoredSinceMs = undefined;
  }

  /** Records a read that `PeerSuspicion` found slow. */
  onSlowReply(peer: NodeId, { sentAtMs, nowMs }: RequestTimes): void {
    const state = this.#peers.get(peer);
    if (state !== undefined && nowMs - sentAtMs > lateAfterMs(state))
      this.#addStrike(state.lateStrikes, sentAtMs);
  }

  /** Called every `heartbeatMs`, before the heartbeats are sent. Returns the peers to probe now, because they have been slow or throttled. */
  tick(nowMs: number): readonly NodeId[] {
    const slowPeers: NodeId[] = [];
    for (const [peer, state] of this.#peers) {
      // A peer that lagged until its connection broke lags until it connects again.
      if (!state.isConnected && this.isLagging(peer)) continue;
      const { unansweredSinceMs: sinceMs, lateStrikes, slowStrikes } = state;
      if (sinceMs !== undefined)
        this.#judgeHeartbeat(state, Math.max(sinceMs, nowMs - this.#timing.heartbeatMs), nowMs - sinceMs);
      this.#expireStrikes(state, nowMs);
      if (lateStrikes.length + slowStrikes.length > 0 || state.isThrottled) slowPeers.push(peer);
    }
    return slowPeers;
  }

  /** Whether another probe could show more: none is unanswered, and no request since `sinceMs` has been late. */
  needsProbe(peer: NodeId, sinceMs: number): boolean {
    const state = this.#peers.get(peer);
    if (state?.isConnected !== true || state.unansweredSinceMs !== undefined) return false;
    return (state.lateStrikes.at(-1) ?? -Infinity) < sinceMs;
  }

  isConnected(peer: NodeId): boolean {
    return this.#peers.get(peer)?.isConnected === true;
  }

  isLagging(peer: NodeId): boolean {
    return (this.#peers.get(peer)?.lateStrikes.length ?? 0) >= this.#strikesMin;
  }

  /** Whether the peer lags, and has last reported that it is throttled. Unlike the lag, this ends soon after the pauses do. */
  isLaggingFromThrottling(peer: NodeId): boolean {
    return this.#peers.get(peer)?.isThrottled === true && this.isLagging(peer);
  }

  /** Whether the peer is far from lagging. One slow heartbeat is forgiven. */
  isResponsive(peer: NodeId): boolean {
    return !this.isLagging(peer) && (this.#peers.get(peer)?.slowStrikes.length ?? 0) < this.#strikesMin / 2;
  }

  /**
   * Whether two heartbeats in a row have timed out, or one to a peer that lags. A peer that comes back from an outage first gets two
   * heartbeats to answer.
   */
  isTimingOut(peer: NodeId, nowMs: number): boolean {
    const { heartbeatMs, peerDownAfterMs } = this.#timing;
    const { unansweredSinceMs = nowMs, backUpAtMs = -Infinity } = this.#peers.get(peer) ?? {};
    const waitMsMax = peerDownAfterMs + (this.isLagging(peer) ? 0 : heartbeatMs);
    return nowMs - unansweredSinceMs >= waitMsMax && nowMs - backUpAtMs >= 2 * heartbeatMs;
  }

  /** Whether heartbeats get no reply at all, unlike those over a slow link. A late reply is awaited for a second timeout. */
  isDeaf(peer: NodeId, nowMs: number): boolean {
    const ignoredMs = nowMs - (this.#peers.get(peer)?.ignoredSinceMs ?? nowMs);
    return ignoredMs >= 2 * this.#timing.peerDownAfterMs && this.isTimingOut(peer, nowMs);
  }

  /** Whether the peer has reported a busy CPU so recently that load may explain its strikes, and has not since lagged without load. */
  wasBusy(peer: NodeId, nowMs: number): boolean {
    const state = this.#peers.get(peer);
    if (state === undefined) return false;
    return nowMs - state.busyAtMs < this.windowMs && state.idleStrikes.length < this.#strikesMin;
  }

  #judgeHeartbeat(state: PeerState, sentAtMs: number, latencyMs: number): void {
    const lateMs = lateAfterMs(state);
    if (latencyMs > slowShare * lateMs) this.#addStrike(state.slowStrikes, sentAtMs);
    if (latencyMs > lateMs) this.#addStrike(state.lateStrikes, sentAtMs);
  }

  #expireStrikes({ lateStrikes, slowStrikes }: PeerState, nowMs: number): void {
    for (const strikes of [lateStrikes, slowStrikes])
      while ((strikes[0] ?? Infinity) < nowMs - this.windowMs) strikes.shift();
  }

  #addStrike(strikes: number[], sentAtMs: number): void {
    if (sentAtMs - (strikes.at(-1) ?? -Infinity) >= this.#timing.heartbeatMs) strikes.push(sentAtMs);
  }
}

function stopWaiting(state: PeerState): void {
  state.unansweredSinceMs = state.backUpAtMs = state.ignoredSinceMs = undefined;
  state.pendingProbesMs = [];
}

function lateAfterMs({ bestMs }: PeerState): number {
  return Math.max(lateLimit.ms, lateLimit.timesBest * bestMs);
}

function createState(incarnation: number): PeerState {
  return {
    incarnation,
    isConnected: true,
    bestMs: Infinity,
    lateStrikes: [],
    slowStrikes: [],
    unansweredSinceMs: undefined,
    pendingProbesMs: [],
    backUpAtMs: undefined,
    ignoredSinceMs: undefined,
    busyAtMs: -Infinity,
    idleStrikes: [],
    isThrottled: false,
  };
}
