/**
 * Sends admitted requests to the replicas of their keys. Requests with the same replicas are coordinated as a batch, and share one RPC to
 * each peer.
 *
 * Each write gets a version id that is later than both the client's causal context and every version that this node has seen. A
 * write that is refused before it gets its id was not applied anywhere.
 *
 * Replicas refuse a plain (non-Paxos) write to a key whose current version was written through Paxos. If this node holds such a version, it
 * skips the plain write and runs a Paxos round directly (rule W6 in docs/internals/consensus.md).
 *
 * When the placement changes, requests in flight restart on the new replicas (`switchEpoch`). A restarted write keeps its version id, so it
 * takes effect only once.
 *
 * If a key's home region changes while a write is in flight, the write waits for the move to finish.
 * It restarts only if this region is the new home region.
 *
 * A key may join a new group while a request for the key is waiting.
 * The request then has no effect here, and is passed to the group.
 */

import { assert } from '../../core/errors.ts';
import { modeOf } from '../../core/consensus/key-mode.ts';
import type { ReplicaSet } from '../../core/ring/quorum.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { encodeRun, entryBytes, type RunVersion } from '../../core/record/entry-run.ts';
import { chooseImportedDot, inFlightMsMax } from '../../core/record/imported-dot.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import type { Token } from '../../core/ring/token.ts';
import { siblingsContentType } from '../../core/siblings/sibling-codec.ts';
import { LargeFetchLimiter } from '../requests/admission/large-fetch-limiter.ts';
import { ReadRepair } from '../quorum/read-repair.ts';
import type { ReadOutcome, RequestOptions, WriteOutcome } from '../requests/api/request-outcomes.ts';
import type { ClientRequest, ReadRequest, WriteRequest } from '../requests/api/client-request.ts';
import { coordinateReads } from './coordinate-read.ts';
import { coordinateWrites } from './coordinate-write.ts';
import { withSpan, type NodeContext } from '../quorum/node-context.ts';
import { RouteBatches, RequestRoutes, type Route } from '../quorum/request-routes.ts';
import { createClockAheadRefusal, validateHome, deadlineRefusal } from '../requests/api/write-validation.ts';
import type { SendHeldWrites } from './timestamp-queue.ts';
import { WriteOrder } from './write-order.ts';
import { compareTimes, type HlcTime } from '../../core/clock/hybrid-logical-clock.ts';

type RefusedWrite = WriteOutcome & { readonly kind: 'refused' };

/**
 * Called once for each request, with its outcome. The outcome is undefined if the request was not executed because its key has joined a key
 * group.
 */
export type OnRequestDone<Request, Outcome> = (request: Request, outcome: Outcome | undefined) => void;

/** Consecutive timestamps, minted when writes arrived that could not be sent yet. */
interface ArrivalTimestamps {
  readonly first: HlcTime;
  readonly count: number;
  /** In monotonic time. */
  readonly mintedAtMs: number;
  usedCount: number;
}

export class RequestSender {
  #nodeContext: NodeContext;
  #readRepair: ReadRepair;
  readonly #largeFetchLimiter = new LargeFetchLimiter();
  readonly #actor: string;
  readonly #groupKeys: Pick<GroupKeys, 'has'>;
  #routes: RequestRoutes;
  /** Callbacks of the requests that are waiting for a new placement. */
  readonly #placementWaiters: (() => void)[] = [];
  readonly #writeOrder = new WriteOrder();
  readonly #pinnedWrites = new WeakSet<WriteRequest>();
  #isStopping = false;

  constructor(nodeContext: NodeContext, actor: string, groupKeys: Pick<GroupKeys, 'has'>) {
    this.#nodeContext = nodeContext;
    this.#groupKeys = groupKeys;
    this.#readRepair = new ReadRepair(nodeContext);
    this.#actor = actor;
    this.#routes = new RequestRoutes(nodeContext);
  }

  replicaSetOf(token: Token): ReplicaSet {
    return this.#routes.replicaSetOf(token);
  }

