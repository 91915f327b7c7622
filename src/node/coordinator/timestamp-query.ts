/**
 * The first phase of a plain write with a strict quorum (Lynch and Shvartsman 1997): asks the key's replicas for its timestamp, and advances
 * this node's clock past their answers. The write then supersedes every version that was acknowledged or read before it began, whatever
 * the clocks. See rules Q1 to Q5 in docs/internals/consensus.md.
 *
 * Nothing is stored before the write has its timestamp, so a failed query has changed nothing.
 *
 * The writes of one event-loop tick that have the same replicas share a query. Queries with the same replicas form a queue, so that their
 * writes leave in the order of their arrival.
 */

import type { NodeId } from '../../core/config.ts';
import { modeOf } from '../../core/consensus/key-mode.ts';
import { assert } from '../../core/errors.ts';
import { Fingerprints } from '../../core/record/fingerprint.ts';
import type { ReplicaSet } from '../../core/ring/quorum.ts';
import type { CancelTimer } from '../../ports/clock.ts';
import { withSpan, type NodeContext } from '../quorum/node-context.ts';
import { findDropCause, recordDrop } from '../requests/admission/departed-clients.ts';
import type { WriteRequest } from '../requests/api/client-request.ts';
import { clientGoneRefusal, stalledNodeRefusal, type Refusal } from '../requests/api/write-validation.ts';
import { ReadFanOut } from '../quorum/read-fan-out.ts';
import { RequestRoutes, RouteBatches } from '../quorum/request-routes.ts';
import { TimestampTally } from './timestamp-tally.ts';

/** Writes that were admitted together. Each is passed to either `proceed` or `refuse`. */
export interface AdmittedWrites {
  readonly writes: readonly WriteRequest[];
  /** How much of their timeouts the writes have used. */
  readonly waitedMs: number;
  /** Gives writes their timestamps, and sends them. It may also get writes that were admitted just after these. */
  readonly proceed: (writes: readonly WriteRequest[], waitedMs: number) => void;
  readonly refuse: (write: WriteRequest, refusal: Refusal) => void;
}

/** All times are monotonic. */
interface QueuedWrite {
  readonly write: WriteRequest;
  readonly admitted: AdmittedWrites;
  /** The number of writes that have arrived before this one. */
  readonly position: number;
  readonly queuedAtMs: number;
  readonly deadlineMs: number;
  /** Set once a replica has reported a version that this node's clock cannot pass. */
  isBehindVersion: boolean;
  isRefused: boolean;
}

interface Query {
  readonly replicaSet: ReplicaSet;
  readonly writes: readonly QueuedWrite[];
  /** For each write, its W; 0 if it needs no answer. */
  readonly quorums: readonly number[];
  readonly tally: TimestampTally;
  readonly wave: Wave;
  /** Stops asking replicas. */
  cancel?: () => void;
  hasEnded: boolean;
}

/**
 * Queries that have started together. Their writes also leave together, so that they share their messages on more than N nodes. Once a
 * query is overdue, the others no longer wait for it.
 */
interface Wave {
  pendingCount: number;
  cancelTimer?: CancelTimer;
}

export class TimestampQueries {
  #nodeContext: NodeContext;
  #routes: RequestRoutes;
  readonly #pinToConsensus: (write: WriteRequest) => boolean;
  /** The queries that have not been released, oldest first. No queue is empty. */
  readonly #queues = new Map<ReplicaSet, Query[]>();
  /** Fires no later than the earliest deadline of a queued write. */
  #expiryTimer: { readonly dueAtMs: number; readonly cancel: CancelTimer } | undefined;
  #arrivedCount = 0;
  #isReleasing = false;
  #isReleaseScheduled = false;
  #isStopping = false;

  /** `pinToConsensus` tells whether a write will go straight to a Paxos round. */
  constructor(nodeContext: NodeContext, pinToConsensus: (write: WriteRequest) => boolean) {
    this.#nodeContext = nodeContext;
    this.#routes = new RequestRoutes(nodeContext);
    this.#pinToConsensus = pinToConsensus;
  }

