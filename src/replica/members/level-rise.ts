/**
 * Decides when to raise the cluster's compatibility level (`core/ring/cluster-level.ts`).
 *
 * The level rises automatically once every member supports a higher one; each member reports its level when it connects. With `"upgrade":
 * "manual"` in the nodes file of any member, the rise waits for the operator, who can roll back to the earlier release until then.
 *
 * A new cluster has no earlier release to roll back to. So it waits only briefly for members that have never started, and its key groups
 * are enabled together with the level, before any of their keys is written.
 *
 * The cluster id (`core/ring/cluster-id.ts`) is assigned when the level is raised, or later if some members have not started yet.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { newClusterId } from '../../core/ring/cluster-id.ts';
import {
  canDecide,
  foundingVersion,
  lacksId,
  risen,
  withNextVersion,
  type ClusterRecord,
} from '../../core/ring/cluster-record.ts';
import { latestLevel } from '../../core/ring/cluster-level.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { Random } from '../../ports/random.ts';
import type { RecordReply } from '../../protocol/record-messages.ts';

export interface LevelRiseOptions {
  readonly config: NodeConfig;
  readonly clock: Clock;
  readonly random: Random;
  readonly observer: Observer;
  /** The cluster id that this node has adopted from a peer, while its own cluster record has none. */
  readonly adoptedId: () => string | undefined;
  /** The highest level that both a member and this node support; undefined while the member is unreachable. */
  readonly spokenBy: (member: NodeId) => number | undefined;
  /** True if a member first started on an empty disk with this release or a later one; undefined while the member is unreachable. */
  readonly isNew: (member: NodeId) => boolean | undefined;
  /** The groups of a new cluster. */
  readonly groups?: readonly string[] | undefined;
  /** Asks each live peer for its state. An entry is undefined if the peer did not reply. */
  readonly askAll: () => Promise<ReadonlyMap<NodeId, RecordReply | undefined>>;
  readonly change: (edit: (record: ClusterRecord) => ClusterRecord) => Promise<ClusterRecord>;
}

/** If a member is set to manual upgrades, all members are asked again after this time. */
const retryMs = 60_000;
/** How long a new cluster waits for members that have not started yet. */
const foundersWaitMs = 1_000;

export class LevelRise {
  readonly #options: LevelRiseOptions;
  readonly #beganAtMs: number;
  /** In monotonic time. */
  #triesAgainAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: LevelRiseOptions) {
    this.#options = options;
    this.#beganAtMs = options.clock.monotonicNow();
  }

  /** True if it is time to try raising the level. */
  isDue(record: ClusterRecord): boolean {
    const { config, clock } = this.#options;
    if (config.upgrade === 'manual' || clock.monotonicNow() < this.#triesAgainAtMs) return false;
    return this.#membersBehind(record).length === 0;
  }

  async try(): Promise<void> {
    const { clock, observer, askAll } = this.#options;
    const replies = [...(await askAll())];
    // A silent member is asked again at the next heartbeat.
    if (replies.some(([, reply]) => reply === undefined)) return;
    const waiting = replies.flatMap(([id, reply]) => (reply?.awaitsOperator === true ? [id] : []));
    if (waiting.length === 0) {
      await this.now();
      return;
    }
    this.#triesAgainAtMs = clock.monotonicNow() + retryMs;
    const message = `every member supports a higher compatibility level, but ${waiting.join(', ')} is set to manual upgrades`;
    observer.log('info', 'members.level-waits', message);
  }

  /**
   * Raises the level to the highest that all members support. Does nothing if this node supports no higher level. Rejects with
   * `BAD_REQUEST` if another member is behind.
   */
  async now(): Promise<ClusterRecord> {
    const { config, change, spokenBy } = this.#options;
    return await change((record) => {
      const behind = this.#membersBehind(record);
      if (behind.length === 0) {
        const level = Math.min(...record.members.map(({ id }) => spokenBy(id) ?? latestLevel));
        return this.#withId(this.#withGroups(risen(record, level), record));
      }
      if (behind.includes(config.id)) return record;
      throw new StoreError(
        'BAD_REQUEST',
        `the compatibility level can't rise while ${behind.join(', ')} runs an earlier version or is unreachable: install this version ` +
          'there first',
        { retryable: true },
      );
    });
  }

  /** True if the cluster lacks an id, and can get one now. */
  isIdDue(record: ClusterRecord): boolean {
    const { spokenBy } = this.#options;
    return lacksId(record) && record.members.every(({ id }) => spokenBy(id) !== undefined);
  }

  /** The next version of the record, with a cluster id. Returns `record` unchanged if no id is due. */
  identified(record: ClusterRecord): ClusterRecord {
    return this.isIdDue(record) ? this.#withId(withNextVersion(record)) : record;
  }

  #withId(next: ClusterRecord): ClusterRecord {
    const { adoptedId, random } = this.#options;
    if (!this.isIdDue(next)) return next;
    return { ...next, id: adoptedId() ?? newClusterId((bound) => random.below(bound)) };
  }

  /** The members that support at most the current level, as far as this node knows. */
  #membersBehind(record: ClusterRecord): readonly NodeId[] {
    const { clock, spokenBy } = this.#options;
    const { members, level } = record;
    const hasWaited = clock.monotonicNow() - this.#beganAtMs >= foundersWaitMs;
    const unheard = hasWaited && this.#isFounding(record) ? latestLevel : 0;
    return members.map(({ id }) => id).filter((id) => (spokenBy(id) ?? unheard) <= level);
  }

  /** True if the reachable members are bootstrapping a new cluster, and form a majority. */
  #isFounding(record: ClusterRecord): boolean {
    const { isNew } = this.#options;
    const { version, members } = record;
    return (
      version === foundingVersion &&
      members.every(({ id }) => isNew(id) !== false) &&
      canDecide(record, (id) => isNew(id) === true)
    );
  }

  #withGroups(next: ClusterRecord, record: ClusterRecord): ClusterRecord {
    const { groups = [], isNew } = this.#options;
    if (groups.length === 0 || next === record || !this.#isFounding(record)) return next;
    // A silent member may still have keys from an earlier cluster.
    const areWhole = record.members.every(({ id }) => isNew(id) === true);
    return { ...next, settings: { ...next.settings, groups, ...(areWhole ? { wholeGroups: groups } : {}) } };
  }
}
