/**
 * A transaction: queues the commands between `MULTI` and `EXEC`, and runs them.
 *
 * The commands run atomically, unless a key is configured to keep siblings, and so has no single value.
 * In that case the commands run one by one, provided that all are idempotent, like `GET`, `SET` and `DEL`. Otherwise the transaction is
 * rejected. The setting `"redisTransactions": "batch"` trades atomicity for speed. With this setting, the commands also run one by one if
 * they are all idempotent and their keys span several key groups.
 *
 * `FLUSHALL` and `FLUSHDB` can't be part of an atomic operation. They split the transaction into two operations: one for the commands
 * before the flush, and one for the commands after it.
 */

import { appendAll } from '../../../core/append.ts';
import { mapSliced, type MaybeSliced } from '../../../core/async/time-slicing.ts';
import { compareTimes } from '../../../core/clock/hybrid-logical-clock.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { authorizeCall } from '../authorize-call.ts';
import { extractKeys } from '../../command/command.ts';
import type { Call } from '../call.ts';
import type { KeyHandle, OperationBody } from '../../command/key-handle.ts';
import { recordChange } from '../../server/connection/call-diagnostics.ts';
import { forwardTransaction } from '../home/forward-calls.ts';
import { HeldMemory, overheadBytes } from '../../memory/held-memory.ts';
import { OperationMeter, type MeteredRequest } from '../../memory/operation-meter.ts';
import { findForwardingRegion, planTransaction } from '../plan.ts';
import {
  arrayReply,
  CommandError,
  errorReply,
  measureReply,
  simpleReply,
  OperationAbortedError,
  type Reply,
} from '../../protocol/reply.ts';
import { addRemoteReceivers } from '../../server/pubsub/remote-receivers.ts';
import { toKeyword } from '../../command/command-args.ts';
import { runNestedCall, runCall, runOnHandle, runPlanned } from '../run-call.ts';
import type { OpenTransaction, Session, WatchedKey } from '../../server/session.ts';
import { distinct, mapInBatches, computeBatchSize } from '../key-batches.ts';
import { runInOrder } from '../operation.ts';
import { isCommandRefusal, isStoreFailure, errorToReply } from '../store-replies.ts';
import { tryParseInt64 } from '../../../values/int64.ts';
import { routeUpdate } from '../workers/update-router.ts';

const queuedReply = simpleReply('QUEUED');
const { clientOutputBytesMax: replyBytesMax, timeSliceMsMax } = clientLimits;

export class Transaction implements OpenTransaction {
  readonly calls: Call[] = [];
  readonly #database: number;
  bytes = 0;
  argumentCount = 0;
  isAborted = false;

  /** Pass `calls` if all commands are known up front, as when the transaction arrives over HTTP or from another region. */
  constructor(database: number, calls: readonly Call[] = []) {
    this.#database = database;
    for (const call of calls) this.add(call, { bytes: 0, bytesMax: 0 });
  }

