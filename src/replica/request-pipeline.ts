/**
 * Builds the layers through which a node's client requests pass, from the frontend inwards:
 *
 * - reads and plain writes: `NotifyingRequests` → the key group layer (`GroupedKeys.requests`) → `Coordinator`;
 * - atomic updates: `NodeGroups` → `AtomicUpdates`.
 *
 * The layers outlive a change of the cluster record; `moveTo` gives them the components of the new epoch.
 */

import { levelFor } from '../core/ring/cluster-level.ts';
import { AtomicUpdates } from './consensus/atomic-updates.ts';
import { NodeGroups, type NodeGroupsOptions } from './groups/node-groups.ts';
import type { NodeContext } from './node-context.ts';
import type { NodeOptions } from './node-options.ts';
import { NotifyingRequests } from './pubsub/key-notifications.ts';
import type { ClientRequests } from './requests/api/client-request.ts';
import { Coordinator } from './requests/coordinator/coordinator.ts';
import type { NodeServices, EpochState } from './epoch-state.ts';

interface PipelineParts {
  readonly lasting: NodeServices;
  readonly tenure: () => EpochState;
  readonly node: NodeGroupsOptions['node'];
  readonly isClusterNew: () => boolean;
}

export class RequestPipeline {
  /** The outermost layer for reads and plain writes. */
  readonly requests: ClientRequests;
  readonly groups: NodeGroups;
  readonly coordinator: Coordinator;
  readonly #updates: AtomicUpdates;

  constructor(options: NodeOptions, { lasting, tenure, node, isClusterNew }: PipelineParts) {
    const { store, groupKeys, keyWatch, nodeClock } = lasting;
    const writer = { nodeContext: tenure().nodeContext, actor: options.identity.actor };
    const coordinator = new Coordinator({ ...writer, groupKeys, groupRequests: () => this.groups.requests });
    const updates = new AtomicUpdates({ ...writer, coordinator, homes: store.homes });
    this.coordinator = coordinator;
    this.#updates = updates;
    this.groups = new NodeGroups({
      keys: groupKeys,
      records: {
        requests: coordinator,
        updateRecords: (request) => updates.update(request),
        supportsTransactions: () => tenure().placement.level >= levelFor.transactions,
        storesWriteTimes: () => tenure().placement.level >= levelFor.lateWrites,
        scan: (request) => coordinator.scan(request, () => tenure().merkle),
        watch: (...watch) => keyWatch.watch(...watch),
        wallNow: () => nodeClock.wallNow,
        pagesOf: (record) => tenure().nodeContext.pages.pagesOf(record),
      },
      store,
      fileConfig: options.config,
      config: () => tenure().config,
      node,
      isUp: lasting.isUp,
      isNew: isClusterNew,
      clock: lasting.clock,
      observer: lasting.observer,
    });
    this.requests = new NotifyingRequests(lasting.messages.keyNotifications, this.groups.requests);
  }

  moveTo(nodeContext: NodeContext): void {
    this.coordinator.switchEpoch(nodeContext);
    this.#updates.switchEpoch(nodeContext);
  }

  /** Returns the entry to consensus for components that are built before the pipeline, and that the pipeline depends on. */
  static agreementOf(pipeline: () => RequestPipeline): NodeContext['consensus'] {
    return {
      completePlainWrite: (...write) => pipeline().#updates.completePlainWrite(...write),
      replay: async (write, signal) =>
        (await pipeline().#updates.replay(write, signal)) && (await pipeline().groups.replay(write)),
      adopt: (...written) => pipeline().#updates.adopt(...written),
      settle: (...key) => pipeline().#updates.settle(...key),
    };
  }
}
