/** Serves operators' membership requests: status, plans and changes. Each change is validated before the members vote on it. */

import type { NodeConfig, NodeId, SharedSettings } from '../../core/config.ts';
import { badRequest, StoreError } from '../../core/errors.ts';
import { problemWithChange, problemWithNames } from '../../core/groups/group-names.ts';
import {
  applied,
  canDecide,
  cancelled,
  gaining,
  joined,
  knownRegions,
  namedPartitions,
  ownedBy,
  planOf,
  votersOf,
  wished,
  withoutLost,
  withSettings,
  type ClusterMember,
  type ClusterRecord,
  type MemberWish,
  type Plan,
} from '../../core/ring/cluster-record.ts';
import { freeKeysIn } from '../../core/ring/prefix-homes.ts';
import { beginningAt, type SiblingPrefix } from '../../core/siblings/sibling-keys.ts';
import type { NodeCondition } from '../../protocol/messages.ts';
import type { MembersApi, MemberStatus, RemovedMember } from '../node-api.ts';
import { RegionRequests, type RegionRequestsOptions } from '../regions/region-requests.ts';
import type { Membership } from './membership.ts';

export interface MembersRequestsOptions {
  readonly config: NodeConfig;
  readonly membership: Membership;
  /** This node's software version. */
  readonly program: string | undefined;
  /** The highest compatibility level that both a member and this node support. */
  readonly spokenBy: (node: NodeId) => number | undefined;
  readonly isUp: (node: NodeId) => boolean;
  readonly silentMs: (node: NodeId) => number | undefined;
  readonly conditionOf: (node: NodeId) => NodeCondition | undefined;
  /** The highest timestamp that this node has seen, in wall-clock milliseconds. */
  readonly stampedMs: () => number;
  readonly regions: Pick<RegionRequestsOptions, 'peers' | 'scan'>;
}

export class MembersRequests implements MembersApi {
  readonly regions: RegionRequests;
  readonly #options: MembersRequestsOptions;

  constructor(options: MembersRequestsOptions) {
    this.#options = options;
    this.regions = new RegionRequests({ ...options, ...options.regions, members: this });
  }

  get record(): ClusterRecord {
    return this.#options.membership.record;
  }

  get program(): string | undefined {
    return this.#options.program;
  }

  async status(): Promise<readonly MemberStatus[]> {
    const { config, membership, program, spokenBy, isUp, silentMs, conditionOf } = this.#options;
    const told = await membership.askAll();
    const { version, members, owners } = this.record;
    // Ignore a report based on another version of the cluster record, because its count refers to a different partition assignment.
    const toFetch = (id: NodeId): number | undefined => {
      const condition = conditionOf(id);
      return condition?.epoch === version ? condition.toFetch : undefined;
    };
    return members.map((member) => ({
      member,
      partitionCount: ownedBy(owners, member.id),
      isUp: isUp(member.id),
      silentMs: silentMs(member.id),
      reachableBy: members
        .map(({ id }) => id)
        .filter((id) => told.get(id)?.hears.includes(member.id) === true),
      toFetch: toFetch(member.id),
      softwareVersion: member.id === config.id ? program : told.get(member.id)?.program,
      maxLevel: spokenBy(member.id),
    }));
  }

  removed(): readonly RemovedMember[] {
    const { isUp, silentMs, conditionOf } = this.#options;
    const { version, removed = [] } = this.record;
    return removed.map((member) => {
      const { id } = member;
      const condition = conditionOf(id);
      // A removed member knows of its removal once it has switched to the current version of the cluster record.
      const isTold = isUp(id) && condition?.epoch === version;
      return {
        member,
        isUp: isUp(id),
        silentMs: silentMs(id),
        toHandOver: isTold ? condition.toHandOver : undefined,
      };
    });
  }

