/**
 * The coordinator of client requests. Every node acts as a coordinator.
 *
 * Each request first passes admission control (admission-gate.ts), and its timeout includes the wait there. Queued requests that are
 * admitted in the same event-loop tick start together. A write with a strict quorum then asks for its key's timestamp
 * (timestamp-query.ts). request-sender.ts sends the requests to the replicas.
 *
 * A command on several records is admitted once, as a whole: first by its size (work-limiter.ts), and then as one request.
 */

import type { NodeId } from '../../core/config.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import type { TokenKey } from '../../core/record/key-bytes.ts';
import type { Token } from '../../core/ring/token.ts';
import { hasSiblings, visibleVersion } from '../../core/siblings/sibling-record.ts';
import type { LatencyHistogram } from '../../core/latency/latency-histogram.ts';
import type { MaybePromise } from '../../core/async/maybe-promise.ts';
import { limits } from '../../core/limits.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { valueByteLength } from '../../core/record/record-value.ts';
import { AdmissionGate, notSampled, type RefusalReason } from '../requests/admission/admission-gate.ts';
import type {
  ClientRequest,
  ClientRequests,
  ReadRequest,
  WriteRequest,
} from '../requests/api/client-request.ts';
import { coordinateCount, type RangeCountOutcome, type RangeCountRequest } from './coordinate-count.ts';
import { coordinateScan, type LocalResponder } from './coordinate-scan.ts';
import { withSpan, type NodeContext } from '../quorum/node-context.ts';
import type { WriteListener } from '../pubsub/key-notifications.ts';
import { LargeWriteLimiter } from './large-write-limiter.ts';
import {
  WorkLimiter,
  type Work,
  type WorkPermit,
  type WorkRefusal,
} from '../requests/admission/work-limiter.ts';
import { RequestDurations } from './request-durations.ts';
import type {
  ReadOutcome,
  RequestOptions,
  ScanFailure,
  ScanOutcome,
  ScanRequest,
  WriteOutcome,
} from '../requests/api/request-outcomes.ts';
import type { ReplicaSet } from '../../core/ring/quorum.ts';
import { RequestSender, type OnRequestDone } from './request-sender.ts';
import { TimestampQueries } from './timestamp-query.ts';
import { TimestampQueue, type SendHeldWrites } from './timestamp-queue.ts';
import { StallDetector } from '../requests/admission/stall-detector.ts';
import {
  clientGoneRefusal,
  validateKeyLength,
  validateNotReserved,
  validateValue,
  type Refusal,
} from '../requests/api/write-validation.ts';
import { recordDrop, type WaitingClient } from '../requests/admission/departed-clients.ts';

/** Reads of values above this size are excluded from latency sampling, because they are slow regardless of the load. */
const sampledValueBytesMax = limits.sampledReplyBytesMax;

/** The fraction of its timeout that a request may spend waiting for admission. */
const admissionWaitFraction = 0.5;

type Access = 'read' | 'write';

type WaitingCommand = Pick<RequestOptions, 'client' | 'timeline' | 'timeoutMs'>;

interface QueuedRequest<Request> {
  readonly request: Request;
  readonly refuse: (problem: Refusal) => void;
  /** The number of nodes that must reply. */
  readonly quorum: number;
}

/** Requests that had to wait for admission. */
class RequestQueue<Request extends ClientRequest<never>> {
  /** Requests that were admitted and have not started yet, and the longest wait among them. */
  readonly admitted: Request[] = [];
  waitedMs = 0;
  /** The requests that are still queued, by client, in order of arrival. */
  readonly #byClient = new Map<Request['client'], QueuedRequest<Request>[]>();
  readonly access: Access;

  constructor(access: Access) {
    this.access = access;
  }

  add(waiter: QueuedRequest<Request>): void {
    const clientQueue = this.#byClient.get(waiter.request.client);
    if (clientQueue === undefined) this.#byClient.set(waiter.request.client, [waiter]);
    else clientQueue.push(waiter);
  }

