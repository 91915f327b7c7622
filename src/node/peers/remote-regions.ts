/** What repair needs to know of the other regions. regions/region-peers.ts implements it. */

import type { ClusterRecord } from '../../core/cluster/cluster-record.ts';
import type { NodeId } from '../../core/config.ts';
import type { ReplicaSet } from '../../core/ring/quorum.ts';
import type { RemoteCalls } from './rpc/remote-calls.ts';

/** A region with which replication is currently active. */
export interface ActiveRegion {
  readonly name: string;
  /** All nodes that may write records in that region: its current and removed members. */
  readonly nodes: readonly NodeId[];
  readonly replicasOf: (partition: number) => readonly NodeId[];
  /** The same replicas, split into the owners before and after a membership change in that region. */
  readonly replicaSetOf: (partition: number) => ReplicaSet;
  readonly rpc: RemoteCalls;
}

export interface RemoteRegions {
  readonly activeRegions: readonly ActiveRegion[];
  /** The cluster records of the other regions. A record is omitted if it does not list this node's region. */
  readonly clusterRecords: readonly ClusterRecord[];
  isUp(peer: NodeId): boolean;
}
