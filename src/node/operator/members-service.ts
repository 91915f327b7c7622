/** Serves operators' membership requests: status, plans and changes. Each change is validated before the members vote on it. */

import type { NodeConfig, NodeId, SharedSettings } from '../../core/config.ts';
import { badRequest, StoreError } from '../../core/errors.ts';
import { validateGroupChange, validateGroupNames } from '../../core/groups/group-names.ts';
import {
  applyPlan,
  hasVoterMajority,
  cancelPlan,
  findGainingMembers,
  addMembers,
  knownRegions,
  formatPartitions,
  countOwnedPartitions,
  planRebalance,
  listVoters,
  stageChanges,
  removeLostMembers,
  withSettings,
  type ClusterMember,
  type ClusterRecord,
  type StagedChange,
  type RebalancePlan,
} from '../../core/cluster/cluster-record.ts';
import { findActiveActiveOverlap } from '../../core/cluster/home-transfer.ts';
import { withStartTimes, type SiblingPrefix } from '../../core/siblings/sibling-keys.ts';
import {
  checkMemberQuorums,
  countReplicas,
  isRaisingN,
  mayDifferInN,
  type QuorumReports,
} from '../../core/cluster/replication-factor.ts';
import type { NodeStatus } from '../../protocol/messages.ts';
import type { MembersApi, MemberStatus, RemovedMember } from './members-api.ts';
import type { HintGuard } from '../regions/failover-hints.ts';
import { RegionsService, type RegionsServiceOptions } from './regions-service.ts';
import type { Membership } from '../members/membership.ts';

export interface MembersServiceOptions {
  readonly config: NodeConfig;
  readonly membership: Membership;
  /** This node's software version. */
  readonly softwareVersion: string | undefined;
  /** The highest compatibility level that both a member and this node support. */
  readonly commonLevel: (node: NodeId) => number | undefined;
  readonly isUp: (node: NodeId) => boolean;
  readonly silentMs: (node: NodeId) => number | undefined;
  readonly statusOf: (node: NodeId) => NodeStatus | undefined;
  /** The highest timestamp that this node has seen, in wall-clock milliseconds. */
  readonly lastTimestampMs: () => number;
  readonly createHintGuard: () => Promise<HintGuard>;
  readonly regions: Pick<RegionsServiceOptions, 'peers' | 'scan' | 'storedData' | 'listDeletedKeys'>;
}

export class MembersService implements MembersApi {
  readonly regions: RegionsService;
  readonly #options: MembersServiceOptions;

  constructor(options: MembersServiceOptions) {
    this.#options = options;
    this.regions = new RegionsService({ ...options, ...options.regions, members: this });
  }

  get record(): ClusterRecord {
    return this.#options.membership.record;
  }

  get softwareVersion(): string | undefined {
    return this.#options.softwareVersion;
  }

  async status(): Promise<readonly MemberStatus[]> {
    const { config, membership, softwareVersion, commonLevel, isUp, silentMs, statusOf } = this.#options;
    const replies = await membership.queryPeers();
    const { version, members, owners: replicaLists } = this.record;
    // Ignore a report based on another version of the cluster record, because its count refers to a different partition assignment.
    const partitionsToFetch = (id: NodeId): number | undefined => {
      const peerStatus = statusOf(id);
      return peerStatus?.epoch === version ? peerStatus.partitionsToFetch : undefined;
    };
    return members.map((member) => ({
      member,
      partitionCount: countOwnedPartitions(replicaLists, member.id),
      isUp: isUp(member.id),
      silentMs: silentMs(member.id),
      reachableBy: members
        .map(({ id }) => id)
        .filter((id) => replies.get(id)?.hears.includes(member.id) === true),
      partitionsToFetch: partitionsToFetch(member.id),
      softwareVersion: member.id === config.id ? softwareVersion : replies.get(member.id)?.program,
      maxLevel: commonLevel(member.id),
    }));
  }