  /**
   * Dequeues a request after admission control has admitted or refused one. Admission control may reorder requests, but a client's last
   * write to a key must win. So an admission applies to the client's oldest queued request for that key, and a refusal applies to the
   * newest.
   */
  dequeue(
    { request: { client, token } }: QueuedRequest<Request>,
    position: 'first' | 'last',
  ): QueuedRequest<Request> | undefined {
    const clientQueue = this.#byClient.get(client) ?? [];
    const hasSameKey = ({ request }: QueuedRequest<Request>): boolean =>
      request.token.low === token.low && request.token.high === token.high;
    const index =
      position === 'first' ? clientQueue.findIndex(hasSameKey) : clientQueue.findLastIndex(hasSameKey);
    const [dequeued] = clientQueue.splice(index, 1);
    if (clientQueue.length === 0) this.#byClient.delete(client);
    return dequeued;
  }
}

export interface CoordinatorOptions {
  readonly nodeContext: NodeContext;
  readonly actor: string;
  readonly groupKeys: Pick<GroupKeys, 'has'>;
  /**
   * Returns the handler for key groups. A pending request is passed to it if the request's key
   * joins a group.
   */
  readonly groupRequests: () => Pick<ClientRequests, 'get' | 'put'>;
  readonly writeListener: WriteListener;
}

type ScanStepRequest = Pick<ScanRequest, 'r' | 'timeoutMs' | 'client' | 'timeline'>;
type ScanStep<Outcome> = (
  nodeContext: NodeContext,
  options: { readonly r: number; readonly timeoutMs: number },
) => Promise<Outcome>;

export class Coordinator implements ClientRequests {
  /** Admission control for all client requests. */
  readonly gate: AdmissionGate;
  /** Reads have budgets of their own, because a read may need a Paxos round while it holds its permit. */
  readonly workLimiters: Readonly<Record<Access, WorkLimiter>>;
  readonly stallDetector: StallDetector;
  readonly durations = new RequestDurations();
  #nodeContext: NodeContext;
  readonly #sender: RequestSender;
  readonly #timestampQueries: TimestampQueries;
  readonly #timestampQueue: TimestampQueue;
  readonly #refusals: ReturnType<typeof createAdmissionRefusals>;
  readonly #largeWriteLimiter: LargeWriteLimiter;
  readonly #groupRequests: CoordinatorOptions['groupRequests'];
  readonly #writeListener: WriteListener;
  readonly #readQueue = new RequestQueue<ReadRequest>('read');
  readonly #writeQueue = new RequestQueue<WriteRequest>('write');
  /** The number of scan pages that are being read or are waiting, and the functions that start the waiting ones. */
  #scanCount = 0;
  readonly #waitingScans: (() => void)[] = [];
  #isStartScheduled = false;
  #isStopping = false;

  constructor({ nodeContext, actor, groupKeys, groupRequests, writeListener }: CoordinatorOptions) {
    this.#nodeContext = nodeContext;
    this.#groupRequests = groupRequests;
    this.#writeListener = writeListener;
    this.gate = new AdmissionGate(nodeContext);
    this.workLimiters = {
      read: new WorkLimiter(nodeContext, 'read'),
      write: new WorkLimiter(nodeContext, 'write'),
    };
    this.stallDetector = new StallDetector(nodeContext);
    this.#timestampQueue = new TimestampQueue(nodeContext, this.stallDetector);
    this.#largeWriteLimiter = new LargeWriteLimiter(nodeContext);
    this.#sender = new RequestSender(nodeContext, actor, groupKeys);
    this.#timestampQueries = new TimestampQueries(nodeContext, (write) => this.#sender.pinToConsensus(write));
    this.#refusals = createAdmissionRefusals(nodeContext.config.id);
  }

