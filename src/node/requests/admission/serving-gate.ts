/**
 * Decides when this node may serve clients.
 *
 * - **On an empty disk**, the node serves nothing until it has founded a cluster with all listed nodes, or met a member of an existing one.
 * - **After a start**, clients wait until the node has reached its peers, instead of getting the outcome `unknown`. The admission gate
 *   opens when three conditions hold: the node has clock readings from a majority of all members; enough members are up for the configured
 *   quorums; and no peer is known to be in a later placement epoch. Otherwise the gate opens after `firstContactMsMax`. A client that can't
 *   wait that long is refused, and tries another node. If the gate opens before any peer is reached, the node serves the requests that it
 *   can fulfil alone. It refuses requests whose quorum exceeds the number of live nodes, because such a write would be stored only here,
 *   with a timestamp from a clock that no peer has confirmed. A member that owns no partition serves only after hearing from an owner,
 *   since it might otherwise issue timestamps older than the stored versions.
 * - **During a switch to a new placement**, clients wait too. Requests from peers in the next epoch are queued until this node enters that
 *   epoch.
 */

import type { NodeConfig, NodeId } from '../../../core/config.ts';
import type { CancelTimer, Clock } from '../../../ports/clock.ts';
import type { PeerIdentity } from '../../../ports/transport.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import type { AdmissionGate } from './admission-gate.ts';

interface ServingGateOptions {
  /** Returns the current configuration, whose members may change over time. */
  readonly config: () => Pick<NodeConfig, 'id' | 'members' | 'quorum'>;
  readonly clock: Clock;
  /** The number of members that are up, this node included. Workers that hold only one copy of a key count as one. */
  readonly liveMemberCount: () => number;
  /**
   * True once this node knows the cluster's latest timestamp. A partition owner reads it from its own disk; any other node learns it from
   * an owner.
   */
  readonly hasVoterReading: () => boolean;
  /** True if a peer already uses a newer cluster configuration. */
  readonly isEpochStale: () => boolean;
  /** True if the cluster is new, and has yet to enable its key groups. */
  readonly isAwaitingGroups: () => boolean;
  /** See `Membership.foundingRefusal`. */
  readonly foundingRefusal: () => string | undefined;
}

export class ServingGate {
  readonly #options: ServingGateOptions;
  readonly #reachedPeers = new Set<NodeId>();
  /** Queued requests from peers that are already in a later epoch. */
  readonly #deferredRequests: { readonly from: PeerIdentity; readonly frame: Uint8Array }[] = [];
  #admissionGate: Pick<AdmissionGate, 'open' | 'close'> | undefined;
  #cancelTimer: CancelTimer = () => undefined;
  #isReady = false;
  #isWaitingForPeers = false;

  constructor(options: ServingGateOptions) {
    this.#options = options;
  }

  /** Takes control of the admission gate, and keeps it closed until enough peers have been reached. */
  start(gate: Pick<AdmissionGate, 'open' | 'close'>): void {
    this.#admissionGate = gate;
    this.#reevaluate();
    if (this.#isReady) return;
    this.#isWaitingForPeers = true;
    gate.close('no-peers');
    this.#cancelTimer = this.#options.clock.startTimer(replicaLimits.firstContactMsMax, () => this.#open());
  }

  /** Called when a peer replies to a heartbeat. */
  onPeerReply(peer: NodeId): void {
    if (this.#isReady) return;
    this.#reachedPeers.add(peer);
    this.#reevaluate();
  }

  /** True if a quorum of this size needs peers that this node has not reached since it started. */
  isQuorumUnreachable(quorum: number): boolean {
    if (this.#isReady || this.#isWaitingForPeers) return false;
    if (this.foundingRefusal !== undefined) return true;
    return this.#options.liveMemberCount() < quorum || !this.#options.hasVoterReading();
  }

  /** See `Membership.foundingRefusal`. */
  get foundingRefusal(): string | undefined {
    return this.#options.foundingRefusal();
  }

  /** Holds client requests during a placement change. */
  pause(): void {
    this.#admissionGate?.close('switching');
  }

  /** Called when this node has entered the next epoch. Admits the waiting clients, and passes the queued peer requests to `onFrame`. */
  resume(onFrame: (from: PeerIdentity, frame: Uint8Array) => void): void {
    if (!this.#isReady) this.#reevaluate();
    this.#admissionGate?.open('switching');
    for (const { from, frame } of this.#deferredRequests.splice(0)) onFrame(from, frame);
  }

  /**
   * Queues a peer's request until this node enters the request's epoch. If the queue is full, the oldest request is dropped, since its
   * sender has probably timed out.
   */
  deferRequest(from: PeerIdentity, frame: Uint8Array): void {
    this.#deferredRequests.push({ from, frame });
    if (this.#deferredRequests.length > replicaLimits.deferredRequestsMax) this.#deferredRequests.shift();
  }

  stop(): void {
    this.#cancelTimer();
  }

  #reevaluate(): void {
    const { config, liveMemberCount, hasVoterReading, isEpochStale, isAwaitingGroups } = this.#options;
    const { members, quorum } = config();
    const hasReachedMajority = this.#reachedPeers.size + 1 > members.length / 2 && hasVoterReading();
    this.#isReady =
      hasReachedMajority &&
      liveMemberCount() >= Math.max(quorum.r, quorum.w) &&
      this.foundingRefusal === undefined &&
      !isEpochStale() &&
      !isAwaitingGroups();
    if (this.#isReady) this.#open();
  }

  #open(): void {
    this.#cancelTimer();
    if (!this.#isWaitingForPeers) return;
    this.#isWaitingForPeers = false;
    this.#admissionGate?.open('no-peers');
  }
}
