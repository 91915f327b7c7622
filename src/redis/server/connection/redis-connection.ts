/**
 * One connection that speaks the Redis protocol: reads requests, and writes replies in the same order.
 *
 * Limits apply to the number of running requests, the size of received requests, and the size of unsent replies. At a limit, the connection
 * stops parsing and reading, so the client gets backpressure instead of errors. Replies are charged to the node's reply budget
 * (memory/reservation.ts). A request that finds no memory runs again once all earlier replies have been sent, and the memory is reserved.
 *
 * A client may read only once it has sent its whole pipeline. So while it leaves its replies unread, the connection keeps reading, and holds
 * the input (held-input.ts). If there is no room for that, the rest of the pipeline is refused (refusals.ts).
 *
 * A client is disconnected if it reads nothing for `unreadReplyTimeoutMs`, or stalls in the middle of a request for `stallMs`. A subscriber with too
 * many unsent pub/sub messages is also disconnected, since publishers can't be slowed down.
 */

import type { CancelTimer } from '../../../ports/clock.ts';
import type { StepDownCause } from '../../../node/master/master-tracker.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { Reservation } from '../../../serving/memory/reservation.ts';
import { logLongPipeline, logSlowReader } from '../../../serving/sockets/slow-readers.ts';
import { ConnectionMemory } from './connection-memory.ts';
import { HeldInput } from './held-input.ts';
import { OrphanedRequests, recordUnstartedWrites } from './orphaned-requests.ts';
import { PendingQueue, QueueReplyOrder } from './pending-queue.ts';
import { DepartureTimer } from '../../../serving/operations/departure-timer.ts';
import { acceptWaitMsOf } from '../../../serving/operations/listen-backlog.ts';
import { releaseWhenSent, writeChunks, type ClientSocket } from './client-socket.ts';
import { answerUnfinished, drainRefusal, drainUnblockedReply, dropSubscriptions } from './drain-replies.ts';
import { stages, type RedisConnectionContext } from './connection-state.ts';
import {
  createPendingRequest,
  createRefusedRequest,
  PendingRequest,
  type Requester,
} from './pending-request.ts';
import { pipelineRefusal, Refusals } from './refusals.ts';
import { RequestRunner } from './request-runner.ts';
import { ArgumentMemory } from '../../memory/argument-memory.ts';
import { moveOffHeap } from '../../memory/reply-builder.ts';
import { BacklogMeter } from '../../engine/pipeline/wait-meters.ts';
import { errorReply, measureReply, type ErrorReply, type Reply } from '../../protocol/reply.ts';
import { ProtocolError, RequestParser } from '../../protocol/request-parser.ts';
import { sampleIntervalMs } from '../admin/recent-rates.ts';
import type { Session } from '../session.ts';
import { disconnectedReply } from '../../engine/blocking/blocked-clients.ts';

const { unreservedBytesMax } = clientLimits;
const emptyReply: Reply = { kind: 'sequence', replies: [] };
/**
 * While requests are waiting to start, the connection keeps reading from the socket until this many unparsed bytes are buffered. Reading is
 * the only way to detect that the client has closed the connection.
 */
const readAheadBytes = 16 * 1024;
/** An EOF behind this much held input would not have been read yet: it is the read-ahead, and one chunk from the socket. */
const hiddenEndBytesMin = readAheadBytes + 64 * 1024;
/** How much held input is parsed before other clients get their turn. Node.js reads as much from a socket in one tick. */
const heldBytesPerTurnMax = 2 * 1024 * 1024;

