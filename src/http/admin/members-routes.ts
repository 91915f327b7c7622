/**
 * `/cluster`: membership and partition ownership, and online changes to both.
 *
 * An operator first stages membership changes, which the API calls "wishes". `GET /cluster/plan` shows which partitions they would move,
 * and `POST /cluster/apply` starts exactly that plan. The reply to a change is 202, with the new version number of the cluster record.
 * The change completes automatically, however long the data takes to move; `GET /cluster`
 * reports its progress.
 *
 * A node may run several worker processes, each of which is a member. A staged change for the node applies to all its workers.
 */

import * as z from 'zod';
import type { NodeId, QuorumSettings } from '../../core/config.ts';
import { badRequest, StoreError } from '../../core/errors.ts';
import { limits } from '../../core/limits.ts';
import {
  knownRegions,
  formatPartitions,
  countOwnedPartitions,
  requiredSourceCount,
  type ClusterMember,
  type ClusterRecord,
  type StagedChange,
  type RebalancePlan,
} from '../../core/cluster/cluster-record.ts';
import { toCliRecord, serializeClusterRecord } from '../../core/cluster/cluster-record-json.ts';
import { countReplicas } from '../../core/cluster/replication-factor.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { MembersApi, MemberStatus, RemovedMember } from '../../node/operator/members-api.ts';
import { cachesSchema } from '../../api/caches-schema.ts';
import { siblingListSchema, siblingsToJson } from '../../api/siblings-schema.ts';
import { checkGroupsSpareCaches, setCacheLimits } from './cache-settings.ts';
import { emptyBodySchema } from '../validate-input.ts';
import { integerSchema } from '../../api/integer-schema.ts';
import type { ClientReply } from '../connection/client-reply.ts';
import { toErrorReply, httpStatusOf } from '../connection/error-reply.ts';
import {
  checkClusterId,
  clusterIdHeader,
  resolveJoiningMembers,
  supportedLevelHeader,
} from './joining-members.ts';
import { json, route, routeWithBody, type RouteResponse, type Route } from '../route.ts';

/** The settings and requirements that a joining node receives in addition to the cluster record. */
export interface JoinConfig {
  /** The settings shared by all nodes, in the format of nodes.json. */
  readonly settings: Readonly<Record<string, unknown>>;
  /** Whether internode connections require a TLS certificate. */
  readonly needsCertificate: boolean;
  /** Whether the joining node must have the cluster's nodes.json. This is required when that file configures users or client TLS. */
  readonly needsNodesFile: boolean;
}

const id = z.string();
const weight = z.number().gt(0).max(1000).exactOptional();
const zone = z
  .string()
  .max(64)
  .regex(/^[^\p{C}]*$/u)
  .exactOptional();
