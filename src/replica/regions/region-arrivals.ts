/**
 * Stores records from another region on all their replicas in this region. The receiving node forwards each record to the other replicas,
 * so that only one copy crosses between regions.
 *
 * After keys have moved to this region, the other region may keep writing them until it learns of the move. These "late writes" are not
 * merged directly: they are applied through a consensus round. A late write that is part of a multi-key transaction is dropped, because
 * some of the transaction's keys may have changed in this region.
 *
 * Write intents are not stored. An intent and its transaction record may arrive in either order, so storing the intent could make a key
 * revert to an older value. Instead, the key keeps its value from before the transaction until the transaction's outcome for that key
 * arrives.
 */

import type { NodeId } from '../../core/config.ts';
import { decodeIntent } from '../../core/record/write-intent.ts';
import { runOf, type RunPage } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { partitionOf } from '../../core/ring/token.ts';
import type { PutRequest, RefusedRecord, StoredReply } from '../../protocol/messages.ts';
import { sendRecords, type NodeContext } from '../node-context.ts';

/** A record to be stored on one replica, with its index in the received batch. */
interface Share {
  readonly index: number;
  readonly record: StoredRecord;
}

interface Stored {
  /** For each record, the number of replicas that hold it. */
  readonly holders: readonly number[];
  /** Records that this node refused. */
  readonly refusals: readonly RefusedRecord[];
}

export class RegionArrivals {
  /** The number of late writes so far that could be neither applied nor overridden. */
  unsettled = 0;
  readonly #nodeContext: NodeContext;
  readonly #onStored: (records: readonly StoredRecord[]) => void;

  /** `onStored` is called with each batch of records after the batch has been sent to the local replicas. */
  constructor(nodeContext: NodeContext, onStored: (records: readonly StoredRecord[]) => void) {
    this.#nodeContext = nodeContext;
    this.#onStored = onStored;
  }

  /**
   * Stores records that this node has fetched, and resolves to those that this node refused. A replica that misses a record fetches it from
   * this node later.
   */
  async keep(fetched: readonly StoredRecord[], from: NodeId): Promise<readonly RefusedRecord[]> {
    return (await this.#store(fetched, from)).refusals;
  }

  /** Stores records that another region has sent. Reports a record as refused if fewer than W replicas hold it. */
  async answer({ run: { records, pages } }: Pick<PutRequest, 'run'>, from: NodeId): Promise<StoredReply> {
    const { w } = this.#nodeContext.config.quorum;
    const { holders } = await this.#store(records, from, pages);
    const refusals = holders.flatMap((count, index): RefusedRecord | readonly [] =>
      count >= w ? [] : { index, code: 'QUORUM_NOT_MET', message: `stored on ${count} of ${w} replicas` },
    );
    return { kind: 'stored', count: records.length, refusals };
  }

  /**
   * Stores the records on their replicas, and resolves once every live replica has replied. Late writes are never reported as refused,
   * because they are not data that this region is missing. Anti-entropy keeps fetching a late write until a consensus round has applied or
   * overridden it.
   */
  async #store(arrived: readonly StoredRecord[], from: NodeId, pages?: readonly RunPage[]): Promise<Stored> {
    const { homes, siblingKeys, consensus } = this.#nodeContext;
    const late = arrived.map((record) => (siblingKeys.has(record) ? undefined : homes?.lateVersion(record)));
    const indexes = arrived.flatMap((record, index) => {
      const isKeptOut = !siblingKeys.has(record) && homes?.awaitsReconciliation(record) === true;
      return isKeptOut || late[index]?.isMergeable === false ? [] : index;
    });
    const mergeable = indexes.flatMap((index) => arrived[index] ?? []);
    const { holders, refusals } = await this.#merge(mergeable, from, pages);
    await Promise.all(
      arrived.map(async (record, index) => {
        const known = late[index];
        if (known !== undefined && !(await consensus.adopt(record, known))) this.unsettled++;
      }),
    );
    const heldBy = new Map(indexes.map((index, at) => [index, holders[at] ?? 0]));
    return {
      holders: arrived.map((_, index) => heldBy.get(index) ?? 0),
      refusals: refusals.map((refusal) => ({ ...refusal, index: indexes[refusal.index] ?? 0 })),
    };
  }

  async #merge(arrived: readonly StoredRecord[], from: NodeId, pages?: readonly RunPage[]): Promise<Stored> {
    const { config, placement, isUp } = this.#nodeContext;
    const shares = new Map<NodeId, Share[]>();
    for (const [index, each] of arrived.entries()) {
      const record = each.isIntent ? decodeIntent(each).before : each;
      if (record === undefined) continue;
      for (const replicaId of placement.replicaIds(partitionOf(record.token, placement.partitions))) {
        if (isUp(replicaId)) shares.set(replicaId, [...(shares.get(replicaId) ?? []), { index, record }]);
      }
    }
    const holders = arrived.map(() => 0);
    const count = (share: readonly Share[], refusals: readonly RefusedRecord[]): void => {
      const refused = new Set(refusals.map((refusal) => refusal.index));
      for (const [at, { index }] of share.entries()) {
        if (!refused.has(at)) holders[index] = (holders[index] ?? 0) + 1;
      }
    };
    // Store locally first, because the other replicas fetch any missing pages of large values from this node.
    const own = shares.get(config.id) ?? [];
    const refusals = own.length === 0 ? [] : await this.#keepOwn(own, from, pages);
    count(own, refusals);
    shares.delete(config.id);
    await Promise.all(
      [...shares].map(async ([replicaId, share]) => count(share, await this.#sendTo(replicaId, share))),
    );
    this.#onStored(arrived);
    const inAll = (refusal: RefusedRecord): RefusedRecord => {
      return { ...refusal, index: own[refusal.index]?.index ?? refusal.index };
    };
    return { holders, refusals: refusals.map(inAll) };
  }

  async #keepOwn(
    share: readonly Share[],
    from: NodeId,
    pages: readonly RunPage[] | undefined,
  ): Promise<readonly RefusedRecord[]> {
    const { replica, checksum } = this.#nodeContext;
    const origin = replica.arrivals.encodeOrigin('anti-entropy', from);
    return await replica.put(runOf(recordsOf(share), checksum, pages), { origin });
  }

  /** Sends records to a replica in this region. Resolves to the records that it refused. */
  #sendTo(replicaId: NodeId, share: readonly Share[]): Promise<readonly RefusedRecord[]> {
    const { checksum, config } = this.#nodeContext;
    return new Promise((resolve) => {
      sendRecords(this.#nodeContext, {
        run: runOf(recordsOf(share), checksum),
        nodeIds: [replicaId],
        hintFor: undefined,
        path: 'handoff',
        ageMsMax: undefined,
        timeoutMs: config.timing.requestTimeoutMs,
        onResult: (_, result) => {
          if (result.kind === 'stored') return resolve(result.refusals);
          const message = `${replicaId} did not confirm that it stored the record`;
          resolve(share.map((_share, index) => ({ index, code: 'QUORUM_NOT_MET', message })));
        },
      });
    });
  }
}

function recordsOf(share: readonly Share[]): readonly StoredRecord[] {
  return share.map(({ record }) => record);
}
