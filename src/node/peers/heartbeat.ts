/**
 * Sends heartbeat probes to peers, on the schedule from probe-schedule.ts. Each reply shows that the peer is alive. It also carries the
 * peer's clock, its condition (status flags and progress counters) and the Merkle hash of the partitions that both nodes own.
 */

import type { NodeId, Timing } from '../../core/config.ts';
import type { Clock } from '../../ports/clock.ts';
import type { NodeStatus, Ping, Reply } from '../../protocol/messages.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { PeerHealth } from './liveness/peer-health.ts';
import { ProbeSchedule } from './liveness/probe-schedule.ts';
import type { RemoteCalls } from './rpc/remote-calls.ts';

export type Pong = Extract<Reply, { readonly kind: 'pong' }>;

export interface HeartbeatOptions {
  readonly selfId: NodeId;
  readonly timing: Pick<Timing, 'heartbeatMs' | 'peerDownAfterMs' | 'clockSkewMsMax'>;
  readonly clock: Pick<Clock, 'monotonicNow'>;
  readonly health: PeerHealth;
  /** Returns the RPC client of the current configuration epoch. */
  readonly rpc: () => Pick<RemoteCalls, 'call'>;
  readonly createPing: (peer: NodeId) => Ping;
  readonly status: () => NodeStatus;
  readonly onProbeSent?: (peer: NodeId, sentAtMs: number) => void;
  /** Called with each reply to a probe. `sentAtMs` is the monotonic time at which the probe was sent. */
  readonly onPong: (peer: NodeId, pong: Pong, sentAtMs: number) => void;
  /** Called with a reply to a probe that has timed out. */
  readonly onLatePong?: (peer: NodeId) => void;
  /**
   * Called with the peers that have just missed a probe. The callback can alert nodes that also monitor those peers, but that this
   * `Heartbeat` does not probe.
   */
  readonly onSuspects?: (peers: readonly NodeId[]) => void;
}

export class Heartbeat {
  readonly #options: HeartbeatOptions;
  readonly #schedule: ProbeSchedule;
  /** This node's condition as last announced, and the offset of its wall clock from its monotonic clock at that time. */
  #lastAnnouncement: { readonly state: string; readonly offsetMs: number } | undefined;

  constructor(options: HeartbeatOptions) {
    this.#options = options;
    this.#schedule = new ProbeSchedule(options.selfId);
  }

  /** See `ProbeSchedule.setPeers`. */
  setPeers(peers: readonly NodeId[], phase = 0): void {
    this.#schedule.setPeers(peers, phase);
  }

  /** Called every `heartbeatMs`. */
  tick(): void {
    const { selfId, health, clock, timing, onSuspects } = this.#options;
    const nowMs = clock.monotonicNow();
    const { peers, rumours } = this.#schedule.nextProbes({
      isUp: (peer) => health.isUp(peer, nowMs),
      isOverdue: (peer) => health.unansweredMs(peer, nowMs) >= timing.heartbeatMs / 2,
      hasStatusChanged: this.#schedule.spreadsRumours && this.#pollStatusChange(nowMs),
    });
    for (const peer of peers) this.probe(peer, rumours);
    const suspects = rumours.filter((node) => node !== selfId);
    if (suspects.length > 0) onSuspects?.(suspects);
  }

  /**
   * Sends rumours (gossiped requests to probe a node) to all live peers, which then probe the named nodes immediately. By default, the
   * rumour names this node.
   */
  announce(rumours: readonly NodeId[] = [this.#options.selfId]): void {
    const { health, clock } = this.#options;
    const nowMs = clock.monotonicNow();
    for (const peer of this.#schedule.peers) if (health.isUp(peer, nowMs)) this.probe(peer, rumours);
  }

  /** Schedules a probe of a peer for the next heartbeat, regardless of its position in the round-robin order. */
  probeNext(peer: NodeId): void {
    this.#schedule.onProbeSent(peer);
  }

  onSuspectGossip(senderId: NodeId, rumours: readonly NodeId[]): void {
    for (const peer of this.#schedule.onRumours(senderId, rumours)) this.probe(peer);
  }

  probe(peer: NodeId, suspects: readonly NodeId[] = []): void {
    const { health, clock, timing, rpc, createPing, onPong } = this.#options;
    const sentAtMs = clock.monotonicNow();
    health.onProbeSent(peer, sentAtMs);
    this.#options.onProbeSent?.(peer, sentAtMs);
    this.#schedule.onProbeSent(peer);
    const ping = suspects.length === 0 ? createPing(peer) : { ...createPing(peer), suspects };
    rpc().call(
      [peer],
      ping,
      timing.peerDownAfterMs,
      (_, result) => {
        if (result.kind !== 'pong') return;
        this.#schedule.onReply(peer);
        onPong(peer, result, sentAtMs);
      },
      this.#options.onLatePong,
    );
  }

  /**
   * How long a peer has been unresponsive; `Infinity` if it is down. A healthy but idle peer may send nothing for seconds, so this method
   * probes a peer that has been silent. It returns the time since that probe until the reply is overdue, and the full length of the silence
   * after that.
   */
  unresponsiveMs(peer: NodeId): number {
    const { health, clock } = this.#options;
    const nowMs = clock.monotonicNow();
    const quietMs = health.silentMsOrInfinity(peer, nowMs);
    if (quietMs <= replicaLimits.quietPeerMs || quietMs === Infinity) return quietMs;
    if (!health.hasPendingProbe(peer)) this.probe(peer);
    const unansweredMs = health.unansweredMs(peer, nowMs);
    return unansweredMs < replicaLimits.quietPeerMs ? unansweredMs : quietMs;
  }

  /**
   * Whether this node's condition has changed, or its wall clock has jumped, since the last call. A progress counter counts as changed only
   * when it reaches or leaves zero.
   */
  #pollStatusChange(nowMs: number): boolean {
    const {
      wallMs,
      partitionsToFetch,
      recordsToHandOff,
      confirmedMs: _,
      regionLag,
      ...flags
    } = this.#options.status();
    const state = JSON.stringify([
      flags,
      partitionsToFetch === 0,
      recordsToHandOff === 0,
      regionLag?.ms === Infinity,
    ]);
    const offsetMs = wallMs - nowMs;
    const previous = this.#lastAnnouncement;
    const hasClockJumped =
      Math.abs(offsetMs - (previous?.offsetMs ?? offsetMs)) > this.#options.timing.clockSkewMsMax / 10;
    this.#lastAnnouncement = { state, offsetMs };
    return hasClockJumped || state !== previous?.state;
  }
}
