/**
 * Ranks peers by responsiveness, to decide the order in which reads query them. It never affects ownership or the targets of writes. It
 * does no I/O, and takes `nowMs` as an argument.
 *
 * A peer becomes *suspect* after `strikesMax` consecutive strikes. A request counts as a strike if it times out, or if its latency is far
 * above both that of the other peers and this peer's best. Strikes less than `strikeSpacingMs` apart count as one, because a single pause
 * hits all requests in flight. Reads query a suspect last, so a slow peer delays only the first few requests. Heartbeats and probes
 * continue, and two consecutive fast replies clear the suspicion.
 *
 * A node does not blame its peers for its own pauses (Lifeguard, Dadgar et al. 2017). A timer that fires late reveals a pause. Requests
 * that were in flight during the pause do not count against any peer. Latency is an exponentially weighted average over small replies to
 * reads and heartbeats. Writes are excluded, because fsync time does not show how fast a peer reads.
 */

import type { NodeId } from '../../../core/config.ts';
import type { DiskState } from '../../../protocol/messages.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import { LatencyQuantile } from './latency-quantile.ts';

/** The time at which a request was sent, and the current time. Both are monotonic. */
export interface RequestTimes {
  readonly sentAtMs: number;
  readonly nowMs: number;
}

/**
 * A peer's position in the read order: 0 is normal and queried first, 1 is clearly slower than the fastest peer, and 2 is suspect and
 * queried last.
 */
export type PeerRank = 0 | 1 | 2;

interface PeerStats {
  /** The moving average of the reply latency; undefined until the first reply on this connection. */
  averageMs: number | undefined;
  /** The lowest latency seen on this connection, which approximates the network round-trip time. */
  minLatencyMs: number;
  strikeCount: number;
  lastStrikeMs: number;
  isSuspect: boolean;
  hasHungDisk: boolean;
  fastReplyStreak: number;
  lastProbeMs: number;
  rank: PeerRank;
}

const strikesMax = 3;
const strikeSpacingMs = 10;
const fastRepliesToTrust = 2;
/** The weight of a new sample in the moving average. Samples below the average weigh more, so the average falls faster than it rises. */
const averageWeight = { up: 0.2, down: 0.5 };
/** How often ranks are computed from the averages. */
const rankIntervalMs = 10;
/**
 * A reply is slow if its latency exceeds all of these:
 * - `replicaLimits.suspectAfterMsMin`;
 * - this factor times the average latency of the fastest other peer;
 * - this factor times this peer's lowest latency.
 */
const slowReplyFactor = 4;
/**
 * A peer counts as clearly slower if its average exceeds `demotionFactor` times the fastest average, plus `demotionMarginMs`. The margin prevents
 * jitter on a busy machine from changing the ranks.
 */
const demotionFactor = 3;
const demotionMarginMs = 2;

export class PeerSuspicion {
  readonly #peers = new Map<NodeId, PeerStats>();
  readonly #onChange: (peer: NodeId, isSuspect: boolean) => void;
  readonly #onSlowReply: ((peer: NodeId, times: RequestTimes) => void) | undefined;
  /** Estimates the 98th percentile latency of the peers that are not suspect. */
  readonly #tailLatency = new LatencyQuantile(replicaLimits.suspectAfterMsMin / 2);
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  #rankedAtMs = Number.NEGATIVE_INFINITY;
  #hasDemotedPeers = false;
  /** The fastest peer that is not suspect. The next two fields are its average latency and that of the second fastest peer. */
  #fastestPeer: PeerStats | undefined;
  #fastestMs = Number.POSITIVE_INFINITY;
  #secondFastestMs = Number.POSITIVE_INFINITY;

  constructor(options: {
    readonly peers: readonly NodeId[];
    readonly onChange: (peer: NodeId, isSuspect: boolean) => void;
    /** Called with each slow reply for which this node is not to blame. */
    readonly onSlowReply?: (peer: NodeId, times: RequestTimes) => void;
  }) {
    this.#onChange = options.onChange;
    this.#onSlowReply = options.onSlowReply;
    this.setPeers(options.peers);
  }

