/**
 * Wires up a node's key groups: their configuration, request handling, and the background tasks
 * that migrate existing keys into their groups and remove expired keys.
 */

import type { NodeConfig, NodeId } from '../core/config.ts';
import type { GroupKeys } from '../core/groups/group-keys.ts';
import type { BranchList } from '../core/keys/key-branch.ts';
import { inFlightMsMax } from '../core/record/imported-dot.ts';
import { yieldToEventLoop, type Clock } from '../ports/clock.ts';
import type { Observer } from '../ports/observer.ts';
import type { Store } from '../storage/store.ts';
import { BackgroundTask, type TaskList } from './base/background-task.ts';
import type { NodeApi } from './node-api.ts';
import type { SnapshotOutcome } from './requests/api/client-api.ts';
import type { NodeContext } from './quorum/node-context.ts';
import { coordinateBranches } from './coordinator/coordinate-branches.ts';
import type { BranchOptions } from './requests/api/request-outcomes.ts';
import { replicaLimits } from './base/replica-limits.ts';
import type { UpdateOutcome, MultiKeyUpdateRequest } from './requests/api/update-request.ts';
import type { StoredRecord } from '../core/record/record.ts';
import { allTokens } from '../core/ring/token.ts';
import { ExpirySweep } from './groups/expiry-sweep.ts';
import { GroupCleanup, type GroupCleanupOptions } from './groups/group-cleanup.ts';
import { GroupMigration } from './groups/group-migration.ts';
import { GroupedKeys, type GroupedKeysOptions } from './groups/grouped-keys.ts';

export interface NodeGroupsOptions {
  readonly records: GroupedKeysOptions['records'];
  readonly keys: GroupKeys;
  readonly store: Pick<
    Store,
    'partitioner' | 'listCorrupt' | 'branches' | 'homes' | 'listFiltered' | 'readTokens'
  >;
  readonly nodeContext: () => NodeContext;
  /** The settings from the nodes file. `config` returns the settings that are currently in effect. */
  readonly fileConfig: NodeConfig;
  readonly config: () => NodeConfig;
  readonly node: Pick<NodeApi, 'members' | 'messages' | 'operator' | 'peers'>;
  readonly isUp: (node: NodeId) => boolean;
  /** Whether the cluster is newly created, as far as this node knows. */
  readonly isNewCluster: () => boolean;
  readonly tasks: TaskList;
  readonly clock: Clock;
  readonly observer: Observer;
}

export class NodeGroups extends GroupedKeys {
  readonly #options: NodeGroupsOptions;
  readonly #groupKeys: GroupKeys;
  readonly #migrationTask: BackgroundTask;
  readonly #expiryTask: BackgroundTask;
  /** When the group settings were last applied, in monotonic time. */
  #appliedAtMs = 0;

