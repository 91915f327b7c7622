/**
 * `/cluster`: membership and partition ownership, and online changes to both.
 *
 * An operator first stages membership changes, which the API calls "wishes". `GET /cluster/plan` shows which partitions they would move,
 * and `POST /cluster/apply` starts exactly that plan. The reply to a change is 202, with the new version number of the cluster record. That
 * record holds the agreed membership and settings. The change completes automatically, however long the data takes to move; `GET /cluster`
 * reports its progress.
 *
 * A node may run several worker processes, each of which is a member. A staged change for the node applies to all its workers.
 */

import * as z from 'zod';
import type { NodeId, QuorumSettings } from '../../../core/config.ts';
import { badRequest, StoreError } from '../../../core/errors.ts';
import { limits } from '../../../core/limits.ts';
import { firstLevel } from '../../../core/ring/cluster-level.ts';
import {
  knownRegions,
  formatPartitions,
  countOwnedPartitions,
  sourcesNeeded,
  type ClusterMember,
  type ClusterRecord,
  type StagedChange,
  type RebalancePlan,
} from '../../../core/ring/cluster-record.ts';
import { toCliRecord, serializeClusterRecord } from '../../../core/ring/cluster-record-json.ts';
import type { MembersApi, MemberStatus, NodeApi, RemovedMember } from '../../../replica/node-api.ts';
import { cachesSchema } from '../../schemas/caches-schema.ts';
import { siblingListSchema, siblingsToJson } from '../../schemas/siblings-schema.ts';
import { changeCaches } from './cache-settings.ts';
import { nothing, wholeNumber } from '../checked-input.ts';
import type { ClientReply } from '../connection/client-reply.ts';
import { errorReplyOf, httpStatusOf } from '../connection/error-reply.ts';
import { checkCluster, clusterIdHeader, joiningMembers, spokenLevelHeader } from './joining-members.ts';
import { json, route, routeWithBody, type Answer, type Route } from '../route.ts';

