/** A member of the cluster, as the nodes file describes it. */

import type { NodeId } from '../core/config.ts';
import type { Address } from '../program/address.ts';

export interface ClusterNode {
  readonly id: NodeId;
  /** The address of this specific process. Peers use it too, unless `peerAddress` is given. */
  readonly address: Address;
  readonly peerAddress: Address | undefined;
  readonly zone: string;
  readonly weight: number;
  /** Undefined for a node that is one process. */
  readonly worker: WorkerPlace | undefined;
}

/** The place of one process among the workers of a node, see `worker-members.ts`. */
export interface WorkerPlace {
  /** Counts from 1. */
  readonly number: number;
  /** The id of the node, and of its first worker. */
  readonly node: NodeId;
  /** Clients reach any of the workers here. */
  readonly sharedAddress: Address;
}