  add(call: Call, { bytes, bytesMax }: { readonly bytes: number; readonly bytesMax: number }): Reply {
    const { command } = call;
    if (command.changesSubscriptions === true) {
      return this.#refuse(
        `${command.name.toUpperCase()} changes the state of the connection, and is not allowed in a transaction`,
      );
    }
    if (command.name === 'select' && tryParseInt64(call.args[1]) !== this.#database) {
      return this.#refuse('cannot switch databases inside a transaction; send SELECT before MULTI');
    }
    if (this.bytes + bytes > bytesMax) {
      return this.#refuse(`the transaction is too large: its commands may total at most ${bytesMax} bytes`);
    }
    this.bytes += bytes;
    this.argumentCount += 1 + call.args.length;
    this.calls.push(call);
    return queuedReply;
  }

  get hasServerCommands(): boolean {
    return this.calls.some(({ command }) => command.run !== undefined);
  }

  needsForwarding(session: Session): boolean {
    // Forwarded requests do not wait for each other's replies, but `EXEC` must know which missing keys the earlier ones have seen.
    return session.missingKeys === undefined && findForwardingRegion(session, this.calls) !== undefined;
  }

  /** Runs the commands. Throws `CommandError` if the transaction is rejected as a whole. */
  async run(
    session: Session,
    request: MeteredRequest | undefined,
    watched: readonly WatchedKey[] = [],
  ): Promise<Reply> {
    if (this.isAborted) throw new CommandError('EXECABORT Transaction discarded because of previous errors.');
    if (this.calls.some((call) => authorizeCall(session, call) !== undefined)) {
      throw new CommandError(
        'EXECABORT Transaction discarded because the user no longer has permission to run its commands.',
      );
    }
    const region = findForwardingRegion(session, this.calls, watched);
    if (region !== undefined) {
      request?.timeline?.enter('forwarding');
      return await forwardTransaction(session, { region, calls: this.calls, watched });
    }
    const [firstSegment = [], ...laterSegments] = splitAtFlushes(this.calls);
    const reply = await runSegment(session, request, firstSegment, watched);
    if (laterSegments.length === 0 || reply.kind !== 'array') return reply;
    const replies = [...reply.items];
    for (const calls of laterSegments) {
      // The commands before this part have already taken effect, so keep their replies even if this part fails.
      const segmentReply = await runSegment(session, request, calls, []).catch(errorToReply);
      appendAll(replies, segmentReply.kind === 'array' ? segmentReply.items : calls.map(() => segmentReply));
    }
    return arrayReply(replies);
  }

  /** Runs the commands, and records this client as the last writer of the keys that they write. */
  async runAndRecord(
    session: Session,
    request: MeteredRequest | undefined,
    watched?: readonly WatchedKey[],
  ): Promise<Reply> {
    const reply = await this.run(session, request, watched);
    if (reply.kind === 'array') {
      for (const call of this.calls) if (call.command.flags.includes('write')) recordChange(session, call);
    }
    return reply;
  }

  #refuse(reason: string): Reply {
    this.isAborted = true;
    return errorReply(`ERR ${reason}`);
  }
}

async function runSegment(
  session: Session,
  request: MeteredRequest | undefined,
  calls: readonly Call[],
  watched: readonly WatchedKey[],
): Promise<Reply> {
  let callBytes = 0;
  let hasScript = false;
  for (const { command, args } of calls) {
    callBytes += (1 + args.length) * overheadBytes.argument;
    hasScript ||= command.script !== undefined;
  }
  // The commands take memory while they wait for their keys. Once they run, the operation takes over the charge.
  const waiting = new HeldMemory();
  try {
    waiting.charge(callBytes);
    const callKeys = calls.flatMap(({ command, args }) => extractKeys(command, args));
    const keys = distinct([...watched.map(({ key }) => key), ...callKeys]);
    const plan = planTransaction(session, { calls, keys, isWatching: watched.length > 0 });
    if (plan.kind === 'by call') return arrayReply(await runByCall(session, request, calls));
    const meter = new OperationMeter(session, request);
    const runHere = async (): Promise<Reply> => {
      const body = await buildOperationBody(session, request, calls, watched);
      const chargedBody: OperationBody = (handle) => {
        waiting.close();
        const { held } = handle.operation;
        if (held !== undefined && !hasScript) held.transactionKeyCount += keys.length;
        held?.charge(callBytes);
        return body(handle);
      };
      return await runPlanned(session, plan, chargedBody, meter);
    };
    const { workers } = session.node;
    if (workers === undefined || plan.kind !== 'update') return await runHere();
    return await routeUpdate(session, workers, {
      keys,
      calls,
      watched,
      timeline: request?.timeline,
      runHere,
    });
  } finally {
    waiting.close();
  }
}

/** Splits the commands into parts at each `FLUSHALL` or `FLUSHDB`. Each flush is a part of its own. */
function splitAtFlushes(calls: readonly Call[]): readonly (readonly Call[])[] {
  const segments: Call[][] = [[]];
  for (const call of calls) {
    const { keys, flags } = call.command;
    if (keys === undefined && flags.includes('write')) segments.push([call], []);
    else segments.at(-1)?.push(call);
  }
  return segments;
}

