/**
 * The proposer's RPCs for the two Paxos phases. Prepare collects promises from a quorum of the key's replicas. The newest version in those
 * promises is called the base. Accept asks the replicas to store a new version derived from the base. Requests that are ready at the same
 * time share one RPC to each peer.
 *
 * Rule ids refer to docs/internals/consensus.md.
 */

import { countFitting } from '../../core/bytes/bytes.ts';
import type { NodeId } from '../../core/config.ts';
import { assert } from '../../core/errors.ts';
import { isGroupRecord } from '../../core/groups/group-record.ts';
import { countJointly, voteWeight, AckTallies, type ReplicaSet } from '../../core/ring/quorum.ts';
import { compareDots } from '../../core/record/dot.ts';
import { buildRun, type EntryRun, type RunPage } from '../../core/record/entry-run.ts';
import { decodeIntent, type Resolution } from '../../core/record/write-intent.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { reconcileRecords, toSingleValueRecord } from '../../core/siblings/sibling-record.ts';
import type { Span } from '../../ports/tracing.ts';
import type { PromiseReply, ReplicaRecords } from '../../protocol/messages.ts';
import type { CallResult } from '../peers/rpc/remote-calls.ts';
import { gatherReplies } from '../quorum/hedged-calls.ts';
import { withSpan, type NodeContext } from '../quorum/node-context.ts';
import { RouteBatches } from '../quorum/request-routes.ts';
import { isIntact } from '../quorum/reconcile-read.ts';
import {
  AcceptBatch,
  fastPathQuorumMax,
  type AcceptBatchOptions,
  type ProposedVersion,
} from './accept-batch.ts';
import {
  quorumSizes,
  classifyRefusal,
  computeRefusalGraceMs,
  type QuorumSizes,
  type Refusal,
} from '../quorum/quorum-sizes.ts';

/** The combined promises of a prepare quorum. `newest` is the base (P1). */
export interface PrepareResult {
  readonly newest: StoredRecord | undefined;
  /** The highest tombstone floor in the quorum. */
  readonly floorMs: number;
  /** The highest eviction cutoff in the quorum, if the key is in a cache. Versions up to this time count as evicted (C1). */
  readonly cutoffMs?: number;
  /** True if too few replicas can read their copies, so the newest version may have been lost. */
  readonly isUnreadable?: boolean;
  /** The newest intent in the promises. Set only if the base is a plain version with a later timestamp. */
  readonly shadowedIntent?: StoredRecord | undefined;
}

export function totalPageBytes(pages: readonly RunPage[]): number {
  let bytes = 0;
  for (const { record } of pages) bytes += record.length;
  return bytes;
}

/**
 * The result for a replica that is down. It also replaces the local replica's reply after a placement change, since all replies must then
 * be ignored.
 */
const unreachable = { kind: 'unreachable' } as const;

interface PendingPrepare {
  readonly record: StoredRecord;
  /** The tracing span of a request that is waiting for this prepare. */
  readonly span: Span | undefined;
  readonly replicaIds: readonly NodeId[];
  /**
   * Called once for each replica. `prepareResult` is undefined if the replica did not promise.
   *
   * It is replaced once the prepare is decided. A slow replica's reply can wait in a long queue, and would keep the round's values in memory.
   */
  onReply: (replicaId: NodeId, prepareResult: PrepareResult | undefined, refusal?: Refusal) => void;
}

const ignoreReply = (): void => undefined;

export interface AcceptRequest extends ProposedVersion {
  readonly replicaSet: ReplicaSet;
}

type AcceptPath = AcceptBatchOptions['path'];
type ResolveIntent = (intent: StoredRecord) => Promise<Resolution | undefined>;

