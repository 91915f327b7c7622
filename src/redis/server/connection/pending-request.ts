/**
 * One request of a connection, from its arrival to its reply.
 *
 * For a plain read or write (`GET key`, `SET key value`), the store calls this object directly with the outcome, so no closure is
 * allocated. Instances are not pooled: storing new references in old-generation objects costs the garbage collector more than allocation
 * does.
 */

import { RequestTimeline, type RequestExplanation } from '../../../core/latency/request-timeline.ts';
import { limits } from '../../../core/limits.ts';
import type { Span } from '../../../ports/tracing.ts';
import type {
  ReadMemoryBudget,
  ReadOutcome,
  WriteOutcome,
} from '../../../node/requests/api/request-outcomes.ts';
import type { Reservation } from '../../../serving/memory/reservation.ts';
import type { BatchedRead, BatchedWrite } from '../../../serving/operations/request-batcher.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import type { Call, Command } from '../../engine/call.ts';
import { formatForError } from '../../command/command-args.ts';
import { lookupCommand } from '../table/command-table.ts';
import type { MeteredRequest } from '../../memory/operation-meter.ts';
import {
  classifyBlindWrite,
  classifyCall,
  isUnordered,
  noToken,
} from '../../engine/pipeline/classify-call.ts';
import { requestKinds, type Lane, type RequestKind } from '../../engine/pipeline/order-rules.ts';
import type { ScheduledRequest } from '../../engine/pipeline/scheduler.ts';
import { CommandError, type ProtocolVersion, type Reply } from '../../protocol/reply.ts';
import type { Session } from '../session.ts';
import {
  readToReply,
  errorToReply,
  writeErrorToReply,
  writeToReply,
  droppedReply,
} from '../../engine/store-replies.ts';
import { Transaction } from '../../engine/transactions/transaction.ts';

/** The connection of a request. */
export interface Requester {
  readonly session: Session;
  /** Accepts the reply of a request that has run. */
  settle(pending: PendingRequest, reply: Reply): void;
  /** Creates the memory reservation of a request. */
  reserve(pending: PendingRequest): Reservation;
}

const noArgs: readonly Buffer[] = [];
const noBytes: Buffer = Buffer.alloc(0);