/**
 * Builds the function that runs all commands as one atomic operation. Connection and server commands, such as `INFO`, can't be part of that
 * operation, so they are executed first. Throws `CommandError` for one that would show it.
 */
async function buildOperationBody(
  session: Session,
  request: MeteredRequest | undefined,
  calls: readonly Call[],
  watched: readonly WatchedKey[],
): Promise<OperationBody> {
  checkServerCommands(calls);
  const preparations = calls.flatMap(({ command, args }) => command.prepare?.(session, args) ?? []);
  if (preparations.length > 0) await Promise.all(preparations);
  const precomputedReplies = new Map<Call, Reply>();
  const run = createBoundedRunner(session, (call) => runOrAbort(session, call, request));
  for (const call of calls) {
    if (call.command.run === undefined) continue;
    const reply = await run(call);
    if (reply === skippedReply) throw repliesTooLargeError();
    precomputedReplies.set(call, reply);
  }
  return createOperationBody(session, calls, watched, precomputedReplies);
}

/** The server commands whose effect on other clients would outlast an aborted transaction. A loaded script is only a cache entry. */
const irreversiblePattern =
  /^(?:function (?:load|delete|flush|restore)|script flush|config (?:set|resetstat)|slowlog reset|client (?:kill|unblock))$/;

function checkServerCommands(calls: readonly Call[]): void {
  let hasWritten = false;
  for (const { command, args } of calls) {
    const { name, flags, run } = command;
    hasWritten ||= run === undefined && flags.includes('write');
    if (run === undefined) continue;
    const subcommand = `${name} ${toKeyword(args[1])}`;
    if (irreversiblePattern.test(subcommand))
      throw execAbortError(`${subcommand.toUpperCase()} could not be undone; send it outside MULTI`);
    if (hasWritten && flags.includes('readonly'))
      throw execAbortError(
        `${name.toUpperCase()} would miss the transaction's earlier writes; send it after EXEC`,
      );
  }
}

function execAbortError(reason: string): CommandError {
  return new CommandError(`EXECABORT Transaction discarded because ${reason}.`);
}

/** Returns the function that runs prepared commands in order. Its result is the array of their replies. */
export function createOperationBody(
  session: Session,
  calls: readonly Call[],
  watched: readonly WatchedKey[] = [],
  precomputedReplies?: ReadonlyMap<Call, Reply>,
): OperationBody {
  const { wallNow } = session.server;
  return (handle) => {
    const changed = watched.find((watchedKey) => hasChanged(handle, watchedKey));
    if (changed !== undefined) return { kind: 'null-array', changedKey: changed.key };
    let replyBytes = 0;
    let sliceEndMs = wallNow() + timeSliceMsMax;
    const work = runInOrder(
      calls,
      (call) => precomputedReplies?.get(call) ?? runQueuedCall(handle, call),
      (reply) => {
        replyBytes += measureReply(reply);
        if (replyBytes > replyBytesMax) throw repliesTooLargeError();
        if (wallNow() < sliceEndMs) return 'continue';
        sliceEndMs = wallNow() + timeSliceMsMax;
        return 'pause';
      },
    );
    return mapSliced(work, arrayReply);
  };
}

function runQueuedCall(handle: KeyHandle, call: Call): MaybeSliced<Reply> {
  const result = runOnHandle(handle.forKeys(extractKeys(call.command, call.args)), call);
  if (call.command.publishes !== true) return result;
  return mapSliced(result, (reply) => addRemoteReceivers(handle, call, reply));
}

function hasChanged(handle: KeyHandle, { key, dot, missingAt }: WatchedKey): boolean {
  if (!handle.forKey(key).hasVersion(dot)) return true;
  if (missingAt === undefined) return false;
  const modifiedTime = handle.operation.findModifiedTime?.(key);
  return modifiedTime !== undefined && compareTimes(modifiedTime, missingAt) > 0;
}

