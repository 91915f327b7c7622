/** Tracks which peers are up from frames, connections and heartbeats, and tells the node's other components when that changes. */

import type { NodeId } from '../core/config.ts';
import { latestLevel } from '../core/cluster/cluster-level.ts';
import { initialVersion } from '../core/cluster/cluster-record.ts';
import type { CancelTimer, Clock } from '../ports/clock.ts';
import type { Observer } from '../ports/observer.ts';
import type { PeerIdentity, Transport } from '../ports/transport.ts';
import type { NodeStatus } from '../protocol/messages.ts';
import type { Membership } from './members/membership.ts';
import type { MasterTracker } from './master/master-tracker.ts';
import type { NodeOptions } from './node-options.ts';
import { listPeers, type NodeServices, type EpochState, type EpochConfig } from './epoch-state.ts';
import { Heartbeat, type Pong } from './peers/heartbeat.ts';
import { PeerHealth } from './peers/liveness/peer-health.ts';
import { PeerLag } from './peers/liveness/peer-lag.ts';
import { PeerSuspicion } from './peers/liveness/peer-suspicion.ts';
import { PeerHistory } from './peers/peer-history.ts';

interface PeerLivenessDependencies {
  readonly clock: Clock;
  readonly observer: Observer;
  readonly master: Pick<MasterTracker, 'recompute'>;
  readonly services: () => NodeServices;
  readonly epochState: () => EpochState;
  readonly membership: () => Membership;
  /** This node's state, as reported in heartbeats. */
  readonly status: () => NodeStatus;
  /** Called when a peer shows that the cluster, which this node took for new, already exists. */
  readonly onClusterExists: () => void;
}

export class PeerLiveness {
  readonly health: PeerHealth;
  readonly suspicion: PeerSuspicion;
  readonly lag: PeerLag;
  readonly heartbeat: Heartbeat;
  readonly history = new PeerHistory();
  readonly #selfId: NodeId;
  readonly #options: NodeOptions;
  readonly #dependencies: PeerLivenessDependencies;
  #isClusterNew: boolean;
  #extraProbes: CancelTimer[] = [];
  #tickDueMs: number | undefined;

  constructor(
    options: NodeOptions,
    { config, removed }: EpochConfig,
    dependencies: PeerLivenessDependencies,
  ) {
    const { clock, epochState, status } = dependencies;
    const peers = listPeers(config, removed);
    this.#selfId = config.id;
    this.#options = options;
    this.#dependencies = dependencies;
    this.#isClusterNew = options.isNew;
    this.health = new PeerHealth({ peers, ...config.timing });
    this.lag = new PeerLag(config.timing);
    this.heartbeat = new Heartbeat({
      selfId: config.id,
      timing: config.timing,
      clock,
      health: this.health,
      rpc: () => epochState().nodeContext.rpc,
      createPing: (peer) => epochState().antiEntropyRequests.createPing(peer),
      status,
      onProbeSent: (peer, sentAtMs) => this.lag.onProbeSent(peer, sentAtMs),
      onPong: (...pong) => this.#onPong(...pong),
      onLatePong: (peer) => this.lag.onLatePong(peer),
    });
    this.heartbeat.setPeers(peers);
    this.suspicion = new PeerSuspicion({
      peers,
      onChange: (peer, isSuspect) => this.#onSuspicion(peer, isSuspect),
      onSlowReply: (peer, times) => this.lag.onSlowReply(peer, times),
    });
  }

  /** True if the cluster has just been created, as far as this node knows. */
  get isClusterNew(): boolean {
    return this.#isClusterNew;
  }

  readonly isUp = (node: NodeId): boolean =>
    node === this.#selfId || this.health.isUp(node, this.#dependencies.clock.monotonicNow());

  readonly statusOf = (node: NodeId): NodeStatus | undefined =>
    node === this.#selfId ? this.#dependencies.status() : this.health.statusOf(node);