  removed(): readonly RemovedMember[] {
    const { isUp, silentMs, statusOf } = this.#options;
    const { version, removed = [] } = this.record;
    return removed.map((member) => {
      const { id } = member;
      const peerStatus = statusOf(id);
      // A removed member knows of its removal once it has switched to the current version of the cluster record.
      const knowsOfRemoval = isUp(id) && peerStatus?.epoch === version;
      return {
        member,
        isUp: isUp(id),
        silentMs: silentMs(id),
        recordsToHandOver: knowsOfRemoval ? peerStatus.recordsToHandOff : undefined,
      };
    });
  }

  plan(): RebalancePlan {
    return planRebalance(this.record, this.#options.config);
  }

  async join(members: readonly ClusterMember[]): Promise<ClusterRecord> {
    const { membership, isUp } = this.#options;
    return await membership.change((record) => {
      for (const { id, address } of members) {
        const existing = record.members.find((member) => member.id === id);
        if (existing === undefined || existing.address === address || !isUp(id)) continue;
        throw new StoreError(
          'ID_IN_USE',
          `${id} is already a member, at ${existing.address}: choose another id`,
        );
      }
      return addMembers(record, members);
    });
  }

  async wish(changes: ReadonlyMap<NodeId, StagedChange>): Promise<ClusterRecord> {
    const removedIds = [...changes].flatMap(([id, { go: departure }]) =>
      departure === 'remove' ? [id] : [],
    );
    const statuses = removedIds.length === 0 ? [] : await this.status();
    for (const { member, isUp, reachableBy } of statuses) {
      if (!removedIds.includes(member.id) || (!isUp && reachableBy.length === 0)) continue;
      const reachableFrom = isUp ? this.#options.config.id : reachableBy.join(', ');
      throw badRequest(
        `${member.id} is alive (reachable from ${reachableFrom}) and can't be removed. Use "leave" instead, so that it hands over its data`,
      );
    }
    const returnedMember = this.removed().find(({ member, isUp }) => isUp && removedIds.includes(member.id));
    if (returnedMember !== undefined) {
      throw badRequest(
        `${returnedMember.member.id} was already removed, but is running again. It will exit once it has handed over its data`,
      );
    }
    const { membership, config } = this.#options;
    return await membership.change((record) => stageChanges(record, changes, config.quorum));
  }

  async apply(options: { readonly version: number; readonly acceptLoss: boolean }): Promise<ClusterRecord> {
    const { membership, config, isUp, regions } = this.#options;
    const reports = await this.#fetchQuorums();
    return await membership.change((record) => {
      const next = applyPlan(record, config, options);
      checkMemberQuorums({ record, next, otherRegions: regions.peers.clusterRecords }, config, reports);
      const plan = planRebalance(record, config);
      if (!hasVoterMajority(plan, isUp)) {
        const voters = listVoters(plan);
        const unreachable = voters.filter((id) => !isUp(id)).join(', ');
        throw new StoreError(
          'NO_MAJORITY',
          `after this change, the voting members (${voters.join(', ')}) would have no majority without ${unreachable}. ` +
            'Start the unreachable nodes, or remove them in the same change',
          { retryable: true },
        );
      }
      const unreachableTargets = findGainingMembers(record, plan).filter((id) => !isUp(id));
      if (unreachableTargets.length > 0) {
        throw new StoreError(
          'BAD_REQUEST',
          `this change assigns partitions to unreachable nodes (${unreachableTargets.join(', ')}): start those nodes, or remove them in the same change`,
          { retryable: true },
        );
      }
      const endangeredPartitions = plan.endangered;
      if (endangeredPartitions.length === 0 || options.acceptLoss) return next;
      throw badRequest(
        `writes may be lost in partitions ${formatPartitions(endangeredPartitions)}: too few of their replicas ` +
          'can hand over their data. Start the missing nodes, or accept the loss',
      );
    });
  }

  async #fetchQuorums(): Promise<QuorumReports> {
    const { membership, config } = this.#options;
    return mayDifferInN(this.record, config.quorum) ? await membership.queryPeers() : new Map();
  }

  async cancel(): Promise<ClusterRecord> {
    return await this.#options.membership.change(cancelPlan);
  }

  get settings(): Required<SharedSettings> {
    return this.#effectiveSettings(this.record);
  }

