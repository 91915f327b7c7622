/**
 * Forwards calls to the home region of their keys. The whole call is
 * sent, and the replies come back encoded for the client.
 *
 * The calls of a connection keep their order, and are batched. Calls that arrive while a batch is in flight are sent together in the next
 * batch. A blocking call is sent alone, since it would delay the replies to other calls.
 */

import { StoreError } from '../../../core/errors.ts';
import { formatDot, parseDot } from '../../../core/record/dot.ts';
import type { ForwardOutcome } from '../../../node/requests/forwarded-requests.ts';
import {
  encodeForwarded,
  decodeForwarded,
  type ForwardedMessage,
} from '../../../serving/forwarding/forwarded-message.ts';
import { waitUntilVisible, type WrittenKey } from '../../../serving/forwarding/read-your-writes.ts';
import { authorizeCall } from '../authorize-call.ts';
import { extractKeys } from '../../command/command.ts';
import { mayBlock, type Call } from '../call.ts';
import {
  getAbandonedFlushStartMs,
  hasClientGivenUp,
  recordAbandonedFlush,
} from '../../server/keyspace/abandoned-flushes.ts';
import { errorReply, integerReply, type Reply } from '../../protocol/reply.ts';
import type { Session, WatchedKey } from '../../server/session.ts';
import { formatStoreError, writeErrorToReply } from '../store-replies.ts';
import { disconnectedReply } from '../blocking/blocked-clients.ts';
import {
  callsService,
  type ResponseHeader,
  type RequestHeader,
  type ErrorMarks,
} from './forwarded-call-format.ts';

/** A call, or a transaction. */
interface ForwardedOperation {
  readonly region: string;
  readonly calls: readonly Call[];
  /** The watched keys; present only for a transaction. */
  readonly watched?: readonly WatchedKey[];
  readonly resolve: (reply: Reply) => void;
}

const errorTypeByte = 0x2d;
const integerTypeByte = 0x3a;
/** An integer with this many digits fits a `number` exactly. */
const safeDigitsMax = 15;
/** The array header that precedes the reply of a one-call transaction. It is the same in RESP2 and RESP3. */
const singleItemHeader = '*1\r\n';
const encodedNulls = ['*-1\r\n', '$-1\r\n', '_\r\n'].map((text) => Buffer.from(text));
/** The timeout for a blocking command, which may wait forever. It is the longest delay that a timer supports. */
const blockTimeoutMsMax = 2 ** 31 - 1;
/** The home region cancels a blocking call by itself if it misses this node's heartbeats. The client is still there, and needs a reply. */
const lostContactReply = errorReply(
  'TRYAGAIN the home region lost contact with this node, so the command was cancelled without effect',
);

/** The permissions of a user who was removed while a call was queued. A request without permissions would have full access. */
const noRights: RequestHeader['rights'] = { name: '', read: [], write: [], isMonitor: false, isAdmin: false };

/** Runs a call in another region. */
export function forwardCall(session: Session, region: string, call: Call): Promise<Reply> {
  return getForwardingQueue(session).run({ region, calls: [call] });
}

/**
 * Runs a call in another region without blocking. A blocking command is wrapped in a one-call transaction, because commands in a
 * transaction never block. This needs no protocol support, so it works whichever release the home region runs.
 */
export async function forwardWithoutBlocking(session: Session, region: string, call: Call): Promise<Reply> {
  if (!mayBlock(call)) return await forwardCall(session, region, call);
  return toOnlyItem(await forwardTransaction(session, { region, calls: [call], watched: [] }));
}

/** Unwraps the reply of a one-call transaction. If that is an error instead of an array, the whole transaction was refused. */
function toOnlyItem(reply: Reply): Reply {
  return reply.kind === 'encoded' ? toEncodedReply(reply.value.subarray(singleItemHeader.length)) : reply;
}

/** Runs a transaction in another region. */
export function forwardTransaction(
  session: Session,
  transaction: Omit<ForwardedOperation, 'resolve'>,
): Promise<Reply> {
  return getForwardingQueue(session).run(transaction);
}

const queuesBySession = new WeakMap<Session, ForwardingQueue>();

function getForwardingQueue(session: Session): ForwardingQueue {
  const queue = queuesBySession.get(session) ?? new ForwardingQueue(session);
  queuesBySession.set(session, queue);
  return queue;
}

class ForwardingQueue {
  readonly #session: Session;
  readonly #waiting: ForwardedOperation[] = [];
  #isSending = false;

  constructor(session: Session) {
    this.#session = session;
  }