  /** Sets the list of peers. Peers that were already in the list keep their state. */
  setPeers(peers: readonly NodeId[]): void {
    for (const id of [...this.#peers.keys()]) if (!peers.includes(id)) this.#peers.delete(id);
    for (const id of peers) if (!this.#peers.has(id)) this.#peers.set(id, createStats());
    this.#rankAll(Number.NEGATIVE_INFINITY);
  }

  /** Resets a peer's statistics: a new connection may take another route, and often leads to a new process. */
  onConnected(peer: NodeId): void {
    if (!this.#peers.has(peer)) return;
    this.#peers.set(peer, createStats());
    this.#rankAll(Number.NEGATIVE_INFINITY);
  }

  /** Records the latency of a small reply to a read or a heartbeat. */
  onReply(peer: NodeId, { sentAtMs, nowMs }: RequestTimes): void {
    const stats = this.#peers.get(peer);
    if (stats === undefined) return;
    const latencyMs = nowMs - sentAtMs;
    const slowMs = this.#slowThresholdMs(stats);
    if (latencyMs > slowMs) {
      if (this.#overlapsPause(sentAtMs)) return;
      this.#addStrike(peer, stats, { sentAtMs, nowMs });
      this.#onSlowReply?.(peer, { sentAtMs, nowMs });
    } else {
      stats.strikeCount = 0;
      if (!stats.isSuspect) this.#tailLatency.add(latencyMs);
      else if (++stats.fastReplyStreak >= fastRepliesToTrust) this.#clearSuspicion(peer, stats, latencyMs);
    }
    this.#updateAverage(stats, latencyMs, slowMs);
    if (nowMs - this.#rankedAtMs >= rankIntervalMs) this.#rankAll(nowMs);
  }

  /** Called while a read is still waiting for this peer. Counts a strike if the reply is already slow. */
  onStillWaiting(peer: NodeId, times: RequestTimes): void {
    const stats = this.#peers.get(peer);
    if (stats === undefined) return;
    if (times.nowMs - times.sentAtMs > this.#slowThresholdMs(stats)) this.#addStrike(peer, stats, times);
  }

  /** Counts a strike for a request that has timed out. */
  onTimeout(peer: NodeId, times: RequestTimes): void {
    const stats = this.#peers.get(peer);
    if (stats !== undefined) this.#addStrike(peer, stats, times);
  }

  /** Called when a timer fires. Returns true if it fired so late that this node itself must have paused. */
  detectLocalPause({ dueAtMs, nowMs }: { readonly dueAtMs: number; readonly nowMs: number }): boolean {
    if (nowMs - dueAtMs < replicaLimits.suspectAfterMsMin) return false;
    this.#pausedUntilMs = nowMs;
    for (const stats of this.#peers.values()) stats.strikeCount = 0;
    return true;
  }

  /** A peer with a hung disk answers reads quickly, but with stale versions that cannot be repaired. So reads query it last. */
  onDiskState(peer: NodeId, state: DiskState | undefined): void {
    const stats = this.#peers.get(peer);
    if (stats === undefined || stats.hasHungDisk === (state === 'hung')) return;
    stats.hasHungDisk = state === 'hung';
    this.#rankAll(Number.NEGATIVE_INFINITY);
  }

  hasHungDisk(peer: NodeId): boolean {
    return this.#peers.get(peer)?.hasHungDisk === true;
  }

  isSuspect(peer: NodeId): boolean {
    return this.#peers.get(peer)?.isSuspect === true;
  }

  /** The peer's position in the read order. This node and unknown nodes have rank 0. */
  rank(peer: NodeId): PeerRank {
    return this.#peers.get(peer)?.rank ?? 0;
  }

  /** True if any peer has a rank above 0. If not, reads can skip ranking the peers. */
  get hasDemotedPeers(): boolean {
    return this.#hasDemotedPeers;
  }

  /**
   * True if a read should probe this suspect peer. A probe is an extra query, on top of those that the read needs. Returns true at most
   * once per `slowPeerProbeMs`.
   */
  tryProbe(peer: NodeId, nowMs: number): boolean {
    const stats = this.#peers.get(peer);
    if (stats === undefined || !stats.isSuspect || nowMs - stats.lastProbeMs < replicaLimits.slowPeerProbeMs)
      return false;
    stats.lastProbeMs = nowMs;
    return true;
  }

  /** The peer's average latency for small replies, in milliseconds; undefined before its first reply. */
  latencyMs(peer: NodeId): number | undefined {
    return this.#peers.get(peer)?.averageMs;
  }

  /** The latency within which about 98% of the replies from non-suspect peers arrive, in milliseconds. */
  get tailLatencyMs(): number {
    return this.#tailLatency.valueMs;
  }

  /** The latency above which a reply of this peer is slow. A reply can be slow only if there is another peer to compare with. */
  #slowThresholdMs(stats: PeerStats): number {
    const fastestOtherMs = stats === this.#fastestPeer ? this.#secondFastestMs : this.#fastestMs;
    const bestMs = stats.averageMs === undefined ? 0 : stats.minLatencyMs;
    return Math.max(
      replicaLimits.suspectAfterMsMin,
      slowReplyFactor * fastestOtherMs,
      slowReplyFactor * bestMs,
    );
  }

  /** Adds a sample to the moving average. The sample is capped at `slowMs`, so that a single pause does not demote the peer. */
  #updateAverage(stats: PeerStats, latencyMs: number, slowMs: number): void {
    const isFirst = stats.averageMs === undefined;
    const sampleMs = Math.min(latencyMs, slowMs);
    const averageMs = Math.min(stats.averageMs ?? sampleMs, slowMs);
    const weight = sampleMs < averageMs ? averageWeight.down : averageWeight.up;
    stats.averageMs = averageMs + weight * (sampleMs - averageMs);
    stats.minLatencyMs = Math.min(stats.minLatencyMs, latencyMs);
    if (isFirst) this.#rankedAtMs = Number.NEGATIVE_INFINITY;
  }

  #addStrike(peer: NodeId, stats: PeerStats, { sentAtMs, nowMs }: RequestTimes): void {
    if (this.#overlapsPause(sentAtMs)) return;
    stats.fastReplyStreak = 0;
    if (nowMs - stats.lastStrikeMs < strikeSpacingMs) return;
    stats.lastStrikeMs = nowMs;
    stats.strikeCount++;
    if (stats.isSuspect || stats.strikeCount < strikesMax) return;
    stats.isSuspect = true;
    this.#rankAll(nowMs);
    this.#onChange(peer, true);
  }

  /** Whether a request was in flight while this node paused. If so, its latency must not count against the peer. */
  #overlapsPause(sentAtMs: number): boolean {
    return sentAtMs <= this.#pausedUntilMs;
  }

  #clearSuspicion(peer: NodeId, stats: PeerStats, latencyMs: number): void {
    stats.isSuspect = false;
    stats.fastReplyStreak = 0;
    stats.averageMs = latencyMs;
    this.#rankedAtMs = Number.NEGATIVE_INFINITY;
    this.#onChange(peer, false);
  }

  #rankAll(nowMs: number): void {
    this.#rankedAtMs = nowMs;
    this.#fastestPeer = undefined;
    this.#fastestMs = this.#secondFastestMs = Number.POSITIVE_INFINITY;
    for (const stats of this.#peers.values()) {
      if (stats.averageMs === undefined || stats.isSuspect) continue;
      if (stats.averageMs < this.#fastestMs) {
        this.#secondFastestMs = this.#fastestMs;
        this.#fastestMs = stats.averageMs;
        this.#fastestPeer = stats;
      } else this.#secondFastestMs = Math.min(this.#secondFastestMs, stats.averageMs);
    }
    const demotionMs = demotionFactor * this.#fastestMs + demotionMarginMs;
    this.#hasDemotedPeers = false;
    for (const stats of this.#peers.values()) {
      stats.rank = stats.isSuspect || stats.hasHungDisk ? 2 : (stats.averageMs ?? 0) > demotionMs ? 1 : 0;
      if (stats.rank > 0) this.#hasDemotedPeers = true;
    }
  }
}

function createStats(): PeerStats {
  return {
    averageMs: undefined,
    minLatencyMs: Number.POSITIVE_INFINITY,
    strikeCount: 0,
    lastStrikeMs: Number.NEGATIVE_INFINITY,
    isSuspect: false,
    hasHungDisk: false,
    fastReplyStreak: 0,
    lastProbeMs: Number.NEGATIVE_INFINITY,
    rank: 0,
  };
}
