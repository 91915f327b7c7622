/**
 * Builds the layers through which a node's client requests pass, from the frontend inwards:
 *
 * - reads and plain writes: `GroupedRequests` → `Coordinator`;
 * - atomic updates: `NodeGroups` → `AtomicUpdates`.
 *
 * The layers outlive a change of the cluster record; `switchEpoch` gives them the components of the new epoch.
 */

import type { NodeId } from '../core/config.ts';
import { keyBytes } from '../core/record/key-bytes.ts';
import { yieldToEventLoop } from '../ports/clock.ts';
import { AtomicUpdates } from './updates/atomic-updates.ts';
import { countKeys, type KeyCountOptions } from './counts/key-count.ts';
import type { LocalKnowledge } from './transactions/atomic-collect.ts';
import type { RecordRequests } from './transactions/record-requests.ts';
import { NodeGroups, type NodeGroupsOptions } from './node-groups.ts';
import type { NodeApi } from './node-api.ts';
import type { NodeContext } from './quorum/node-context.ts';
import type { NodeOptions } from './node-options.ts';
import type { ClientRequests } from './requests/api/client-request.ts';
import { WriteConfirmation } from './coordinator/write-confirmation.ts';
import { Coordinator } from './coordinator/coordinator.ts';
import type { DirectCommits } from './transactions/direct/direct-commits.ts';
import type { NodeServices, EpochState } from './epoch-state.ts';

interface RequestPipelineDependencies {
  readonly services: NodeServices;
  readonly epochState: () => EpochState;
  readonly node: NodeGroupsOptions['node'];
  readonly isClusterNew: () => boolean;
  readonly getMaster: () => NodeId | undefined;
}

export class RequestPipeline {
  /** The entry for reads and plain writes. */
  readonly requests: ClientRequests;
  readonly groups: NodeGroups;
  readonly coordinator: Coordinator;
  readonly countKeys: NodeApi['countKeys'];
  readonly directCommits: DirectCommits;
  readonly #atomicUpdates: AtomicUpdates;

  constructor(
    options: NodeOptions,
    { services, epochState, node, isClusterNew, getMaster }: RequestPipelineDependencies,
  ) {
    const { store, groupKeys, keyWatch, nodeClock } = services;
    const commonOptions = { nodeContext: epochState().nodeContext, actor: options.identity.actor };
    const coordinator = new Coordinator({
      ...commonOptions,
      groupKeys,
      groupRequests: () => this.groups.requests,
      writeListener: services.messages.keyNotifications,
    });
    const updates = new AtomicUpdates({
      ...commonOptions,
      coordinator,
      homes: store.homes,
      keyWatch,
      store,
      health: services.health,
      getMaster,
      isAuthoritative: () => epochState().authority.authorityGap === undefined,
    });
    this.directCommits = updates.directCommits;
    this.coordinator = coordinator;
    this.#atomicUpdates = updates;
    const records: RecordRequests & LocalKnowledge = {
      requests: coordinator,
      updateRecords: (request) => updates.update(request),
      runWideRead: (...args) => coordinator.runWideRead(...args),
      localRecordBytes: (key) => epochState().replica.recordBytes(store.partitioner.tokenOf(key)),
      hasBacklog: (keys) => updates.hasBacklog(keys),
      localConsensusBytes: (key) => {
        const token = store.partitioner.tokenOf(key);
        return epochState().replica.hasConsensusVersion(token) ? store.recordBytes(token) : undefined;
      },
      isIsolatedPerKey: (key) => {
        const { kind } = store.homes.getHome(keyBytes(key));
        return (
          kind === 'remote' ||
          kind === 'active-active' ||
          epochState().nodeContext.siblingKeys.has(keyBytes(key))
        );
      },
      scan: (request) => coordinator.scan(request, () => epochState().merkle),
      watch: (...args) => keyWatch.watch(...args),
      wallNow: () => nodeClock.wallNow,
      pagesOf: (record) => epochState().nodeContext.pages.pagesOf(record),
    };
    this.groups = new NodeGroups({
      keys: groupKeys,
      records,
      store,
      nodeContext: () => epochState().nodeContext,
      fileConfig: options.config,
      config: () => epochState().config,
      node,
      isUp: services.isUp,
      isNewCluster: isClusterNew,
      tasks: services.tasks,
      clock: services.clock,
      observer: services.observer,
    });
    const countOptions: KeyCountOptions = {
      groupKeys,
      partitioner: store.partitioner,
      placement: () => epochState().nodeContext.placement,
      countRanges: (request) => coordinator.countRanges(request, () => epochState().merkle),
      scan: (request) => this.groups.scan(request),
      wallNow: records.wallNow,
      yieldToEventLoop: () => yieldToEventLoop(services.clock),
    };
    this.countKeys = (request) => countKeys(countOptions, request);
    const confirmation = new WriteConfirmation({
      records: coordinator,
      groupKeys,
      nodeContext: () => epochState().nodeContext,
    });
    const { keyNotifications } = services.messages;
    this.requests = {
      get: (reads) => this.groups.requests.get(keyNotifications.trackReads(reads)),
      put: (writes) => this.groups.requests.put(confirmation.attach(writes)),
      flushAfter: (work) => coordinator.flushAfter(work),
    };
  }

  switchEpoch(nodeContext: NodeContext): void {
    this.coordinator.switchEpoch(nodeContext);
    this.#atomicUpdates.switchEpoch(nodeContext);
  }

  isContended(recordKey: Uint8Array): boolean {
    return this.#atomicUpdates.isContended(recordKey);
  }

  /** Returns the entry to consensus for components that are built before the pipeline, and that the pipeline depends on. */
  static lazyConsensus(pipeline: () => RequestPipeline): NodeContext['consensus'] {
    return {
      completePlainWrite: (...args) => pipeline().#atomicUpdates.completePlainWrite(...args),
      replay: async (write, signal) =>
        (await pipeline().#atomicUpdates.replay(write, signal)) && (await pipeline().groups.replay(write)),
      hasCommitted: (dot) => pipeline().#atomicUpdates.hasCommitted(dot),
      grantDirectCommits: (peer) => pipeline().#atomicUpdates.grantDirectCommits(peer),
      adopt: (...args) => pipeline().#atomicUpdates.adopt(...args),
      settle: (...args) => pipeline().#atomicUpdates.settle(...args),
    };
  }
}
