/** A member of the cluster, as the nodes file describes it. */

import type { NodeId } from '../core/config.ts';
import type { Address } from '../program/address.ts';

export interface ClusterNode {
  readonly id: NodeId;
  /**
   * The address of this process (for a worker, its own address rather than the shared one). Peers use it too, unless `peerAddress` is set.
   */
  readonly address: Address;
  readonly peerAddress: Address | undefined;
  readonly zone: string;
  readonly weight: number;
  /** This process's position among the workers of its node; undefined for a single-process node. */
  readonly worker: WorkerIdentity | undefined;
}

/** Identifies a worker: one process of a multi-process node (see `worker-members.ts`). */
export interface WorkerIdentity {
  /** The worker's number, starting at 1. */
  readonly number: number;
  /** The id of the node, which is also the id of its first worker. */
  readonly node: NodeId;
  /** The client address on which all workers of the node listen. */
  readonly sharedAddress: Address;
}