  /** The number of client requests that have not been answered yet. */
  get inFlight(): number {
    const queues = [this.gate, this.#largeWriteLimiter, ...Object.values(this.workLimiters)];
    return queues.reduce(
      (count, { queueLength }) => count + queueLength,
      this.gate.inFlight + this.workLimiters.read.permitCount,
    );
  }

  get(reads: readonly ReadRequest[]): void {
    this.#startReads(
      reads.filter((read) => this.#admitRead(read)),
      0,
    );
  }

  /** Performs reads on behalf of a request that has already been admitted, bypassing admission control. */
  readAdmitted(reads: readonly ReadRequest[]): void {
    this.#sender.sendReads(reads, 0, (read, outcome) => {
      if (outcome === undefined) this.#groupRequests().get([read]);
      else read.onOutcome(outcome);
    });
  }

  /** Submits writes. If one client writes a key several times, its last write wins, even if its earlier writes were queued. */
  put(writes: readonly WriteRequest[]): void {
    // Start the writes that were admitted earlier, so that they get the earlier timestamps.
    this.#startAdmitted();
    this.#startWrites(
      writes.filter((write) => this.#admitWrite(write)),
      0,
    );
  }

  /**
   * Waits for the admission of a request other than a simple read or write. Returns the refusal, or undefined if the request was admitted.
   * Returns a promise only if the request has to wait. After admission, `gate.leave` must be called.
   */
  enter(
    client: WaitingClient | undefined,
    access: Access,
    waitMsMax: number,
  ): MaybePromise<Refusal | undefined> {
    if (this.#isStopping) return this.#refusals.stopping;
    return this.gate.tryEnter()
      ? this.#checkAfterStall(client, access)
      : this.#waitToEnter(client, access, waitMsMax);
  }

  /**
   * Waits until there is room for a command on several records. Returns a promise only if the command has to wait. The command must then
   * `enter`, and release its permit when it ends.
   */
  admitWork(work: Work, access: Access, command: WaitingCommand): MaybePromise<WorkPermit | Refusal> {
    if (this.#isStopping) return this.#refusals.stopping;
    const { client, timeline, timeoutMs = Infinity } = command;
    const waitMsMax = Math.min(replicaLimits.workWaitMsMax, admissionWaitFraction * timeoutMs);
    const toResult = (admission: WorkPermit | WorkRefusal): WorkPermit | Refusal =>
      typeof admission === 'string' ? this.#onNotAdmitted(client, access, admission) : admission;
    const admission = this.workLimiters[access].acquire(work, { client, waitMsMax });
    if (!(admission instanceof Promise)) return toResult(admission);
    (timeline ?? client?.timeline)?.enter('overload');
    return admission.then(toResult);
  }

  /** See `NodeApi.refuseWideUpdate`. */
  refuseWideUpdate(records: number): Refusal | undefined {
    const isFull =
      records <= replicaLimits.recordsPerTransaction &&
      this.workLimiters.write.refuseIfFull({ records, bytes: 0 });
    return isFull ? this.#refusals['too-much-work'] : undefined;
  }

  /** Admits a read of several records, and runs it. The reads that it sends must have the option `isAdmitted`. */
  async runWideRead<Result>(
    work: Work,
    command: WaitingCommand,
    read: () => Promise<Result>,
  ): Promise<Result | Extract<ReadOutcome, { readonly kind: 'unavailable' }>> {
    const { config } = this.#nodeContext;
    const { client, timeline = client?.timeline, timeoutMs = config.timing.requestTimeoutMs } = command;
    const toOutcome = (refusal: Refusal) =>
      ({ kind: 'unavailable', answered: 0, required: config.quorum.r, ...refusal }) as const;
    let permit = this.admitWork(work, 'read', command);
    const hasWaited = permit instanceof Promise;
    if (permit instanceof Promise) permit = await permit;
    if ('code' in permit) return toOutcome(permit);
    try {
      let refusal = this.enter(client, 'read', admissionWaitFraction * timeoutMs);
      if (hasWaited || refusal instanceof Promise) {
        timeline?.enter('overload');
        refusal = await refusal;
        timeline?.enter('replicas');
      }
      if (refusal !== undefined) return toOutcome(refusal);
      // The read may need a Paxos round, which enters the gate itself. Its permit bounds it from here on.
      this.gate.leave(notSampled, false);
      return await read();
    } finally {
      this.workLimiters.read.release(permit);
    }
  }

  async #waitToEnter(
    client: WaitingClient | undefined,
    access: Access,
    waitMsMax: number,
  ): Promise<Refusal | undefined> {
    const admission = await this.gate.wait({ client, waitMsMax });
    return admission.kind === 'refused'
      ? this.#onNotAdmitted(client, access, admission.reason)
      : await this.#checkAfterStall(client, access);
  }

  #onNotAdmitted(
    client: WaitingClient | undefined,
    access: Access,
    reason: RefusalReason | WorkRefusal,
  ): Refusal {
    if (reason === 'client-gone' && access === 'write')
      recordDrop(this.#nodeContext.observer, client, 'overload');
    return this.#refusalFor(reason);
  }

  #checkAfterStall(client: WaitingClient | undefined, access: Access): MaybePromise<Refusal | undefined> {
    return (
      this.stallDetector.waitForPendingEofs()?.then(this.#refuseIfAbandoned.bind(this, client, access)) ??
      this.#refuseIfAbandoned(client, access)
    );
  }

  #refuseIfAbandoned(client: WaitingClient | undefined, access: Access): Refusal | undefined {
    const { stallDetector } = this;
    const isAbandoned =
      access === 'write' ? stallDetector.dropIfAbandoned(client) : stallDetector.isAbandoned(client);
    if (!isAbandoned) return undefined;
    this.gate.leave(notSampled, false);
    return this.#refusals['client-gone'];
  }

  replicaSetOf(token: Token): ReplicaSet {
    return this.#sender.replicaSetOf(token);
  }

  flushAfter(work: () => void): void {
    this.#nodeContext.rpc.flushAfter(work);
  }

  /** Switches to a new placement; see `RequestSender.switchEpoch`. */
  switchEpoch(nodeContext: NodeContext): void {
    this.#nodeContext = nodeContext;
    this.#sender.switchEpoch(nodeContext);
    this.#timestampQueries.switchEpoch(nodeContext);
  }

  /** Reads one page of a cluster-wide scan. `localResponder` serves the scan requests that are addressed to this node. */
  scan(request: ScanRequest, localResponder: () => LocalResponder): Promise<ScanOutcome> {
    return this.#queueScanStep(request, (nodeContext, options) =>
      coordinateScan(nodeContext, localResponder(), { ...request, ...options }),
    );
  }

  /** Has the replicas count the keys of some token ranges. It is admitted like a page of a scan. */
  countRanges(request: RangeCountRequest, localResponder: () => LocalResponder): Promise<RangeCountOutcome> {
    return this.#queueScanStep(request, (nodeContext, options) =>
      coordinateCount(nodeContext, localResponder(), { ...request, ...options }),
    );
  }

  async #queueScanStep<Outcome extends { readonly kind: string }>(
    request: ScanStepRequest,
    step: ScanStep<Outcome>,
  ): Promise<Outcome | ScanFailure> {
    request.timeline?.enter('overload');
    if (this.#scanCount++ >= replicaLimits.scanPagesInFlightMax)
      await new Promise<void>((start) => this.#waitingScans.push(start));
    try {
      return await this.#admitScanStep(request, step);
    } finally {
      this.#scanCount--;
      this.#waitingScans.shift()?.();
    }
  }

  async #admitScanStep<Outcome extends { readonly kind: string }>(
    request: ScanStepRequest,
    step: ScanStep<Outcome>,
  ): Promise<Outcome | ScanFailure> {
    const { config, clock } = this.#nodeContext;
    const { r = config.quorum.r, timeoutMs = config.timing.requestTimeoutMs, client } = request;
    const deadlineMs = clock.monotonicNow() + timeoutMs;
    const refusal = await this.enter(client, 'read', admissionWaitFraction * timeoutMs);
    if (refusal !== undefined) return { kind: 'unavailable', answered: 0, required: r, ...refusal };
    request.timeline?.enter('replicas');
    try {
      return await this.#sender.runScanStep(
        (nodeContext, remainingMs) =>
          step(withSpan(nodeContext, client?.span), { r, timeoutMs: remainingMs }),
        deadlineMs,
      );
    } finally {
      this.gate.leave(notSampled, false);
    }
  }

  /** Refuses new and waiting requests. */
  stop(): void {
    this.#isStopping = true;
    this.stallDetector.stop();
    this.#sender.stop();
    this.#timestampQueries.stop();
    this.#largeWriteLimiter.stop();
    for (const limiter of Object.values(this.workLimiters)) limiter.stop();
    this.gate.stop();
  }

  /** Returns true if the read starts now. Otherwise it has been refused or queued. */
  #admitRead(read: ReadRequest): boolean {
    const r = read.options?.r ?? this.#nodeContext.config.quorum.r;
    const problem = this.validate(read, r, 'r');
    if (problem === undefined && (read.options?.isAdmitted === true || this.gate.tryEnter())) return true;
    const refuse = (reason: Refusal): void =>
      read.onOutcome({ kind: 'unavailable', answered: 0, required: r, ...reason });
    if (problem === undefined) this.#waitForAdmission(this.#readQueue, { request: read, refuse, quorum: r });
    else refuse(problem);
    return false;
  }

  /** Returns true if the write starts now. Otherwise it has been refused or queued. */
  #admitWrite(write: WriteRequest): boolean {
    const { config } = this.#nodeContext;
    const w = write.options?.w ?? config.quorum.w;
    const problem =
      this.validate(write, w, 'w') ?? validateNotReserved(write) ?? validateValue(config, write);
    const isLarge = LargeWriteLimiter.isLarge(write);
    if (problem === undefined && !isLarge && this.gate.tryEnter()) return true;
    const refuse = (reason: Refusal): void => write.onOutcome({ kind: 'refused', ...reason });
    const waiter = { request: write, refuse, quorum: w };
    if (problem !== undefined) refuse(problem);
    else if (isLarge) this.#queueLargeWrite(waiter);
    else this.#waitForAdmission(this.#writeQueue, waiter);
    return false;
  }

  /** Queues a large write behind earlier large writes. */
  #queueLargeWrite(waiter: QueuedRequest<WriteRequest>): void {
    const { request: write, refuse } = waiter;
    const refuseAndRelease = (reason: Refusal): void => {
      refuse(reason);
      this.#largeWriteLimiter.release(write);
    };
    write.timeline?.enter('overload');
    this.#largeWriteLimiter.acquire(write, {
      start: () => {
        write.timeline?.enter('replicas');
        if (this.gate.tryEnter()) this.#startWrites([write], 0);
        else this.#waitForAdmission(this.#writeQueue, { ...waiter, refuse: refuseAndRelease });
      },
      refuse: (reason) => refuse(this.#refusalFor(reason)),
    });
  }

  /** Returns the reason why this node must refuse the request regardless of its load, or undefined if there is none. */
  validate(
    request: Pick<TokenKey, 'keyLength'>,
    quorum: number,
    quorumName = 'the quorum',
  ): Refusal | undefined {
    const { n } = this.#nodeContext.config.quorum;
    if (this.#isStopping) return this.#refusals.stopping;
    const keyProblem = validateKeyLength(request);
    if (keyProblem !== undefined) return keyProblem;
    if (!Number.isInteger(quorum) || quorum < 1 || quorum > n) {
      return { code: 'BAD_REQUEST', message: `${quorumName} must be a whole number from 1 to ${n}` };
    }
    return this.#isQuorumUnreachable(quorum) ? this.#noPeersRefusal : undefined;
  }

  #refusalFor(reason: RefusalReason | WorkRefusal): Refusal {
    return reason === 'no-peers' ? this.#noPeersRefusal : this.#refusals[reason];
  }

  /** The error to return when this node has reached too few peers since it started. */
  get #noPeersRefusal(): Refusal {
    const { config, isUp, serving } = this.#nodeContext;
    if (serving?.foundingRefusal !== undefined)
      return { code: 'NOT_READY', message: `${serving.foundingRefusal}. The request was not executed` };
    const missingPeers = config.members.map(({ id }) => id).filter((id) => !isUp(id));
    const missingText = missingPeers.length === 0 ? 'enough other nodes' : missingPeers.join(', ');
    const message = `${config.id} has not reached ${missingText} since it started; the request was not executed. Try another node, or start the missing nodes`;
    return { code: 'NOT_READY', message };
  }

  #isQuorumUnreachable(quorum: number): boolean {
    return this.#nodeContext.serving?.isQuorumUnreachable(quorum) === true;
  }

  /** Queues a request for admission. Requests that are admitted in the same tick start together. */
  #waitForAdmission<Request extends ClientRequest<never>>(
    queue: RequestQueue<Request>,
    waiter: QueuedRequest<Request>,
  ): void {
    const { request } = waiter;
    const timeoutMs = request.options?.timeoutMs ?? this.#nodeContext.config.timing.requestTimeoutMs;
    queue.add(waiter);
    request.timeline?.enter('overload');
    void this.gate
      .wait({ client: request.client, waitMsMax: admissionWaitFraction * timeoutMs })
      .then((admission) => {
        if (admission.kind === 'refused') {
          queue
            .dequeue(waiter, 'last')
            ?.refuse(this.#onNotAdmitted(request.client, queue.access, admission.reason));
          return;
        }
        const dequeued = queue.dequeue(waiter, 'first');
        if (dequeued !== undefined && this.#isQuorumUnreachable(dequeued.quorum)) {
          // While the request waited, it turned out that too few peers are reachable.
          this.gate.leave(notSampled, false);
          dequeued.refuse(this.#noPeersRefusal);
          return;
        }
        dequeued?.request.timeline?.enter('replicas');
        if (dequeued !== undefined) queue.admitted.push(dequeued.request);
        queue.waitedMs = Math.max(queue.waitedMs, admission.waitedMs);
        if (this.#isStartScheduled) return;
        this.#isStartScheduled = true;
        this.#nodeContext.clock.setImmediate(() => {
          this.#isStartScheduled = false;
          this.#startAdmitted();
        });
      });
  }

  /** Starts all admitted requests. */
  #startAdmitted(): void {
    const [readQueue, writeQueue] = [this.#readQueue, this.#writeQueue];
    if (readQueue.admitted.length > 0) this.#startReads(readQueue.admitted.splice(0), readQueue.waitedMs);
    if (writeQueue.admitted.length > 0) this.#startWrites(writeQueue.admitted.splice(0), writeQueue.waitedMs);
    readQueue.waitedMs = writeQueue.waitedMs = 0;
  }

  #startReads(reads: readonly ReadRequest[], waitedMs: number): void {
    if (reads.length === 0) return;
    const finish = this.#createCompletionCallback(readReflectsLoad, this.durations.forRead, waitedMs);
    this.#sender.sendReads(reads, waitedMs, (read, outcome) => {
      finish(read, outcome && this.#chooseSibling(outcome));
      if (outcome === undefined) this.#groupRequests().get([read]);
    });
  }

  /**
   * If the key has siblings, picks one of them as the result of an ordinary read. `outcome.record` still holds them
   * all.
   */
  #chooseSibling(outcome: ReadOutcome): ReadOutcome {
    if (outcome.kind !== 'found' || outcome.record === undefined || !hasSiblings(outcome.record))
      return outcome;
    const { record, answered, required } = outcome;
    const version = visibleVersion(record.version, this.#nodeContext.clock.wallNow());
    return { kind: 'found', version, record, answered, required };
  }

  #startWrites(writes: readonly WriteRequest[], waitedMs: number): void {
    if (writes.length === 0) return;
    const finish = this.#createCompletionCallback(writeReflectsLoad, this.durations.forWrite, waitedMs);
    const onOutcome: OnRequestDone<WriteRequest, WriteOutcome> = (write, outcome) => {
      const isLarge = LargeWriteLimiter.isLarge(write);
      if (this.#writeListener.isActive && outcome !== undefined && outcome.kind !== 'refused')
        this.#writeListener.onWrite(write);
      finish(write, outcome);
      if (isLarge) this.#largeWriteLimiter.release(write);
      if (outcome === undefined) this.#groupRequests().put([write]);
    };
    const refuse = (write: WriteRequest, refusal: Refusal): void =>
      onOutcome(write, { kind: 'refused', ...refusal });
    const proceed = (queried: readonly WriteRequest[], elapsedMs: number): void => {
      const { nodeClock } = this.#nodeContext;
      // A causal context can lift the clock above its saved bound, so it comes before the reservation (B1).
      for (const { options } of queried)
        if (options?.context !== undefined) nodeClock.observe(options.context);
      const reservation = nodeClock.reserve();
      if (reservation === undefined && this.#timestampQueue.isOpen) {
        this.#sender.sendWrites(queried, elapsedMs, onOutcome);
        return;
      }
      const stamp = (): SendHeldWrites => this.#sender.stampWrites(queried, onOutcome);
      this.#timestampQueue.hold({ writes: queried, waitedMs: elapsedMs, stamp, refuse }, reservation);
    };
    this.#timestampQueries.add({ writes, waitedMs, proceed, refuse });
  }

  /**
   * Returns the callback that finishes each request of a batch. The callback releases the request's admission slot and delivers the
   * outcome, if there is one. If the batch is sampled, `selectHistogram` selects the histogram for its latency.
   */
  #createCompletionCallback<Outcome>(
    reflectsLoad: (outcome: Outcome) => boolean,
    selectHistogram: (outcome: Outcome) => LatencyHistogram,
    waitedMs: number,
  ): OnRequestDone<ClientRequest<Outcome>, Outcome> {
    const startedAtMs = this.gate.startSample();
    const { clock } = this.#nodeContext;
    return (request, outcome) => {
      const hasSlot = request.options?.isAdmitted !== true;
      if (outcome === undefined) {
        if (hasSlot) this.gate.leave(notSampled, false);
        return;
      }
      if (startedAtMs !== notSampled)
        selectHistogram(outcome).add(clock.monotonicNow() - startedAtMs + waitedMs);
      if (hasSlot) this.gate.leave(startedAtMs, reflectsLoad(outcome));
      request.onOutcome(outcome);
    };
  }
}

