/**
 * Expands a node into its workers: processes on one machine, each of which is a separate member of the ring.
 *
 * A node with `"workers": 3` becomes three members. The first has the id of the node, so that a node keeps its data when workers are added.
 * The others are `<id>-2` and `<id>-3`. All workers listen for clients on `addr`. For peers and operators, worker 1 listens on `peerAddr`,
 * and each further worker listens on the next higher port. All of this is derived from the node's entry in the nodes file, so every node of
 * the cluster computes the same members.
 *
 * Workers share the zone of their node, so the replicas of a key are placed on different machines if there are enough machines. If the file
 * defines no zones, each machine is its own zone.
 */

import { isNodeId, type NodeId } from '../core/config.ts';
import { StoreError } from '../core/errors.ts';
import type { Address } from '../program/address.ts';
import type { ClusterNode } from './cluster-node.ts';

/** The entry of a node in the nodes file. */
export interface NodeEntry {
  readonly id: NodeId;
  readonly addr: Address;
  readonly peerAddr?: Address | undefined;
  readonly zone?: string | undefined;
  readonly weight?: number | undefined;
  readonly workers?: number | undefined;
}

/** Expands node entries into members, one per worker, in file order. Throws `CONFIG_INVALID` if the worker settings are invalid. */
export function expandWorkers(entries: readonly NodeEntry[]): ClusterNode[] {
  // The default of one zone per machine applies only to clusters with workers. In other clusters, it would move existing keys.
  const machinesAreZones = entries.some(hasWorkers);
  return entries.flatMap((entry) => {
    const zone = entry.zone ?? (machinesAreZones ? entry.id : '');
    const weight = entry.weight ?? 1;
    if (!hasWorkers(entry)) {
      const { id, addr, peerAddr } = entry;
      return [{ id, address: addr, peerAddress: peerAddr, zone, weight, worker: undefined }];
    }
    return Array.from({ length: workerCount(entry) }, (_, index): ClusterNode => {
      const number = index + 1;
      return {
        id: workerId(entry.id, number),
        address: workerAddress(entry, number),
        peerAddress: undefined,
        zone,
        weight,
        worker: { number, node: entry.id, sharedAddress: entry.addr },
      };
    });
  });
}

/** Whether a node runs more than one worker process. */
export function hasWorkers(entry: NodeEntry): boolean {
  return workerCount(entry) > 1;
}

export function workerCount(entry: NodeEntry): number {
  return entry.workers ?? 1;
}

/** Validates the worker settings of a node entry. Each message starts with a field name, and the caller prefixes `nodes[i].` to it. */
export function validateWorkers(entry: NodeEntry): string[] {
  if (!hasWorkers(entry)) return [];
  const problems: string[] = [];
  const workers = workerCount(entry);
  if (!isNodeId(`${entry.id}-${workers}`)) {
    problems.push(
      `id is too long: the id of the last worker, ${entry.id}-${workers}, would exceed 64 characters`,
    );
  }
  if (entry.peerAddr === undefined) {
    problems.push(
      `peerAddr is missing; a node with workers needs one: the host:port on which ${entry.id} listens for peers. ` +
        `Each further worker uses the next higher port`,
    );
  } else if (entry.peerAddr.port + workers - 1 > portMax) {
    problems.push(
      `peerAddr has port ${entry.peerAddr.port}, but the maximum is ${portMax - workers + 1}: ` +
        `${workers} workers need ${workers} consecutive ports`,
    );
  }
  return problems;
}

const portMax = 65_535;

function workerId(nodeId: NodeId, workerNumber: number): NodeId {
  if (workerNumber === 1) return nodeId;
  const id = `${nodeId}-${workerNumber}`;
  if (isNodeId(id)) return id;
  throw new StoreError('CONFIG_INVALID', `${id} is not a valid node id`);
}

function workerAddress(entry: NodeEntry, workerNumber: number): Address {
  const { peerAddr } = entry;
  if (peerAddr === undefined)
    throw new StoreError('CONFIG_INVALID', `the workers of ${entry.id} need a peerAddr`);
  return { host: peerAddr.host, port: peerAddr.port + workerNumber - 1 };
}