/** The settings and requirements that a joining node receives in addition to the cluster record. */
export interface JoinTerms {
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

const joinBody = z.strictObject({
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

const wish = z
  .strictObject({
    id,
    go: z.enum(['leave', 'remove']).exactOptional(),
    replaced_by: id.exactOptional(),
    weight,
    zone,
  })
  .refine((fields) => Object.keys(fields).length > 1, 'must have a field besides id');
const wishesBody = z.strictObject({ wishes: z.array(wish).min(1).max(limits.membersMax) });
type WishFields = z.infer<typeof wish>;

const settingsBody = z
  .strictObject({
    siblings: siblingListSchema.exactOptional(),
    groups: z.array(z.string()).exactOptional(),
    caches: cachesSchema.exactOptional(),
    homes: z.record(z.string().max(limits.keyBytesMax), z.string()).exactOptional(),
    accept_loss: z.boolean().exactOptional(),
  })
  .refine((fields) => Object.keys(fields).length > 0, 'must contain at least one setting');
const applyBody = z.strictObject({ version: wholeNumber(1), accept_loss: z.boolean().exactOptional() });
const giveUpBody = z.strictObject({
  members: z.array(id).min(1).max(limits.membersMax),
  accept_loss: z.boolean().exactOptional(),
});

export function membersRoutes({
  node,
  joinTerms,
}: {
  readonly node: NodeApi;
  readonly joinTerms: JoinTerms;
}): readonly Route[] {
  const { members } = node;
  return [
    route('GET /cluster', 'monitor', async () => json(clusterJson(node.id, members, await members.status()))),
    route('GET /cluster/plan', 'admin', () => json(planJson(node))),
    routeWithBody('POST /cluster/members', 'admin', joinBody, ({ body, reply }) =>
      answerChange(reply, async () => {
        checkCluster(members.record, reply.requestHeaders[clusterIdHeader]);
        checkLevel(members.record, reply);
        checkTerms(joinTerms, body);
        const isDown = (name: string): boolean => node.peers().some((peer) => peer.id === name && !peer.up);
        const record = await members.join(joiningMembers(members.record, body.members, isDown));
        return {
          version: record.version,
          settings: withAgreed(joinTerms.settings, record),
          needs_nodes_file: joinTerms.needsNodesFile,
          record: JSON.parse(serializeClusterRecord(record)) as unknown,
        };
      }),
    ),
    routeWithBody('POST /cluster/wishes', 'admin', wishesBody, ({ body: { wishes }, reply }) =>
      answerChange(reply, async () => {
        const isGoing = wishes.some(
          ({ go, replaced_by: successor }) => go !== undefined || successor !== undefined,
        );
        const status = isGoing ? await members.status() : [];
        return versionOf(await members.wish(wishesOf(members.record, wishes, status)));
      }),
    ),
    routeWithBody('POST /cluster/apply', 'admin', applyBody, ({ body, reply }) => {
      const { version, accept_loss: acceptLoss = false } = body;
      return answerChange(reply, async () => versionOf(await members.apply({ version, acceptLoss })));
    }),
    routeWithBody('POST /cluster/give-up', 'admin', giveUpBody, ({ body, reply }) =>
      answerChange(reply, async () => {
        const lost = body.members.flatMap((name) => workersOf(members.record, name));
        if (body.accept_loss !== true) refuseLoss(members.record, lost, node.ring().quorum);
        return versionOf(await members.forceRemove(lost));
      }),
    ),
    routeWithBody('POST /cluster/cancel', 'admin', nothing, ({ reply }) =>
      answerChange(reply, async () => versionOf(await members.cancel())),
    ),
    routeWithBody(
      'POST /cluster/settings',
      'admin',
      settingsBody,
      ({ body: { caches, homes, accept_loss: acceptLoss = false, ...agreed }, reply }) =>
        answerChange(reply, async () => {
          if (Object.keys(agreed).length > 0) await members.set(agreed);
          if (homes !== undefined)
            await members.regions.moveKeys(new Map(Object.entries(homes)), { acceptLoss });
          const { record } = members;
          const changed = caches === undefined ? {} : await changeCaches(node, caches);
          return { ...versionOf(record), ...settingsJson(members), ...changed };
        }),
    ),
    routeWithBody('POST /cluster/upgrade', 'admin', nothing, ({ reply }) =>
      answerChange(reply, async () => {
        const { version, level } = await members.upgrade();
        return { version, level };
      }),
    ),
  ];
}

/**
 * Throws `BAD_REQUEST` if a new node does not support the cluster's compatibility level. The node sends its level in a header, because
 * older releases reject unknown body fields. A node that sends no header predates compatibility levels, and is assumed to be at
 * `firstLevel`.
 */
function checkLevel({ level }: ClusterRecord, reply: ClientReply): void {
  const speaks = Number(reply.requestHeaders[spokenLevelHeader] ?? firstLevel);
  if (speaks >= level) return;
  throw badRequest(
    `the new node runs an earlier version, which supports up to compatibility level ${speaks}, but this cluster is at level ${level}: ` +
      'upgrade the new node to the version that the members run',
  );
}

/** Throws `BAD_REQUEST` if a new node lacks the certificate or nodes file that this cluster needs. */
function checkTerms(terms: JoinTerms, fields: z.infer<typeof joinBody>): void {
  if (terms.needsCertificate && fields.has_certificate !== true) {
    throw badRequest(
      'the nodes of this cluster use TLS with each other: give the new node its certificate first ' +
        '(--peer-ca, --peer-cert and --peer-key)',
    );
  }
  if (terms.needsNodesFile && fields.has_nodes_file !== true) {
    throw badRequest(
      'this cluster uses authentication or client TLS: start the new node with the same nodes file as the ' +
        'members (--config), so that it enforces the same access rules',
    );
  }
}

/**
 * Runs a cluster change and replies with 202. Replies with 409 if the cluster was changed concurrently or another change is in progress.
 */
export async function answerChange(
  reply: ClientReply,
  change: () => Promise<object>,
): Promise<Answer | undefined> {
  try {
    return json(await change(), 202);
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    const { status } = httpStatusOf(error.code);
    const ownStatus = error.code === 'CONDITION_FAILED' ? 409 : error.code === 'ID_IN_USE' ? 400 : status;
    reply.refuse({ ...errorReplyOf(error), status: ownStatus });
    return undefined;
  }
}

/**
 * Throws `BAD_REQUEST` if giving up the `lost` members could lose acknowledged writes, because some partition would have too few replicas
 * left.
 */
function refuseLoss({ owners }: ClusterRecord, lost: readonly NodeId[], quorum: QuorumSettings): void {
  const partitions = owners.flatMap((owning, partition) => {
    const left = owning.filter((owner) => !lost.includes(owner)).length;
    return left < sourcesNeeded(owning.length, quorum) ? [partition] : [];
  });
  if (partitions.length === 0) return;
  throw badRequest(
    `without ${lost.join(', ')}, writes may be lost in partitions ${formatPartitions(partitions)}: start those nodes, or accept the loss`,
  );
}

function versionOf({ version }: ClusterRecord): { readonly version: number } {
  return { version };
}

/**
 * Expands staged changes to all workers of the named nodes. Throws `BAD_REQUEST` for an invalid change. Unknown ids are passed through, for
 * `members.wish` to reject.
 */
function wishesOf(
  record: ClusterRecord,
  wishes: readonly WishFields[],
  status: readonly MemberStatus[],
): ReadonlyMap<NodeId, StagedChange> {
  const isAlive = (id: string): boolean =>
    status.some(({ member, isUp, reachableBy }) => member.id === id && (isUp || reachableBy.length > 0));
  return new Map(
    wishes.flatMap(({ id: name, replaced_by: successor, go, ...wish }) => {
      const workers = workersOf(record, name);
      const successors = successor === undefined ? [] : workersOf(record, successor);
      if (successor !== undefined && successors.length !== workers.length) {
        throw badRequest(
          `${name} has ${workers.length} workers and ${successor} has ${successors.length}: a replacement node must have the same number of workers`,
        );
      }
      return workers.map((worker, index): [NodeId, StagedChange] => {
        const replacedBy = successors[index];
        // A member that is being replaced leaves gracefully if it is up. Otherwise it cannot hand over its data, and is removed.
        const going = go ?? (replacedBy === undefined ? undefined : isAlive(worker) ? 'leave' : 'remove');
        if (going === 'leave' && !isAlive(worker) && record.members.some((member) => member.id === worker)) {
          throw badRequest(
            `${worker} is down and can't hand over its data: start it, or remove it if it is permanently lost`,
          );
        }
        return [
          worker,
          { ...wish, ...(going && { go: going }), ...(replacedBy === undefined ? {} : { replacedBy }) },
        ];
      });
    }),
  );
}

function workersOf({ members, removed = [] }: ClusterRecord, name: string): readonly NodeId[] {
  const named = members.find((member) => member.id === name);
  if (named?.node !== undefined && named.node !== named.id) {
    throw badRequest(
      `${name} is a worker of ${named.node}: specify ${named.node} instead, since its workers join and leave together`,
    );
  }
  // Include removed members, since an operator can still declare them permanently lost (`/cluster/give-up`).
  const workers = [...members, ...removed].filter((member) => member.id === name || member.node === name);
  return workers.length === 0 ? [name as NodeId] : workers.map((member) => member.id);
}

function removedJson({ member, isUp, silentMs, toHandOver }: RemovedMember): object {
  return {
    id: member.id,
    node: member.node ?? member.id,
    up: isUp,
    silent_ms: silentMs === undefined ? null : Math.round(silentMs),
    to_hand_over: toHandOver ?? null,
  };
}

function clusterJson(
  self: NodeId,
  members: Pick<MembersApi, 'record' | 'removed' | 'settings'>,
  status: readonly MemberStatus[],
): object {
  const { record } = members;
  const { version, level, owners, next } = record;
  return {
    version,
    cluster_id: record.id ?? null,
    level,
    changing: next !== undefined,
    members: status.map(
      ({ member, partitionCount, isUp, silentMs, reachableBy, toFetch, softwareVersion, maxLevel }) => {
        const gains = next?.owners.filter(
          (after, partition) => after.includes(member.id) && owners[partition]?.includes(member.id) !== true,
        );
        return {
          ...placeJson(member),
          owns: partitionCount,
          will_own: next === undefined ? partitionCount : countOwnedPartitions(next.owners, member.id),
          up: isUp,
          silent_ms: silentMs === undefined ? null : Math.round(silentMs),
          heard_by: isUp && member.id !== self ? [self, ...reachableBy] : reachableBy,
          to_fetch: gains === undefined ? 0 : (toFetch ?? gains.length),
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
function withAgreed(
  { siblings, groups, ...others }: JoinTerms['settings'],
  { settings }: ClusterRecord,
): JoinTerms['settings'] {
  const presentGroups = settings?.groups ?? groups;
  const present = settings?.siblings === undefined ? siblings : siblingsToJson(settings.siblings);
  const isNone = present === undefined || (Array.isArray(present) && present.length === 0);
  return {
    ...others,
    ...(isNone ? {} : { siblings: present }),
    ...(presentGroups === undefined ? {} : { groups: presentGroups }),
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

function placeJson(member: ClusterMember): object {
  const { id: name, node = name, address: peers, clients, zone: where, weight: share, wish } = member;
  return {
    id: name,
    node,
    address: peers,
    clients,
    zone: where,
    weight: share,
    wish: wish === undefined ? null : wishJson(wish),
  };
}

function wishJson({ replacedBy, ...wish }: StagedChange): object {
  return { ...wish, ...(replacedBy === undefined ? {} : { replaced_by: replacedBy }) };
}

function planJson(node: NodeApi): object {
  const { record } = node.members;
  const plan = node.members.plan();
  const bytesPerCopy = partitionBytes(node);
  return {
    version: plan.version,
    changing: record.next !== undefined,
    moving: plan.moving,
    copies: plan.copies,
    bytes: bytesPerCopy === undefined ? null : Math.round(bytesPerCopy * plan.moving),
    members: plan.members.map(({ id: name, owns, willOwn }) => {
      const { wish, node: machine = name } = record.members.find((member) => member.id === name) ?? {};
      const wished = wish === undefined ? null : wishJson(wish);
      return { id: name, node: machine, owns, will_own: willOwn, wish: wished };
    }),
    endangered: plan.endangered,
    crowded: crowdedIn(record, plan),
  };
}

/** The average size in bytes of a partition on this node's disk; undefined if the node owns no partition. */
function partitionBytes(node: NodeApi): number | undefined {
  const own = node.ring().partitionsPerNode.find((owner) => owner.id === node.id)?.partitions ?? 0;
  return own === 0 ? undefined : node.storage().liveBytes / own;
}

/**
 * Counts the partitions that gain more than one new owner under the plan. Requests for those partitions may have to wait until the data has
 * been transferred.
 */
function crowdedIn({ owners }: ClusterRecord, plan: RebalancePlan): number {
  return plan.owners.filter(
    (after, partition) => after.filter((owner) => owners[partition]?.includes(owner) !== true).length > 1,
  ).length;
}