export class RedisConnection implements Requester {
  readonly session: Session;
  readonly #socket: ClientSocket;
  readonly #context: RedisConnectionContext;
  readonly #onClosed: () => void;
  readonly #parser: RequestParser;
  readonly #heldInput: HeldInput;
  readonly #queue = new PendingQueue();
  readonly #runner: RequestRunner;
  readonly #departure: DepartureTimer;
  readonly #memory: ConnectionMemory;
  readonly #argumentMemory: ArgumentMemory;
  /** A parsed request that cannot be accepted yet. */
  #waitingRequest: PendingRequest | undefined;
  #unflushedBytes = 0;
  /** The number of unparsed bytes, and whether they are an incomplete request. */
  #unparsedBytes = 0;
  #hasPartialRequest = false;
  /** Whether the parser needs more input: all complete requests have been started, and no input is held. */
  #needsInput = true;
  /** Whether the socket's write buffer is full, because the client is not reading its replies. */
  #isWriteBlocked = false;
  /** Whether new input has to wait, in the socket or as held input, and whether it had to since the connection was last idle. */
  #isThrottled = false;
  #wasThrottled = false;
  /** The writes that have been accepted since the connection last had no request. A transaction counts once. */
  #writeCountSinceIdle = 0;
  /** Whether a cancelled request has got no reply. The client would take any later reply for that one. */
  #hasSkippedReply = false;
  /** Whether the node has closed the socket. The requests that have not started are then dropped. */
  #isCutOff = false;
  #isFlushScheduled = false;
  #isPumping = false;
  #stage: number = stages.open;
  /** Set once requests are refused instead of accepted. */
  #refusals: Refusals | undefined;
  /** Whether the socket is still being read during `handOver`; undefined before it. */
  #handOverInput: 'reading' | 'paused' | undefined;
  #timers: CancelTimer[] | undefined;
  #orphans: OrphanedRequests | undefined;
  #timeoutMs = 0;
  #backlogMeter: BacklogMeter | undefined;
  #wasAtLimit = false;

