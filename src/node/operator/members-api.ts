/** The frontends' interface for managing the members and the cluster-wide settings. */

import type { SharedSettings, NodeId } from '../../core/config.ts';
import type {
  RebalancePlan,
  StagedChange,
  ClusterRecord,
  ClusterMember,
} from '../../core/cluster/cluster-record.ts';
import type { RegionsApi } from '../regions/regions-api.ts';

/** A member as this node and the other members see it. */
export interface MemberStatus {
  readonly member: ClusterMember;
  readonly partitionCount: number;
  readonly isUp: boolean;
  /** Milliseconds since this node's last contact with the member; undefined if there was none. */
  readonly silentMs: number | undefined;
  /** The other members that can reach this member. */
  readonly reachableBy: readonly NodeId[];
  /** The number of partitions that the member still has to fetch; undefined if it has not reported the number. */
  readonly partitionsToFetch: number | undefined;
  /** The member's software version; undefined if it has not reported a version. */
  readonly softwareVersion: string | undefined;
  /** The highest compatibility level that both the member and this node support; undefined while the member is down. */
  readonly maxLevel: number | undefined;
}

/** A member that was removed from the cluster. If it comes back, it hands over the records that no other node has. */
export interface RemovedMember {
  readonly member: ClusterMember;
  readonly isUp: boolean;
  readonly silentMs: number | undefined;
  /** The number of records and hints that the member still has to hand over; undefined while it is down. */
  readonly recordsToHandOver: number | undefined;
}

/**
 * Shows and changes the members and the partition owners. A change resolves once this node uses the new cluster record. A change that is
 * not allowed rejects with a `StoreError` that gives the reason.
 */
export interface MembersApi {
  readonly record: ClusterRecord;
  readonly regions: RegionsApi;
  /** This node's software version. */
  readonly softwareVersion: string | undefined;
  /** Returns the status of each member. Asks every other member which members it can reach. */
  status(): Promise<readonly MemberStatus[]>;
  /** Former members that may come back. */
  removed(): readonly RemovedMember[];
  plan(): RebalancePlan;
  /** Adds members, which initially own no partitions. Resolves to the cluster record that they need to start. */
  join(members: readonly ClusterMember[]): Promise<ClusterRecord>;
  wish(changes: ReadonlyMap<NodeId, StagedChange>): Promise<ClusterRecord>;
  /** Starts the rebalance that `plan` shows for the given version of the cluster record. */
  apply(options: { readonly version: number; readonly acceptLoss: boolean }): Promise<ClusterRecord>;
  cancel(): Promise<ClusterRecord>;
  /** The cluster-wide settings in effect. By contrast, `record.settings` contains only the settings that were changed with `set`. */
  readonly settings: Required<SharedSettings>;
  /**
   * Changes cluster-wide settings; omitted settings keep their values. A changed setting overrides the value in each node's configuration
   * file. With `expected`, this is a compare-and-set: it takes effect only if the current settings still equal `expected.settings`.
   */
  set(settings: SharedSettings, expected?: Pick<ClusterRecord, 'settings'>): Promise<ClusterRecord>;
  /** Raises the compatibility level to the highest that all members support; see `core/cluster/cluster-level.ts`. */
  upgrade(): Promise<ClusterRecord>;
  /**
   * Removes members that are permanently lost, even if the remaining members do not form a majority. Records that existed only on those
   * members are lost. If such a member turns out to be running, the remaining members reject it.
   */
  forceRemove(lostIds: readonly NodeId[]): Promise<ClusterRecord>;
}