  /** The highest compatibility level that both `node` and this node support. */
  readonly commonLevel = (node: NodeId): number | undefined => {
    const { maxLevel = latestLevel, transport } = this.#options;
    return node === this.#selfId ? maxLevel : transport.levelWith(node);
  };

  /** Whether a member takes the cluster for new; undefined while it is down, or has not reported that yet. */
  seesClusterAsNew(node: NodeId): boolean | undefined {
    if (node === this.#selfId) return this.#isClusterNew;
    const status = this.isUp(node) ? this.health.statusOf(node) : undefined;
    return status && status.isNew === true;
  }

  /** True if a peer is in a later placement epoch than this node. */
  hasNewerEpoch(peer: NodeId): boolean {
    return (this.health.statusOf(peer)?.epoch ?? 0) > this.#dependencies.epochState().placement.epoch;
  }

  setPeers(peers: readonly NodeId[]): void {
    this.health.setPeers(peers);
    this.history.setPeers(peers);
    this.heartbeat.setPeers(peers);
    this.suspicion.setPeers(peers);
    this.lag.setPeers(peers);
  }

  /** Advances the failure detectors. The next call is due in `periodMs`. */
  tick(periodMs: number): void {
    const nowMs = this.#dependencies.clock.monotonicNow();
    this.health.tick(nowMs);
    this.history.tick(this.isUp, nowMs);
    this.suspicion.detectLocalPause({ dueAtMs: this.#tickDueMs ?? nowMs, nowMs });
    this.#tickDueMs = nowMs + periodMs;
    // Between epochs, no heartbeat is sent.
    if (this.health.wasPaused(nowMs) || this.#dependencies.epochState().nodeContext.rpc.isStopped)
      this.lag.forgetProbes();
    const slowPeers = this.lag.tick(nowMs);
    for (const peer of slowPeers) this.heartbeat.probeNext(peer);
    this.stop();
    if (slowPeers.length === 0) return;
    // Heartbeats alone can miss a peer whose pauses are in step with them.
    const probeAgain = (): void => {
      for (const peer of slowPeers) if (this.lag.needsProbe(peer, nowMs)) this.heartbeat.probe(peer);
    };
    const { clock } = this.#dependencies;
    this.#extraProbes = [1, 2].map((thirds) => clock.startTimer((thirds * periodMs) / 3, probeAgain));
  }

  /** Cancels the probes that the last `tick` has scheduled. */
  stop(): void {
    for (const cancel of this.#extraProbes.splice(0)) cancel();
  }

  /** Starts the transport, and handles its events. Those of other regions' nodes go to `RegionPeers`. */
  listen(transport: Transport): Promise<void> {
    const { clock, services, membership } = this.#dependencies;
    const { regions, nodeClock } = services();
    // In a large cluster, the regular heartbeats would take seconds to replace the clock readings.
    nodeClock.freezeDetector.subscribe(() => this.heartbeat.announce([]));
    return transport.start({
      onFrame: (from, frame) =>
        regions.isRemoteNode(from) ? regions.onFrame(from, frame) : this.#onFrame(from, frame),
      onConnected: (peer) =>
        regions.isRemoteNode(peer) ? regions.onConnected(peer) : this.#onConnected(peer),
      onDisconnected: (peer) =>
        regions.isRemoteNode(peer) ? regions.onDisconnected(peer) : this.#onDisconnected(peer),
      unansweredMs: (peer) =>
        regions.isRemoteNode(peer)
          ? regions.unansweredMs(peer.id)
          : this.health.unansweredMs(peer.id, clock.monotonicNow()),
      onRefusedAsUnknown: (peer, recordVersion) => {
        if (!regions.onRejectedBy(peer, recordVersion)) membership().onRejectedBy(peer, recordVersion);
      },
    });
  }

  /** Starts hinted handoff and anti-entropy immediately when a peer comes back. */
  onPeerUp(peer: NodeId): void {
    const { handoff, antiEntropy } = this.#dependencies.epochState();
    this.lag.onPeerUp(peer, this.#dependencies.clock.monotonicNow());
    handoff.onPeerUp();
    antiEntropy.onPeerUp(peer);
  }

  #onFrame(from: PeerIdentity, frame: Uint8Array): void {
    const nowMs = this.#dependencies.clock.monotonicNow();
    const wasUp = this.health.isUp(from.id, nowMs);
    this.health.onMessage(from.id, nowMs);
    if (!wasUp) {
      this.history.onHeardAgain(from.id, nowMs);
      this.onPeerUp(from.id);
    }
    this.#dependencies.epochState().handler.onFrame(from, frame);
  }

  #onConnected(peer: PeerIdentity): void {
    this.health.onConnected(peer, this.#dependencies.clock.monotonicNow());
    this.history.onConnected(peer, this.#dependencies.clock.monotonicNow());
    this.suspicion.onConnected(peer.id);
    this.#dependencies.services().nodeClock.freezeDetector.onConnected(peer.id, peer);
    const wasLagging = this.lag.isLagging(peer.id);
    this.lag.onConnected(peer, this.#dependencies.clock.monotonicNow());
    // A vote from before a restart or a long outage must not reach the peer.
    if (wasLagging) this.#dependencies.master.recompute();
    this.#dependencies.services().messages.onConnected(peer);
    this.heartbeat.probe(peer.id);
    this.onPeerUp(peer.id);
  }

  #onDisconnected(peer: PeerIdentity): void {
    const { leases, messages, keyWatch, workers } = this.#dependencies.services();
    this.health.onDisconnected(peer);
    if (!this.isUp(peer.id)) this.history.onDown(peer.id, this.#dependencies.clock.monotonicNow());
    this.lag.onDisconnected(peer);
    leases.onDown(peer.id);
    this.#dependencies.epochState().onDisconnected(peer);
    messages.onDisconnected(peer);
    keyWatch.onDisconnected(peer);
    workers?.onDisconnected(peer);
    this.#dependencies.master.recompute();
  }

  #onSuspicion(peer: NodeId, isSuspect: boolean): void {
    const { observer } = this.#dependencies;
    observer.count(isSuspect ? 'peers.suspected' : 'peers.trusted-again');
    const event = isSuspect ? 'peer.suspect' : 'peer.trusted';
    const message = isSuspect
      ? 'is responding slowly, so reads will prefer other replicas'
      : 'is responding normally again';
    observer.log('info', event, `${peer} ${message}`, { peer });
  }

  #onPong(peer: NodeId, { sharedHash, status }: Pong, sentAtMs: number): void {
    const { clock, epochState, membership, master } = this.#dependencies;
    const { nodeClock, keyWatch, serving, requestAge } = this.#dependencies.services();
    requestAge.onPong(peer, sentAtMs);
    this.lag.onPong(peer, { sentAtMs, nowMs: clock.monotonicNow() }, status?.masterView?.lag ?? {});
    if (status !== undefined) {
      // Ignore the clocks of removed members.
      if (!epochState().removed.includes(peer))
        nodeClock.recordPeerTime(peer, status.wallMs, sentAtMs, status.confirmedMs);
      this.health.onStatus(peer, status);
      this.suspicion.onDiskState(peer, status.masterView?.disk);
      this.#checkClusterIsNew(status);
      keyWatch.onPeerUp(peer);
      master.recompute();
      if (this.hasNewerEpoch(peer)) membership().onNewerEpoch(peer);
    }
    serving.onPeerReply(peer);
    if (sharedHash !== undefined) epochState().antiEntropyRequests.onSharedHash(peer, sharedHash);
  }

  /** Founds a new cluster once all members are up, or learns from a peer that the cluster already exists. */
  #checkClusterIsNew({ epoch, isNew = false }: NodeStatus): void {
    if (!this.#isClusterNew || this.#dependencies.epochState().placement.epoch !== initialVersion) return;
    if (isNew) this.#dependencies.membership().onHeartbeat();
    else if (epoch === initialVersion) {
      this.#isClusterNew = false;
      this.#dependencies.onClusterExists();
    }
  }
}