  constructor(options: NodeGroupsOptions) {
    const { records, keys, store, config, fileConfig, node, tasks, clock, observer } = options;
    const queueClock = {
      nowMs: () => clock.monotonicNow(),
      onTimeout: () => observer.count('key-queue.timeouts'),
    };
    const { partitioner } = store;
    super({
      records,
      keys,
      partitioner,
      config,
      queueClock,
      writeListener: node.messages.keyNotifications,
      yieldToEventLoop: () => yieldToEventLoop(clock),
    });
    this.#options = options;
    this.#groupKeys = keys;
    const isFirstLiveMember = (): boolean =>
      config().members.find(({ id }) => options.isUp(id))?.id === fileConfig.id;
    const cleanupOptions: GroupCleanupOptions = {
      records,
      keys,
      partitioner,
      homes: store.homes,
      isFirstLiveMember,
      haveOldUpdatesEnded: () => this.#hasGraceElapsed(),
    };
    const cleanup = new GroupCleanup(cleanupOptions);
    const sweep = new ExpirySweep({ ...cleanupOptions, store, nodeContext: options.nodeContext });
    this.#expiryTask = new BackgroundTask({
      name: 'group-expiry',
      tasks,
      clock,
      observer,
      iterate: () => sweep.iterate(),
      errorBackoffMs: fileConfig.timing.floorMs,
    });
    const migration = new GroupMigration({
      records,
      keys,
      members: node.members,
      configuredGroups: fileConfig.groups ?? [],
      keyMigration: this.keyMigration,
      isFirstLiveMember,
      haveOldWritesArrived: () => this.#areOldWritesDelivered(),
      hasCorruptRecords: async () => (await store.listCorrupt(allTokens, 1)).length > 0,
      observer,
    });
    this.#migrationTask = new BackgroundTask({
      name: 'group-intake',
      tasks,
      clock,
      observer,
      iterate: () => {
        // The sweep has no work until the first groups are enabled and migrated.
        if (keys.hasGroups && keys.isMigrated) this.#expiryTask.start();
        return cleanup.iterate().then(() => migration.iterate());
      },
      errorBackoffMs: replicaLimits.migrationIdleMs,
      initialDelayMs: replicaLimits.migrationPauseMs,
    });
  }

  /** Also marks the keys that are read as recently used. */
  override updateKeys<Result>(request: MultiKeyUpdateRequest<Result>): Promise<UpdateOutcome<Result>> {
    return this.#options.node.messages.keyNotifications.trackUpdateAccesses(request, (wrappedRequest) =>
      super.updateKeys(wrappedRequest),
    );
  }

  /** Also marks the keys that are read as recently used. */
  override async readSnapshot(request: Parameters<NodeApi['readSnapshot']>[0]): Promise<SnapshotOutcome> {
    const read = await super.readSnapshot(request);
    if (read.kind !== 'read') return read;
    return {
      ...read,
      stored: this.#options.node.messages.keyNotifications.trackSnapshotAccesses(read.stored),
    };
  }

  /**
   * Applies a late write: a write that arrived after its key had joined a group. The write is dropped if the key has since been written or
   * deleted in the group. Resolves to false if the write must be retried. For an ungrouped key, does nothing and resolves to true.
   */
  replay(write: StoredRecord): Promise<boolean> {
    const groupKey = this.groupOf(write);
    return groupKey === undefined ? Promise.resolve(true) : this.keyMigration.replay(groupKey, write);
  }

  /** See `NodeApi.branches`. */
  async branches(nodeContext: NodeContext, options: BranchOptions = {}): Promise<BranchList> {
    return await this.addGroupBranches(await coordinateBranches(nodeContext, this.#options.store), options);
  }

  /** Whether the cluster is new and has not yet enabled the groups that its nodes file defines. */
  get isAwaitingGroups(): boolean {
    return this.#groupKeys.isAwaitingGroups;
  }

  /** Applies the group settings of the current cluster configuration. */
  applyConfig(config: NodeConfig): void {
    const { groups = [], wholeGroups: migratedGroups = [] } = config;
    const { fileConfig, isNewCluster } = this.#options;
    const { groups: configuredGroups = [] } = fileConfig;
    // Only a new cluster waits for the groups in its nodes file. An existing cluster treats the keys of those groups as ungrouped until the
    // groups are enabled.
    if (groups.length === 0 && configuredGroups.length > 0 && isNewCluster())
      this.#groupKeys.configure(configuredGroups, [], true);
    else this.#groupKeys.configure(groups, migratedGroups);
    this.#appliedAtMs = this.#options.clock.monotonicNow();
  }

  start(): void {
    this.#migrationTask.start();
  }

  async stop(): Promise<void> {
    await Promise.all([this.#migrationTask.stop(), this.#expiryTask.stop()]);
  }

  /** Whether all writes that were issued before the groups were enabled have reached their replicas. */
  async #areOldWritesDelivered(): Promise<boolean> {
    const { node } = this.#options;
    if (!this.#hasGraceElapsed()) return false;
    const { isSafe: isSafeToStop, isPossible: isStopPossible } = await node.operator.checkSafeToStop();
    return isStopPossible
      ? isSafeToStop
      : node.peers().every(({ up, hintsPending }) => up && hintsPending === 0);
  }

  /** Whether the group settings have been in effect for longer than any write or hint can be in flight. */
  #hasGraceElapsed(): boolean {
    const { clock, fileConfig } = this.#options;
    return clock.monotonicNow() - this.#appliedAtMs >= inFlightMsMax(fileConfig.timing);
  }
}
