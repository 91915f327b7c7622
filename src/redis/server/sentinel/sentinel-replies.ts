/**
 * The parts of `SENTINEL` replies that the client port and the Sentinel port have in common. Fields are strings, in the same order as in
 * Redis, since Predis reads them by position.
 */

import type { StatusApi } from '../../../node/operator/status-api.ts';
import type { ClusterMember } from '../cluster/cluster-slots.ts';
import { redisNodeIdOf, withReachableHost, type ClientAddresses } from '../cluster/member-address.ts';
import { arrayReply, CommandError, mapReply, textReply, type Reply } from '../../protocol/reply.ts';

export type InstanceFields = Readonly<Record<string, string | number>>;

/** The description of a master, a replica or a sentinel. */
export function instanceReply(name: Reply, fields: InstanceFields): Reply {
  const fieldReplies = Object.entries(fields).map(
    ([field, value]) => [field, textReply(String(value))] as const,
  );
  return mapReply({ name, ...Object.fromEntries(fieldReplies) });
}

export function addressFields(client: ClientAddresses, member: ClusterMember): InstanceFields {
  const { host, port } = withReachableHost(member, client);
  return { ip: host, port, runid: redisNodeIdOf(member) };
}

/** The reply to `GET-MASTER-ADDR-BY-NAME`. */
export function addressReply(masterNode: ClusterMember | undefined, client: ClientAddresses): Reply {
  if (masterNode === undefined) return { kind: 'null-array' };
  const { host, port } = withReachableHost(masterNode, client);
  return arrayReply([textReply(host), textReply(String(port))]);
}

/** Whether any worker of another node is up. */
export function isUp(node: Pick<StatusApi, 'peers'>, { ids }: ClusterMember): boolean {
  return node.peers().some((peer) => peer.up && ids.includes(peer.id));
}

export function sentinelFlags(node: Pick<StatusApi, 'peers'>, member: ClusterMember): string {
  return isUp(node, member) ? 'sentinel' : 'sentinel,s_down,disconnected';
}

/**
 * The error for a query about the master while no node is healthy. It makes clients try the next sentinel. If the reply were a master
 * flagged `s_down`, node-redis would query the same sentinel again.
 */
export function masterDownError(): CommandError {
  return new CommandError(
    'MASTERDOWN this sentinel cannot find a node that has a quorum; try another sentinel',
  );
}
