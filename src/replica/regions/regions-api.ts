/** The frontends' interface for managing regions (core/ring/regions.ts). */

import type { NodeId } from '../../core/config.ts';
import type { ClusterRecord } from '../../core/ring/cluster-record.ts';
import type { OtherRegion, RegionOffer, Regions } from '../../core/ring/regions.ts';
import type { RegionLag } from '../../protocol/messages.ts';
import type { HomeApi } from './home-requests.ts';

/** The state of another region, for operators. */
export interface RegionStatus extends OtherRegion {
  readonly up: readonly NodeId[];
  /** Milliseconds since the last contact with any of its nodes; undefined if there was none. */
  readonly silentMs: number | undefined;
  /** Why no records are exchanged with it; empty if they are. */
  readonly problem: string;
  /** Whether all its live nodes are in sync: none may be missing acknowledged writes in its partitions. */
  readonly isWhole: boolean;
  /** How far it lags behind this region; undefined until it has reported that. */
  readonly lag: RegionLag | undefined;
  /**
   * How far its clocks are ahead of this region's, in milliseconds. Negative if they are behind, and 0 if they differ
   * by little.
   */
  readonly clockAheadMs: number;
}

export interface FollowedRegion extends RegionStatus {
  /** How far this region lags behind the other region. */
  readonly ownLag: RegionLag | undefined;
}

/** A request to connect two clusters as regions. */
export interface Meeting {
  readonly here: string;
  readonly home: string;
  readonly other: { readonly name: string } & RegionOffer;
  /** If true, this cluster must be empty, and is filled from the other cluster. */
  readonly isEmpty: boolean;
}

export interface RegionsApi {
  readonly regions: Regions | undefined;
  /** Forwards requests for keys whose writes are executed in another region (their home region). */
  readonly home: HomeApi;
  /** Describes this cluster to a cluster that is to become another region. */
  offer(): RegionOffer;
  status(): readonly FollowedRegion[];
  /** Adds another region to the cluster record. Changes nothing if it is already listed. */
  meet(meeting: Meeting): Promise<ClusterRecord>;
  /**
   * Moves keys to another home region. `homes` maps key prefixes to a region, or to `any` for active-active keys. Resolves once this region
   * has begun draining the in-flight updates of those keys. With `acceptLoss` it takes over keys from an unreachable region, and writes
   * that this region has not received are lost.
   */
  giveKeys(
    homes: ReadonlyMap<string, string>,
    options?: { readonly acceptLoss: boolean },
  ): Promise<ClusterRecord>;
  /**
   * Removes another region, whose nodes then exit. If that region was a home region, this region takes over its keys, and writes that it
   * has not received are lost.
   */
  part(options: { readonly name: string; readonly acceptLoss: boolean }): Promise<ClusterRecord>;
}
