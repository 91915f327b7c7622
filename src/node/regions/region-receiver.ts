/**
 * Stores records from another region on all their replicas in this region. The receiving node forwards each record to the other replicas,
 * so that only one copy crosses between regions.
 *
 * After keys have moved to this region, the other region may keep writing them until it learns of the move. These "late writes" are not
 * merged directly: they are applied through a consensus round. A late write that is part of a multi-key transaction is dropped, because
 * some of the transaction's keys may have changed in this region.
 *
 * A failover holds back versions from the other region only to protect those of this region. If a key has lost all its replicas here, there
 * is nothing to protect, so the rebuild merges the other region's version.
 *
 * A node that is cut off from its own region may have missed a forced failover, and would then merge late writes by timestamp. So it stores
 * no records of keys whose home is the other region.
 *
 * Write intents are not stored. An intent and its transaction record may arrive in either order, so storing the intent could make a key
 * revert to an older value. Instead, the key keeps its value from before the transaction until the transaction's outcome for that key
 * arrives.
 */

import type { NodeId } from '../../core/config.ts';
import { rewriteWithTakeover } from '../../core/consensus/failover-version.ts';
import { isBelowFloor } from '../../core/floor/tombstone-floor.ts';
import { decodeIntent } from '../../core/record/write-intent.ts';
import { buildRun, type RunPage } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { LateVersion } from '../../core/cluster/home-regions.ts';
import { currentReplicas } from '../../core/ring/placement.ts';
import { partitionOf } from '../../core/ring/token.ts';
import { hasSiblings } from '../../core/siblings/sibling-record.ts';
import type { Store } from '../../storage/store.ts';
import type { PutRequest, RefusedRecord, PutReply } from '../../protocol/messages.ts';
import { quorumSizes } from '../quorum/quorum-sizes.ts';
import { sendRecords, type NodeContext } from '../quorum/node-context.ts';
import type { LocalSources, PartitionAuthority } from '../replica/partition-authority.ts';
import type { PeerHealth } from '../peers/liveness/peer-health.ts';

/** A record to be stored on one replica, with its index in the received batch. */
interface IndexedRecord {
  readonly index: number;
  readonly record: StoredRecord;
}

interface StoreResult {
  /** For each record, the number of replicas that hold it. */
  readonly replicaCounts: readonly number[];
  /** Records that this node refused. */
  readonly refusals: readonly RefusedRecord[];
}

interface ReceiveResult extends StoreResult {
  /** For each record, whether a consensus round has applied or overridden it; undefined if it is not a late write. */
  readonly adoptions: readonly (boolean | undefined)[];
}

/** Tells the sender that it may delete its hint (`canDeleteCopy`), without confirming that this region holds the version. */
const settledRefusal = {
  code: 'STALE_VERSION',
  message: "the key's home region has applied or overridden the write",
} as const;

const unsettledRefusal = {
  code: 'QUORUM_NOT_MET',
  message: "the key's home region could not compare the write with the key's value",
} as const;

const cutOffRefusal = {
  code: 'QUORUM_NOT_MET',
  message: 'this node is cut off from its region, which may have taken over the key',
} as const;

const rebuildPendingRefusal = {
  code: 'QUORUM_NOT_MET',
  message: 'this node is being rebuilt, and has yet to learn whether its region has lost the key',
} as const;

export class RegionReceiver {
  /** The number of late writes so far that could be neither applied nor overridden. */
  unresolvedCount = 0;
  readonly #nodeContext: NodeContext;
  readonly #health: Pick<PeerHealth, 'currentStatusOf'>;
  readonly #floors: Pick<Store, 'partitionFloor'>;
  readonly #authority: Pick<PartitionAuthority, 'isAuthoritative' | 'localSourcesOf'>;
  readonly #onStored: (records: readonly StoredRecord[]) => void;

  /** `onStored` is called with each batch of records after the batch has been sent to the local replicas. */
  constructor(
    nodeContext: NodeContext,
    health: Pick<PeerHealth, 'currentStatusOf'>,
    floors: Pick<Store, 'partitionFloor'>,
    authority: Pick<PartitionAuthority, 'isAuthoritative' | 'localSourcesOf'>,
    onStored: (records: readonly StoredRecord[]) => void,
  ) {
    this.#nodeContext = nodeContext;
    this.#health = health;
    this.#floors = floors;
    this.#authority = authority;
    this.#onStored = onStored;
  }