/** Runs a connection or server command of an atomic transaction. Throws, and so aborts the transaction, unless the command is merely refused. */
async function runOrAbort(session: Session, call: Call, request: MeteredRequest | undefined): Promise<Reply> {
  let reply: Reply;
  try {
    reply = await runCall(session, call, request, 'non-blocking');
  } catch (error) {
    if (!isCommandRefusal(error)) throw error;
    reply = error.reply;
  }
  if (reply.kind === 'error' && isStoreFailure(reply)) throw new CommandError(reply.text);
  return reply;
}

/**
 * The error for a transaction whose replies are too large. The transaction's earlier commands must not take effect, so this error aborts
 * the whole atomic operation, including any other requests in the same batch.
 */
function repliesTooLargeError(): OperationAbortedError {
  return new OperationAbortedError(
    new CommandError(`ERR the replies of this transaction exceed the limit of ${replyBytesMax} bytes`),
  );
}

/** Runs each command as a separate operation. Consecutive commands on different keys run concurrently. */
function runByCall(
  session: Session,
  request: MeteredRequest | undefined,
  calls: readonly Call[],
): Promise<Reply[]> {
  if (request !== undefined) request.reservation.upfrontBytes = clientLimits.replyUpfrontBytes;
  const replyTotal = { bytes: 0 };
  const getBatchSize = (doneCount: number): number =>
    countIndependentCalls(calls.slice(doneCount, doneCount + computeBatchSize(doneCount, replyTotal.bytes)));
  const run = createBoundedRunner(session, (call) => runNestedCall(session, call, request), replyTotal);
  return mapInBatches(calls, calls.some(mayWakeClient) ? delayWakingCalls(run) : run, (doneCount) =>
    Math.max(1, getBatchSize(doneCount)),
  );
}

/**
 * Makes a call that can wake a blocked client wait for the earlier writes, which that client may read. Such calls don't wait for each
 * other, since that would cost a round trip each.
 */
function delayWakingCalls(run: (call: Call) => Promise<Reply>): (call: Call) => Promise<Reply> {
  let earlierWrites: Promise<unknown> | undefined;
  return (call) => {
    if (mayWakeClient(call)) return earlierWrites?.then(() => run(call)) ?? run(call);
    const reply = run(call);
    if (call.command.flags.includes('write')) earlierWrites = Promise.allSettled([earlierWrites, reply]);
    return reply;
  };
}

function mayWakeClient({ command: { mayWake = false }, args }: Call): boolean {
  return typeof mayWake === 'function' ? mayWake(args) : mayWake;
}

/**
 * Returns a function that runs one command at a time, and periodically yields to other clients. Once the total size of the replies exceeds
 * the limit, the function rejects all commands except writes.
 */
function createBoundedRunner(
  session: Session,
  run: (call: Call) => Promise<Reply>,
  replyTotal = { bytes: 0 },
): (call: Call) => Promise<Reply> {
  const { wallNow, after } = session.server;
  let sliceEndMs = wallNow() + timeSliceMsMax;
  return async (call) => {
    if (replyTotal.bytes > replyBytesMax && !call.command.flags.includes('write')) return skippedReply;
    const reply = await run(call);
    replyTotal.bytes += measureReply(reply);
    if (wallNow() >= sliceEndMs) {
      await new Promise<void>((resolve) => after(0, resolve));
      sliceEndMs = wallNow() + timeSliceMsMax;
    }
    return reply;
  };
}

const skippedReply = errorReply(
  `ERR command not executed: earlier replies in the transaction exceed ${replyBytesMax} bytes; send the command again`,
);

/** The length of the longest prefix of `calls` in which each command has exactly one key and no key repeats. */
function countIndependentCalls(calls: readonly Call[]): number {
  const names = new Set<string>();
  for (const { command, args } of calls) {
    const [key, ...others] = extractKeys(command, args);
    const name = key?.toString('latin1');
    if (name === undefined || others.length > 0 || names.has(name)) break;
    names.add(name);
  }
  return names.size;
}