export class PaxosPhases {
  readonly nodeContext: NodeContext;
  readonly #resolveIntent: ResolveIntent;
  readonly quorums: QuorumSizes;
  /** The prepares and accepts that are queued to be sent in a batch. */
  readonly #queuedPrepares: PendingPrepare[] = [];
  readonly #queuedAccepts: Record<AcceptPath, RouteBatches<ReplicaSet, ProposedVersion> | undefined> = {
    write: undefined,
    change: undefined,
  };

  /** `resolveIntent` resolves an intent to its before or after image; see `TransactionLedgers.resolve`. */
  constructor(nodeContext: NodeContext, resolveIntent: ResolveIntent) {
    this.nodeContext = nodeContext;
    this.#resolveIntent = resolveIntent;
    this.quorums = quorumSizes(nodeContext.config.quorum);
    const { n, r, w } = nodeContext.config.quorum;
    const { prepare, accept } = this.quorums;
    assert(
      prepare + Math.min(prepare, accept, w) > n,
      'a prepare quorum must intersect every prepare, accept and write quorum',
    );
    assert(accept + r > n, 'an accept quorum must intersect every read quorum');
  }

  /**
   * Runs the prepare phase. Resolves to the combined promises once a quorum has promised. Resolves to undefined if there is no quorum, or
   * if the key is configured to keep siblings. If siblings remain from an earlier configuration, the newest sibling is
   * used as the value. `onIntent` is called before the prepare waits for the outcome of another transaction.
   */
  prepare(
    ballotRecord: StoredRecord,
    replicaSet: ReplicaSet,
    { span, onIntent }: { readonly span?: Span | undefined; readonly onIntent?: () => void } = {},
  ): Promise<PrepareResult | undefined> {
    const { checksum, siblingKeys, clock } = this.nodeContext;
    if (siblingKeys.has(ballotRecord)) return Promise.resolve(undefined);
    if (this.#wouldBlockMove(replicaSet)) return Promise.resolve(undefined);
    const pendingReplicas = new Set(replicaSet.replicaIds);
    let firstRefusal: Refusal | undefined;
    const promiseTally = new AckTallies(replicaSet, this.quorums.prepare);
    const readableTally = new AckTallies(replicaSet, this.quorums.prepare);
    // The key has fewer replicas than the quorum, as after a forced removal or while n is being raised.
    if (!promiseTally.canBeMet()) return Promise.resolve(undefined);
    let newest: StoredRecord | undefined;
    let newestConsensus: StoredRecord | undefined;
    let newestIntent: StoredRecord | undefined;
    let floorMs = 0;
    let cutoffMs = 0;
    return new Promise((resolve) => {
      const onReply = (replicaId: NodeId, promise: PrepareResult | undefined, refusal?: Refusal): void => {
        const wasPending = pendingReplicas.delete(replicaId);
        assert(wasPending, 'each acceptor must reply only once to a prepare');
        firstRefusal ??= refusal;
        if (firstRefusal !== undefined)
          clock.startTimer(computeRefusalGraceMs(this.nodeContext, pendingReplicas, firstRefusal), () =>
            resolve(undefined),
          );
        if (promise?.newest !== undefined) {
          newest =
            newest === undefined
              ? promise.newest
              : reconcileRecords(newest, promise.newest, checksum, siblingKeys);
          if (
            promise.newest.isIntent &&
            (newestIntent === undefined || compareDots(promise.newest, newestIntent) > 0)
          )
            newestIntent = promise.newest;
          if (
            promise.newest.isConsensus &&
            (newestConsensus === undefined || compareDots(promise.newest, newestConsensus) > 0)
          )
            newestConsensus = promise.newest;
          // A key group may have the same name as an ordinary key. A replica that missed the group's creation may hold a later plain write
          // of that key. That write must not replace the whole group. No quorum can have stored the write, so hinted handoff will deliver
          // it later.
          if (!newest.isConsensus && newestConsensus !== undefined && isGroupRecord(newestConsensus))
            newest = newestConsensus;
        }
        floorMs = Math.max(floorMs, promise?.floorMs ?? 0);
        cutoffMs = Math.max(cutoffMs, promise?.cutoffMs ?? 0);
        const weight = voteWeight(replicaSet, replicaId);
        promiseTally.add(weight, promise !== undefined);
        readableTally.add(weight, promise !== undefined && promise.isUnreadable !== true);
        if (!readableTally.isDecided() || !promiseTally.isDecided()) return;
        pending.onReply = ignoreReply;
        // A replica with an outdated cutoff may return a deleted value after the other replicas have evicted its tombstone (C1).
        const isEvicted = newest !== undefined && cutoffMs > 0 && newest.wallMs <= cutoffMs;
        const base = isEvicted ? undefined : newest && toSingleValueRecord(newest, clock.wallNow(), checksum);
        const shadowedIntent = base?.isConsensus === true ? undefined : newestIntent;
        const prepareResult = {
          newest: base,
          floorMs,
          cutoffMs,
          ...(readableTally.isMet() ? {} : { isUnreadable: true }),
          shadowedIntent,
        };
        if (!readableTally.isMet() && !promiseTally.isMet()) resolve(undefined);
        else resolve(newestIntent === undefined ? prepareResult : this.#resolveBase(prepareResult, onIntent));
      };
      const pending: PendingPrepare = {
        record: ballotRecord,
        replicaIds: replicaSet.replicaIds,
        span,
        onReply,
      };
      if (this.#queuedPrepares.push(pending) === 1)
        clock.setImmediate(() => this.nodeContext.rpc.batch(() => this.#sendPrepares()));
    });
  }

  /**
   * A round without a quorum leaves promises behind, and a new replica that has promised refuses the key's older version (A4). The move
   * would then wait for a round, while the round waits for the move to replace the dead replicas.
   */
  #wouldBlockMove(replicaSet: ReplicaSet): boolean {
    return replicaSet.isMoving && !this.isQuorumUp(replicaSet);
  }

  /** The number of replicas that a round needs for both of its phases. */
  get quorumSize(): number {
    return Math.max(this.quorums.prepare, this.quorums.accept);
  }

  isQuorumUp(replicaSet: ReplicaSet): boolean {
    return countJointly(replicaSet, this.nodeContext.isUp) >= this.quorumSize;
  }

  /**
   * Replaces an intent with its before or after image. If the intent's transaction is undecided, aborts it first (T3). Resolves to
   * undefined if the transaction's state can't be determined.
   */
  async #resolveBase(
    prepareResult: PrepareResult,
    onIntent?: () => void,
  ): Promise<PrepareResult | undefined> {
    const { newest, shadowedIntent, ...rest } = prepareResult;
    const intent = newest?.isIntent === true ? newest : shadowedIntent;
    if (intent === undefined) return prepareResult;
    onIntent?.();
    const resolution = await this.#resolveIntent(intent);
    if (resolution === undefined) return undefined;
    return { ...rest, newest: intent === newest ? decodeIntent(intent)[resolution] : newest };
  }

  /**
   * Runs the accept phase (accept-batch.ts). Versions that are ready at the same time share an RPC, which is sent before the current
   * event-loop tick ends.
   */
  accept(request: AcceptRequest, path: AcceptPath): void {
    const hasFastQuorum = this.quorums.prepare <= fastPathQuorumMax && !request.replicaSet.isMoving;
    assert(path === 'write' || hasFastQuorum, 'on the fast path, two replicas must be a prepare quorum');
    const batches = this.#queuedAccepts[path] ?? this.#startAcceptBatches(path);
    batches.add(request.replicaSet, request, request.record.length + totalPageBytes(request.pages));
  }

  #startAcceptBatches(path: AcceptPath): RouteBatches<ReplicaSet, ProposedVersion> {
    const { nodeContext } = this;
    const quorumSize = this.quorums.accept;
    const { rpc } = nodeContext;
    const batches = new RouteBatches<ReplicaSet, ProposedVersion>((replicaSet, proposals) =>
      new AcceptBatch({ nodeContext, replicaSet, quorumSize, path, proposals }).start(),
    );
    void Promise.resolve().then(() => {
      this.#queuedAccepts[path] = undefined;
      rpc.flushAfter(() => rpc.batch(() => batches.finish()));
    });
    return (this.#queuedAccepts[path] = batches);
  }

  /**
   * Sends B+tree pages before the accept, until the remaining pages fit in one RPC. Returns the remaining pages. Only this node and an
   * accept quorum are waited for. If a replica misses any pages, it fetches them from other replicas.
   */
  async presendPages(pages: readonly RunPage[], replicaSet: ReplicaSet): Promise<readonly RunPage[]> {
    const { config, isUp, suspicion } = this.nodeContext;
    const liveReplicas = replicaSet.replicaIds.filter(
      (id) => id === config.id || (isUp(id) && !suspicion.hasHungDisk(id)),
    );
    const isEnough = (stored: ReadonlyMap<NodeId, true>): boolean =>
      (stored.has(config.id) || !liveReplicas.includes(config.id)) &&
      countJointly(replicaSet, (id) => stored.has(id)) >= this.quorums.accept;
    let remainingPages = pages;
    while (totalPageBytes(remainingPages) > config.valueBytesMax) {
      const count = countFitting(remainingPages, config.valueBytesMax, ({ record }) => record.length);
      const run = buildRun([], this.nodeContext.checksum, remainingPages.slice(0, count));
      const ask = (replicaId: NodeId): Promise<true | undefined> => this.#sendPages(replicaId, run);
      await gatherReplies(this.nodeContext, { nodeIds: liveReplicas, ask, isEnough });
      remainingPages = remainingPages.slice(count);
    }
    return remainingPages;
  }

  /** Resolves to undefined if a peer did not store the pages. */
  async #sendPages(replicaId: NodeId, run: EntryRun): Promise<true | undefined> {
    const { config, rpc, replica } = this.nodeContext;
    const { requestTimeoutMs: timeoutMs } = config.timing;
    const ageMsMax = 2 * timeoutMs;
    if (replicaId === config.id) {
      await replica.put(run, {
        origin: replica.arrivals.encodeOrigin('write', replicaId),
        ageMsMax,
        path: 'write',
      });
      return true;
    }
    const put = { kind: 'put', hintFor: undefined, path: 'write', ageMsMax, run } as const;
    const reply = await rpc.callOne(replicaId, put, timeoutMs);
    return reply.kind === 'stored' ? true : undefined;
  }

  #sendPrepares(): void {
    const batches = new RouteBatches<readonly NodeId[], PendingPrepare>((replicaIds, prepares) =>
      this.#sendPrepareBatch(replicaIds, prepares),
    );
    for (const prepare of this.#queuedPrepares.splice(0))
      batches.add(prepare.replicaIds, prepare, prepare.record.length);
    batches.finish();
  }

  #sendPrepareBatch(replicaIds: readonly NodeId[], prepares: readonly PendingPrepare[]): void {
    const tracedSpan = prepares.find(({ span }) => span !== undefined)?.span;
    const { config, rpc, replica, checksum, isUp } = withSpan(this.nodeContext, tracedSpan);
    const { requestTimeoutMs: timeoutMs } = config.timing;
    const run = buildRun(
      prepares.map(({ record }) => record),
      checksum,
    );
    const onResult = (replicaId: NodeId, result: CallResult | PromiseReply): void => {
      const reply =
        result.kind === 'claimed' && result.records.length === prepares.length ? result : undefined;
      const refusals = new Map(reply?.refusals.map((refusal) => [refusal.index, classifyRefusal(refusal)]));
      for (const [index, prepare] of prepares.entries()) {
        if (reply === undefined || refusals.has(index))
          prepare.onReply(replicaId, undefined, refusals.get(index));
        else this.#onPromise(replicaId, prepare, reply, index);
      }
    };
    // `isUp` reads the clock. If it were asked twice, a replica could be neither called nor reported as unreachable.
    const peers: NodeId[] = [];
    for (const replicaId of replicaIds) {
      if (!isUp(replicaId)) onResult(replicaId, unreachable);
      else if (replicaId !== config.id) peers.push(replicaId);
    }
    if (peers.length > 0) rpc.call(peers, { kind: 'claim', timeoutMs, run }, timeoutMs, onResult);
    if (!replicaIds.includes(config.id)) return;
    // The switch to the next epoch waits for an idle replica, which the promises of retried rounds would prevent.
    if (rpc.isStopped) return onResult(config.id, unreachable);
    const onLocalReply = (reply: PromiseReply): void =>
      onResult(config.id, rpc.isStopped ? unreachable : reply);
    void replica.prepare(run, { ageMsMax: timeoutMs }).then(onLocalReply);
  }

  #onPromise(replicaId: NodeId, prepare: PendingPrepare, reply: PromiseReply, index: number): void {
    const bounds = { floorMs: reply.tombstoneFloorsMs[index] ?? 0, cutoffMs: reply.cutoffsMs?.[index] ?? 0 };
    const newest = reply.records[index];
    if (newest !== undefined || !reply.nonAuthoritativeIndexes.has(index)) {
      this.#reportPromise(replicaId, prepare, { newest, ...bounds });
      return;
    }
    // The replica promised but did not include its record. Fetching the record now is safe, because it can only have become newer since the
    // promise.
    const { rpc, config, replica } = this.nodeContext;
    const { requestTimeoutMs: timeoutMs } = config.timing;
    const onRecords = (fetched: ReplicaRecords | undefined): void => {
      if (fetched?.records.length !== 1) prepare.onReply(replicaId, undefined);
      else
        this.#reportPromise(replicaId, prepare, {
          newest: fetched.records[0],
          ...bounds,
          isUnreadable: fetched.nonAuthoritativeIndexes.has(0),
        });
    };
    const keys = [prepare.record];
    if (replicaId === config.id) {
      void Promise.resolve(replica.reads.storedRecords(keys)).then(onRecords);
      return;
    }
    rpc.call([replicaId], { kind: 'get', timeoutMs, keys }, timeoutMs, (_, result) => {
      onRecords(result.kind === 'got' ? result : undefined);
    });
  }

  /**
   * Reports a replica's promise. The promise counts as a refusal if the returned record was corrupted in transit, or if that record's
   * version is not below the ballot.
   */
  #reportPromise(
    replicaId: NodeId,
    { record: ballotRecord, onReply }: PendingPrepare,
    promise: PrepareResult,
  ): void {
    const { newest } = promise;
    const isValid =
      newest === undefined ||
      (isIntact(this.nodeContext, newest, ballotRecord) && compareDots(newest, ballotRecord) < 0);
    onReply(replicaId, isValid ? promise : undefined, isValid ? undefined : 'error');
  }
}