  /**
   * Stores records that this node has fetched, and resolves to those that this node refused. A replica that misses a record fetches it from
   * this node later.
   */
  async storeFetched(
    fetchedRecords: readonly StoredRecord[],
    senderId: NodeId,
  ): Promise<readonly RefusedRecord[]> {
    return (await this.#store(fetchedRecords, senderId)).refusals;
  }

  /**
   * Stores records that another region has sent. Reports a record as refused if fewer than W replicas hold it.
   *
   * The record may be a hint of its key's former home region (former-home-hints.ts). Such a write is confirmed, or refused with
   * `STALE_VERSION`, only once a consensus round has compared it with the key's value.
   */
  async handlePut({ run: { records, pages } }: Pick<PutRequest, 'run'>, senderId: NodeId): Promise<PutReply> {
    const { w } = this.#nodeContext.config.quorum;
    // Classify the records now, because their home region may change while they are stored.
    const needsReplay = records.map((record) => this.#isPlainWriteOfFormerHome(record));
    const { replicaCounts, adoptions } = await this.#store(records, senderId, pages);
    const { signal } = new AbortController();
    const settlements = await Promise.all(
      records.map(async (record, index) =>
        adoptions[index] === undefined && needsReplay[index] === true
          ? await this.#nodeContext.consensus.replay(record, signal)
          : adoptions[index],
      ),
    );
    const refusals = replicaCounts.flatMap((count, index): RefusedRecord | readonly [] => {
      if (settlements[index] === false) return { index, ...unsettledRefusal };
      if (settlements[index] === true && count < w) return { index, ...settledRefusal };
      const message = `stored on ${count} of ${w} replicas`;
      return count >= w ? [] : { index, code: 'QUORUM_NOT_MET', message };
    });
    return { kind: 'stored', count: records.length, refusals };
  }

  #isPlainWriteOfFormerHome(record: StoredRecord): boolean {
    const { homes, siblingKeys } = this.#nodeContext;
    if (record.isConsensus || homes?.isFromFormerHome(record) !== true) return false;
    return !siblingKeys.has(record) && !hasSiblings(record);
  }

  /**
   * Stores the records on their replicas, and resolves once every live replica has replied. Outside a rebuild, late writes are never reported
   * as refused, because they are not data that this region is missing. Anti-entropy keeps fetching a late write until a consensus round has
   * applied or overridden it.
   */
  async #store(
    incomingRecords: readonly StoredRecord[],
    senderId: NodeId,
    pages?: readonly RunPage[],
  ): Promise<ReceiveResult> {
    const { homes, consensus } = this.#nodeContext;
    const localSources = incomingRecords.map((record) => this.#localSourcesIfHeldBack(record));
    const restoringRecords = localSources.some((sources) => sources !== undefined)
      ? await this.#findRestoring(incomingRecords, localSources)
      : undefined;
    const isMerged = (record: StoredRecord): boolean =>
      this.#isAlwaysMerged(record) || restoringRecords?.has(record) === true;
    const lateVersions = incomingRecords.map((record) => {
      const lateVersion = isMerged(record) ? undefined : homes?.detectLateVersion(record);
      return lateVersion && this.#restoresLostVersion(record, lateVersion) ? undefined : lateVersion;
    });
    const deferredIndexes = this.#findDeferred(incomingRecords);
    const mergeableIndexes = incomingRecords.flatMap((record, index) => {
      if (deferredIndexes.has(index)) return [];
      const isExcluded = homes?.awaitsReconciliation(record) === true && !isMerged(record);
      return isExcluded || lateVersions[index]?.isMergeable === false ? [] : index;
    });
    const mergeableRecords = mergeableIndexes
      .flatMap((index) => incomingRecords[index] ?? [])
      .map((record) => (restoringRecords?.has(record) === true ? this.#rewriteWithTakeover(record) : record));
    const { replicaCounts, refusals } = await this.#storeOnReplicas(mergeableRecords, senderId, pages);
    const adoptions = await Promise.all(
      incomingRecords.map(async (record, index) => {
        const lateVersion = lateVersions[index];
        const isSettled = lateVersion && (await consensus.adopt(record, lateVersion));
        if (isSettled === false) this.unresolvedCount++;
        return isSettled;
      }),
    );
    const countsByIndex = new Map(
      mergeableIndexes.map((index, position) => [index, replicaCounts[position] ?? 0]),
    );
    return {
      adoptions,
      replicaCounts: incomingRecords.map((_, index) => countsByIndex.get(index) ?? 0),
      refusals: [
        ...refusals.map((refusal) => ({ ...refusal, index: mergeableIndexes[refusal.index] ?? 0 })),
        ...[...deferredIndexes].map((index) => ({ index, ...cutOffRefusal })),
        // Otherwise the comparison would count towards the rebuild, and this node could become authoritative without the key.
        ...localSources.flatMap((sources, index) =>
          sources === 'pending' &&
          adoptions[index] !== true &&
          !deferredIndexes.has(index) &&
          !countsByIndex.has(index)
            ? { index, ...rebuildPendingRefusal }
            : [],
        ),
      ],
    };
  }

  /**
   * Whether a failover has no bearing on the record. Both regions had every version up to the tombstone floor, so such a version neither is
   * a late write nor hides one. A replica that is being rebuilt must store it now, because it would refuse the version once it is authoritative.
   */
  #isAlwaysMerged(record: StoredRecord): boolean {
    const { siblingKeys, placement } = this.#nodeContext;
    const floorMs = this.#floors.partitionFloor(partitionOf(record.token, placement.partitions));
    return siblingKeys.has(record) || isBelowFloor(record.version, floorMs);
  }

  /**
   * Whether a replica that is being rebuilt must merge a version from before the failover. The reconciliation has overridden every
   * transaction that was to be dropped. A round would now take the lost version for another of those, and delete the key in both regions.
   */
  #restoresLostVersion(record: StoredRecord, { sinceMs }: LateVersion): boolean {
    const { homes, placement } = this.#nodeContext;
    const isReconciled = homes?.isReconciling === false;
    const partition = partitionOf(record.token, placement.partitions);
    return isReconciled && record.wallMs <= sinceMs && !this.#authority.isAuthoritative(partition);
  }

  /** The state of the rebuild of the record's partition, if a failover may keep the record from being merged. */
  #localSourcesIfHeldBack(record: StoredRecord): LocalSources | undefined {
    const { homes, placement } = this.#nodeContext;
    const sources = this.#authority.localSourcesOf(partitionOf(record.token, placement.partitions));
    if (sources === undefined || homes === undefined) return undefined;
    return homes.awaitsReconciliation(record) || homes.detectLateVersion(record) !== undefined
      ? sources
      : undefined;
  }