  /**
   * Switches to a new placement. Requests that were waiting for replies from the former replicas restart. The caller must already have
   * cancelled their RPCs.
   */
  switchEpoch(nodeContext: NodeContext): void {
    this.#nodeContext = nodeContext;
    this.#readRepair = new ReadRepair(nodeContext);
    this.#routes = new RequestRoutes(nodeContext);
    for (const resume of this.#placementWaiters.splice(0)) resume();
  }

  /** Runs one step of a scan or count, and repeats it if the placement changes. `deadlineMs` is in monotonic time. */
  async runScanStep<Outcome extends { readonly kind: string }>(
    step: (nodeContext: NodeContext, timeoutMs: number) => Promise<Outcome>,
    deadlineMs: number,
  ): Promise<Outcome> {
    for (;;) {
      const nodeContext = this.#nodeContext;
      const remainingMs = (): number => Math.max(1, Math.ceil(deadlineMs - nodeContext.clock.monotonicNow()));
      const outcome = await step(nodeContext, remainingMs());
      if (!this.#shouldDiscard(nodeContext, outcome.kind === 'unavailable')) return outcome;
      if (!(await this.#waitForPlacement(nodeContext, remainingMs()))) return outcome;
    }
  }

  /** Prevents any further restarts of requests. */
  stop(): void {
    this.#isStopping = true;
  }

  /** Sends reads that have already spent `waitedMs` of their timeout. Calls `onDone` once for each. */
  sendReads(
    reads: readonly ReadRequest[],
    waitedMs: number,
    onDone: OnRequestDone<ReadRequest, ReadOutcome>,
  ): void {
    const nodeContext = this.#nodeContext;
    const startedAtMs = nodeContext.clock.monotonicNow() - waitedMs;
    const onOutcome = (read: ReadRequest, outcome: ReadOutcome): void => {
      if (!this.#shouldDiscard(nodeContext, outcome.kind === 'unavailable')) onDone(read, outcome);
      else
        this.#retryAfterPlacement(nodeContext, read, startedAtMs, (elapsedMs) => {
          if (elapsedMs === undefined) onDone(read, outcome);
          else this.sendReads([read], elapsedMs, onDone);
        });
    };
    this.#routes.refresh();
    const startBatch = (route: Route, batch: readonly ReadRequest[]): void => {
      const { r, strict, timeoutMs } = this.#resolveSettings(batch[0]?.options, waitedMs);
      coordinateReads(withSpan(nodeContext, batch[0]?.span), this.#readRepair, {
        reads: batch,
        largeFetchLimiter: this.#largeFetchLimiter,
        nodes: this.#routes.nextOrder(route),
        replicaSet: route.replicaSet,
        r,
        strict,
        timeoutMs,
        onOutcome,
      });
    };
    const batches = new RouteBatches(startBatch);
    nodeContext.rpc.batch(() => {
      for (const read of reads) {
        if (this.#isInGroup(read)) {
          onDone(read, undefined);
          continue;
        }
        const route = this.#routes.routeOf(read.token);
        if (needsOwnBatch(read)) startBatch(route, [read]);
        else batches.add(route, read, read.keyLength);
      }
      batches.finish();
    });
  }

  /**
   * Mints the timestamps of writes that must wait, so that they lose to whatever is written meanwhile. Returns the function that sends
   * those which remain. Call it exactly once, and pass it no write before the clock's bound is on disk.
   */
  stampWrites(
    writes: readonly WriteRequest[],
    onDone: OnRequestDone<WriteRequest, WriteOutcome>,
  ): SendHeldWrites {
    const { nodeClock, clock, replica } = this.#nodeContext;
    const first = nodeClock.mint(writes.length);
    const mintedAtMs = clock.monotonicNow();
    // From now on, the round of an earlier write can overtake these timestamps, as it can those of writes in flight.
    const tokens = writes.map(({ token }) => token).filter((token) => !replica.hasConsensusVersion(token));
    for (const token of tokens) this.#writeOrder.begin(token);
    return (remaining, waitedMs, timestamps) => {
      const arrival = first && { first, count: writes.length, mintedAtMs, usedCount: 0 };
      this.sendWrites(remaining, waitedMs, onDone, timestamps === 'arrival' ? arrival : undefined);
      for (const token of tokens) this.#writeOrder.end(token);
    };
  }

  /** Sends writes, like `sendReads`. */
  sendWrites(
    writes: readonly WriteRequest[],
    waitedMs: number,
    onDone: OnRequestDone<WriteRequest, WriteOutcome>,
    arrival?: ArrivalTimestamps,
  ): void {
    const plainWrites: WriteRequest[] = [];
    const writeOrder = this.#writeOrder;
    for (const write of writes) {
      if (this.#needsConsensus(write)) this.#sendViaConsensus(write, waitedMs, onDone);
      else {
        writeOrder.begin(write.token);
        plainWrites.push(write);
      }
    }
    const onPlainDone: typeof onDone = (write, outcome) => {
      writeOrder.end(write.token);
      onDone(write, outcome);
    };
    this.#nodeContext.rpc.batch(() => this.#sendPlain(plainWrites, waitedMs, onPlainDone, arrival));
  }

  /** Whether a write would go straight to a Paxos round now. If so, it still does if its key leaves consensus before it is sent. */
  pinToConsensus(write: WriteRequest): boolean {
    if (!this.#needsConsensus(write)) return false;
    this.#pinnedWrites.add(write);
    return true;
  }

  /**
   * Whether a write goes straight to a Paxos round, because this node holds a Paxos-written version of its key. Always false if the plain
   * write path would refuse the write or treat it specially.
   */
  #needsConsensus(write: WriteRequest): boolean {
    const { replica, nodeClock } = this.#nodeContext;
    if (!replica.hasConsensusVersion(write.token) && !this.#pinnedWrites.has(write)) return false;
    const { originalVersion, onDotAssigned, context: causalContext } = write.options ?? {};
    if (originalVersion !== undefined || onDotAssigned !== undefined || this.#isInGroup(write)) return false;
    const { home, usesPaxos } = modeOf(this.#nodeContext, write);
    return usesPaxos && home === 'local' && (causalContext === undefined || nodeClock.observe(causalContext));
  }

  #sendViaConsensus(
    write: WriteRequest,
    waitedMs: number,
    onDone: OnRequestDone<WriteRequest, WriteOutcome>,
  ): void {
    const { clock, consensus, observer } = this.#nodeContext;
    const startedAtMs = clock.monotonicNow() - waitedMs;
    observer.count('puts.agreed');
    this.#writeOrder.whenIdle(write.token, () => {
      const { timeoutMs } = this.#resolveSettings(write.options, clock.monotonicNow() - startedAtMs);
      void consensus
        .completePlainWrite(write, undefined, timeoutMs)
        .then((outcome) => onDone(write, outcome));
    });
  }

  /** Sends plain writes. `earlier` has their timestamps from arrival, or is the original version id of a restarted write. */
  #sendPlain(
    writes: readonly WriteRequest[],
    waitedMs: number,
    onDone: OnRequestDone<WriteRequest, WriteOutcome>,
    earlier: ArrivalTimestamps | Dot | undefined,
  ): void {
    const originalDot = earlier && 'actor' in earlier ? earlier : undefined;
    const arrival = earlier && 'first' in earlier ? earlier : undefined;
    const nodeContext = this.#nodeContext;
    const { nodeClock, config, checksum, clock, siblingKeys, homes } = nodeContext;
    const startedAtMs = clock.monotonicNow() - waitedMs;
    const onOutcome = (write: WriteRequest, outcome: WriteOutcome): void => {
      if (outcome.kind === 'refused' || !this.#shouldDiscard(nodeContext, outcome.kind === 'unknown')) {
        onDone(write, outcome);
        return;
      }
      const retry = (elapsedMs: number | undefined): void => {
        const homeKind = this.#nodeContext.homes?.getHome(write).kind;
        if (elapsedMs === undefined || homeKind === 'remote') onDone(write, outcome);
        else if (homeKind === 'moving')
          this.#retryAfterPlacement(this.#nodeContext, write, startedAtMs, retry);
        else if (!this.#isInGroup(write)) this.#sendPlain([write], elapsedMs, onDone, outcome.dot);
        else {
          // The key has joined a key group in the meantime, but a replica may already hold the write outside the group. So complete the
          // write with a Paxos round.
          const { timeoutMs } = this.#resolveSettings(write.options, elapsedMs);
          void this.#nodeContext.consensus
            .completePlainWrite(write, outcome.dot, timeoutMs)
            .then((consensusOutcome) => onDone(write, consensusOutcome));
        }
      };
      this.#retryAfterPlacement(nodeContext, write, startedAtMs, retry);
    };
    const heldMs = arrival === undefined ? 0 : clock.monotonicNow() - arrival.mintedAtMs;
    const ageMs = originalDot === undefined ? heldMs : waitedMs;
    const startBatch = (replicaSet: ReplicaSet, batch: readonly WriteRequest[]): void => {
      const isImported = batch[0]?.options?.originalVersion !== undefined;
      const dot = originalDot ?? this.#allocateDot(batch, arrival);
      if ('code' in dot) {
        for (const write of batch) onOutcome(write, dot);
        return;
      }
      if (originalDot === undefined) batch[0]?.options?.onDotAssigned?.(dot);
      const isLww = ({ contentType }: WriteRequest): boolean => contentType !== siblingsContentType;
      if (batch.some((write) => siblingKeys.has(write) && isLww(write))) siblingKeys.recordLwwWrite();
      const { w, strict, timeoutMs } = this.#resolveSettings(batch[0]?.options, waitedMs);
      coordinateWrites(withSpan(nodeContext, batch[0]?.span), {
        run: encodeRun(isImported ? this.#withWriteTimes(batch) : batch, dot, checksum),
        writes: batch,
        replicaSet,
        w,
        strict,
        timeoutMs,
        timestampAgeMs: isImported ? Math.max(0, nodeClock.wallNow - dot.wallMs) : ageMs,
        isRestarted: isImported || originalDot !== undefined,
        writeOrder: this.#writeOrder,
        onOutcome,
        onConsensusOutcome: onDone,
      });
    };
    const batches = new RouteBatches(startBatch);
    const isPastDeadline = ({ client }: WriteRequest): boolean =>
      client?.clientDeadlineMs !== undefined && nodeClock.nextMs > client.clientDeadlineMs;
    for (const write of writes) {
      if (this.#isInGroup(write)) {
        onDone(write, undefined);
        continue;
      }
      const refusal = originalDot === undefined ? validateHome(homes?.getHome(write)) : undefined;
      if (refusal !== undefined) {
        onOutcome(write, { kind: 'refused', ...refusal });
        continue;
      }
      const causalContext = write.options?.context;
      const replicaSet = this.#routes.replicaSetOf(write.token);
      if (causalContext !== undefined && !this.#canFollow(causalContext, arrival)) {
        const message = `the causal context's timestamp is more than ${config.timing.clockSkewMsMax} ms ahead of this node's clock`;
        onOutcome(write, { kind: 'refused', code: 'CLOCK_SKEW', message });
      } else if (originalDot === undefined && isPastDeadline(write)) {
        onOutcome(write, { kind: 'refused', ...deadlineRefusal });
      } else if (needsOwnBatch(write)) {
        startBatch(replicaSet, [write]);
      } else {
        batches.add(replicaSet, write, entryBytes(write, this.#actor));
      }
    }
    batches.finish();
  }

  /** Whether a write's timestamp will be later than its causal context. */
  #canFollow(causalContext: Dot, arrival: ArrivalTimestamps | undefined): boolean {
    return arrival === undefined
      ? this.#nodeContext.nodeClock.observe(causalContext)
      : compareTimes(arrival.first, causalContext) > 0;
  }

  #withWriteTimes(writes: readonly WriteRequest[]): readonly RunVersion[] {
    return writes.map(({ source, keyStart, keyLength, token, options, ...write }) => {
      const { value, tombstone, contentType, expiresAtMs } = write;
      const content = { value, tombstone, contentType, expiresAtMs, writeTimes: options?.writeTimes };
      return { source, keyStart, keyLength, token, ...content };
    });
  }

  /** True if a client's key has joined a key group since the request arrived. */
  #isInGroup(request: ClientRequest<never>): boolean {
    return this.#groupKeys.has(request) && request.options?.isRawRecord !== true;
  }

  /** True if an outcome must be discarded: the placement has changed, or the request failed and a peer has a newer placement. */
  #shouldDiscard({ rpc }: NodeContext, isFailure: boolean): boolean {
    return !this.#isStopping && (rpc.isStopped || (rpc.isEpochStale && isFailure));
  }

  /**
   * Calls `resume` once this node has the new placement, passing the time elapsed since `startedAtMs` (monotonic). Passes undefined if the request
   * times out first.
   */
  #retryAfterPlacement(
    oldContext: NodeContext,
    { options }: { readonly options?: RequestOptions | undefined },
    startedAtMs: number,
    resume: (elapsedMs: number | undefined) => void,
  ): void {
    const { clock, config, observer } = oldContext;
    const timeoutMs = options?.timeoutMs ?? config.timing.requestTimeoutMs;
    const elapsedMs = (): number => clock.monotonicNow() - startedAtMs;
    observer.count('requests.repeated');
    void this.#waitForPlacement(oldContext, timeoutMs - elapsedMs()).then((hasNewPlacement) =>
      resume(hasNewPlacement && elapsedMs() < timeoutMs ? elapsedMs() : undefined),
    );
  }

