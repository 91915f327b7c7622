/** Reports a node's status: to operators, and to its peers in heartbeats. */

import type { NodeId } from '../core/config.ts';
import { keyBytes } from '../core/record/key-bytes.ts';
import type { NodeStatus } from '../protocol/messages.ts';
import type { StoreStatus } from '../storage/store.ts';
import type { DiskWatchdog } from './master/disk-watchdog.ts';
import type { MasterTracker } from './master/master-tracker.ts';
import type { Membership } from './members/membership.ts';
import type {
  Health,
  HintStatus,
  KeyPlacement,
  PeerStatus,
  RingStatus,
  StatusApi,
} from './operator/status-api.ts';
import type { FloorStatus } from './floor/floor-status.ts';
import type { PeerLiveness } from './peer-liveness.ts';
import type { AntiEntropyStatus } from './repair/anti-entropy-status.ts';
import type { RequestPipeline } from './request-pipeline.ts';
import { listPeers, type NodeServices, type EpochState } from './epoch-state.ts';
import {
  buildStorageFlags,
  buildHintStatus,
  buildKeyPlacement,
  buildPeerStatus,
  checkStorageHealth,
  countRecordsToHandOver,
  buildRingStatus,
} from './operator/node-status.ts';
import { computeReadiness, type Readiness } from './operator/readiness.ts';

interface StatusReporterDependencies {
  readonly services: NodeServices;
  readonly liveness: PeerLiveness;
  readonly diskWatchdog: Pick<DiskWatchdog, 'isStalled'>;
  readonly master: Pick<MasterTracker, 'hungDiskReason'>;
  readonly epochState: () => EpochState;
  readonly membership: () => Membership;
  readonly pipeline: () => RequestPipeline;
  readonly isStopping: () => boolean;
}

export class StatusReporter implements StatusApi {
  readonly #dependencies: StatusReporterDependencies;
  readonly #services: NodeServices;
  readonly #epochState: () => EpochState;

  constructor(dependencies: StatusReporterDependencies) {
    this.#dependencies = dependencies;
    this.#services = dependencies.services;
    this.#epochState = dependencies.epochState;
  }

  health(): Health {
    if (this.#dependencies.diskWatchdog.isStalled)
      return {
        ok: false,
        code: 'DISK_SLOW',
        message: 'the disk does not respond: check its volume, or replace it',
      };
    return checkStorageHealth(this.storage()) ?? this.#services.nodeClock.problem ?? { ok: true };
  }

  readiness(): Readiness {
    return this.readinessIfUp(this.#services.isUp);
  }

  /** The readiness that this node would have if exactly the members for which `isUp` holds were up. */
  readinessIfUp(isUp: (node: NodeId) => boolean): Readiness {
    const { config, placement, authority } = this.#epochState();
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
      writeRefusal: this.#dependencies.master.hungDiskReason ?? nodeClock.mintProblem?.message,
      unreachableHome: regions.unreachableHome,
    });
  }

  /** Why this node refuses some or all requests; undefined if it accepts them. */
  get refusal(): string | undefined {
    if (this.#dependencies.isStopping()) return 'this node is stopping';
    const { foundingRefusal } = this.#services.serving;
    if (foundingRefusal !== undefined) return foundingRefusal;
    return this.#dependencies.pipeline().groups.isAwaitingGroups
      ? 'this cluster is new, and its key groups are not enabled yet'
      : undefined;
  }

  ring(): RingStatus {
    return buildRingStatus(this.#epochState());
  }

  placementOf(key: Uint8Array): KeyPlacement {
    // A key in a key group is stored in the group's record, so the key has the replicas of that record.
    const groupKey = this.#dependencies.pipeline().groups.groupOf(keyBytes(key));
    const { placement, partitioner } = this.#epochState().nodeContext;
    return buildKeyPlacement(partitioner.tokenOf(groupKey ?? key), placement);
  }

  hints(): HintStatus {
    return buildHintStatus(
      this.#services.store,
      this.#services.observer,
      this.#epochState().handoff.lastError,
    );
  }

  antiEntropy(): AntiEntropyStatus {
    return this.#epochState().antiEntropy.status();
  }

  floor(): FloorStatus {
    return this.#epochState().floor.status(this.#services.observer);
  }

  peers(): readonly PeerStatus[] {
    const { clock, health, suspicion, store } = this.#services;
    const sources = { health, suspicion, nowMs: clock.monotonicNow(), hints: store.hints() };
    return listPeers(this.#epochState().config).map((id) => {
      const { history, lag } = this.#dependencies.liveness;
      const [events, wasBusy] = [history.eventsOf(id, sources.nowMs), lag.wasBusy(id, sources.nowMs)];
      return { ...buildPeerStatus(id, sources), events, wasBusy };
    });
  }

  storage(): StoreStatus {
    return this.#services.store.status();
  }

  get durations(): StatusApi['durations'] {
    return this.#dependencies.pipeline().coordinator.durations;
  }

  counters(): Readonly<Record<string, number>> {
    return this.#services.observer.readAll();
  }

  /** This node's state, as reported in heartbeats. */
  status(): NodeStatus {
    const epochState = this.#epochState();
    const { nodeClock, store, regions } = this.#services;
    return {
      wallMs: nodeClock.reportWallTime(),
      epoch: epochState.placement.epoch,
      partitionsToFetch: epochState.authority.partitionsToFetch,
      recordsToHandOff: countRecordsToHandOver(epochState, this.#dependencies.membership().record, store),
      isAuthoritative: epochState.authority.isFullyAuthoritative,
      ...(this.#dependencies.liveness.isClusterNew ? { isNew: true } : {}),
      ...buildStorageFlags(store),
      ...(this.#dependencies.diskWatchdog.isStalled ? { hasSlowDisk: true } : {}),
      ...regions.statusFields,
    };
  }
}
