/**
 * One request of a connection, from its arrival to its reply.
 *
 * For a plain read or write (`GET key`, `SET key value`), the store calls this object directly with the outcome, so no closure is
 * allocated. Instances are not pooled: storing new references in old-generation objects costs the garbage collector more than allocation
 * does.
 */

import type { Token } from '../../../core/ring/token.ts';
import type { Span } from '../../../ports/tracing.ts';
import type {
  ReadMemoryBudget,
  ReadOutcome,
  WriteOutcome,
} from '../../../replica/requests/api/request-outcomes.ts';
import type { Reservation } from '../../memory/reservation.ts';
import type { BatchedRead, BatchedWrite } from '../../operations/request-batcher.ts';
import { extractKeys, type Call, type Command } from '../command/command.ts';
import { lookupCommand } from '../command/command-table.ts';
import type { MeteredRequest } from '../memory/operation-meter.ts';
import type { PlainCommandReader } from '../protocol/plain-command.ts';
import type { ProtocolVersion, Reply } from '../protocol/reply.ts';
import type { Session } from '../session.ts';
import { readToReply, errorToReply, writeErrorToReply, writeToReply } from '../engine/store-replies.ts';

/**
 * Which requests may run concurrently with this one:
 *
 * - `read`: other reads, and writes of other keys.
 * - `write`: requests on other keys.
 * - `exclusive`: none.
 * - `publish`: later requests, and other `publish` requests. This request waits for all earlier requests that are not `publish`.
 */
export type RequestAccess = 'read' | 'write' | 'exclusive' | 'publish';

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
const noToken: Token = { high: 0, low: 0 };

export class PendingRequest implements BatchedRead, BatchedWrite, MeteredRequest, ReadMemoryBudget {
  readonly #requester: Requester;
  access: RequestAccess = 'exclusive';
  /** The hash of the key or key group. Requests with different tokens have different keys or groups. */
  token = noToken;
  requestBytes = 0;
  /** Whether this is a plain read or write. If so, the next four fields hold its key and the value to write. */
  isPlain = false;
  source = noBytes;
  keyStart = 0;
  keyLength = 0;
  value = noBytes;
  /** The length of the key's database prefix. */
  prefixLength = 0;
  /** The request's command; may be undefined for a plain read or write. */
  command: Command | undefined = undefined;
  /**
   * The request's arguments, including the command name. For a plain read or write, this may be only the name. Cleared once the request has
   * run.
   */
  args = noArgs;
  /** Whether this request may be batched with other updates of the same key or key group. Those updates must also have this flag. */
  batchesByKey = false;
  /** Whether the request can wake a blocked client. If so, the request waits for earlier writes to other keys. */
  mayWake = false;
  /** Whether the request is a waking write that runs together with its neighbours (waking-writes.ts). */
  isParked = false;
  /**
   * Whether the request is forwarded to the key's home region. That region preserves request order, so
   * forwarded requests can be pipelined.
   */
  needsForwarding = false;
  isRunning = false;
  /** The tracing span; set only while a traced request runs. */
  span: Span | undefined = undefined;
  /** When the request started, on the monotonic clock. */
  startedAtMs = 0;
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

  get memory(): ReadMemoryBudget {
    return this;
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
    const { source, keyStart, keyLength, prefixLength } = this;
    keyspaceEvents.emit(
      source.subarray(keyStart + prefixLength, keyStart + keyLength),
      ['set'],
      database.index,
    );
  }

  onThrown(error: unknown): void {
    if (!this.isRunning) return;
    const isWrite = this.isPlain && this.access === 'write';
    this.#requester.settle(this, isWrite ? writeErrorToReply(error) : errorToReply(error));
  }

  /** Adds the database prefix to the key of a plain read or write. */
  addKeyPrefix(prefix: Buffer): void {
    const { source, keyStart, keyLength } = this;
    this.source = Buffer.concat([prefix, source.subarray(keyStart, keyStart + keyLength)]);
    this.keyStart = 0;
    this.keyLength = this.source.length;
    this.prefixLength = prefix.length;
    this.token = this.#requester.session.node.partitioner.tokenOf(this.source);
  }

  /** Stores the reply and releases the request's data. */
  setReply(reply: Reply, replyBytes: number): void {
    this.isRunning = false;
    this.source = noBytes;
    this.value = noBytes;
    this.command = undefined;
    this.args = noArgs;
    this.reply = reply;
    this.replyBytes = replyBytes;
  }
}

/** Creates the queue entry for a `GET` or `SET` from the parser's fast path. */
export function createPlainRequest(requester: Requester, reader: PlainCommandReader): PendingRequest {
  const { access, nameArgs, source, keyStart, keyLength, valueStart, valueLength } = reader;
  const pending = new PendingRequest(requester);
  pending.args = nameArgs;
  pending.isPlain = true;
  pending.access = access;
  pending.source = source;
  pending.keyStart = keyStart;
  pending.keyLength = keyLength;
  pending.token = requester.session.node.partitioner.tokenOf(source, keyStart, keyStart + keyLength);
  if (access === 'write') pending.value = source.subarray(valueStart, valueStart + valueLength);
  const { prefix } = requester.session.server.database;
  if (prefix.length > 0) pending.addKeyPrefix(prefix);
  pending.requestBytes = reader.requestBytes;
  return pending;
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
    if (command.publishes === true) pending.access = 'publish';
    const { batchesByGroup } = command;
    const [firstKey] = batchesByGroup === undefined ? [] : extractKeys(command, args);
    const { session } = requester;
    const group = firstKey && session.node.groupOf(session.toStoredKey(firstKey));
    if (group !== undefined) {
      pending.batchesByKey = batchesByGroup?.(args) === true;
      pending.token = session.node.partitioner.tokenOf(group);
      return pending;
    }
    const { keyIndex, isPipelineBarrier, mayWake = false } = command;
    const [key, secondKey] = keyIndex === undefined ? extractKeys(command, args) : [args[keyIndex]];
    // A request with no key, or with several keys, runs alone.
    if (key === undefined || secondKey !== undefined || isPipelineBarrier?.(args) === true) return pending;
    // A new expiry for an active-active key is a quorum read and write, which no queue keeps in order.
    pending.batchesByKey =
      command.batchesByKey === true && !(command.changesOnlyExpiry === true && session.isActiveActive(key));
    pending.mayWake = typeof mayWake === 'function' ? mayWake(args) : mayWake;
    pending.access = command.flags[0] === 'readonly' ? 'read' : 'write';
    const { prefix } = requester.session.server.database;
    pending.token = session.node.partitioner.tokenOf(
      prefix.length === 0 ? key : Buffer.concat([prefix, key]),
    );
    if (command.fastPathArgCount === args.length) {
      pending.isPlain = true;
      pending.source = key;
      pending.keyLength = key.length;
      pending.value = args[2] ?? noBytes;
      if (prefix.length > 0) pending.addKeyPrefix(prefix);
    }
  } catch (error) {
    pending.reply = errorToReply(error);
  }
  return pending;
}

/** Returns the command and arguments of a request. For a plain read or write, the arguments are rebuilt from the key and value. */
export function toCall(pending: PendingRequest): Call {
  const { isPlain, access, source, keyStart, keyLength, prefixLength, value } = pending;
  if (!isPlain && pending.command !== undefined) return { command: pending.command, args: pending.args };
  const key = source.subarray(keyStart + prefixLength, keyStart + keyLength);
  const args = [...pending.args.slice(0, 1), key, ...(access === 'read' ? [] : [value])];
  return { command: lookupCommand(args), args };
}
