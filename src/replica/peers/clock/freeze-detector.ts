/**
 * Detects a *freeze*: a pause that this machine's monotonic clock has missed, as when a virtual machine is moved. It does no I/O. See rule
 * B6 in docs/internals/clocks-and-rebuilds.md.
 *
 * Readings of peers' clocks are offsets from the monotonic time, so after a freeze they all show the past. Only the peers' messages reveal
 * it, in two ways:
 *
 * - A timestamp is beyond the allowed skew, although the peer's clock used to agree with the cluster time.
 * - A ping arrives earlier than the peer's previous pings allow. This covers an idle cluster, whose timestamps do not advance.
 *
 * A timestamp counts again only once the clocks have agreed again, and a ping is compared only with recent ones. So a clock that is
 * merely wrong, fast or slow does not look like one freeze after another.
 */

import type { NodeId } from '../../../core/config.ts';
import { isSameIncarnation, type IncarnationId } from '../../../core/ring/incarnation.ts';
import { subtractTicks, tickMs, toTick } from '../rpc/request-age.ts';
import { driftMax } from './member-clocks.ts';

/** The shortest freeze that pings reveal. It equals the shortest stall. */
const earlyMsMin = 250;
/** Tick counts wrap around, so a ping that seems even earlier is more likely from a peer that was frozen for minutes. */
const earlyMsMax = 60_000;
/** A ping is compared with the fastest of at least this many, since any one of them may have been delayed. */
const samplesMin = 3;
/** Further samples are kept this long. On a throttled or busy node, many pings in a row wait, although its own probes return quickly. */
const sampleAgeMsMax = 30_000;

interface PingSample {
  /** The time of arrival minus the peer's time of sending. */
  readonly offsetTicks: number;
  readonly receivedAtMs: number;
  /** The round trip before the ping, as an estimate of its longest transit time. */
  readonly roundTripMs: number;
}

interface PeerState {
  readonly incarnation: IncarnationId;
  samples: readonly PingSample[];
  /** Set from a pong until the next ping. Only that ping is sampled, so a backlog of late pings gives one sample. */
  roundTripMs: number | undefined;
  /** Whether the peer's clock and timestamps have agreed with the cluster time since the last freeze. */
  wasInStep: boolean;
  /** Whether the peer may have sent a future timestamp since its last pong. */
  hasSentFutureTimestamp: boolean;
}

export class FreezeDetector {
  /** The number of freezes so far. Only this class changes it. */
  freezeCount = 0;
  #detectedAtMs = Number.NEGATIVE_INFINITY;
  readonly #clockSkewMsMax: number;
  readonly #peers = new Map<NodeId, PeerState>();
  readonly #listeners: (() => void)[] = [];

  constructor(clockSkewMsMax: number) {
    this.#clockSkewMsMax = clockSkewMsMax;
  }

  /** Calls `listener` after each freeze, before the message that has revealed it is handled. */
  subscribe(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Whether the reply to a probe may have waited through a freeze. All times of this class are monotonic. */
  isStaleProbe(sentAtMs: number): boolean {
    return sentAtMs < this.#detectedAtMs;
  }

  /** A restarted peer has a new monotonic clock, and may continue from a future bound. */
  onConnected(peer: NodeId, incarnation: IncarnationId): void {
    const known = this.#peers.get(peer);
    if (known === undefined || !isSameIncarnation(known.incarnation, incarnation))
      this.#resetPeer(peer, incarnation);
  }

  /** `aheadMs` is how far the peer's wall clock is ahead of the cluster time. */
  onPong(peer: NodeId, { aheadMs, roundTripMs }: Record<'aheadMs' | 'roundTripMs', number>): void {
    const state = this.#peers.get(peer);
    if (state === undefined) return;
    state.roundTripMs = roundTripMs;
    // The margin keeps a clock at the limit of the skew from counting each time that it crosses the limit.
    state.wasInStep ||= aheadMs + roundTripMs <= 0.9 * this.#clockSkewMsMax && !state.hasSentFutureTimestamp;
    state.hasSentFutureTimestamp = false;
  }

  /** Called for a message whose timestamp is ahead of the cluster time by more than the allowed skew. */
  onFutureTimestamp(peer: NodeId, nowMs: number): void {
    const state = this.#peers.get(peer);
    if (state === undefined) return;
    state.hasSentFutureTimestamp = true;
    if (state.wasInStep) this.#onFreeze(nowMs);
  }

  onPing(peer: NodeId, { sentTick }: { readonly sentTick: number }, nowMs: number): void {
    const state = this.#peers.get(peer);
    if (state === undefined) return;
    const { samples, roundTripMs } = state;
    const offsetTicks = toTick(nowMs) - sentTick;
    const isEarlierThan = (sample: PingSample, index: number): boolean => {
      const earlyMs = subtractTicks(sample.offsetTicks, offsetTicks) * tickMs;
      // One slow round trip must not hide freezes for as long as its sample is kept.
      if (index < samples.length - samplesMin) return earlyMs >= earlyMsMin;
      const errorMs = sample.roundTripMs + driftMax * (nowMs - sample.receivedAtMs);
      return earlyMs - errorMs >= earlyMsMin && earlyMs <= earlyMsMax;
    };
    if (samples.length >= samplesMin && samples.every(isEarlierThan)) return this.#onFreeze(nowMs);
    if (roundTripMs === undefined) return;
    const kept = samples.filter(
      ({ receivedAtMs }, index) =>
        nowMs - receivedAtMs < sampleAgeMsMax || index > samples.length - samplesMin,
    );
    state.samples = [...kept, { offsetTicks, receivedAtMs: nowMs, roundTripMs }];
    state.roundTripMs = undefined;
  }

  /** Called if the peer's monotonic clock has fallen behind, since its earlier pings would then hide a freeze of this machine. */
  forgetPings(peer: NodeId): void {
    const state = this.#peers.get(peer);
    if (state !== undefined) state.samples = [];
  }

  #onFreeze(nowMs: number): void {
    this.freezeCount++;
    this.#detectedAtMs = nowMs;
    // The other messages that have waited through this freeze must not count it again.
    for (const [peer, { incarnation }] of this.#peers) this.#resetPeer(peer, incarnation);
    for (const listener of this.#listeners) listener();
  }

  #resetPeer(peer: NodeId, incarnation: IncarnationId): void {
    this.#peers.set(peer, {
      incarnation,
      samples: [],
      roundTripMs: undefined,
      wasInStep: false,
      hasSentFutureTimestamp: true,
    });
  }
}
