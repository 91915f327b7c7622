/**
 * The first phase of a plain write with a strict quorum (Lynch and Shvartsman 1997): asks the key's replicas for its timestamp, and advances
 * this node's clock past their answers. The write then supersedes every version that was acknowledged or read before it began, whatever
 * the clocks. See rules Q1 to Q5 in docs/internals/consensus.md.
 *
 * Nothing is stored before the write has its timestamp, so a failed query has changed nothing.
 *
 * Writes with the same replicas share a queue, which they leave in the order of their arrival. A queue has one query in flight. The writes
 * that arrive meanwhile share the next one, as in a group commit, and it leaves in the same packet as the writes before them.
 */

import { modeOf } from '../../../core/consensus/key-mode.ts';
import { limits } from '../../../core/limits.ts';
import { Fingerprints } from '../../../core/record/fingerprint.ts';
import type { ReplicaSet } from '../../../core/ring/quorum.ts';
import type { CancelTimer } from '../../../ports/clock.ts';
import { withSpan, type NodeContext } from '../../node-context.ts';
import { findDropCause, recordDrop } from '../admission/departed-clients.ts';
import type { WriteRequest } from '../api/client-request.ts';
import { clientGoneRefusal, stalledNodeRefusal, type Refusal } from '../api/write-validation.ts';
import { ReadFanOut } from './read-fan-out.ts';
import { RequestRoutes } from './request-routes.ts';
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

interface Queue {
  readonly replicaSet: ReplicaSet;
  /** The writes that wait for the next query. */
  waiting: QueuedWrite[];
  query: Query | undefined;
}

interface Query {
  readonly writes: readonly QueuedWrite[];
  /** For each write, its W; 0 if it needs no answer. */
  readonly quorums: readonly number[];
  readonly tally: TimestampTally;
  readonly wave: Wave;
  fanOut?: ReadFanOut;
  hasEnded: boolean;
}

/**
 * Queries that have started together. Their writes also leave together, so that they share their messages on more than N nodes. Once a
 * query is overdue, the others no longer wait for it.
 */
interface Wave {
  pendingCount: number;
  readonly endedQueues: Queue[];
  cancelTimer?: CancelTimer;
}

export class TimestampQueries {
  #nodeContext: NodeContext;
  #routes: RequestRoutes;
  readonly #needsConsensus: (write: WriteRequest) => boolean;
  readonly #queues = new Map<ReplicaSet, Queue>();
  /** The queues whose query has ended, or that have none yet. */
  readonly #dueQueues = new Set<Queue>();
  /** Fires no later than the earliest deadline of a queued write. */
  #expiryTimer: { readonly dueAtMs: number; readonly cancel: CancelTimer } | undefined;
  #arrivedCount = 0;
  #isAdvancing = false;
  #isAdvanceScheduled = false;
  #isStopping = false;

  /** `needsConsensus` tells whether a write would go straight to a Paxos round, if it were sent now. */
  constructor(nodeContext: NodeContext, needsConsensus: (write: WriteRequest) => boolean) {
    this.#nodeContext = nodeContext;
    this.#routes = new RequestRoutes(nodeContext);
    this.#needsConsensus = needsConsensus;
  }

