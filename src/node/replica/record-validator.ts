/** Decides whether this node may store a record that has arrived, or vote on it. Each check throws a `StoreError` with the refusal's code. */

import type { Checksum } from '../../core/bytes/crc32.ts';
import { isMember, type NodeConfig, type NodeId } from '../../core/config.ts';
import { canVote } from '../../core/consensus/acceptor.ts';
import { StoreError } from '../../core/errors.ts';
import { noFloorMs } from '../../core/floor/tombstone-floor.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import { verifyRecord, type StoredRecord } from '../../core/record/record.ts';
import { currentReplicas, type PlacementTable } from '../../core/ring/placement.ts';
import { partitionOf, type Token } from '../../core/ring/token.ts';
import type { Observer } from '../../ports/observer.ts';
import { countsTowardQuorum, type MergePath, type Store, type WholeRun } from '../../storage/store.ts';
import type { ArrivalOrigin } from './arrival-log.ts';
import type { ClosedTimestamp } from './closed-timestamp.ts';
import type { NodeClock } from '../peers/clock/node-clock.ts';

/** Describes how a batch of records arrived, and which replica it is for. */
export interface Arrival {
  readonly origin: ArrivalOrigin;
  /** The target node, if the records are to be stored as hints; undefined if this node is their replica. */
  readonly hintFor?: NodeId | undefined;
  /** For new client writes, the maximum age of their timestamps; undefined if records of any age are accepted. */
  readonly ageMsMax?: number | undefined;
  /** Why the records were sent; undefined for anti-entropy. */
  readonly path?: MergePath;
  /** How long the records were delayed in transit. */
  readonly waitedMs?: number;
  /** Set for a direct commit, whose records are stored or refused together. */
  readonly whole?: WholeRun;
}

interface LocalReplica {
  owns(token: Token, node: NodeId): boolean;
  hasConsensusVersion(token: Token): boolean;
}

/** True if the sender counts this node's acknowledgement toward a quorum. */
export function isQuorumVote({ path = 'handoff', hintFor }: Arrival): boolean {
  return countsTowardQuorum(path) && hintFor === undefined;
}

export class RecordValidator {
  readonly #config: NodeConfig;
  readonly #replica: LocalReplica;
  readonly #store: Pick<Store, 'fetchedFloor'>;
  readonly #placement: PlacementTable;
  readonly #nodeClock: NodeClock;
  readonly #checksum: Checksum;
  readonly #observer: Observer;
  readonly #closedTimestamp: Pick<ClosedTimestamp, 'check'>;
  readonly #isAuthoritative: (partition: number) => boolean;
  readonly #groupKeys: Pick<GroupKeys, 'has' | 'isGroupRecordKey'>;

  constructor(options: {
    readonly config: NodeConfig;
    readonly replica: LocalReplica;
    readonly store: Pick<Store, 'fetchedFloor'>;
    readonly placement: PlacementTable;
    readonly clock: NodeClock;
    readonly checksum: Checksum;
    readonly observer: Observer;
    readonly closedTimestamp: Pick<ClosedTimestamp, 'check'>;
    readonly isAuthoritative: (partition: number) => boolean;
    readonly groupKeys: Pick<GroupKeys, 'has' | 'isGroupRecordKey'>;
  }) {
    this.#config = options.config;
    this.#replica = options.replica;
    this.#store = options.store;
    this.#placement = options.placement;
    this.#nodeClock = options.clock;
    this.#checksum = options.checksum;
    this.#observer = options.observer;
    this.#closedTimestamp = options.closedTimestamp;
    this.#isAuthoritative = options.isAuthoritative;
    this.#groupKeys = options.groupKeys;
  }

  /** Checks a record of a put or a prepare, except for its checksum. */
  checkArrival(record: StoredRecord, arrival: Arrival, wallMs: number): void {
    const { hintFor, ageMsMax } = arrival;
    if (hintFor !== undefined) this.#checkHint(record, hintFor);
    this.#checkOwnedAndObserve(record, hintFor ?? this.#config.id, wallMs);
    if (ageMsMax !== undefined) this.#checkTimestampAge(record, ageMsMax, wallMs);
    if (arrival.path === 'write' && !record.isConsensus) this.#checkUngrouped(record);
    if (hintFor === undefined && !record.isConsensus) this.#checkPreservesGroup(record);
    if (record.isConsensus && isQuorumVote(arrival)) this.checkCanVote(record, arrival.waitedMs);
    if (arrival.path === 'replay') this.checkCanVote(record);
    if (arrival.path === 'handoff') this.#checkNotStray(record);
  }