/** The errors that admission control returns to clients, by refusal reason. */
function createAdmissionRefusals(
  nodeId: NodeId,
): Readonly<Record<Exclude<RefusalReason, 'no-peers'> | WorkRefusal, Refusal>> {
  const advice = 'Try another node, or retry later with backoff';
  return {
    'too-late': {
      code: 'OVERLOADED',
      message: `${nodeId} is overloaded: the request waited too long in the queue and was not executed. ${advice}`,
    },
    full: {
      code: 'OVERLOADED',
      message: `${nodeId} is overloaded: its queue is full (${replicaLimits.admissionQueueMax} requests), so the request was not executed. ${advice}`,
    },
    'too-much-work': {
      code: 'OVERLOADED',
      message: `${nodeId} is overloaded with commands on many keys or large values, so this one was not executed. ${advice}`,
    },
    switching: {
      code: 'NOT_READY',
      message: `${nodeId} is switching to a new cluster configuration; the request was not executed. ${advice}`,
    },
    'client-gone': clientGoneRefusal,
    stopping: { code: 'STOPPING', message: `${nodeId} is stopping; try another node` },
  };
}

/** True if the latency of this outcome reflects the load. */
function writeReflectsLoad(outcome: WriteOutcome): boolean {
  return outcome.kind === 'stored';
}

function readReflectsLoad(outcome: ReadOutcome): boolean {
  if (outcome.kind !== 'found') return outcome.kind === 'missing';
  const { record } = outcome;
  const valueBytes = record === undefined ? outcome.version.value.length : valueByteLength(record);
  return valueBytes <= sampledValueBytesMax;
}