  /** Writes with a sloppy quorum proceed at once. */
  add(admitted: AdmittedWrites): void {
    const { config, clock } = this.#nodeContext;
    const { writes, waitedMs } = admitted;
    const isSloppy = ({ options }: WriteRequest): boolean =>
      (options?.quorumMode ?? config.quorumMode) === 'sloppy';
    if (writes.every(isSloppy)) return admitted.proceed(writes, waitedMs);
    const queuedAtMs = clock.monotonicNow();
    for (const write of writes) {
      if (isSloppy(write)) continue;
      const deadlineMs = queuedAtMs - waitedMs + this.#timeoutOf(write);
      this.#enqueue({
        write,
        admitted,
        position: this.#arrivedCount++,
        queuedAtMs,
        deadlineMs,
        isBehindVersion: false,
        isRefused: false,
      });
    }
    if (writes.some(isSloppy)) admitted.proceed(writes.filter(isSloppy), waitedMs);
    this.#advance();
  }

  /** Repeats the queries on the new replicas. The caller must already have cancelled their RPCs. */
  switchEpoch(nodeContext: NodeContext): void {
    const queues = [...this.#queues.values()];
    this.#queues.clear();
    this.#dueQueues.clear();
    this.#nodeContext = nodeContext;
    this.#routes = new RequestRoutes(nodeContext);
    for (const { query, waiting } of queues) {
      query?.fanOut?.abandon();
      query?.wave.cancelTimer?.();
      for (const queued of [...(query?.writes ?? []), ...waiting])
        if (!queued.isRefused) this.#enqueue(queued);
    }
    this.#scheduleAdvance();
  }

  /** From now on, no write waits for a new placement. */
  stop(): void {
    this.#isStopping = true;
  }

  #enqueue(queued: QueuedWrite): void {
    const replicaSet = this.#routes.replicaSetOf(queued.write.token);
    let queue = this.#queues.get(replicaSet);
    if (queue === undefined) {
      queue = { replicaSet, waiting: [], query: undefined };
      this.#queues.set(replicaSet, queue);
      this.#dueQueues.add(queue);
    }
    queue.waiting.push(queued);
    this.#watchDeadline(queued.deadlineMs);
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
    for (const { query, waiting } of this.#queues.values()) {
      for (const [index, queued] of [...(query?.writes ?? []), ...waiting].entries()) {
        if (queued.isRefused) continue;
        if (queued.deadlineMs > nowMs) this.#watchDeadline(queued.deadlineMs);
        else expired.push([queued, this.#describeTimeout(query, index, queued.write)]);
      }
    }
    for (const [queued, refusal] of expired) refuse(queued, refusal);
  }

  /** A write that still waits for its own query is held up by the same replicas as the first write of the running one. */
  #describeTimeout(query: Query | undefined, position: number, write: WriteRequest): Refusal {
    const index = position < (query?.writes.length ?? 0) ? position : 0;
    return query !== undefined && query.tally.countMissing(index, query.quorums[index] ?? 0) > 0
      ? query.tally.describeFailure(index, this.#timeoutOf(write))
      : stalledNodeRefusal;
  }

  #end(queue: Queue, query: Query): void {
    if (query.hasEnded) return;
    query.hasEnded = true;
    query.fanOut?.abandon();
    query.wave.endedQueues.push(queue);
    if (--query.wave.pendingCount <= 0) this.#endWave(query.wave);
  }

  #endWave(wave: Wave): void {
    wave.pendingCount = 0;
    wave.cancelTimer?.();
    for (const queue of wave.endedQueues.splice(0)) this.#dueQueues.add(queue);
    if (!this.#isAdvancing) this.#scheduleAdvance();
  }

  /** The writes whose answers arrive in one event-loop tick share their messages. */
  #scheduleAdvance(): void {
    if (this.#isAdvanceScheduled || this.#dueQueues.size === 0) return;
    this.#isAdvanceScheduled = true;
    this.#nodeContext.clock.setImmediate(() => {
      this.#isAdvanceScheduled = false;
      this.#nodeContext.rpc.flushAfter(() => this.#advance());
    });
  }

  /** Releases the writes of the queries that have ended, and starts the next queries. An outcome's callback may add writes meanwhile. */
  #advance(): void {
    if (this.#isAdvancing || this.#dueQueues.size === 0) return;
    this.#routes.refresh();
    this.#nodeContext.rpc.batch(() => {
      this.#isAdvancing = true;
      try {
        while (this.#dueQueues.size > 0) {
          const queues = [...this.#dueQueues];
          this.#dueQueues.clear();
          this.#release(queues);
          this.#startWave(queues);
        }
      } finally {
        this.#isAdvancing = false;
      }
    });
    if (this.#queues.size > 0) return;
    this.#expiryTimer?.cancel();
    this.#expiryTimer = undefined;
  }

  #startWave(queues: readonly Queue[]): void {
    const { clock, config } = this.#nodeContext;
    // The extra count keeps the wave from ending before all its queries have started.
    const wave: Wave = { pendingCount: 1, endedQueues: [] };
    for (const queue of queues) {
      queue.query = undefined;
      queue.waiting = queue.waiting.filter(({ isRefused }) => !isRefused);
      if (queue.waiting.length > 0) this.#start(queue, wave);
      else this.#queues.delete(queue.replicaSet);
    }
    if (--wave.pendingCount === 0) this.#endWave(wave);
    else if (queues.length > 1)
      wave.cancelTimer = clock.startTimer(config.timing.hedgeAfterMs, () => this.#endWave(wave));
  }

  #start(queue: Queue, wave: Wave): void {
    const { config, rpc } = this.#nodeContext;
    const queued = queue.waiting.splice(0, limits.keysPerMessageMax);
    const writes = queued.map(({ write }) => write);
    // A round orders its write by itself. But if the write has to wait for an answer anyway, its key may leave consensus meanwhile.
    const isNeeded = writes.some((write) => this.#quorumOf(write) > 0 && !this.#needsConsensus(write));
    const quorums = writes.map((write) => (isNeeded ? this.#quorumOf(write) : 0));
    const { before: replicaIds } = queue.replicaSet;
    const tally = new TimestampTally(config.quorum, replicaIds);
    const query: Query = (queue.query = { writes: queued, quorums, tally, wave, hasEnded: false });
    wave.pendingCount++;
    const [firstWrite] = writes;
    if (!isNeeded || firstWrite === undefined) return this.#end(queue, query);

    let pendingCount = 0;
    const askForMissing = (): void => {
      const missingCount = quorums.reduce(
        (most, w, index) => Math.max(most, tally.countMissing(index, w)),
        0,
      );
      if (missingCount === 0) return this.#end(queue, query);
      if (fanOut.isExhausted) {
        const awaitsPlacement = !this.#isStopping && (rpc.isStopped || rpc.isEpochStale);
        if (!awaitsPlacement) this.#end(queue, query);
      } else if (pendingCount < missingCount) {
        pendingCount++;
        fanOut.queryNext();
        if (!query.hasEnded) askForMissing();
      }
    };
    const span = writes.find((write) => write.span !== undefined)?.span;
    const fanOut = (query.fanOut = new ReadFanOut(withSpan(this.#nodeContext, span), {
      keys: writes,
      nodes: this.#routes
        .nextOrder(this.#routes.routeOf(firstWrite.token))
        .filter((id) => replicaIds.includes(id)),
      queriesQuorumOnly: true,
      deadlineMs: queued.reduce((latestMs, { deadlineMs }) => Math.max(latestMs, deadlineMs), 0),
      nextKind: () => 'fingerprints',
      onReply: (from, reply) => {
        pendingCount--;
        if (reply instanceof Fingerprints) {
          this.#observe(queued, reply);
          tally.add(from, reply);
        }
        askForMissing();
      },
      onDeadline: () => this.#end(queue, query),
    }));
    fanOut.start(0, 'fingerprints');
    askForMissing();
  }

  #observe(writes: readonly QueuedWrite[], fingerprints: Fingerprints): void {
    const { nodeClock } = this.#nodeContext;
    if (nodeClock.observe(fingerprints.newestTime)) return;
    for (const [index, queued] of writes.entries())
      queued.isBehindVersion ||= !nodeClock.observe(fingerprints.timeAt(index));
  }

  /** Sends or refuses the writes of the queues' queries, in the order of their arrival. */
  #release(queues: readonly Queue[]): void {
    const nowMs = this.#nodeContext.clock.monotonicNow();
    const ready: QueuedWrite[] = [];
    for (const { query } of queues) {
      query?.writes.forEach((queued, index) => {
        if (queued.isRefused) return;
        const refusal = this.#findRefusal(query, queued, { index, nowMs });
        if (refusal === undefined) ready.push(queued);
        else refuse(queued, refusal);
      });
    }
    if (queues.length > 1) ready.sort((left, right) => left.position - right.position);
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
    const dropCause = isLate ? findDropCause(write.client, 'replicas') : undefined;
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
