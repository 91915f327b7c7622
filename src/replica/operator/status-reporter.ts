/** Reports a node's status: to operators, and to its peers in heartbeats. */

import type { NodeId } from '../../core/config.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import type { NodeStatus } from '../../protocol/messages.ts';
import type { StoreStatus } from '../../storage/store.ts';
import type { Membership } from '../members/membership.ts';
import type {
  FloorStatus,
  Health,
  HintStatus,
  KeyPlacement,
  PeerStatus,
  RingStatus,
  StatusApi,
} from '../node-api.ts';
import type { PeerLiveness } from '../peers/peer-liveness.ts';
import type { AntiEntropyStatus } from '../repair/anti-entropy-status.ts';
import type { RequestPipeline } from '../request-pipeline.ts';
import { listPeers, type NodeServices, type EpochState } from '../epoch-state.ts';
import {
  buildStorageFlags,
  buildHintStatus,
  buildKeyPlacement,
  buildPeerStatus,
  checkStorageHealth,
  countRecordsToHandOver,
  buildRingStatus,
} from './node-status.ts';
import { computeReadiness, type Readiness } from './readiness.ts';

interface ReporterParts {
  readonly lasting: NodeServices;
  readonly liveness: PeerLiveness;
  readonly epoch: () => EpochState;
  readonly membership: () => Membership;
  readonly pipeline: () => RequestPipeline;
  readonly isStopping: () => boolean;
}

export class StatusReporter implements StatusApi {
  readonly #parts: ReporterParts;
  readonly #services: NodeServices;
  readonly #epoch: () => EpochState;

  constructor(parts: ReporterParts) {
    this.#parts = parts;
    this.#services = parts.lasting;
    this.#epoch = parts.epoch;
  }

  health(): Health {
    return checkStorageHealth(this.storage()) ?? this.#services.nodeClock.problem ?? { ok: true };
  }

  readiness(): Readiness {
    return this.readinessWith(this.#services.isUp);
  }

  /** The readiness that this node would have if exactly the members for which `isUp` holds were up. */
  readinessWith(isUp: (node: NodeId) => boolean): Readiness {
    const { config, placement, authority } = this.#epoch();
    const { health, nodeClock, regions } = this.#services;
    return computeReadiness({
      config,
      placement,
      isUp,
      isAuthoritative: (node, partition) =>
        node === config.id
          ? authority.isAuthoritative(partition)
          : health.statusOf(node)?.isAuthoritative !== false,
      isWritable: (node) =>
        node === config.id ? this.storage().state === 'open' : health.statusOf(node)?.isWritable !== false,
      refusal: this.refusal,
      writeRefusal: nodeClock.mintProblem?.message,
      unreachableHome: regions.unreachableHome,
    });
  }

  /** Why this node refuses some or all requests; undefined if it accepts them. */
  get refusal(): string | undefined {
    if (this.#parts.isStopping()) return 'this node is stopping';
    return this.#parts.pipeline().groups.arePending
      ? 'this cluster is new, and its key groups are not enabled yet'
      : undefined;
  }

  ring(): RingStatus {
    return buildRingStatus(this.#epoch());
  }

  placementOf(key: Uint8Array): KeyPlacement {
    // A key in a key group is stored in the group's record, so the key has the replicas of that record.
    const group = this.#parts.pipeline().groups.groupOf(keyBytes(key));
    const { placement, partitioner } = this.#epoch().nodeContext;
    return buildKeyPlacement(partitioner.tokenOf(group ?? key), placement);
  }

  hints(): HintStatus {
    return buildHintStatus(this.#services.store, this.#services.observer, this.#epoch().handoff.lastError);
  }

  antiEntropy(): AntiEntropyStatus {
    return this.#epoch().antiEntropy.status();
  }

  floor(): FloorStatus {
    return this.#epoch().floor.status(this.#services.observer);
  }

  peers(): readonly PeerStatus[] {
    const { clock, health, suspicion, store } = this.#services;
    const news = { health, suspicion, nowMs: clock.monotonicNow(), hints: store.hints() };
    return listPeers(this.#epoch().config).map((id) => buildPeerStatus(id, news));
  }

  storage(): StoreStatus {
    return this.#services.store.status();
  }

  get durations(): StatusApi['durations'] {
    return this.#parts.pipeline().coordinator.durations;
  }

  counters(): Readonly<Record<string, number>> {
    return this.#services.observer.readAll();
  }

  /** This node's state, as reported in heartbeats. */
  status(): NodeStatus {
    const epoch = this.#epoch();
    const { nodeClock, store, regions } = this.#services;
    return {
      wallMs: nodeClock.reportWallTime(),
      epoch: epoch.placement.epoch,
      partitionsToFetch: epoch.authority.partitionsToFetch,
      recordsToHandOff: countRecordsToHandOver(epoch, this.#parts.membership().record, store),
      isAuthoritative: epoch.authority.isFullyAuthoritative,
      supportsPubSub: true,
      ...(this.#parts.liveness.isClusterNew ? { isNew: true } : {}),
      ...buildStorageFlags(store),
      ...regions.statusFields,
    };
  }
}