  /**
   * The records that restore a key which this region has lost. None of them hides a write of this region. In the new home region, an intact
   * replica shows that a missing version was never replicated, so it remains a late write.
   */
  async #findRestoring(
    records: readonly StoredRecord[],
    localSources: readonly (LocalSources | undefined)[],
  ): Promise<ReadonlySet<StoredRecord>> {
    const { homes, replica } = this.#nodeContext;
    if (homes === undefined) return new Set();
    const candidates = records.filter(
      (record, index) =>
        localSources[index] === 'lost' ||
        (localSources[index] === 'intact' && homes.awaitsReconciliation(record)),
    );
    const { records: copies } = await replica.reads.records(candidates);
    return new Set(
      candidates.filter((record, index) => {
        const copy = copies[index];
        return copy === undefined || !homes.wasWrittenHere(copy) || homes.wasWrittenHere(record);
      }),
    );
  }

  /** A restored late version must yield to this region's hinted writes, as an adopted one does. */
  #rewriteWithTakeover(record: StoredRecord): StoredRecord {
    const { homes, placement, checksum } = this.#nodeContext;
    const sinceMs = homes?.detectLateVersion(record)?.sinceMs;
    const [nodeId] = placement.replicaIds(partitionOf(record.token, placement.partitions));
    if (sinceMs === undefined || nodeId === undefined || this.#isAlwaysMerged(record)) return record;
    return rewriteWithTakeover(record, { sinceMs, nodeId, checksum });
  }

  /** The indexes of the records that must wait until this node knows whether its region has taken over their keys. */
  #findDeferred(records: readonly StoredRecord[]): ReadonlySet<number> {
    if (!this.#mayHaveMissedFailover()) return new Set();
    const { homes } = this.#nodeContext;
    const canFailOver = (record: StoredRecord): boolean => {
      const kind = homes?.getHome(record).kind;
      return kind === 'remote' || kind === 'moving';
    };
    return new Set(records.flatMap((record, index) => (canFailOver(record) ? index : [])));
  }

  /** A forced failover needs a quorum of every partition's replicas (home-moves.ts). Nodes that are still in this epoch had no part in one. */
  #mayHaveMissedFailover(): boolean {
    const { config, placement, clock } = this.#nodeContext;
    const { prepare, accept } = quorumSizes(config.quorum);
    const nowMs = clock.monotonicNow();
    const mayBeAhead = (nodeId: NodeId): boolean =>
      nodeId !== config.id &&
      (this.#health.currentStatusOf(nodeId, nowMs)?.epoch ?? Infinity) > placement.epoch;
    for (let partition = 0; partition < placement.partitions; partition++) {
      if (currentReplicas(placement, partition).filter(mayBeAhead).length < Math.max(prepare, accept))
        return false;
    }
    return true;
  }

  async #storeOnReplicas(
    incomingRecords: readonly StoredRecord[],
    senderId: NodeId,
    pages?: readonly RunPage[],
  ): Promise<StoreResult> {
    const { config, placement, isUp } = this.#nodeContext;
    const batches = new Map<NodeId, IndexedRecord[]>();
    for (const [index, incomingRecord] of incomingRecords.entries()) {
      const record = incomingRecord.isIntent ? decodeIntent(incomingRecord).before : incomingRecord;
      if (record === undefined) continue;
      for (const replicaId of placement.replicaIds(partitionOf(record.token, placement.partitions))) {
        if (isUp(replicaId)) batches.set(replicaId, [...(batches.get(replicaId) ?? []), { index, record }]);
      }
    }
    const replicaCounts = incomingRecords.map(() => 0);
    const tally = (batch: readonly IndexedRecord[], refusals: readonly RefusedRecord[]): void => {
      const refusedIndexes = new Set(refusals.map((refusal) => refusal.index));
      for (const [position, { index }] of batch.entries()) {
        if (!refusedIndexes.has(position)) replicaCounts[index] = (replicaCounts[index] ?? 0) + 1;
      }
    };
    // Store locally first, because the other replicas fetch any missing pages of large values from this node.
    const localBatch = batches.get(config.id) ?? [];
    const refusals = localBatch.length === 0 ? [] : await this.#storeLocally(localBatch, senderId, pages);
    tally(localBatch, refusals);
    batches.delete(config.id);
    await Promise.all(
      [...batches].map(async ([replicaId, batch]) => tally(batch, await this.#sendTo(replicaId, batch))),
    );
    this.#onStored(incomingRecords);
    const toIncomingIndex = (refusal: RefusedRecord): RefusedRecord => {
      return { ...refusal, index: localBatch[refusal.index]?.index ?? refusal.index };
    };
    return { replicaCounts, refusals: refusals.map(toIncomingIndex) };
  }

  async #storeLocally(
    batch: readonly IndexedRecord[],
    senderId: NodeId,
    pages: readonly RunPage[] | undefined,
  ): Promise<readonly RefusedRecord[]> {
    const { replica, checksum } = this.#nodeContext;
    const origin = replica.arrivals.encodeOrigin('anti-entropy', senderId);
    return await replica.put(buildRun(toRecords(batch), checksum, pages), { origin });
  }

  /** Sends records to a replica in this region. Resolves to the records that it refused. */
  #sendTo(replicaId: NodeId, batch: readonly IndexedRecord[]): Promise<readonly RefusedRecord[]> {
    const { checksum, config } = this.#nodeContext;
    return new Promise((resolve) => {
      sendRecords(this.#nodeContext, {
        run: buildRun(toRecords(batch), checksum),
        nodeIds: [replicaId],
        hintFor: undefined,
        path: 'handoff',
        ageMsMax: undefined,
        timeoutMs: config.timing.requestTimeoutMs,
        onResult: (_, result) => {
          if (result.kind === 'stored') return resolve(result.refusals);
          const message = `${replicaId} did not confirm that it stored the record`;
          resolve(batch.map((_entry, index) => ({ index, code: 'QUORUM_NOT_MET', message })));
        },
      });
    });
  }
}

function toRecords(batch: readonly IndexedRecord[]): readonly StoredRecord[] {
  return batch.map(({ record }) => record);
}