export class PendingRequest
  implements ScheduledRequest, BatchedRead, BatchedWrite, MeteredRequest, ReadMemoryBudget
{
  readonly #requester: Requester;
  kind: RequestKind = requestKinds.barrier;
  token = noToken;
  tokens: ScheduledRequest['tokens'] = undefined;
  lane: Lane | undefined = undefined;
  needsForwarding = false;
  stage: ScheduledRequest['stage'] = 'unscheduled';
  blocker: ScheduledRequest | undefined = undefined;
  allowsMerges = false;
  mergeLengthMax: number = clientLimits.clientPipelineMax;
  isUsedByScript = false;
  wavesLeft: number = clientLimits.pipelineWavesMax;
  isUnordered: boolean | undefined = undefined;
  /** The size of the request. That of `EXEC` includes the commands of `transaction`. */
  requestBytes = 0;
  /** Set for a plain read or write. The next four fields then hold its key and the value to write. */
  plainAccess: 'read' | 'write' | undefined = undefined;
  source = noBytes;
  readonly keyStart = 0;
  keyLength = 0;
  value = noBytes;
  /** The request's command; undefined for an invalid request. */
  command: Command | undefined = undefined;
  /** The request's arguments, including the command name. Cleared once the request has run. */
  args = noArgs;
  /** For an `EXEC` that can wait in the scheduler, its transaction. The session may have opened the next one by the time it runs. */
  transaction: Transaction | undefined = undefined;
  /** Whether the request may change a key or publish a message. In a transaction, only `EXEC` does. */
  isWrite = false;
  isRunning = false;
  /** The tracing span; set only while a traced request runs. */
  span: Span | undefined = undefined;
  /** When the request started, on the monotonic clock. */
  startedAtMs = 0;
  /** When the request began to wait for its start, on the monotonic clock; 0 if it started at once. */
  queuedAtMs = 0;
  /** The request's timeline, once it has needed one. Most plain reads and writes never do. */
  existingTimeline: RequestTimeline | undefined = undefined;
  /** Whether the command returned its reply without waiting for anything. */
  isImmediate = false;
  mergeCount = 0;
  order = 0;
  usedBytes = 0;
  /** The request's reservation, once it has needed one. */
  existingReservation: Reservation | undefined = undefined;
  /** The reservation for the arguments of a long request. */
  argumentMemory: Reservation | undefined = undefined;
  /** Whether the request is a plain read or write that was passed straight to the store. */
  isBatched = false;
  /** For a batched read: the size of a value that was not fetched, because there was no memory for it. */
  refusedBytes = 0;
  /** Called once the request is at the head of the queue, and the client is reading. */
  onHeadOfQueue: (() => void) | undefined = undefined;
  /** Whether the client has suppressed the reply with `CLIENT REPLY`. */
  isSilent = false;
  reply: Reply | undefined = undefined;
  replyBytes = 0;
  /** The connection's RESP version when the reply was produced. */
  protocol: ProtocolVersion = 2;
  next: PendingRequest | undefined = undefined;

  constructor(requester: Requester) {
    this.#requester = requester;
  }

  get client(): Session {
    return this.#requester.session;
  }

  get reservation(): Reservation {
    return (this.existingReservation ??= this.#requester.reserve(this));
  }

  get timeline(): RequestTimeline {
    const { monotonicNow } = this.#requester.session.server;
    return (this.existingTimeline ??= new RequestTimeline(monotonicNow, 'replicas', this.startedAtMs));
  }

  /** `queuedMs` is the wait before `startedAtMs`. */
  explain(queuedMs: number): RequestExplanation {
    const { monotonicNow } = this.#requester.session.server;
    const timeline = this.isImmediate
      ? new RequestTimeline(monotonicNow, 'execution', this.startedAtMs)
      : this.timeline;
    const explanation = timeline.explain(queuedMs);
    return { ...explanation, runs: explanation.runs + this.mergeCount };
  }

  markQueued(): void {
    this.queuedAtMs ||= this.#requester.session.server.monotonicNow();
  }

  get memory(): ReadMemoryBudget {
    return this;
  }

  get isRevoked(): boolean {
    return this.existingReservation?.account.isClosed === true;
  }

  admit(_subject: unknown, bytes: number): ReturnType<ReadMemoryBudget['admit']> {
    const { reservation } = this;
    if (bytes <= reservation.account.budget.limits.requestBytesMax && reservation.tryGrow(bytes))
      return undefined;
    this.refusedBytes = bytes;
    return { code: 'OVERLOADED', message: 'the read has to wait for memory' };
  }

  /** Receives the outcome of a plain read or write. */
  onOutcome(outcome: ReadOutcome | WriteOutcome): void {
    try {
      this.#requester.settle(this, this.#toReply(outcome));
    } catch (error) {
      this.onThrown(error);
    }
  }

  #toReply(outcome: ReadOutcome | WriteOutcome): Reply {
    switch (outcome.kind) {
      case 'found':
      case 'missing':
      case 'unavailable':
        this.#requester.session.onRead(outcome);
        return readToReply(outcome);
      default:
        this.#onWritten(outcome);
        return writeToReply(outcome);
    }
  }

  /** Records how many replicas acknowledged the write, for the session's next `WAIT`, and emits the keyspace notification. */
  #onWritten(outcome: WriteOutcome): void {
    const { session } = this.#requester;
    if (outcome.kind !== 'refused') session.recordAckCount(outcome.acknowledged);
    const { keyspaceEvents, database } = session.server;
    if (!keyspaceEvents.isEnabled || outcome.kind !== 'stored') return;
    keyspaceEvents.emit(this.args[1] ?? noBytes, ['set'], database.index);
  }

  onThrown(error: unknown): void {
    if (!this.isRunning) return;
    const isWrite = this.plainAccess === 'write';
    this.#requester.settle(this, isWrite ? writeErrorToReply(error) : errorToReply(error));
  }

  /** Makes this request a plain read or write, once its key and its size are set. Adds the database prefix to the key. */
  initPlain(access: 'read' | 'write'): void {
    const { session } = this.#requester;
    const { node, server, transaction } = session;
    const { prefix } = server.database;
    this.isUnordered = isUnordered(session, this.source);
    if (prefix.length > 0) {
      this.source = Buffer.concat([prefix, this.source]);
      this.keyLength = this.source.length;
    }
    this.plainAccess = access;
    this.token = node.partitioner.tokenOf(this.source, 0, this.keyLength);
    if (transaction !== undefined) this.kind = requestKinds.queuing;
    else if (access === 'read') this.kind = requestKinds.read;
    else this.kind = this.isUnordered ? requestKinds.plainWrite : classifyBlindWrite(node, this.source);
    this.isWrite = this.kind.isWrite;
    // A large value is not stored until a later event-loop tick, so the next write could overtake it.
    if (access === 'write' && this.requestBytes <= limits.batchBytesMax) this.lane = 'timestamps';
  }

  /** The name of the command; undefined for an invalid request. */
  get name(): string | undefined {
    return this.command?.name;
  }

  /** Whether the request reads keys, and runs beside other reads. */
  get isRead(): boolean {
    const { kind } = this;
    return (
      kind === requestKinds.read || kind === requestKinds.multiKeyRead || kind === requestKinds.orderedRead
    );
  }

  /** Stores the reply and releases the request's data. */
  setReply(reply: Reply, replyBytes: number): void {
    this.isRunning = false;
    this.source = noBytes;
    this.value = noBytes;
    this.command = undefined;
    this.transaction = undefined;
    this.args = noArgs;
    this.reply = reply;
    this.replyBytes = replyBytes;
  }
}