  run(operation: Omit<ForwardedOperation, 'resolve'>): Promise<Reply> {
    return new Promise((resolve) => {
      this.#waiting.push({ ...operation, resolve });
      if (!this.#isSending) void this.#sendAll();
    });
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true;
    // Yield once, so that the remaining calls of a pipeline are queued in this tick and join the batch.
    await Promise.resolve();
    while (this.#waiting.length > 0) {
      const operations = this.#takeBatch();
      const replies = await sendOperations(this.#session, operations).catch((error: unknown) =>
        operations.map(() => writeErrorToReply(error)),
      );
      for (const [index, reply] of replies.entries()) operations[index]?.resolve(reply);
      this.#waiting.unshift(...operations.slice(replies.length));
      // If the client has left during a blocking call, the later calls do not run, as in the home region.
      if (replies[0] === disconnectedReply && this.#session.isDisconnected)
        for (const { resolve } of this.#waiting.splice(0)) resolve(disconnectedReply);
    }
    this.#isSending = false;
  }

  /** Dequeues the longest prefix of the queue that can be sent as one batch. */
  #takeBatch(): readonly ForwardedOperation[] {
    const [first] = this.#waiting;
    const end = this.#waiting.findIndex(
      (operation, index) =>
        index > 0 && (operation.region !== first?.region || isBlocking(operation) || isBlocking(first)),
    );
    return this.#waiting.splice(0, end < 0 ? this.#waiting.length : end);
  }
}

function isBlocking({ calls: [call], watched }: ForwardedOperation): boolean {
  return watched === undefined && call !== undefined && mayBlock(call);
}

function mayWrite({ calls }: ForwardedOperation): boolean {
  return calls.some(({ command }) => !command.flags.includes('readonly'));
}

/** A flush must learn that its client has given up, so that it spares later writes (keyspace/flush.ts). */
function hasFlush({ calls }: ForwardedOperation): boolean {
  return calls.some(({ command }) => command.permissions.get('') === 'flush');
}

async function sendOperations(
  session: Session,
  operations: readonly ForwardedOperation[],
): Promise<readonly Reply[]> {
  const [first] = operations;
  if (first === undefined || !isBlocking(first)) return await sendBatch(session, operations);
  // Blocking ends a half-closed pipeline, and the home region does not report whether a call has blocked. So first try it without blocking
  // if an EOF may wait, or arrive, behind held input.
  if (session.hasHeldInput()) {
    const replies = (await sendBatch(session, [{ ...first, watched: [] }])).map(toOnlyItem);
    if (!replies.some(isNull)) return replies;
  }
  return await sendBlocking(session, operations);
}

function isNull(reply: Reply): boolean {
  return reply.kind === 'encoded' && encodedNulls.some((bytes) => bytes.equals(reply.value));
}

/**
 * Sends a batch, and resolves to at least one reply. The replies may cover only a prefix of `operations`. `signal` cancels a blocking call.
 */
async function sendBatch(
  session: Session,
  operations: readonly ForwardedOperation[],
  signal?: AbortSignal,
): Promise<readonly Reply[]> {
  const { node, server } = session;
  const [key] = operations.flatMap(({ calls }) =>
    calls.flatMap(({ command, args }) => extractKeys(command, args)),
  );
  const storedKey = session.toStoredKey(key ?? Buffer.alloc(0));
  const flushStartMs = operations.some(hasFlush) ? node.timestampNow() : undefined;
  const response = await node.members.regions.home.send(operations[0]?.region ?? '', {
    service: callsService,
    key: node.groupOf(storedKey) ?? storedKey,
    content: encodeForwarded(encodeOperations(session, operations)),
    writer: operations.some(mayWrite) ? session : undefined,
    signal: signal ?? (flushStartMs === undefined ? undefined : session.watchGiveUp()),
    timeoutMs: signal === undefined ? undefined : blockTimeoutMsMax,
  });
  if (flushStartMs !== undefined && hasClientGivenUp(session)) recordAbandonedFlush(session, flushStartMs);
  if (response.kind !== 'answered') return operations.map(() => toFailureReply(response));
  const { header: responseHeader, parts: responseParts } = decodeForwarded<ResponseHeader>(response.content);
  if (responseHeader.holders !== undefined) session.recordAckCount(responseHeader.holders);
  for (const name of responseHeader.seenKeys ?? []) session.missingKeys?.names.delete(name);
  const replies = decodeReplies(
    responseParts.slice(0, responseParts.length - responseHeader.changed.length),
    responseHeader,
  );
  if (replies.length === 0)
    throw new StoreError('FRAME_INVALID', 'the response of the home region contains no replies');
  const writtenKeys = responseParts.slice(replies.length).map((key, index): WrittenKey => {
    const dot = parseDot(responseHeader.changed[index] ?? '');
    return { key, dot, isDeleted: dot === undefined };
  });
  for (const written of writtenKeys) session.missingKeys?.markWritten(node.groupOf(written.key));
  await waitUntilVisible(server, writtenKeys);
  return replies;
}

/** Lays out calls and transactions, with the state of their connection that they depend on. */
export function encodeOperations(
  session: Session,
  operations: readonly Pick<ForwardedOperation, 'calls' | 'watched'>[],
): ForwardedMessage<RequestHeader> {
  const { server } = session;
  const { users } = server.access;
  const header: RequestHeader = {
    client: session.id,
    database: server.database.index,
    protocol: session.protocol,
    mode: session.isInClusterMode ? 'cluster' : undefined,
    abandonedFlushStartMs: getAbandonedFlushStartMs(session),
    deadlineMs: session.clientDeadlineMs,
    rights: users && (session.resolveUser(users)?.rights ?? noRights),
    missingKeys: session.missingKeys && [...session.missingKeys.names],
    steps: operations.map(({ calls, watched }) => ({
      words: calls.map(({ args }) => args.length),
      ...(watched && { watched: watched.map(({ dot }) => (dot === undefined ? null : formatDot(dot))) }),
      missingAt: watched?.length === 0 ? undefined : watched?.map(({ missingAt }) => missingAt ?? null),
    })),
  };
  const parts = operations.flatMap(({ calls, watched = [] }) => [
    ...watched.map(({ key }) => key),
    ...calls.flatMap(({ args }) => args),
  ]);
  return { header, parts };
}

function toFailureReply(response: Exclude<ForwardOutcome, { readonly kind: 'answered' }>): Reply {
  return response.kind === 'unknown'
    ? errorReply(`UNKNOWN outcome unknown: ${response.message}`)
    : errorReply(formatStoreError(response.code, response.message));
}

/** Wraps the replies of a response. */
export function decodeReplies(
  parts: readonly Uint8Array[],
  { scriptErrors, listingErrors }: ErrorMarks,
): Reply[] {
  return parts.map((part, index) => {
    const reply = toEncodedReply(part);
    if (reply.kind !== 'error') return reply;
    if (scriptErrors.includes(index)) return { ...reply, isFromScript: true };
    return listingErrors?.includes(index) === true ? { ...reply, reason: 'listing limit' } : reply;
  });
}

/** Wraps an encoded reply. Errors and integers are decoded, since callers inspect them. */
function toEncodedReply(bytes: Uint8Array): Reply {
  if (bytes.length === 0) return disconnectedReply;
  if (bytes[0] !== errorTypeByte && bytes[0] !== integerTypeByte) return { kind: 'encoded', value: bytes };
  const text = Buffer.from(bytes.buffer, bytes.byteOffset + 1, bytes.length - 3).toString('latin1');
  if (bytes[0] === integerTypeByte)
    return integerReply(text.length <= safeDigitsMax ? Number(text) : BigInt(text));
  return { kind: 'error', text, encoding: 'latin1' };
}

/** Sends a blocking call, and cancels it if the client disconnects or is unblocked. */
async function sendBlocking(
  session: Session,
  operations: readonly ForwardedOperation[],
): Promise<readonly Reply[]> {
  const controller = new AbortController();
  /** Each cancellation adds a reply here. If the call popped nothing, the client gets the first one. */
  const cancellations: Reply[] = [];
  const cancel = (reply: Reply): void => {
    cancellations.push(reply);
    controller.abort();
  };
  session.waiter = {
    isBlocked: true,
    unblock: cancel,
    onDisconnect: () => cancel(disconnectedReply),
  };
  session.onBlocked();
  // The client may have disconnected while an earlier command was in flight.
  if (session.isDisconnected) return [disconnectedReply];
  const { access } = session.server;
  // The home region uses the permissions that were sent with the call. So this node must recheck the call if the permissions change while
  // it is blocked.
  const unsubscribe = access.onUsersChange(() => {
    const [call] = operations.flatMap(({ calls }) => calls);
    const refusal = call && authorizeCall(session, call);
    if (refusal !== undefined) cancel(refusal);
  });
  const replies = await sendBatch(session, operations, controller.signal).finally(unsubscribe);
  session.waiter = undefined;
  const [cancellation = lostContactReply] = cancellations;
  // Prefer the home region's reply, since the call may have popped an element just before it was cancelled.
  return replies[0] === disconnectedReply ? [cancellation] : replies;
}
