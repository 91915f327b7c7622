/**
 * Ranks peers by responsiveness, for the order in which reads ask them. It never affects ownership or the targets of writes. It does no
 * I/O, and takes `nowMs` as an argument.
 *
 * A peer becomes *suspect* after `strikesMax` consecutive strikes. A strike is a request that timed out, or that takes far longer than both
 * the other peers' latency and this peer's best latency. Strikes within `strikeSpacingMs` count as one, because a single pause hits all
 * requests in flight. Reads ask a suspect last, so it costs only a few slow requests. Heartbeats and probes continue, and two consecutive
 * fast replies clear the suspicion.
 *
 * A node that has stalled suspects itself first (Lifeguard, Dadgar et al. 2017): a late timer reveals the stall, and requests that were in
 * flight then do not count against any peer. Latency is an exponentially weighted average over small replies to reads and heartbeats.
 * Writes are excluded, because fsync time does not show how fast a peer reads.
 */

import type { NodeId } from '../../core/config.ts';
import { replicaLimits } from '../replica-limits.ts';
import { LatencyQuantile } from './latency-quantile.ts';

/** When a request was sent, and now; both by the monotonic clock. */
export interface RequestTimes {
  readonly sentAtMs: number;
  readonly nowMs: number;
}

/** 0 is asked first, 1 is clearly slower than the fastest peer, 2 is suspect and asked last. */
export type PeerRank = 0 | 1 | 2;

interface PeerRecord {
  /** Undefined until the first reply on this connection. */
  averageMs: number | undefined;
  /** The fastest reply on this connection, which approximates the network round trip. */
  quickestMs: number;
  strikes: number;
  lastStrikeMs: number;
  isSuspect: boolean;
  fastInRow: number;
  lastProbeMs: number;
  rank: PeerRank;
}

const strikesMax = 3;
const strikeSpacingMs = 10;
const fastAnswersToTrust = 2;
/** The average follows an improvement faster than a slowdown. */
const averageWeight = { up: 0.2, down: 0.5 };
/** How often ranks are computed from the averages. */
const rankEveryMs = 10;
/**
 * A reply is slow if it takes at least `replicaLimits.suspectAfterMsMin`, and this many times as long as both the average of the fastest
 * other peer and this peer's best reply.
 */
const slowFactor = 4;
/**
 * A peer counts as clearly slower if its average exceeds `slowerFactor` times the fastest average, plus `slowerByMs`. The margin keeps
 * ranks from following the noise of a busy machine.
 */
const slowerFactor = 3;
const slowerByMs = 2;

export class PeerSuspicion {
  readonly #peers = new Map<NodeId, PeerRecord>();
  readonly #onChange: (peer: NodeId, isSuspect: boolean) => void;
  /** Latencies of peers that are not suspect. */
  readonly #quantile = new LatencyQuantile(replicaLimits.suspectAfterMsMin / 2);
  #stoodStillUntilMs = Number.NEGATIVE_INFINITY;
  #rankedAtMs = Number.NEGATIVE_INFINITY;
  #anyDemoted = false;
  /** The quickest peer that is not suspect, its average, and the average of the second quickest. */
  #quickest: PeerRecord | undefined;
  #quickestMs = Number.POSITIVE_INFINITY;
  #secondMs = Number.POSITIVE_INFINITY;

  constructor(options: {
    readonly peers: readonly NodeId[];
    readonly onChange: (peer: NodeId, isSuspect: boolean) => void;
  }) {
    this.#onChange = options.onChange;
    this.setPeers(options.peers);
  }