  /** An old disk may hold hints for keys that were deleted since. The store cannot tell their handoff from anti-entropy. */
  #checkNotStray({ token, wallMs }: StoredRecord): void {
    const floorMs = this.#store.fetchedFloor(partitionOf(token, this.#placement.partitions));
    if (floorMs === noFloorMs || wallMs > floorMs) return;
    throw new StoreError(
      'STALE_VERSION',
      `this replica already has every version up to the floor ${floorMs}`,
    );
  }

  /** The checks that apply however a record has arrived. `hintFor` is set if it is to be stored as a hint. */
  check(record: StoredRecord, hintFor?: NodeId): void {
    this.checkIntact(record);
    if (hintFor !== undefined) this.#checkHint(record, hintFor);
    this.#checkOwnedAndObserve(record, hintFor ?? this.#config.id, this.#nodeClock.wallNow);
  }

  #checkHint(record: StoredRecord, replicaId: NodeId): void {
    if (!isMember(this.#config, replicaId)) {
      throw new StoreError(
        'UNKNOWN_NODE',
        `can't store a hint for ${replicaId}: it is not a member of this cluster`,
      );
    }
    this.#checkClosedTimestamp(record);
  }

  checkIntact(record: StoredRecord): void {
    if (verifyRecord(record, this.#checksum)) return;
    throw new StoreError(
      'RECORD_CORRUPT',
      'the record does not match its checksum: it was corrupted in transit',
    );
  }

  /** Throws if `replicaId` does not own the record's key, or if the record's timestamp is too far in the future. */
  #checkOwnedAndObserve(record: StoredRecord, replicaId: NodeId, wallMs: number): void {
    if (!this.#replica.owns(record.token, replicaId)) {
      throw new StoreError(
        'NOT_OWNER',
        `${replicaId} does not own the key in placement epoch ${this.#placement.epoch}`,
      );
    }
    if (!this.#nodeClock.observe(record, wallMs)) {
      this.#observer.count('clock.refused');
      throw new StoreError(
        'CLOCK_SKEW',
        `the version has the timestamp ${record.wallMs}, more than ${this.#config.timing.clockSkewMsMax} ms ` +
          `ahead of the clock of ${this.#config.id}. Check the clocks (NTP) of both machines.`,
      );
    }
  }

  /**
   * Refuses a plain write of a key that belongs to a key group, because reads look for that key only in the group's record. The group may
   * have been enabled while the write was on its way.
   */
  #checkUngrouped(record: StoredRecord): void {
    if (!this.#groupKeys.has(record)) return;
    throw new StoreError(
      'NOT_OWNER',
      'the key now belongs to a key group, so it cannot be written as a separate record',
    );
  }

  /**
   * A replica that is being rebuilt lets a later plain write replace a consensus version (rule A4). If the key is the name of a key group,
   * that would drop all of the group's keys, so the write is refused until a Paxos round has chosen between the two versions.
   */
  #checkPreservesGroup(record: StoredRecord): void {
    if (this.#isAuthoritative(partitionOf(record.token, this.#placement.partitions))) return;
    if (!this.#groupKeys.isGroupRecordKey(record) || !this.#replica.hasConsensusVersion(record.token)) return;
    throw new StoreError(
      'NOT_READY',
      `${this.#config.id} is being rebuilt, so it does not let a write replace a key group of the same name. The rebuild continues once the key's other replicas are up and have resolved the conflict`,
    );
  }

  /**
   * Refuses a new write whose coordinator's clock lags. Such a write would be acknowledged, yet silently lose to
   * versions that were written before it.
   */
  #checkTimestampAge(record: StoredRecord, ageMsMax: number, wallMs: number): void {
    if (!this.#nodeClock.isTooFarBehind(record, ageMsMax, wallMs)) {
      this.#checkClosedTimestamp(record);
      return;
    }
    this.#observer.count('clock.lagging');
    throw new StoreError(
      'CLOCK_BEHIND',
      `the write has the timestamp ${record.wallMs} from ${record.actor}, whose clock lags behind that ` +
        `of ${this.#config.id}. Check the clocks (NTP) of both machines.`,
    );
  }

  /**
   * Throws if this node may not act as a Paxos acceptor for the key. A node that has lost data may have lost a promise too. By the time it
   * is authoritative again, all requests from before the loss have finished or timed out.
   */
  checkCanVote({ token }: Pick<StoredRecord, 'token'>, waitedMs = 0): void {
    const partition = partitionOf(token, this.#placement.partitions);
    const isAuthoritative = this.#isAuthoritative(partition);
    if (!canVote({ isAuthoritative, isPending: !isAuthoritative && this.isPendingReplica(partition) })) {
      throw new StoreError(
        'NOT_READY',
        `${this.#config.id} cannot vote until it is in sync with the other replicas, because it may have lost Paxos promises`,
      );
    }
    if (waitedMs > this.#config.timing.requestTimeoutMs) {
      throw new StoreError(
        'REQUEST_TIMEOUT',
        'the Paxos accept request arrived too late to count toward its quorum',
      );
    }
  }

  isPendingReplica(partition: number): boolean {
    return !currentReplicas(this.#placement, partition).includes(this.#config.id);
  }

  /** Refuses records at or below this node's closed timestamp. Tombstone GC relies on that. */
  #checkClosedTimestamp(record: StoredRecord): void {
    try {
      this.#closedTimestamp.check(record.wallMs);
    } catch (error) {
      this.#observer.count('floor.late-writes-refused');
      throw error;
    }
  }
}