  plan(): Plan {
    return planOf(this.record, this.#options.config);
  }

  async join(members: readonly ClusterMember[]): Promise<ClusterRecord> {
    const { membership, isUp } = this.#options;
    return await membership.change((record) => {
      for (const { id, address } of members) {
        const known = record.members.find((member) => member.id === id);
        if (known === undefined || known.address === address || !isUp(id)) continue;
        throw new StoreError(
          'ID_IN_USE',
          `${id} is already a member, at ${known.address}: choose another id`,
        );
      }
      return joined(record, members);
    });
  }

  async wish(wishes: ReadonlyMap<NodeId, MemberWish>): Promise<ClusterRecord> {
    const removed = [...wishes].flatMap(([id, { go }]) => (go === 'remove' ? [id] : []));
    const status = removed.length === 0 ? [] : await this.status();
    for (const { member, isUp, reachableBy } of status) {
      if (!removed.includes(member.id) || (!isUp && reachableBy.length === 0)) continue;
      const by = isUp ? this.#options.config.id : reachableBy.join(', ');
      throw badRequest(
        `${member.id} is alive (reachable from ${by}) and can't be removed. Use "leave" instead, so that it hands over its data`,
      );
    }
    const back = this.removed().find(({ member, isUp }) => isUp && removed.includes(member.id));
    if (back !== undefined) {
      throw badRequest(
        `${back.member.id} was already removed, but is running again. It will exit once it has handed over its data`,
      );
    }
    const { membership, config } = this.#options;
    return await membership.change((record) => wished(record, wishes, config.quorum));
  }

  async apply(options: { readonly version: number; readonly acceptLoss: boolean }): Promise<ClusterRecord> {
    const { membership, config, isUp } = this.#options;
    return await membership.change((record) => {
      const next = applied(record, config, options);
      const plan = planOf(record, config);
      if (!canDecide(plan, isUp)) {
        const voters = votersOf(plan);
        const silent = voters.filter((id) => !isUp(id)).join(', ');
        throw new StoreError(
          'NO_MAJORITY',
          `after this change, the voting members (${voters.join(', ')}) would have no majority without ${silent}. ` +
            'Start the unreachable nodes, or remove them in the same change',
          { retryable: true },
        );
      }
      const absent = gaining(record, plan).filter((id) => !isUp(id));
      if (absent.length > 0) {
        throw new StoreError(
          'BAD_REQUEST',
          `this change assigns partitions to unreachable nodes (${absent.join(', ')}): start those nodes, or remove them in the same change`,
          { retryable: true },
        );
      }
      const lost = plan.endangered;
      if (lost.length === 0 || options.acceptLoss) return next;
      throw badRequest(
        `writes may be lost in partitions ${namedPartitions(lost)}: too few of their replicas ` +
          'can hand over their data. Start the missing nodes, or accept the loss',
      );
    });
  }

  async cancel(): Promise<ClusterRecord> {
    return await this.#options.membership.change(cancelled);
  }

  get settings(): Required<SharedSettings> {
    return this.#settingsIn(this.record);
  }

  #settingsIn({ settings }: ClusterRecord): Required<SharedSettings> {
    const { siblings = [] } = this.#options.config;
    return { siblings, groups: [], wholeGroups: [], ...settings };
  }

  async set(
    { siblings, groups, wholeGroups }: SharedSettings,
    from?: Pick<ClusterRecord, 'settings'>,
  ): Promise<ClusterRecord> {
    const { membership, stampedMs } = this.#options;
    if (membership.record.regions !== undefined) {
      throw badRequest(
        "these settings are shared by all regions, and can't change while there is more than one region",
      );
    }
    // New sibling prefixes must take effect after every timestamp that this node has seen.
    const nowMs = stampedMs() + 1;
    return await membership.change((record) => {
      if (from !== undefined && JSON.stringify(from.settings) !== JSON.stringify(record.settings))
        return record;
      const before = this.#settingsIn(record);
      const problem = groups && (problemWithNames(groups) ?? problemWithChange(before.groups, groups));
      if (problem !== undefined) throw badRequest(`invalid list of key groups: ${problem}`);
      const free = groups && freeKeysIn(knownRegions(record), groups);
      if (free !== undefined) {
        throw badRequest(
          `keys under ${JSON.stringify(free)} are permanently active-active, so they can't be in a key group`,
        );
      }
      return withSettings(record, {
        ...(siblings === undefined ? {} : siblingsWith(nowMs, siblings, before)),
        ...(groups === undefined ? {} : { groups }),
        ...(wholeGroups === undefined ? {} : { wholeGroups }),
      });
    });
  }

  async upgrade(): Promise<ClusterRecord> {
    return await this.#options.membership.levelRise.now();
  }

  async forceRemove(lost: readonly NodeId[]): Promise<ClusterRecord> {
    const { membership, config } = this.#options;
    const alive = (await this.status())
      .filter(({ member, isUp, reachableBy }) => lost.includes(member.id) && (isUp || reachableBy.length > 0))
      .map(({ member }) => member.id);
    if (alive.length > 0)
      throw badRequest(`can't declare nodes lost while they are still reachable: ${alive.join(', ')}`);
    if (lost.includes(config.id)) throw badRequest(`${config.id} can't declare itself lost`);
    return await membership.impose(withoutLost(this.record, lost, config.quorum.n));
  }
}

/**
 * Returns the settings with new sibling prefixes (key prefixes under which concurrent versions are kept). Also resets `wholeGroups`, the
 * list of key groups whose keys have all been moved into the group's record. The reset is needed because a key that stops keeping siblings
 * may still be stored outside its group.
 */
function siblingsWith(
  nowMs: number,
  siblings: readonly SiblingPrefix[],
  before: Required<SharedSettings>,
): SharedSettings {
  if (before.groups.length === 0) return { siblings: beginningAt(nowMs, siblings, before.siblings) };
  const isNarrower = ({ prefix }: SiblingPrefix): boolean =>
    siblings.some((next) => next.prefix !== prefix && prefix.startsWith(next.prefix));
  const narrower = before.siblings.find(isNarrower);
  if (narrower !== undefined) {
    const message =
      `keys under ${JSON.stringify(narrower.prefix)} already keep siblings. That prefix can't be widened, because the additional keys ` +
      'may be in key groups. Choose a prefix that does not overlap with it';
    throw badRequest(message);
  }
  return { siblings: beginningAt(nowMs, siblings, before.siblings, before.groups), wholeGroups: [] };
}
