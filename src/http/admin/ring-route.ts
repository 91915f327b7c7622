/** `GET /ring`: lists each partition's replicas, so that clients can send a request directly to a replica of its key. */

import type { Ring } from '../../client/ring.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { MembersApi } from '../../node/operator/members-api.ts';
import { json, route, type Route } from '../route.ts';

type RingSource = Pick<NodeApi, 'id' | 'partitioner'> & {
  readonly members: Pick<MembersApi, 'record' | 'settings'>;
};

export function ringRoute(node: RingSource): Route {
  return route('GET /ring', 'user', () => json(buildClientRing(node)));
}

/**
 * Builds the body of `GET /ring`. Each worker process of a node is a cluster member, but they share one address and so appear as one entry.
 */
export function buildClientRing({ id, partitioner, members }: RingSource): Ring {
  const { record, settings } = members;
  const addresses = [...new Set(record.members.map(({ clients }) => clients))];
  const addressIndexes = new Map(
    record.members.map((member) => [member.id, addresses.indexOf(member.clients)]),
  );
  return {
    cluster_id: record.id ?? null,
    self: addressIndexes.get(id) ?? -1,
    addresses,
    replicas: record.owners.map((replicaIds) => [
      ...new Set(replicaIds.flatMap((replicaId) => addressIndexes.get(replicaId) ?? [])),
    ]),
    groups: [...settings.groups],
    partitioner: partitioner.name,
  };
}