  /** Writes with a sloppy quorum proceed at once. */
  add(admitted: AdmittedWrites): void {
    const { config, clock } = this.#nodeContext;
    const { writes, waitedMs } = admitted;
    const isSloppy = ({ options }: WriteRequest): boolean =>
      (options?.quorumMode ?? config.quorumMode) === 'sloppy';
    if (writes.every(isSloppy)) return admitted.proceed(writes, waitedMs);
    const queuedAtMs = clock.monotonicNow();
    const queued: QueuedWrite[] = [];
    for (const write of writes) {
      if (isSloppy(write)) continue;
      const position = this.#arrivedCount++;
      const deadlineMs = queuedAtMs - waitedMs + this.#timeoutOf(write);
      queued.push({
        write,
        admitted,
        position,
        queuedAtMs,
        deadlineMs,
        isBehindVersion: false,
        isRefused: false,
      });
    }
    this.#startWave(queued);
    if (queued.length < writes.length) admitted.proceed(writes.filter(isSloppy), waitedMs);
  }

  /** Repeats the queries on the new replicas. The caller must already have cancelled their RPCs. */
  switchEpoch(nodeContext: NodeContext): void {
    const queries = [...this.#queues.values()].flat();
    this.#queues.clear();
    this.#nodeContext = nodeContext;
    this.#routes = new RequestRoutes(nodeContext);
    for (const { cancel, wave } of queries) {
      cancel?.();
      wave.cancelTimer?.();
    }
    this.#startWave(queries.flatMap(({ writes }) => writes.filter(({ isRefused }) => !isRefused)));
  }

  /** From now on, no write waits for a new placement. */
  stop(): void {
    this.#isStopping = true;
  }

  #startWave(writes: readonly QueuedWrite[]): void {
    const { rpc, clock, config } = this.#nodeContext;
    // The extra count keeps the wave from ending before all its queries have started.
    const wave: Wave = { pendingCount: 1 };
    let queryCount = 0;
    const batches = new RouteBatches<ReplicaSet, QueuedWrite>((replicaSet, batch) => {
      queryCount++;
      this.#start(replicaSet, batch, wave);
    });
    this.#routes.refresh();
    rpc.batch(() => {
      for (const queued of writes) {
        batches.add(this.#routes.replicaSetOf(queued.write.token), queued, 0);
        this.#watchDeadline(queued.deadlineMs);
      }
      batches.finish();
    });
    if (--wave.pendingCount === 0) return this.#release();
    if (queryCount === 1) return;
    wave.cancelTimer = clock.startTimer(config.timing.hedgeAfterMs, () => {
      wave.pendingCount = 0;
      this.#scheduleRelease();
    });
  }

  #start(replicaSet: ReplicaSet, writes: readonly QueuedWrite[], wave: Wave): void {
    const queue = this.#queues.get(replicaSet);
    // A round orders its write by itself.
    const isNeeded = writes.some(({ write }) => this.#quorumOf(write) > 0 && !this.#pinToConsensus(write));
    const quorums = writes.map(({ write }) => (isNeeded ? this.#quorumOf(write) : 0));
    const tally = new TimestampTally(this.#nodeContext.config.quorum, replicaSet.before);
    const query: Query = { replicaSet, writes, quorums, tally, wave, hasEnded: false };
    if (queue?.push(query) === undefined) this.#queues.set(replicaSet, [query]);
    wave.pendingCount++;
    if (quorums.some((w) => w > 0)) this.#ask(query);
    else this.#end(query);
  }

  /** Asks as many replicas as the tally lacks, until it is satisfied or none is left. */
  #ask(query: Query): void {
    const { rpc, clock, config, isUp } = this.#nodeContext;
    const { before: replicaIds } = query.replicaSet;
    const keys = query.writes.map(({ write }) => write);
    assert(keys[0] !== undefined, 'a query must have a write');
    const nodes = this.#routes
      .nextOrder(this.#routes.routeOf(keys[0].token))
      .filter((id) => replicaIds.includes(id));
    let failedIds: readonly NodeId[] =
      nodes.length < replicaIds.length ? replicaIds.filter((id) => !nodes.includes(id)) : [];
    let pendingCount = 0;
    let missingCount = countMissing(query);
    let cancelRetry: CancelTimer | undefined;
    // All later writes wait for this query, so it must not wait for a silent replica once another has come back.
    const retryFailed = (): void => {
      const returnedIds = failedIds.filter(isUp);
      failedIds = failedIds.filter((id) => !returnedIds.includes(id));
      cancelRetry = undefined;
      for (const id of returnedIds) fanOut.allowAnotherQuery(id);
      pendingCount -= returnedIds.length;
      askForMissing();
    };
    const askForMissing = (): void => {
      if (query.hasEnded) return;
      const awaitsPlacement = !this.#isStopping && (rpc.isStopped || rpc.isEpochStale);
      if (missingCount === 0 || (fanOut.isExhausted && !awaitsPlacement)) return this.#end(query);
      if (failedIds.length > 0) cancelRetry ??= clock.startTimer(config.timing.hedgeAfterMs, retryFailed);
      if (pendingCount >= missingCount) return;
      pendingCount++;
      fanOut.queryNext();
      askForMissing();
    };
    const fanOut = new ReadFanOut(
      withSpan(this.#nodeContext, keys.find(({ span }) => span !== undefined)?.span),
      {
        keys,
        nodes,
        queriesQuorumOnly: true,
        deadlineMs: query.writes.reduce((latestMs, { deadlineMs }) => Math.max(latestMs, deadlineMs), 0),
        nextKind: () => 'fingerprints',
        onReply: (from, reply) => {
          pendingCount--;
          if (reply instanceof Fingerprints) {
            this.#observe(query.writes, reply);
            query.tally.add(from, reply);
            missingCount = countMissing(query);
          } else failedIds = [...failedIds, from];
          askForMissing();
        },
        onDeadline: () => this.#end(query),
      },
    );
    query.cancel = () => {
      fanOut.abandon();
      cancelRetry?.();
    };
    fanOut.start(0, 'fingerprints');
    askForMissing();
  }

  #watchDeadline(dueAtMs: number): void {
    if (this.#expiryTimer !== undefined && this.#expiryTimer.dueAtMs <= dueAtMs) return;
    const { clock } = this.#nodeContext;
    this.#expiryTimer?.cancel();
    const delayMs = Math.max(0, dueAtMs - clock.monotonicNow());
    this.#expiryTimer = { dueAtMs, cancel: clock.startTimer(delayMs, () => this.#refuseExpired(dueAtMs)) };
  }

  /** The query of an expired write goes on, because the other writes may have longer timeouts. */
  #refuseExpired(dueAtMs: number): void {
    const nowMs = Math.max(dueAtMs, this.#nodeContext.clock.monotonicNow());
    const expired: (readonly [QueuedWrite, Refusal])[] = [];
    this.#expiryTimer = undefined;
    for (const queue of this.#queues.values()) {
      for (const query of queue) {
        for (const [index, queued] of query.writes.entries()) {
          if (queued.isRefused) continue;
          if (queued.deadlineMs > nowMs) this.#watchDeadline(queued.deadlineMs);
          else expired.push([queued, this.#describeTimeout(query, index, queued.write)]);
        }
      }
    }
    // An outcome's callback may add a write, which can release the queries of the others at once.
    for (const [queued] of expired) queued.isRefused = true;
    for (const [queued, refusal] of expired) refuse(queued, refusal);
  }

  #describeTimeout({ tally, quorums }: Query, index: number, write: WriteRequest): Refusal {
    return tally.countMissing(index, quorums[index] ?? 0) > 0
      ? tally.describeFailure(index, this.#timeoutOf(write))
      : stalledNodeRefusal;
  }

  #end(query: Query): void {
    if (query.hasEnded) return;
    query.hasEnded = true;
    query.cancel?.();
    if (--query.wave.pendingCount > 0) return;
    query.wave.cancelTimer?.();
    this.#scheduleRelease();
  }

  /** The writes whose answers arrive in one event-loop tick share their messages. */
  #scheduleRelease(): void {
    if (this.#isReleaseScheduled) return;
    this.#isReleaseScheduled = true;
    this.#nodeContext.clock.setImmediate(() => {
      this.#isReleaseScheduled = false;
      this.#nodeContext.rpc.flushAfter(() => this.#release());
    });
  }

  /** Releases the queries that have ended and are first in their queues. */
  #release(): void {
    // An outcome's callback may add writes, which must not pass those that are being released.
    if (this.#isReleasing) return this.#scheduleRelease();
    const due: Query[] = [];
    for (const [replicaSet, queue] of this.#queues) {
      const firstWaiting = queue.findIndex(({ hasEnded, wave }) => !hasEnded || wave.pendingCount > 0);
      due.push(...queue.splice(0, firstWaiting < 0 ? queue.length : firstWaiting));
      if (queue.length === 0) this.#queues.delete(replicaSet);
    }
    if (this.#queues.size === 0) {
      this.#expiryTimer?.cancel();
      this.#expiryTimer = undefined;
    }
    this.#isReleasing = true;
    try {
      this.#nodeContext.rpc.batch(() => this.#sendOrRefuse(due));
    } finally {
      this.#isReleasing = false;
    }
  }

  #observe(writes: readonly QueuedWrite[], fingerprints: Fingerprints): void {
    const { nodeClock } = this.#nodeContext;
    if (nodeClock.observe(fingerprints.newestTime)) return;
    for (const [index, queued] of writes.entries())
      queued.isBehindVersion ||= !nodeClock.observe(fingerprints.timeAt(index));
  }

  /** The writes leave in the order of their arrival. */
  #sendOrRefuse(queries: readonly Query[]): void {
    const nowMs = this.#nodeContext.clock.monotonicNow();
    const ready: QueuedWrite[] = [];
    for (const query of queries) {
      query.writes.forEach((queued, index) => {
        if (queued.isRefused) return;
        const refusal = this.#findRefusal(query, queued, { index, nowMs });
        if (refusal === undefined) ready.push(queued);
        else refuse(queued, refusal);
      });
    }
    if (queries.length > 1) ready.sort((left, right) => left.position - right.position);
    let first: QueuedWrite | undefined;
    let writes: WriteRequest[] = [];
    const proceed = (): void => first?.admitted.proceed(writes, nowMs - startOf(first));
    for (const queued of ready) {
      if (first === undefined || !canShareBatch(first, queued)) {
        proceed();
        [first, writes] = [queued, []];
      }
      writes.push(queued.write);
    }
    proceed();
  }

  #findRefusal(
    query: Query,
    { write, queuedAtMs, deadlineMs, isBehindVersion }: QueuedWrite,
    { index, nowMs }: { readonly index: number; readonly nowMs: number },
  ): Refusal | undefined {
    const { config, observer } = this.#nodeContext;
    // After a long wait, the write of a client that has given up would replace what that client has written since.
    const isLate = nowMs - queuedAtMs > config.timing.hedgeAfterMs;
    const dropCause = findDropCause(write.client, isLate ? 'replicas' : undefined);
    if (dropCause !== undefined) {
      recordDrop(observer, write.client, dropCause);
      return clientGoneRefusal;
    }
    const w = query.quorums[index] ?? 0;
    if (isBehindVersion && w > 0) {
      const message = `a replica holds a version of this key whose timestamp is more than ${config.timing.clockSkewMsMax} ms ahead of this node's clock, so the write would lose to it; nothing was changed. Check the clocks (NTP).`;
      return { code: 'CLOCK_SKEW', message };
    }
    if (nowMs >= deadlineMs) return this.#describeTimeout(query, index, write);
    return query.tally.countMissing(index, w) > 0 ? query.tally.describeFailure(index, undefined) : undefined;
  }

  /** The write's W; 0 if its key is no register here, or if it is imported with its original timestamp. */
  #quorumOf(write: WriteRequest): number {
    const isOrdered =
      write.options?.originalVersion === undefined && modeOf(this.#nodeContext, write).usesPaxos;
    return isOrdered ? (write.options?.w ?? this.#nodeContext.config.quorum.w) : 0;
  }

  #timeoutOf({ options }: WriteRequest): number {
    return options?.timeoutMs ?? this.#nodeContext.config.timing.requestTimeoutMs;
  }
}

/** The writes of several ticks leave as one batch, which has the timeout of the first. This is how much earlier a write may then time out. */
const sharedBatchSpanMsMax = 10;

/** How many more replicas must answer, at the least. */
function countMissing({ quorums, tally }: Query): number {
  return quorums.reduce((most, w, index) => Math.max(most, tally.countMissing(index, w)), 0);
}

function canShareBatch(first: QueuedWrite, next: QueuedWrite): boolean {
  if (first.admitted === next.admitted) return true;
  const laterMs = startOf(next) - startOf(first);
  return laterMs >= 0 && laterMs <= sharedBatchSpanMsMax && next.write.options?.timeoutMs === undefined;
}

/** When the write's timeout began. */
function startOf({ queuedAtMs, admitted }: QueuedWrite): number {
  return queuedAtMs - admitted.waitedMs;
}

function refuse(queued: QueuedWrite, refusal: Refusal): void {
  queued.isRefused = true;
  queued.admitted.refuse(queued.write, refusal);
}