/** Creates the queue entry for any request from its arguments. For an invalid request, the entry already holds the error reply. */
export function createPendingRequest(
  requester: Requester,
  args: readonly Buffer[],
  requestBytes: number,
): PendingRequest {
  const pending = new PendingRequest(requester);
  pending.args = args;
  pending.requestBytes = requestBytes;
  try {
    const command = lookupCommand(args);
    pending.command = command;
    const [, key] = args;
    if (command.plainArgCount === args.length && key !== undefined) {
      pending.source = key;
      pending.keyLength = key.length;
      pending.value = args[2] ?? noBytes;
      pending.initPlain(command.flags[0] === 'readonly' ? 'read' : 'write');
      return pending;
    }
    const { session } = requester;
    ({
      kind: pending.kind,
      token: pending.token,
      tokens: pending.tokens,
      lane: pending.lane,
      isUnordered: pending.isUnordered,
    } = classifyCall(session, { command, args }));
    pending.isWrite =
      session.transaction === undefined
        ? command.flags.includes('write') || command.publishes === true
        : command.name === 'exec';
    const canWait = pending.kind === requestKinds.exclusive || pending.kind === requestKinds.unorderedWrite;
    if (canWait && session.transaction instanceof Transaction) {
      pending.transaction = session.transaction;
      pending.requestBytes += session.transaction.bytes;
    }
  } catch (error) {
    pending.reply = errorToReply(error);
  }
  return pending;
}

/** Creates the queue entry for a request that the parser has refused with `error`. `args` may lack the trailing arguments. */
export function createRefusedRequest(
  requester: Requester,
  args: readonly Buffer[],
  error: string,
): PendingRequest {
  const pending = new PendingRequest(requester);
  // Quote the command name and first argument, so that a pipelining client can tell which request was refused. A Redis server running
  // `MIGRATE` is such a client.
  const leadingArgs = args.slice(0, 2).map((arg) => formatForError(arg, 128));
  const requestNote = leadingArgs.length === 0 ? '' : ` (in ${leadingArgs.join(' ')})`;
  pending.reply = new CommandError(error + requestNote, 'latin1').reply;
  return pending;
}

/** Returns the command and arguments of a valid request. */
export function toCall({ command, args }: PendingRequest): Call {
  return { command: command ?? lookupCommand(args), args };
}

/** Returns the calls that a request runs: those of its transaction, or else its own. */
export function listCalls(pending: PendingRequest): readonly Call[] {
  return pending.transaction?.calls ?? [toCall(pending)];
}

/** Returns the reply to a command that must not start, because an earlier write of its connection was dropped. */
export function refuseAfterDrop({ client, isWrite }: PendingRequest): Reply {
  if (isWrite) client.node.recordDrop('earlier-drop');
  return droppedReply;
}
