/** Routes that list, add and remove regions (core/ring/regions.ts). */

import * as z from 'zod';
import { isNodeId, type NodeId } from '../../../core/config.ts';
import { badRequest } from '../../../core/errors.ts';
import { limits } from '../../../core/limits.ts';
import { isClusterId } from '../../../core/ring/cluster-id.ts';
import type { RegionOffer } from '../../../core/ring/regions.ts';
import { partitionerNames } from '../../../core/ring/partitioner.ts';
import type { NodeApi } from '../../../replica/node-api.ts';
import type { RegionReport } from '../../../replica/regions/regions-api.ts';
import { wholeNumber } from '../checked-input.ts';
import { answerChange } from './members-routes.ts';
import { json, route, routeWithBody, type Route } from '../route.ts';

const name = z.string().refine(isNodeId, 'must consist of 1 to 64 letters, digits, _ or -');
const texts = z.array(z.string());
const nodes = z
  .array(
    z.strictObject({
      id: z.custom<NodeId>((id) => typeof id === 'string' && isNodeId(id)),
      address: z.string(),
    }),
  )
  .min(1)
  .max(2 * limits.membersMax);

/**
 * The schema of the `offer` field in `GET /cluster/regions`. An offer holds the details that another region needs to link to this cluster.
 */
export const offerFields = {
  id: z.string().refine(isClusterId, 'must have 32 hexadecimal digits').exactOptional(),
  founding: wholeNumber(0),
  version: wholeNumber(0),
  level: wholeNumber(1),
  partitions: wholeNumber(1),
  partitioner: z.enum(partitionerNames).exactOptional(),
  quorum: z.object({ n: wholeNumber(1), r: wholeNumber(1), w: wholeNumber(1) }),
  nodes,
  settings: z.strictObject({
    siblings: z.array(
      z.strictObject({
        prefix: z.string(),
        redis: z.enum(['refuse', 'newest']),
        sinceMs: wholeNumber(0).exactOptional(),
        groups: texts.exactOptional(),
      }),
    ),
    groups: texts,
    wholeGroups: texts,
  }),
} as const;

const meetBody = z.strictObject({
  here: name,
  home: name,
  is_empty: z.boolean(),
  other: z.strictObject({ name, ...offerFields }),
});
const partBody = z.strictObject({ name, accept_loss: z.boolean().exactOptional() });

export function regionsRoutes(node: NodeApi): readonly Route[] {
  const { regions } = node.members;
  return [
    route('GET /cluster/regions', 'monitor', () => {
      const { here = null, home = null } = regions.regions ?? {};
      const offer: RegionOffer = regions.offer();
      return json({ here, home, others: regions.status().map(otherJson), offer });
    }),
    routeWithBody('POST /cluster/regions', 'admin', meetBody, ({ body, reply }) =>
      answerChange(reply, async () => {
        const { is_empty: isEmpty, ...meeting } = body;
        if ((node.caches?.settings.caches.length ?? 0) > 0) {
          throw badRequest(
            `${meeting.here} has cache limits, and evictions are not replicated between regions: remove the cache limits first`,
          );
        }
        const { version } = await regions.connect({ ...meeting, isEmpty });
        return { version };
      }),
    ),
    routeWithBody('POST /cluster/regions/remove', 'admin', partBody, ({ body, reply }) =>
      answerChange(reply, async () => {
        const { version } = await regions.remove({ name: body.name, acceptLoss: body.accept_loss === true });
        return { version };
      }),
    ),
  ];
}

function otherJson(region: RegionReport): object {
  const { nodes: all, up, silentMs, problem, isAuthoritative, localLag, lag, clockAheadMs } = region;
  return {
    name: region.name,
    nodes: all.map(({ id }) => id),
    up,
    silent_ms: silentMs === undefined ? null : Math.round(silentMs),
    problem,
    has_all: isAuthoritative,
    behind_ms: ageJson(localLag?.ms),
    behind_partitions: localLag?.partitions ?? null,
    lag_ms: ageJson(lag?.ms),
    lag_partitions: lag?.partitions ?? null,
    clock_ahead_ms: Math.round(clockAheadMs),
  };
}

/** A replication lag in milliseconds, as JSON. It is -1 if the region has never caught up, and null if no node has reported the lag. */
function ageJson(ms: number | undefined): number | null {
  if (ms === undefined) return null;
  return ms === Infinity ? -1 : Math.round(ms);
}