  #effectiveSettings({ settings }: ClusterRecord): Required<SharedSettings> {
    const { siblings = [] } = this.#options.config;
    return { siblings, groups: [], wholeGroups: [], ...settings };
  }

  async set(
    { siblings, groups, wholeGroups: migratedGroups }: SharedSettings,
    expected?: Pick<ClusterRecord, 'settings'>,
  ): Promise<ClusterRecord> {
    const { membership, lastTimestampMs, createHintGuard } = this.#options;
    if (membership.record.regions !== undefined) {
      throw badRequest(
        "these settings are shared by all regions, and can't change while there is more than one region",
      );
    }
    const guardHints = (siblings ?? groups) && (await createHintGuard());
    // New sibling prefixes must take effect after every timestamp that this node has seen.
    const nowMs = lastTimestampMs() + 1;
    return await membership.change((record) => {
      if (expected !== undefined && JSON.stringify(expected.settings) !== JSON.stringify(record.settings))
        return record;
      const previousSettings = this.#effectiveSettings(record);
      const problem =
        groups && (validateGroupNames(groups) ?? validateGroupChange(previousSettings.groups, groups));
      if (problem !== undefined) throw badRequest(`invalid list of key groups: ${problem}`);
      const activeActivePrefix = groups && findActiveActiveOverlap(knownRegions(record), groups);
      if (activeActivePrefix !== undefined) {
        throw badRequest(
          `keys under ${JSON.stringify(activeActivePrefix)} are permanently active-active, so they can't be in a key group`,
        );
      }
      guardHints?.(record);
      return withSettings(record, {
        ...(siblings === undefined ? {} : withSiblingPrefixes(nowMs, siblings, previousSettings)),
        ...(groups === undefined ? {} : { groups }),
        ...(migratedGroups === undefined ? {} : { wholeGroups: migratedGroups }),
      });
    });
  }

  async upgrade(): Promise<ClusterRecord> {
    return await this.#options.membership.levelUpgrade.raise();
  }

  async forceRemove(lostIds: readonly NodeId[]): Promise<ClusterRecord> {
    const { membership, config } = this.#options;
    const aliveIds = (await this.status())
      .filter(
        ({ member, isUp, reachableBy }) => lostIds.includes(member.id) && (isUp || reachableBy.length > 0),
      )
      .map(({ member }) => member.id);
    if (aliveIds.length > 0)
      throw badRequest(`can't declare nodes lost while they are still reachable: ${aliveIds.join(', ')}`);
    if (lostIds.includes(config.id)) throw badRequest(`${config.id} can't declare itself lost`);
    const { record } = this;
    // A raise of n is left to the next plan, which checks the members and copies the data first.
    const replicaCount = isRaisingN(record, config.quorum)
      ? countReplicas({ owners: record.owners })
      : config.quorum.n;
    return await membership.forceRecord(removeLostMembers(record, lostIds, replicaCount));
  }
}

/**
 * Returns the settings with new sibling prefixes. Also resets `wholeGroups`, the
 * list of key groups whose keys have all been moved into the group's record. The reset is needed because a key that stops keeping siblings
 * may still be stored outside its group.
 */
function withSiblingPrefixes(
  nowMs: number,
  siblings: readonly SiblingPrefix[],
  previousSettings: Required<SharedSettings>,
): SharedSettings {
  if (previousSettings.groups.length === 0)
    return { siblings: withStartTimes(nowMs, siblings, previousSettings.siblings) };
  const isNarrower = ({ prefix }: SiblingPrefix): boolean =>
    siblings.some((next) => next.prefix !== prefix && prefix.startsWith(next.prefix));
  const narrowerPrefix = previousSettings.siblings.find(isNarrower);
  if (narrowerPrefix !== undefined) {
    const message =
      `keys under ${JSON.stringify(narrowerPrefix.prefix)} already keep siblings. That prefix can't be widened, because the additional keys ` +
      'may be in key groups. Choose a prefix that does not overlap with it';
    throw badRequest(message);
  }
  return {
    siblings: withStartTimes(nowMs, siblings, previousSettings.siblings, previousSettings.groups),
    wholeGroups: [],
  };
}