  /** Resolves to true once this node has a placement newer than that of `oldContext`, or to false after `timeoutMs`. */
  #waitForPlacement(oldContext: NodeContext, timeoutMs: number): Promise<boolean> {
    if (this.#nodeContext !== oldContext) return Promise.resolve(true);
    return new Promise((resolve) => {
      const cancel = oldContext.clock.startTimer(Math.max(0, timeoutMs), () => resolve(false));
      this.#placementWaiters.push(() => {
        cancel();
        resolve(true);
      });
    });
  }

  /** The settings that all requests of a batch share. A request that overrides a setting is always in a batch of its own. */
  #resolveSettings(
    options: RequestOptions | undefined,
    waitedMs: number,
  ): { readonly r: number; readonly w: number; readonly strict: boolean; readonly timeoutMs: number } {
    const { quorum, quorumMode, timing } = this.#nodeContext.config;
    return {
      r: options?.r ?? quorum.r,
      w: options?.w ?? quorum.w,
      strict: (options?.quorumMode ?? quorumMode) === 'strict',
      timeoutMs: Math.max(1, Math.ceil((options?.timeoutMs ?? timing.requestTimeoutMs) - waitedMs)),
    };
  }

  /**
   * Allocates consecutive version ids for the writes, later than every timestamp that this node has seen, and returns the first id. Returns
   * a refusal if the timestamps would be so far ahead that most members would reject them. An imported version (`originalVersion`) gets an id in
   * the past, unless its original time is in the future. A rewrite of the version that was read always follows that version.
   */
  #allocateDot(writes: readonly WriteRequest[], arrival: ArrivalTimestamps | undefined): Dot | RefusedWrite {
    const { nodeClock, config } = this.#nodeContext;
    const { originalVersion, context: replacedDot } = writes[0]?.options ?? {};
    if (originalVersion !== undefined) {
      const nowMs = nodeClock.wallNow;
      const isRewrite = replacedDot !== undefined && compareDots(originalVersion, replacedDot) === 0;
      if (isRewrite || originalVersion.wallMs <= nowMs) {
        const beforeMs = nowMs - inFlightMsMax(config.timing);
        return chooseImportedDot(originalVersion, { stored: replacedDot, beforeMs, actor: this.#actor });
      }
    }
    if (arrival !== undefined) {
      const counter = arrival.first.counter + arrival.usedCount;
      arrival.usedCount += writes.length;
      assert(
        arrival.usedCount <= arrival.count,
        'held writes must use only the timestamps that were minted for them',
      );
      return { wallMs: arrival.first.wallMs, counter, actor: this.#actor };
    }
    const time = nodeClock.mint(writes.length);
    if (time === undefined)
      return { kind: 'refused', ...createClockAheadRefusal(config.id, nodeClock.boundWaitReason) };
    return { wallMs: time.wallMs, counter: time.counter, actor: this.#actor };
  }
}

/** True if a request needs its own RPCs: it overrides the cluster's settings, or is traced. */
function needsOwnBatch({ options, span }: Pick<ReadRequest, 'options' | 'span'>): boolean {
  if (span !== undefined) return true;
  if (options === undefined) return false;
  const { r, w, quorumMode, timeoutMs, originalVersion, onDotAssigned } = options;
  if (originalVersion !== undefined || onDotAssigned !== undefined) return true;
  return r !== undefined || w !== undefined || quorumMode !== undefined || timeoutMs !== undefined;
}