  /** `onClosed` is called once the socket has closed, and no further request will start. */
  constructor(socket: ClientSocket, session: Session, context: RedisConnectionContext, onClosed: () => void) {
    this.#onClosed = onClosed;
    this.#socket = socket;
    this.session = session;
    session.push = (reply) => this.#push(reply);
    session.hangUp = (reason) => this.#disconnect(reason);
    session.drain = (cause) => this.#stepDown(cause);
    session.onBlocked = () => this.#heldInput.hasEnded && this.#scheduleFlush();
    session.hasHeldInput = () => this.#heldInput.bytes > 0;
    session.countUnsentBytes = () => this.#unsentBytes;
    this.#context = context;
    this.#runner = new RequestRunner(this, context);
    this.#departure = new DepartureTimer(
      session.presence,
      context.stalls,
      { now: session.server.wallNow, after: session.server.after },
      acceptWaitMsOf(socket),
    );
    this.#memory = new ConnectionMemory(session, this.#queue, context);
    this.#heldInput = new HeldInput(context);
    context.stats.connectionsReceived++;
    // A client that has not authenticated reserves nothing, since its request is refused once it exceeds `exemptBytesMax`.
    const admitArgs = (count: number): boolean =>
      this.#memory.isUnauthenticated || this.#argumentMemory.tryAdmit(count);
    this.#parser = new RequestParser(context.limits, admitArgs);
    this.#argumentMemory = new ArgumentMemory(context.argumentBudget, this.#queue, (refusal) => {
      if (refusal !== undefined) this.#parser.refuse(refusal);
      this.#pump();
    });
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.on('end', () => this.#onEnd());
    socket.on('drain', () => this.#onDrain());
    socket.on('timeout', () => this.#onTimeout());
    socket.on('error', () => this.#onError());
    socket.on('close', () => this.#onSocketClosed());
  }

  /** Stops accepting requests, and closes the connection once all pending replies are sent. */
  stop(): void {
    this.#advanceTo(stages.finishing);
    this.#waitingRequest = undefined;
    this.#heldInput.clear();
    this.#updateBackpressure();
    this.#closeIfDone();
  }

  /** Answers the unfinished requests without waiting for their results, and closes the connection. */
  stopNow(): void {
    if (this.#stage >= stages.ending) return;
    this.#runner.close();
    if (this.#refusals?.areOwed !== true) dropSubscriptions(this.#queue);
    answerUnfinished(this.#queue, this);
    this.#flush();
    this.stop();
    this.#departure.onNodeClosed();
    // This cancels queued requests, and puts back an element that is still being popped.
    this.session.onDisconnect();
  }

  /**
   * Closes the connection between two pipelines, without errors if its requests finish within `graceMs`. A busy connection is read for
   * `handOverReadMs` more, since a pipeline may arrive in parts. Later requests are neither run nor answered, so they are safe to resend.
   */
  handOver(graceMs: number): void {
    if (this.#isLeaving || this.#stage >= stages.ending) return;
    const { handOverReadMs } = this.#context.limits;
    this.#readRestOfPipeline();
    this.#after(Math.max(0, graceMs - handOverReadMs), () => this.#drain(handOverReadMs));
    this.#pump();
    this.#closeIfDone();
  }

  #readRestOfPipeline(): void {
    this.#handOverInput = 'reading';
    this.#after(this.#context.limits.handOverReadMs, () => {
      if (this.#refusals !== undefined) return;
      this.#handOverInput = 'paused';
      this.#scheduleFlush();
    });
  }

  #stepDown(cause: StepDownCause): void {
    if (this.#isLeaving || this.#stage >= stages.ending) return;
    const { observer, limits } = this.#context;
    observer.count('redis.disconnected.failover');
    if (cause === 'planned') this.handOver(limits.drainMs);
    else this.#drain(limits.drainMs);
  }

  /** Refuses further requests, gives the accepted ones `graceMs` to finish, and closes the connection. */
  #drain(graceMs: number): void {
    this.#refusals = new Refusals(drainRefusal);
    this.#after(graceMs, () => this.stopNow());
    this.session.waiter?.unblock(drainUnblockedReply);
    this.#pump();
    this.#closeIfDone();
  }

  /** Refuses all requests that have not been accepted. The client can then finish its write, and read why. */
  #refusePipeline(): void {
    const { observer, limits } = this.#context;
    observer.count('redis.disconnected.pipeline_too_long');
    logLongPipeline(observer, this.session);
    this.#refusals = new Refusals(pipelineRefusal);
    this.#after(limits.stallMs, () => this.#stage < stages.ending && this.destroy());
    this.#scheduleFlush();
  }

  /** Starts a timer that ends with the connection. */
  #after(delayMs: number, action: () => void): void {
    (this.#timers ??= []).push(this.session.server.after(delayMs, action));
  }

  get #isLeaving(): boolean {
    return this.#refusals !== undefined || this.#handOverInput !== undefined;
  }

  get idleSinceMs(): number | undefined {
    const { isSubscriberOrMonitor, lastCommandAtMs } = this.session;
    const hasInput = this.#hasPartialRequest || this.#heldInput.bytes > 0;
    return this.#queue.length === 0 && !hasInput && !isSubscriberOrMonitor ? lastCommandAtMs : undefined;
  }

  get #unsentBytes(): number {
    return this.#unflushedBytes + this.#socket.writableLength;
  }

  destroy(): void {
    if (this.#stage < stages.ending) this.#departure.onNodeClosed();
    this.#isCutOff = true;
    if (this.#socket.closed) this.#close();
    else this.#socket.destroy();
  }

  /** Called at the end of a tick in which requests have run. Sends the finished replies, and starts any requests that were waiting. */
  onTickEnd(): void {
    this.#isFlushScheduled = false;
    if (this.#stage === stages.closed) return;
    this.#flush();
    this.#pump();
    if (this.#wasAtLimit || !this.#needsInput) this.#measureBacklog();
    this.#closeIfDone();
  }

  /**
   * Writes the finished replies at the head of the queue to the socket, in one write. It does so even if the client is not reading, since
   * encoded replies take no heap.
   */
  #flush(): void {
    const { encoder } = this.#context;
    let reservations: Reservation[] | undefined;
    for (let head = this.#queue.head; head?.reply !== undefined; head = this.#queue.head) {
      const reply = head.reply.kind === 'error' ? this.#preventResend(head, head.reply) : head.reply;
      this.#hasSkippedReply ||= reply === disconnectedReply;
      if (!this.#hasSkippedReply) encoder.encode(reply, head.protocol);
      this.#unflushedBytes -= head.replyBytes;
      if (head.existingReservation !== undefined) (reservations ??= []).push(head.existingReservation);
      this.#queue.shift();
      // The request may outlive its reservation: the store keeps a batch of requests until the slowest has finished.
      head.reply = undefined;
    }
    this.#context.stats.outputBytes += writeChunks(this.#socket, encoder.take());
    if (this.#socket.writableLength === 0) encoder.rewind();
    this.#isWriteBlocked = this.#socket.writableNeedDrain;
    if (reservations !== undefined) releaseWhenSent(this.#socket, reservations);
    const { head } = this.#queue;
    const onHeadOfQueue = this.#isWriteBlocked ? undefined : head?.onHeadOfQueue;
    if (head !== undefined && onHeadOfQueue !== undefined) {
      head.onHeadOfQueue = undefined;
      onHeadOfQueue();
    }
  }

  /**
   * After `TRYAGAIN`, go-redis sends the whole pipeline again, including the writes that succeeded. So the code becomes `BUSY` if other writes
   * arrived alongside the request, or may be in the input that has not been parsed yet. A script's own error stays as it is.
   */
  #preventResend({ isWrite }: Pick<PendingRequest, 'isWrite'>, reply: ErrorReply): ErrorReply {
    const isAlone =
      this.#writeCountSinceIdle === Number(isWrite) && this.#needsInput && !this.#hasPartialRequest;
    return isAlone || reply.isFromScript === true
      ? reply
      : { ...reply, text: reply.text.replace(/^TRYAGAIN /, 'BUSY ') };
  }

  reserve(pending: PendingRequest): Reservation {
    return new Reservation(
      this.#memory.replyAccount,
      new QueueReplyOrder(pending, this.#queue, {
        isWriteBlocked: () => this.#isWriteBlocked,
        onWait: () => {
          this.#runner.onMemoryWait(pending);
          this.#scheduleFlush();
        },
      }),
      pending,
    );
  }

  #onData(chunk: Buffer): void {
    // A connection that accepts no more requests discards its input.
    if (this.#stage >= stages.finishing) return;
    const { stats } = this.#context;
    const nowMs = this.session.server.wallNow();
    this.session.lastCommandAtMs = nowMs;
    stats.inputBytes += chunk.length;
    // Use the absolute difference, since the wall clock may have been set back.
    if (Math.abs(nowMs - stats.rates.sampledAtMs) >= sampleIntervalMs) stats.rates.record(nowMs, stats);
    if (this.#needsInput && this.#queue.length === 0 && !this.#isLeaving) {
      this.#wasThrottled = false;
      if (!this.#hasPartialRequest) this.#writeCountSinceIdle = 0;
      this.#departure.onIdleInput(nowMs);
    } else this.#departure.onPipelinedInput();
    if (this.#isWriteBlocked) this.#heldInput.onInputBeforeReading(this.session.server.monotonicNow());
    const isStuck = this.#isWriteBlocked || this.#isThrottled;
    if (this.#heldInput.bytes > 0 || (isStuck && this.#mayHoldInput && this.#heldInput.hasRoom))
      this.#heldInput.push(chunk);
    else this.#parser.push(chunk);
    this.#needsInput = false;
    this.#pump();
    if (!this.#needsInput) this.#measureBacklog();
    if (this.#isLeaving) this.#closeIfDone();
  }

  /** Called when the client half-closes the connection. Its earlier requests are still answered. */
  #onEnd(): void {
    // The EOF waits behind held input, or a long pipeline from `nc` would lose its writes as those of a departed client. It never waits for a
    // command that has blocked, which could take an element for a client that has left.
    this.#heldInput.hasEnded = this.#heldInput.bytes >= hiddenEndBytesMin && !this.session.waiter?.isBlocked;
    if (this.#heldInput.hasEnded) return;
    this.#advanceTo(stages.halfClosed);
    this.#departure.onClientLeft();
    // A client that half-closes may have stopped waiting for replies, so its queued and blocked requests may be cancelled.
    this.session.onDisconnect();
    if (this.#needsInput) this.stop();
  }

  #onDrain(): void {
    if (!this.#isWriteBlocked) return;
    this.#isWriteBlocked = false;
    this.#heldInput.onRepliesRead();
    this.onTickEnd();
  }

  #onError(): void {
    // The client's own write timeout may expire before its pipeline is refused.
    if (this.#isWaitingForRoom) logLongPipeline(this.#context.observer, this.session);
    this.#disconnect('socket_error');
  }

  #onTimeout(): void {
    if (this.#isWaitingForRoom) {
      this.#socket.setTimeout(this.#timeoutMs);
      // The client may be stuck in a write. A reset would tell it no reason, and a proxy would not even pass the reset on.
      if (this.#heldInput.hasRoom) this.#updateBackpressure();
      else this.#refusePipeline();
    } else if (this.#isWriteBlocked) this.#disconnectSlowReader('not_reading');
    else this.#disconnect('silent');
  }

  /** Parses received requests and starts them, within the limits. */
  #pump(): void {
    if (this.#isPumping || this.#stage === stages.closed) return;
    this.#isPumping = true;
    const hasInput = !this.#needsInput;
    const heldBytesBefore = this.#heldInput.bytes;
    while (this.#stage < stages.finishing) {
      const next = this.#waitingRequest ?? this.#parseRequest();
      this.#waitingRequest = undefined;
      if (next === undefined) {
        if (!this.#needsInput || this.#heldInput.bytes === 0) break;
        this.#parser.push(this.#heldInput.shift());
        this.#needsInput = false;
        if (heldBytesBefore - this.#heldInput.bytes < heldBytesPerTurnMax) continue;
        this.#scheduleFlush();
        break;
      }
      if (this.#refusals !== undefined) {
        this.#refusals.add(next);
        continue;
      }
      if (!this.#memory.hasRoomFor(next, this.#unflushedBytes) || !this.#runner.mayAccept(next)) {
        this.#waitingRequest = next;
        next.markQueued();
        break;
      }
      if (next.isWrite) this.#writeCountSinceIdle++;
      this.#queue.begin(next);
      this.#runner.accept(next);
      if (this.session.isClosing) this.#advanceTo(stages.finishing);
    }
    this.#isPumping = false;
    this.#runner.startReady();
    if (hasInput) {
      this.#unparsedBytes = this.#parser.bufferedBytes;
      this.#hasPartialRequest = this.#parser.isPartial;
    }
    if (this.#refusals?.reply === pipelineRefusal) this.session.waiter?.unblock(pipelineRefusal);
    if (this.#handOverInput !== undefined) this.session.waiter?.unblock(disconnectedReply);
    if (this.#handOverInput === 'paused' && this.#needsInput && this.#hasPartialRequest)
      this.#readRestOfPipeline();
    this.#updateMemoryUsage();
    if (this.#heldInput.hasEnded) this.#onEnd();
    if (this.#stage === stages.halfClosed && this.#needsInput) this.stop();
    else this.#updateBackpressure();
  }

  /**
   * Parses the next request. Returns undefined if no complete request is buffered, or if the queue or the socket's write buffer is full.
   */
  #parseRequest(): PendingRequest | undefined {
    const { limits } = this.#context;
    if (this.#needsInput) return undefined;
    const isFull = this.#isWriteBlocked || this.#queue.length >= limits.pipelineMax;
    if (isFull && this.#refusals === undefined) return undefined;
    let args: Buffer[] | undefined;
    try {
      args = this.#parser.next();
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#context.observer.count('redis.protocol_errors');
      this.#rejectAndClose(`ERR Protocol error: ${error.message}`);
      return undefined;
    }
    if (args === undefined) {
      this.#needsInput = !this.#parser.isAwaitingAdmission;
      return undefined;
    }
    const { lastRequestBytes, lastRefusal } = this.#parser;
    const argumentMemory = this.#argumentMemory.take();
    if (lastRefusal === undefined) {
      const pending = createPendingRequest(this, args, lastRequestBytes);
      pending.argumentMemory = argumentMemory;
      return pending;
    }
    argumentMemory?.release();
    return createRefusedRequest(this, args, lastRefusal);
  }

  /** Accepts the reply of a request that has run. The reply is sent at the end of a tick, after all earlier replies. */
  settle(pending: PendingRequest, reply: Reply): void {
    this.#orphans?.release(pending);
    if (this.#stage >= stages.ending) return this.#runner.finish(pending, reply);
    if (reply === disconnectedReply && this.#isLeaving && !this.#mayLeaveUnanswered(pending))
      return this.settle(pending, drainUnblockedReply);
    const replyBytes = measureReply(reply);
    if (pending.isRead) {
      this.#memory.onReadReply(Math.max(replyBytes, pending.refusedBytes));
      if (pending.isBatched && !this.#tryReserveRead(pending, replyBytes)) {
        pending.refusedBytes = 0;
        return void pending.reservation.wait(0).then(
          () => this.#runner.run(pending),
          (error: unknown) => pending.onThrown(error),
        );
      }
    }
    this.#runner.finish(pending, reply, replyBytes);
    if (reply === disconnectedReply) this.stop();
    this.#queue.end(pending);
    pending.argumentMemory?.release();
    if (pending.isSilent && !isSubscriptionReply(reply)) pending.setReply(emptyReply, 0);
    else if (replyBytes <= unreservedBytesMax) pending.setReply(reply, replyBytes);
    else pending.setReply(moveOffHeap(reply, this.session.protocol), replyBytes);
    if (pending.replyBytes > unreservedBytesMax || pending.existingReservation !== undefined)
      pending.reservation.resize(pending.replyBytes);
    pending.protocol = this.session.protocol;
    this.#unflushedBytes += pending.replyBytes;
    this.#scheduleFlush();
    // Requests that were waiting may be able to start now.
    if (!this.#needsInput) this.#pump();
    else if (!this.#isPumping) this.#runner.startReady();
  }

  /** False if the client could resend an applied write along with this blocked request, or take a later reply for its reply. */
  #mayLeaveUnanswered({ isWrite, next }: PendingRequest): boolean {
    return (
      this.#writeCountSinceIdle === Number(isWrite) && next === undefined && this.#refusals === undefined
    );
  }

  /** Whether a batched read got its value, and has memory to keep it. */
  #tryReserveRead(pending: PendingRequest, replyBytes: number): boolean {
    if (pending.refusedBytes > 0) return false;
    return replyBytes <= unreservedBytesMax || pending.admit(undefined, replyBytes) === undefined;
  }

  /** Sends a push message, after all outstanding replies. */
  #push(reply: Reply): void {
    if (this.#stage >= stages.finishing) return;
    if (!this.#memory.hasRoomForMessage(this.#unsentBytes))
      return this.#disconnectSlowReader('messages_not_read');
    const replyBytes = measureReply(reply);
    const pending = new PendingRequest(this);
    pending.setReply(reply, replyBytes);
    pending.protocol = this.session.protocol;
    this.#queue.push(pending);
    this.#unflushedBytes += replyBytes;
    this.#scheduleFlush();
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#context.flushScheduler.add(this);
  }

  /** Sends this error after the replies to all earlier requests, and then closes the connection. */
  #rejectAndClose(text: string): void {
    if (this.#stage >= stages.finishing) return;
    // The error must not overtake the refusals of earlier requests.
    if (this.#refusals !== undefined) return this.stop();
    const pending = new PendingRequest(this);
    pending.reply = errorReply(text);
    this.#queue.push(pending);
    this.#scheduleFlush();
    this.stop();
  }

  /** Updates the node-wide memory totals with this connection's usage. Closes the connection if its requests exceed a memory limit. */
  #updateMemoryUsage(): void {
    const inputBytes = this.#unparsedBytes + (this.#waitingRequest?.requestBytes ?? 0);
    const verdict = this.#memory.update(inputBytes, this.#unsentBytes, this.#isWriteBlocked);
    if (verdict === 'needs login') {
      this.#rejectAndClose('NOAUTH Authentication required before sending a request this large');
    } else if (verdict === 'over budget') {
      this.#context.observer.count('redis.disconnected.requests_too_large');
      this.#rejectAndClose(
        'BUSY this node has reached its memory limit for pending requests; try again later',
      );
      this.#discardRefusedInput();
    }
  }

  /** A refused connection lingers. If its input stayed in the budget meanwhile, all other uploads would be refused too. */
  #discardRefusedInput(): void {
    this.#parser.discard();
    this.#unparsedBytes = 0;
    // A running `EXEC` may still need the transaction.
    if (this.#queue.runningCount === 0) this.session.transaction = undefined;
    this.#updateMemoryUsage();
  }

  #measureBacklog(): void {
    const isAtLimit = this.#isAtLimit();
    if (isAtLimit || this.#wasAtLimit)
      (this.#backlogMeter ??= new BacklogMeter(this.session)).update({ isAtLimit });
    this.#wasAtLimit = isAtLimit;
  }

  /** Whether input is waiting for the node. A wait for the client to read or for a blocking command does not count. */
  #isAtLimit(): boolean {
    if (this.#needsInput || this.#isWriteBlocked || this.#stage >= stages.finishing) return false;
    const { head, length } = this.#queue;
    if (head?.command?.isBlocking === true) return false;
    return this.#unparsedBytes >= (length < this.#context.limits.pipelineMax ? readAheadBytes : 1);
  }

  /** Whether to keep reading, if there is room. Behind a blocking command, only that shows whether the client has left. */
  get #mayHoldInput(): boolean {
    const isStuck = this.#isWriteBlocked || this.#queue.mayHeadBlock;
    return isStuck && !this.#isLeaving && this.#memory.mayHoldInput;
  }

  get #isWaitingForRoom(): boolean {
    return this.#socket.isPaused() && this.#mayHoldInput;
  }

  #mustThrottle(): boolean {
    if (this.#handOverInput === 'paused' || this.#heldInput.bytes >= readAheadBytes) return true;
    if (this.#needsInput) return false;
    if (this.#handOverInput === 'reading') return this.#unparsedBytes >= this.#context.limits.requestBytesMax;
    return this.#isWriteBlocked || this.#unparsedBytes >= readAheadBytes;
  }

  #updateBackpressure(): void {
    if (this.#socket.destroyed) return;
    const isThrottled = this.#stage < stages.finishing && this.#mustThrottle();
    if (isThrottled && !this.#isThrottled) this.#departure.onReadingPaused();
    else if (!isThrottled && this.#isThrottled) this.#departure.onReadingResumed();
    this.#isThrottled = isThrottled;
    this.#wasThrottled ||= isThrottled;
    const isHolding = isThrottled && this.#mayHoldInput;
    const mustPause = isThrottled && !(isHolding && this.#heldInput.hasRoom);
    if (mustPause !== this.#socket.isPaused()) {
      if (mustPause) this.#socket.pause();
      else this.#socket.resume();
    }
    const { limits } = this.#context;
    let timeoutMs = 0;
    // While its held input is being refused, the client waits for the node.
    if (this.#refusals !== undefined && this.#heldInput.bytes > 0) timeoutMs = 0;
    else if (this.#isWriteBlocked || (isHolding && mustPause)) timeoutMs = limits.unreadReplyTimeoutMs;
    else if (this.#queue.runningCount === 0 && this.#needsInput && this.#hasPartialRequest)
      timeoutMs = limits.stallMs;
    if (timeoutMs !== this.#timeoutMs) {
      this.#timeoutMs = timeoutMs;
      this.#socket.setTimeout(timeoutMs);
    }
  }

  /** Returns whether more may arrive. A client that reads has sent its whole pipeline, but the end may still be in the socket buffers. */
  #awaitRestOfRefusedPipeline(refusals: Refusals): boolean {
    if (refusals.rest === undefined && !this.#isWriteBlocked && this.#needsInput) {
      refusals.rest = 'awaited';
      this.#after(this.#context.limits.lingerMs, () => {
        refusals.rest = 'read';
        this.#scheduleFlush();
      });
    }
    return this.#isWriteBlocked || refusals.rest !== 'read';
  }

  #closeIfDone(): void {
    if (this.#queue.length > 0) return;
    // After a partial request or a pause in reading, the rest of a pipeline may still arrive, and needs its replies.
    const mayBeSending =
      this.#refusals?.reply === pipelineRefusal
        ? this.#awaitRestOfRefusedPipeline(this.#refusals)
        : this.#wasThrottled && this.#handOverInput !== 'paused';
    const expectsInput = this.#hasPartialRequest || mayBeSending;
    if (this.#isLeaving && this.#needsInput && !expectsInput) this.#advanceTo(stages.finishing);
    if (this.#stage !== stages.finishing) return;
    if (this.#socket.closed) return this.#close();
    this.#advanceTo(stages.ending);
    // Half-close and discard the remaining input first. Closing a socket with unread input resets the connection, and the client could lose
    // the last reply. A client that is still sending has not even read the earlier ones.
    const { limits, stats } = this.#context;
    this.#after(limits.stallMs, () => this.destroy());
    this.#socket.once('finish', () => this.#after(limits.lingerMs, () => this.destroy()));
    this.#socket.resume();
    if (this.#refusals === undefined) return void this.#socket.end();
    const { text } = this.#preventResend({ isWrite: false }, this.#refusals.reply);
    this.#refusals.sendAndEnd(this.#socket, text, stats);
  }

  #advanceTo(stage: number): void {
    this.#stage = Math.max(this.#stage, stage);
  }

  #disconnectSlowReader(reason: 'not_reading' | 'messages_not_read'): void {
    // More messages may arrive before the socket's `close` event.
    if (!this.#socket.destroyed) {
      const { address, name } = this.session;
      logSlowReader(this.#context.observer, { address, name, unsentBytes: this.#unsentBytes });
      this.#disconnect(reason);
    }
  }

  #disconnect(reason: string): void {
    if (this.#stage === stages.closed) return;
    this.#context.observer.count(`redis.disconnected.${reason}`);
    if (reason !== 'socket_error') return this.destroy();
    this.#departure.onClientLeft();
    this.#socket.destroy();
  }

  /**
   * The first reply to a client that has closed without waiting provokes a reset. Its accepted requests still run, as after a half-close. So
   * does the rest of its input, unless it has given up, or its pipeline was so long that input is held.
   */
  #onSocketClosed(): void {
    if (this.#stage >= stages.ending || this.#isCutOff || this.#socket.errored === null) return this.#close();
    this.#isWriteBlocked = false;
    if (this.#heldInput.bytes > 0) this.stop();
    this.session.presence.whenGivenUp(() => {
      if (this.#waitingRequest?.isWrite === true) this.session.node.recordDrop('reset');
      this.stop();
    });
    this.#onEnd();
    this.#scheduleFlush();
  }

  #close(): void {
    if (this.#stage === stages.closed) return;
    this.#advanceTo(stages.closed);
    this.#backlogMeter?.update({ isAtLimit: false });
    this.#orphans = new OrphanedRequests(this.#queue, this.#context);
    for (const cancel of this.#timers ?? []) cancel();
    this.session.onDisconnect();
    recordUnstartedWrites(this.#queue, this.#waitingRequest);
    this.#waitingRequest = undefined;
    this.#runner.close();
    this.#heldInput.clear();
    this.#memory.close();
    this.#argumentMemory.close();
    this.#onClosed();
  }
}

/** Replies to subscription commands count as pub/sub messages, which are sent regardless of `CLIENT REPLY`. */
function isSubscriptionReply({ kind }: Reply): boolean {
  return kind === 'sequence';
}
