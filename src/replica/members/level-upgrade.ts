/**
 * Decides when to raise the cluster's compatibility level (`core/ring/cluster-level.ts`).
 *
 * The level rises automatically once every member supports a higher level. Each member reports its highest supported level when it
 * connects. If any member's nodes file has `"upgrade": "manual"`, only the operator can raise the level. Until the level is raised, the
 * cluster can be rolled back to the earlier release.
 *
 * A new cluster has no earlier release to roll back to, so it waits only briefly for members that have never started. Its key groups are
 * enabled in the same change that raises the level, before any key in those groups is written.
 *
 * The cluster id (`core/ring/cluster-id.ts`) is assigned when the level is raised, or later if some members have not started by then.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { newClusterId } from '../../core/ring/cluster-id.ts';
import {
  hasVoterMajority,
  initialVersion,
  needsClusterId,
  raiseLevel,
  withNextVersion,
  type ClusterRecord,
} from '../../core/ring/cluster-record.ts';
import { latestLevel } from '../../core/ring/cluster-level.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { Random } from '../../ports/random.ts';
import type { ClusterRecordReply } from '../../protocol/cluster-record-messages.ts';

export interface LevelUpgradeOptions {
  readonly config: NodeConfig;
  readonly clock: Clock;
  readonly random: Random;
  readonly observer: Observer;
  /** Returns the cluster id that this node has adopted from a peer. It is used while this node's cluster record has no id. */
  readonly adoptedClusterId: () => string | undefined;
  /** The highest level that both a member and this node support; undefined while the member is unreachable. */
  readonly commonLevel: (member: NodeId) => number | undefined;
  /** Whether a member started from an empty disk, on this release or a later one. Undefined while the member is unreachable. */
  readonly isNew: (member: NodeId) => boolean | undefined;
  /** Whether other members founded the cluster before this node met them. They may have a cluster record already. */
  readonly hasJoined: () => boolean;
  /** The key groups to enable when a new cluster is bootstrapped. */
  readonly groups?: readonly string[] | undefined;
  /** Asks each live peer for its state. An entry is undefined if the peer did not reply. */
  readonly queryPeers: () => Promise<ReadonlyMap<NodeId, ClusterRecordReply | undefined>>;
  readonly changeRecord: (edit: (record: ClusterRecord) => ClusterRecord) => Promise<ClusterRecord>;
}

/** The delay before the next attempt to raise the level, if a member is configured for manual upgrades. */
const retryMs = 60_000;
/** How long a new cluster waits for members that have not started yet. */
const bootstrapWaitMs = 1_000;

export class LevelUpgrade {
  readonly #options: LevelUpgradeOptions;
  readonly #startedAtMs: number;
  /** The earliest time for the next attempt to raise the level, in monotonic time. */
  #retryAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: LevelUpgradeOptions) {
    this.#options = options;
    this.#startedAtMs = options.clock.monotonicNow();
  }

  /** True if it is time to try raising the level. */
  isDue(record: ClusterRecord): boolean {
    const { config, clock } = this.#options;
    if (config.upgrade === 'manual' || clock.monotonicNow() < this.#retryAtMs) return false;
    return this.#findLaggingMembers(record).length === 0;
  }

  async tryRaise(): Promise<void> {
    const { clock, observer, queryPeers } = this.#options;
    const replies = [...(await queryPeers())];
    // If a member did not reply, try again at the next heartbeat.
    if (replies.some(([, reply]) => reply === undefined)) return;
    const manualMembers = replies.flatMap(([id, reply]) => (reply?.awaitsOperator === true ? [id] : []));
    if (manualMembers.length === 0) {
      await this.raise();
      return;
    }
    this.#retryAtMs = clock.monotonicNow() + retryMs;
    const message = `every member supports a higher compatibility level, but it will not be raised automatically: "upgrade" is "manual" on ${manualMembers.join(', ')}`;
    observer.log('info', 'members.level-waits', message);
  }

  /**
   * Raises the level to the highest that all members support. Does nothing if this node supports no higher level. Rejects with
   * `BAD_REQUEST` if another member is unreachable or supports no higher level.
   */
  async raise(): Promise<ClusterRecord> {
    const { config, changeRecord, commonLevel } = this.#options;
    return await changeRecord((record) => {
      const laggingMembers = this.#findLaggingMembers(record);
      if (laggingMembers.length === 0) {
        const level = Math.min(...record.members.map(({ id }) => commonLevel(id) ?? latestLevel));
        return this.#withClusterId(this.#withGroups(raiseLevel(record, level), record));
      }
      if (laggingMembers.includes(config.id)) return record;
      throw new StoreError(
        'BAD_REQUEST',
        `can't raise the compatibility level while ${laggingMembers.join(', ')} runs an earlier version or is unreachable: make sure that ` +
          'every member is running this version',
        { retryable: true },
      );
    });
  }

  /** True if the cluster has no id yet, and one can be assigned now because all members are reachable. */
  canAssignClusterId(record: ClusterRecord): boolean {
    const { commonLevel } = this.#options;
    return needsClusterId(record) && record.members.every(({ id }) => commonLevel(id) !== undefined);
  }

  /** Returns the next version of the cluster record, with a cluster id assigned. Returns `record` unchanged if `canAssignClusterId` is false. */
  assignClusterId(record: ClusterRecord): ClusterRecord {
    return this.canAssignClusterId(record) ? this.#withClusterId(withNextVersion(record)) : record;
  }

  #withClusterId(next: ClusterRecord): ClusterRecord {
    const { adoptedClusterId, random } = this.#options;
    if (!this.canAssignClusterId(next)) return next;
    return { ...next, id: adoptedClusterId() ?? newClusterId((bound) => random.below(bound)) };
  }

  /** The members that are not known to support a higher level than the current one. */
  #findLaggingMembers(record: ClusterRecord): readonly NodeId[] {
    const { clock, commonLevel, hasJoined } = this.#options;
    const { members, level } = record;
    const hasWaited = !hasJoined() && clock.monotonicNow() - this.#startedAtMs >= bootstrapWaitMs;
    const assumedLevel = hasWaited && this.#isBootstrapping(record) ? latestLevel : 0;
    return members.map(({ id }) => id).filter((id) => (commonLevel(id) ?? assumedLevel) <= level);
  }

  /** True if the reachable members are bootstrapping a new cluster, and form a majority. */
  #isBootstrapping(record: ClusterRecord): boolean {
    const { isNew } = this.#options;
    const { version, members } = record;
    return (
      version === initialVersion &&
      members.every(({ id }) => isNew(id) !== false) &&
      hasVoterMajority(record, (id) => isNew(id) === true)
    );
  }

  #withGroups(next: ClusterRecord, record: ClusterRecord): ClusterRecord {
    const { groups = [], isNew } = this.#options;
    if (groups.length === 0 || next === record || !this.#isBootstrapping(record)) return next;
    // An unreachable member may still have keys from an earlier cluster, stored outside their groups. So mark the groups as fully migrated
    // only if every member is known to be new.
    const isMigrated = record.members.every(({ id }) => isNew(id) === true);
    return {
      ...next,
      settings: { ...next.settings, groups, ...(isMigrated ? { wholeGroups: groups } : {}) },
    };
  }
}