const address = z
  .string()
  .max(300)
  .regex(/^(\[[0-9A-Fa-f:.]+\]|[^\s:/?#@[\]]+):[0-9]{1,5}$/);

const joinSchema = z.strictObject({
  members: z
    .array(
      z.strictObject({
        id,
        address,
        clients: address.exactOptional(),
        zone,
        weight,
        node: id.exactOptional(),
      }),
    )
    .min(1)
    .max(limits.membersMax),
  has_certificate: z.boolean().exactOptional(),
  has_nodes_file: z.boolean().exactOptional(),
});

const stagedChangeSchema = z
  .strictObject({
    id,
    go: z.enum(['leave', 'remove']).exactOptional(),
    replaced_by: id.exactOptional(),
    weight,
    zone,
  })
  .refine((fields) => Object.keys(fields).length > 1, 'must have a field besides id');
const stageSchema = z.strictObject({
  wishes: z.array(stagedChangeSchema).min(1).max(limits.membersMax),
});
type StagedChangeFields = z.infer<typeof stagedChangeSchema>;

const settingsSchema = z
  .strictObject({
    siblings: siblingListSchema.exactOptional(),
    groups: z.array(z.string()).exactOptional(),
    caches: cachesSchema.exactOptional(),
    homes: z.record(z.string().max(limits.keyBytesMax), z.string()).exactOptional(),
    accept_loss: z.boolean().exactOptional(),
  })
  .refine((fields) => Object.keys(fields).length > 0, 'must contain at least one setting');
const applySchema = z.strictObject({ version: integerSchema(1), accept_loss: z.boolean().exactOptional() });
const forceRemoveSchema = z.strictObject({
  members: z.array(id).min(1).max(limits.membersMax),
  accept_loss: z.boolean().exactOptional(),
});

export function membersRoutes({
  node,
  joinConfig,
}: {
  readonly node: NodeApi;
  readonly joinConfig: JoinConfig;
}): readonly Route[] {
  const { members } = node;
  return [
    route('GET /cluster', 'monitor', async () => json(clusterJson(node.id, members, await members.status()))),
    route('GET /cluster/plan', 'admin', () => json(planJson(node))),
    routeWithBody('POST /cluster/members', 'admin', joinSchema, ({ body, exchange }) =>
      replyToChange(exchange, async () => {
        checkClusterId(members.record, exchange.requestHeaders[clusterIdHeader]);
        checkLevel(members.record, exchange);
        checkJoinRequirements(joinConfig, body);
        const isDown = (name: string): boolean => node.peers().some((peer) => peer.id === name && !peer.up);
        const record = await members.join(resolveJoiningMembers(members.record, body.members, isDown));
        return {
          version: record.version,
          settings: withClusterSettings(joinConfig.settings, record),
          needs_nodes_file: joinConfig.needsNodesFile,
          record: JSON.parse(serializeClusterRecord(record)) as unknown,
        };
      }),
    ),
    routeWithBody('POST /cluster/wishes', 'admin', stageSchema, ({ body: { wishes }, exchange }) =>
      replyToChange(exchange, async () => {
        const hasDeparture = wishes.some(
          ({ go, replaced_by: successor }) => go !== undefined || successor !== undefined,
        );
        const status = hasDeparture ? await members.status() : [];
        return versionJson(await members.wish(expandStagedChanges(members.record, wishes, status)));
      }),
    ),
    routeWithBody('POST /cluster/apply', 'admin', applySchema, ({ body, exchange }) => {
      const { version, accept_loss: acceptLoss = false } = body;
      return replyToChange(exchange, async () => versionJson(await members.apply({ version, acceptLoss })));
    }),
    routeWithBody('POST /cluster/give-up', 'admin', forceRemoveSchema, ({ body, exchange }) =>
      replyToChange(exchange, async () => {
        const lostIds = body.members.flatMap((name) => findWorkers(members.record, name));
        if (body.accept_loss !== true) checkNoDataLoss(members.record, lostIds, node.ring().quorum);
        return versionJson(await members.forceRemove(lostIds));
      }),
    ),
    routeWithBody('POST /cluster/cancel', 'admin', emptyBodySchema, ({ exchange }) =>
      replyToChange(exchange, async () => versionJson(await members.cancel())),
    ),
    routeWithBody(
      'POST /cluster/settings',
      'admin',
      settingsSchema,
      ({ body: { caches, homes, accept_loss: acceptLoss = false, ...clusterSettings }, exchange }) =>
        replyToChange(exchange, async () => {
          if (clusterSettings.groups !== undefined)
            checkGroupsSpareCaches(node, clusterSettings.groups, caches);
          if (Object.keys(clusterSettings).length > 0) await members.set(clusterSettings);
          if (homes !== undefined)
            await members.regions.moveKeys(new Map(Object.entries(homes)), { acceptLoss });
          const { record } = members;
          const cacheStatus = caches === undefined ? {} : await setCacheLimits(node, caches);
          return { ...versionJson(record), ...settingsJson(members), ...cacheStatus };
        }),
    ),
    routeWithBody('POST /cluster/upgrade', 'admin', emptyBodySchema, ({ exchange }) =>
      replyToChange(exchange, async () => {
        const { version, level } = await members.upgrade();
        return { version, level };
      }),
    ),
  ];
}

/**
 * Throws `BAD_REQUEST` if a new node does not support the cluster's compatibility level. The node sends its level in a header.
 */
function checkLevel({ level }: ClusterRecord, exchange: ClientReply): void {
  const maxLevel = Number(exchange.requestHeaders[supportedLevelHeader] ?? 0);
  if (maxLevel >= level) return;
  throw badRequest(
    `the new node runs an earlier version, which supports up to compatibility level ${maxLevel}, but this cluster is at level ${level}: ` +
      'upgrade the new node to the version that the members run',
  );
}

/** Throws `BAD_REQUEST` if a new node lacks the certificate or nodes file that this cluster needs. */
function checkJoinRequirements(config: JoinConfig, fields: z.infer<typeof joinSchema>): void {
  if (config.needsCertificate && fields.has_certificate !== true) {
    throw badRequest(
      'the nodes of this cluster use TLS with each other: give the new node its certificate first ' +
        '(--peer-ca, --peer-cert and --peer-key)',
    );
  }
  if (config.needsNodesFile && fields.has_nodes_file !== true) {
    throw badRequest(
      'this cluster uses authentication or client TLS: start the new node with the same nodes file as the ' +
        'members (--config), so that it enforces the same access rules',
    );
  }
}

/**
 * Runs a cluster change and replies with 202. Replies with 409 if the cluster was changed concurrently or another change is in progress.
 */
export async function replyToChange(
  exchange: ClientReply,
  change: () => Promise<object>,
): Promise<RouteResponse | undefined> {
  try {
    return json(await change(), 202);
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    const { status } = httpStatusOf(error.code);
    const replyStatus = error.code === 'CONDITION_FAILED' ? 409 : error.code === 'ID_IN_USE' ? 400 : status;
    exchange.refuse({
      ...toErrorReply(error),
      status: replyStatus,
      ...(error.retryable && { details: { retryable: true } }),
    });
    return undefined;
  }
}

/**
 * Throws `BAD_REQUEST` if giving up the `lostIds` members could lose acknowledged writes, because some partition would have too few replicas
 * left.
 */
function checkNoDataLoss(
  { owners: replicaSets }: ClusterRecord,
  lostIds: readonly NodeId[],
  quorum: QuorumSettings,
): void {
  const atRiskPartitions = replicaSets.flatMap((replicas, partition) => {
    const remainingCount = replicas.filter((replica) => !lostIds.includes(replica)).length;
    return remainingCount < requiredSourceCount(replicas.length, quorum) ? [partition] : [];
  });
  if (atRiskPartitions.length === 0) return;
  throw badRequest(
    `without ${lostIds.join(', ')}, writes may be lost in partitions ${formatPartitions(atRiskPartitions)}: start those nodes, or accept the loss`,
  );
}

function versionJson({ version }: ClusterRecord): { readonly version: number } {
  return { version };
}

/**
 * Expands staged changes to all workers of the named nodes. Throws `BAD_REQUEST` for an invalid change. Unknown ids are passed through, for
 * `members.wish` to reject.
 */
function expandStagedChanges(
  record: ClusterRecord,
  changes: readonly StagedChangeFields[],
  statuses: readonly MemberStatus[],
): ReadonlyMap<NodeId, StagedChange> {
  const isAlive = (id: string): boolean =>
    statuses.some(({ member, isUp, reachableBy }) => member.id === id && (isUp || reachableBy.length > 0));
  return new Map(
    changes.flatMap(({ id: name, replaced_by: successor, go, ...attributes }) => {
      const workers = findWorkers(record, name);
      const successors = successor === undefined ? [] : findWorkers(record, successor);
      if (successor !== undefined && successors.length !== workers.length) {
        throw badRequest(
          `${name} has ${workers.length} workers and ${successor} has ${successors.length}: a replacement node must have the same number of workers`,
        );
      }
      return workers.map((worker, index): [NodeId, StagedChange] => {
        const replacedBy = successors[index];
        // A member that is being replaced leaves gracefully if it is up. Otherwise it cannot hand over its data, and is removed.
        const departure = go ?? (replacedBy === undefined ? undefined : isAlive(worker) ? 'leave' : 'remove');
        if (
          departure === 'leave' &&
          !isAlive(worker) &&
          record.members.some((member) => member.id === worker)
        ) {
          throw badRequest(
            `${worker} is down and can't hand over its data: start it, or remove it if it is permanently lost`,
          );
        }
        return [
          worker,
          {
            ...attributes,
            ...(departure && { go: departure }),
            ...(replacedBy === undefined ? {} : { replacedBy }),
          },
        ];
      });
    }),
  );
}

function findWorkers({ members, removed = [] }: ClusterRecord, nodeId: string): readonly NodeId[] {
  const match = members.find((member) => member.id === nodeId);
  if (match?.node !== undefined && match.node !== match.id) {
    throw badRequest(
      `${nodeId} is a worker of ${match.node}: specify ${match.node} instead, since its workers join and leave together`,
    );
  }
  // Include removed members, since an operator can still declare them permanently lost (`/cluster/give-up`).
  const workers = [...members, ...removed].filter((member) => member.id === nodeId || member.node === nodeId);
  return workers.length === 0 ? [nodeId as NodeId] : workers.map((member) => member.id);
}

function removedJson({ member, isUp, silentMs, recordsToHandOver }: RemovedMember): object {
  return {
    id: member.id,
    node: member.node ?? member.id,
    up: isUp,
    silent_ms: silentMs === undefined ? null : Math.round(silentMs),
    to_hand_over: recordsToHandOver ?? null,
  };
}

function clusterJson(
  self: NodeId,
  members: Pick<MembersApi, 'record' | 'removed' | 'settings'>,
  statuses: readonly MemberStatus[],
): object {
  const { record } = members;
  const { version, level, owners: replicaSets, next } = record;
  return {
    version,
    cluster_id: record.id ?? null,
    level,
    changing: next !== undefined,
    members: statuses.map(
      ({
        member,
        partitionCount,
        isUp,
        silentMs,
        reachableBy,
        partitionsToFetch,
        softwareVersion,
        maxLevel,
      }) => {
        const gains = next?.owners.filter(
          (nextReplicas, partition) =>
            nextReplicas.includes(member.id) && replicaSets[partition]?.includes(member.id) !== true,
        );
        return {
          ...memberJson(member),
          owns: partitionCount,
          will_own: next === undefined ? partitionCount : countOwnedPartitions(next.owners, member.id),
          up: isUp,
          silent_ms: silentMs === undefined ? null : Math.round(silentMs),
          heard_by: isUp && member.id !== self ? [self, ...reachableBy] : reachableBy,
          to_fetch: gains === undefined ? 0 : (partitionsToFetch ?? gains.length),
          gains: gains?.length ?? 0,
          program: softwareVersion ?? null,
          speaks: maxLevel ?? null,
        };
      },
    ),
    removed: members.removed().map(removedJson),
    ...settingsJson(members),
    record: toCliRecord(record),
  };
}

/** The current cluster-wide settings, in the format of nodes.json. Values in the cluster record override the configured ones. */
function withClusterSettings(
  { siblings, groups, ...others }: JoinConfig['settings'],
  { settings }: ClusterRecord,
): JoinConfig['settings'] {
  const currentGroups = settings?.groups ?? groups;
  const currentSiblings = settings?.siblings === undefined ? siblings : siblingsToJson(settings.siblings);
  const hasNoSiblings =
    currentSiblings === undefined || (Array.isArray(currentSiblings) && currentSiblings.length === 0);
  return {
    ...others,
    ...(hasNoSiblings ? {} : { siblings: currentSiblings }),
    ...(currentGroups === undefined ? {} : { groups: currentGroups }),
  };
}

/**
 * The effective settings, plus the names of those that are stored in the cluster record. All other settings come from each node's
 * nodes.json.
 */
function settingsJson({ record, settings }: Pick<MembersApi, 'record' | 'settings'>): object {
  return {
    settings: { siblings: siblingsToJson(settings.siblings), groups: settings.groups },
    settings_agreed: (['siblings', 'groups'] as const).filter(
      (name) => record.settings?.[name] !== undefined,
    ),
    homes: (knownRegions(record)?.homes ?? []).map(({ prefix, home, state }) => ({
      prefix,
      home,
      is_open: state === 'open',
    })),
    groups_taking_in: settings.groups.filter((name) => !settings.wholeGroups.includes(name)),
  };
}

function memberJson(member: ClusterMember): object {
  const {
    id: name,
    node = name,
    address: peerAddress,
    clients,
    zone: memberZone,
    weight: memberWeight,
    wish: change,
  } = member;
  return {
    id: name,
    node,
    address: peerAddress,
    clients,
    zone: memberZone,
    weight: memberWeight,
    wish: change === undefined ? null : stagedChangeJson(change),
  };
}

function stagedChangeJson({ replacedBy, ...change }: StagedChange): object {
  return { ...change, ...(replacedBy === undefined ? {} : { replaced_by: replacedBy }) };
}

function planJson(node: NodeApi): object {
  const { record } = node.members;
  const plan = node.members.plan();
  const bytesPerCopy = averagePartitionBytes(node);
  return {
    version: plan.version,
    changing: record.next !== undefined,
    moving: plan.moving,
    copies: plan.copies,
    bytes: bytesPerCopy === undefined ? null : Math.round(bytesPerCopy * plan.moving),
    members: plan.members.map(({ id: name, owns, willOwn }) => {
      const { wish: change, node: machine = name } =
        record.members.find((member) => member.id === name) ?? {};
      const stagedChange = change === undefined ? null : stagedChangeJson(change);
      return { id: name, node: machine, owns, will_own: willOwn, wish: stagedChange };
    }),
    endangered: plan.endangered,
    crowded: countMultiMovePartitions(record, plan),
    replicas: countReplicas(plan),
  };
}

/** The average size in bytes of a partition on this node's disk; undefined if the node owns no partition. */
function averagePartitionBytes(node: NodeApi): number | undefined {
  const ownedCount = node.ring().partitionsPerNode.find((replica) => replica.id === node.id)?.partitions ?? 0;
  return ownedCount === 0 ? undefined : node.storage().liveBytes / ownedCount;
}

/**
 * Counts the partitions that gain more than one new owner under the plan. Requests for those partitions may have to wait until the data has
 * been transferred.
 */
function countMultiMovePartitions({ owners: replicaSets }: ClusterRecord, plan: RebalancePlan): number {
  return plan.owners.filter(
    (nextReplicas, partition) =>
      nextReplicas.filter((replica) => replicaSets[partition]?.includes(replica) !== true).length > 1,
  ).length;
}
