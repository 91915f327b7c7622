import type { NodeId } from '../core/config.ts';
import type { ClusterRecord } from '../core/ring/cluster-record.ts';
import { createNameLookup, type NodeNames } from '../platform/tls/peer-certificate.ts';
import type { ClusterNode } from '../config/cluster-node.ts';
import { toClusterNodes, type FileNodes } from '../config/record-nodes.ts';

/**
 * Returns a function that lists the accepted certificate names for a peer id. Former members are included: a removed member may reconnect
 * to hand over its records, and a node that is still in the nodes file may have to be notified of its removal. If there is no cluster
 * record, the nodes file defines the members.
 */
export function createPeerNameLookup(
  record: Pick<ClusterRecord, 'members' | 'removed'> | undefined,
  file: FileNodes,
): (id: NodeId) => readonly string[] {
  const members = record === undefined ? file.nodes : toClusterNodes(record.members, file);
  const formerMembers = [...toClusterNodes(record?.removed ?? [], file), ...file.nodes];
  return createNameLookup(members.map(toNamedNode), formerMembers.map(toNamedNode));
}

function toNamedNode({ id, address, peerAddress, worker }: ClusterNode): NodeNames {
  return { id, host: (peerAddress ?? address).host, machine: worker?.node ?? id };
}