  /** Forgets removed peers. The remaining peers keep their state. */
  setPeers(peers: readonly NodeId[]): void {
    for (const id of [...this.#peers.keys()]) if (!peers.includes(id)) this.#peers.delete(id);
    for (const id of peers) if (!this.#peers.has(id)) this.#peers.set(id, newRecord());
    this.#rankAll(Number.NEGATIVE_INFINITY);
  }

  /** Resets a peer's statistics: a new connection may take another route, and often leads to a new process. */
  connected(peer: NodeId): void {
    if (!this.#peers.has(peer)) return;
    this.#peers.set(peer, newRecord());
    this.#rankAll(Number.NEGATIVE_INFINITY);
  }

  /** A short reply to a read or a heartbeat arrived. */
  answered(peer: NodeId, { sentAtMs, nowMs }: RequestTimes): void {
    const record = this.#peers.get(peer);
    if (record === undefined) return;
    const latencyMs = nowMs - sentAtMs;
    const slowMs = this.#slowMs(record);
    if (latencyMs > slowMs) {
      if (this.#isExcused(sentAtMs)) return;
      this.#strike(peer, record, { sentAtMs, nowMs });
    } else {
      record.strikes = 0;
      if (!record.isSuspect) this.#quantile.add(latencyMs);
      else if (++record.fastInRow >= fastAnswersToTrust) this.#trust(peer, record, latencyMs);
    }
    this.#average(record, latencyMs, slowMs);
    if (nowMs - this.#rankedAtMs >= rankEveryMs) this.#rankAll(nowMs);
  }

  /** A read still waits for this peer. */
  waitedFor(peer: NodeId, times: RequestTimes): void {
    const record = this.#peers.get(peer);
    if (record === undefined) return;
    if (times.nowMs - times.sentAtMs > this.#slowMs(record)) this.#strike(peer, record, times);
  }

  /** A request of any kind has timed out. */
  timedOut(peer: NodeId, times: RequestTimes): void {
    const record = this.#peers.get(peer);
    if (record !== undefined) this.#strike(peer, record, times);
  }

  /** Called when a timer fires. Returns true if it fired so late that this node itself must have stalled. */
  timerFired({ dueAtMs, nowMs }: { readonly dueAtMs: number; readonly nowMs: number }): boolean {
    if (nowMs - dueAtMs < replicaLimits.suspectAfterMsMin) return false;
    this.#stoodStillUntilMs = nowMs;
    for (const record of this.#peers.values()) record.strikes = 0;
    return true;
  }

  isSuspect(peer: NodeId): boolean {
    return this.#peers.get(peer)?.isSuspect === true;
  }

  /** The peer's place in the order in which reads ask; this node itself and unknown nodes come first. */
  rank(peer: NodeId): PeerRank {
    return this.#peers.get(peer)?.rank ?? 0;
  }

  /** True if any peer has a rank above 0. If not, reads can skip ranking the peers. */
  get anyDemoted(): boolean {
    return this.#anyDemoted;
  }

  /**
   * True if a read should ask this suspect in addition to the peers that it needs; once
   * per `probeMs` at most.
   */
  takeProbe(peer: NodeId, nowMs: number): boolean {
    const record = this.#peers.get(peer);
    if (record === undefined || !record.isSuspect || nowMs - record.lastProbeMs < replicaLimits.probeMs)
      return false;
    record.lastProbeMs = nowMs;
    return true;
  }

  /** Average milliseconds of a short reply; undefined before the first. */
  latencyMs(peer: NodeId): number | undefined {
    return this.#peers.get(peer)?.averageMs;
  }

  /** The latency within which about 98% of the replies from non-suspect peers arrive, in milliseconds. */
  get usualMsMax(): number {
    return this.#quantile.valueMs;
  }

  /** The latency above which a reply of this peer is slow. A reply can be slow only if there is another peer to compare with. */
  #slowMs(record: PeerRecord): number {
    const quickestOtherMs = record === this.#quickest ? this.#secondMs : this.#quickestMs;
    const atItsBestMs = record.averageMs === undefined ? 0 : record.quickestMs;
    return Math.max(replicaLimits.suspectAfterMsMin, slowFactor * quickestOtherMs, slowFactor * atItsBestMs);
  }

  /** A sample is capped at the slow limit, so that a single pause demotes no peer. */
  #average(record: PeerRecord, latencyMs: number, slowMs: number): void {
    const isFirst = record.averageMs === undefined;
    const sampleMs = Math.min(latencyMs, slowMs);
    const averageMs = Math.min(record.averageMs ?? sampleMs, slowMs);
    const weight = sampleMs < averageMs ? averageWeight.down : averageWeight.up;
    record.averageMs = averageMs + weight * (sampleMs - averageMs);
    record.quickestMs = Math.min(record.quickestMs, latencyMs);
    if (isFirst) this.#rankedAtMs = Number.NEGATIVE_INFINITY;
  }

  #strike(peer: NodeId, record: PeerRecord, { sentAtMs, nowMs }: RequestTimes): void {
    if (this.#isExcused(sentAtMs)) return;
    record.fastInRow = 0;
    if (nowMs - record.lastStrikeMs < strikeSpacingMs) return;
    record.lastStrikeMs = nowMs;
    record.strikes++;
    if (record.isSuspect || record.strikes < strikesMax) return;
    record.isSuspect = true;
    this.#rankAll(nowMs);
    this.#onChange(peer, true);
  }

  /** A request that was in flight while this node stalled says nothing about its peer. */
  #isExcused(sentAtMs: number): boolean {
    return sentAtMs <= this.#stoodStillUntilMs;
  }

  #trust(peer: NodeId, record: PeerRecord, latencyMs: number): void {
    record.isSuspect = false;
    record.fastInRow = 0;
    record.averageMs = latencyMs;
    this.#rankedAtMs = Number.NEGATIVE_INFINITY;
    this.#onChange(peer, false);
  }

  #rankAll(nowMs: number): void {
    this.#rankedAtMs = nowMs;
    this.#quickest = undefined;
    this.#quickestMs = this.#secondMs = Number.POSITIVE_INFINITY;
    for (const record of this.#peers.values()) {
      if (record.averageMs === undefined || record.isSuspect) continue;
      if (record.averageMs < this.#quickestMs) {
        this.#secondMs = this.#quickestMs;
        this.#quickestMs = record.averageMs;
        this.#quickest = record;
      } else this.#secondMs = Math.min(this.#secondMs, record.averageMs);
    }
    const slowerMs = slowerFactor * this.#quickestMs + slowerByMs;
    this.#anyDemoted = false;
    for (const record of this.#peers.values()) {
      record.rank = record.isSuspect ? 2 : (record.averageMs ?? 0) > slowerMs ? 1 : 0;
      if (record.rank > 0) this.#anyDemoted = true;
    }
  }
}

function newRecord(): PeerRecord {
  return {
    averageMs: undefined,
    quickestMs: Number.POSITIVE_INFINITY,
    strikes: 0,
    lastStrikeMs: Number.NEGATIVE_INFINITY,
    isSuspect: false,
    fastInRow: 0,
    lastProbeMs: Number.NEGATIVE_INFINITY,
    rank: 0,
  };
}
