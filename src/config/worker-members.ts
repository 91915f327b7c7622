/**
 * The workers of a node: processes on one machine, each with its own place in the ring.
 *
 * A node with `"workers": 3` stands for three members. The first has the id of the node, so that a node keeps its data when workers are
 * added; the others are `<id>-2` and `<id>-3`. All of them listen at `addr`. For peers and operators, worker 1 listens at `peerAddr`,
 * and each further worker at the next port. The entry of the node alone determines all this, so every node of the cluster computes the
 * same members.
 *
 * Workers of one node share its zone, so copies of a key go to different machines if there are enough. In a
 * file without zones each machine is a zone.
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

/** The members of these nodes, in their order. Throws `CONFIG_INVALID` for impossible workers. */
export function membersOf(entries: readonly NodeEntry[]): ClusterNode[] {
  // Only clusters with workers default to one zone per machine. Doing so in other clusters would move their existing keys.
  const machinesAreZones = entries.some(hasWorkers);
  return entries.flatMap((entry) => {
    const zone = entry.zone ?? (machinesAreZones ? entry.id : '');
    const weight = entry.weight ?? 1;
    if (!hasWorkers(entry)) {
      const { id, addr, peerAddr } = entry;
      return [{ id, address: addr, peerAddress: peerAddr, zone, weight, worker: undefined }];
    }
    return Array.from({ length: workersOf(entry) }, (_, index): ClusterNode => {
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

/** Whether a node is more than one process. */
export function hasWorkers(entry: NodeEntry): boolean {
  return workersOf(entry) > 1;
}

export function workersOf(entry: NodeEntry): number {
  return entry.workers ?? 1;
}

/** The problems of one entry with its workers, each phrased to follow the name of the entry in a message. */
export function workerProblems(entry: NodeEntry): string[] {
  if (!hasWorkers(entry)) return [];
  const problems: string[] = [];
  const workers = workersOf(entry);
  if (!isNodeId(`${entry.id}-${workers}`)) {
    problems.push(
      `id is too long: its last worker is called ${entry.id}-${workers}, and ids have 64 characters at most`,
    );
  }
  if (entry.peerAddr === undefined) {
    problems.push(
      `peerAddr is missing; with workers it must be host:port, the address of ${entry.id} for its peers; ` +
        `each further worker has the next port`,
    );
  } else if (entry.peerAddr.port + workers - 1 > portMax) {
    problems.push(
      `peerAddr has port ${entry.peerAddr.port}, but must have one up to ${portMax - workers + 1}: ` +
        `${workers} workers take as many ports from there on`,
    );
  }
  return problems;
}

const portMax = 65_535;

function workerId(node: NodeId, number: number): NodeId {
  if (number === 1) return node;
  const id = `${node}-${number}`;
  if (isNodeId(id)) return id;
  throw new StoreError('CONFIG_INVALID', `${id} is no node id`);
}

function workerAddress(entry: NodeEntry, number: number): Address {
  const { peerAddr } = entry;
  if (peerAddr === undefined)
    throw new StoreError('CONFIG_INVALID', `the workers of ${entry.id} need a peerAddr`);
  return { host: peerAddr.host, port: peerAddr.port + number - 1 };
}
