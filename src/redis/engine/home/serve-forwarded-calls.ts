/**
 * Runs the Redis commands that other regions forward to this region (forward-calls.ts). The commands run with the same concurrency as those of
 * a client's pipeline.
 *
 * The sending region authenticates each user, and sends the user's permissions
 * with the commands. Commands from users with different permissions are never batched together.
 */

import { formatDot, parseDot } from '../../../core/record/dot.ts';
import type { RemoteClient } from '../../../node/requests/forwarded-requests.ts';
import type { Access } from '../../../serving/access/access.ts';
import { Users } from '../../../serving/access/users.ts';
import { regionLimits } from '../../../node/base/region-limits.ts';
import { encodeForwarded, decodeForwarded } from '../../../serving/forwarding/forwarded-message.ts';
import { alwaysNext, ReplyAccount, Reservation } from '../../../serving/memory/reservation.ts';
import type { Call } from '../call.ts';
import { lookupCommand } from '../../server/table/command-table.ts';
import {
  ConnectionlessCalls,
  type ConnectionlessCall,
} from '../../server/connection/connectionless-calls.ts';
import { DatabaseContexts } from '../../server/database-contexts.ts';
import { recordAbandonedFlush } from '../../server/keyspace/abandoned-flushes.ts';
import { ReplyEncoder } from '../../protocol/reply-encoder.ts';
import { CommandError, errorReply, measureReply, type Reply } from '../../protocol/reply.ts';
import { runCall } from '../run-call.ts';
import { Session, type DatabaseContext } from '../../server/session.ts';
import { MissingKeys } from '../transactions/missing-keys.ts';
import { Transaction } from '../transactions/transaction.ts';
import { BlockedClients } from '../blocking/blocked-clients.ts';
import {
  callsService,
  type ResponseHeader,
  type RequestHeader,
  type ErrorMarks,
} from './forwarded-call-format.ts';

type Args = readonly Buffer[];

const emptyBuffer = Buffer.alloc(0);

const tooLargeReply = errorReply(
  'UNKNOWN outcome unknown: it was carried out, but the reply is too large to be sent between regions',
);
const headerOverheadBytes = 1_024;
const replyOverheadBytes = 512;
/** The maximum number of changed keys that a response reports. The limit is high enough for a typical pipeline or transaction. */
const reportedKeysMax = 256;
/** The maximum number of cached `DatabaseContext`s, one per distinct set of permissions. Real applications stay well below it. */
const contextsMax = 1_000;

/** Registers the handler for commands that other regions forward. */
export function serveForwardedCalls(server: DatabaseContext): void {
  const encoder = new ReplyEncoder();
  const sessions = new ForwardedSessions(server);
  server.node.members.regions.home.serve(callsService, async (content, client) => {
    const { header, parts } = decodeForwarded<RequestHeader>(content);
    const session = sessions.open(header, client);
    // `run` stops starting calls once the replies are too large. The sending node resends the calls that got no reply.
    const account = new ReplyAccount(server.replyBudget);
    const request = { reservation: new Reservation(account, alwaysNext), order: 0, usedBytes: 0 };
    const results = await new ConnectionlessCalls(session, request)
      .run(decodeCalls(session, header, parts))
      .finally(() => account.close());
    const replies = encodeReplies(encoder, results, header);
    const changed = [...(session.writtenVersions ?? [])].slice(0, reportedKeysMax);
    const responseHeader: ResponseHeader = {
      holders: session.takeMinAckCount(),
      changed: changed.map(([, dot]) => formatDot(dot)),
      ...markErrors(results),
      seenKeys: header.missingKeys?.filter((name) => session.missingKeys?.names.has(name) === false),
    };
    const keys = changed.map(([name]) => Buffer.from(name, 'latin1'));
    return encodeForwarded({ header: responseHeader, parts: [...replies, ...keys] });
  });
}

/** Creates the sessions in which forwarded calls run. */
export class ForwardedSessions {
  readonly #server: DatabaseContext;
  /** One `DatabaseContext` per set of permissions. */
  readonly #contexts = new Map<string, DatabaseContext>();

  constructor(server: DatabaseContext) {
    this.#server = server;
  }

  open(header: RequestHeader, client: RemoteClient): Session {
    const server = this.#getContext(header.rights).databases.at(header.database);
    if (server === undefined) throw new CommandError('ERR DB index is out of range');
    const options = { address: 'another region:0', localAddress: '', isForwarded: true };
    const session = new Session({
      id: header.client,
      server,
      presence: client.presence,
      clientDeadlineMs: header.deadlineMs ?? undefined,
      ...options,
    });
    session.protocol = header.protocol;
    session.declaredMode = header.mode;
    session.missingKeys = header.missingKeys && new MissingKeys(header.missingKeys);
    session.user = header.rights && server.access.users?.findByName(header.rights.name);
    if (typeof header.abandonedFlushStartMs === 'number')
      recordAbandonedFlush(session, header.abandonedFlushStartMs);
    client.onGone = () => session.onDisconnect();
    if (client.isDisconnected) session.onDisconnect();
    return session;
  }

  #getContext(permissions: RequestHeader['rights']): DatabaseContext {
    const [server, contexts] = [this.#server, this.#contexts];
    // If authentication is disabled, reuse the local view, so that forwarded and local commands share the same per-key queues.
    if (permissions === undefined && server.access.users === undefined) return server;
    const cacheKey = JSON.stringify(permissions ?? null);
    const context =
      contexts.get(cacheKey) ??
      withAccess(server, server.access.withUsers(permissions && new Users([permissions])));
    if (contexts.size >= contextsMax) contexts.clear();
    contexts.set(cacheKey, context);
    return context;
  }
}

/** A view of the server in which `access` decides on permissions. */
export function withAccess(server: DatabaseContext, access: Access): DatabaseContext {
  const toDescriptor = (value: unknown): PropertyDescriptor => ({ value, writable: true, enumerable: true });
  const context = Object.create(server, {
    access: toDescriptor(access),
    blockedClients: toDescriptor(new BlockedClients()),
  }) as DatabaseContext;
  return Object.defineProperty(context, 'databases', toDescriptor(new DatabaseContexts(context)));
}

export function markErrors(replies: readonly Reply[]): ErrorMarks {
  const scriptErrors: number[] = [];
  let listingErrors: number[] | undefined;
  for (const [index, reply] of replies.entries()) {
    if (reply.kind !== 'error') continue;
    if (reply.isFromScript === true) scriptErrors.push(index);
    if (reply.reason === 'listing limit') (listingErrors ??= []).push(index);
  }
  return { scriptErrors, listingErrors };
}

/** Encodes the replies for the client. Replies beyond the size limit of the response are replaced by an error. */
export function encodeReplies(
  encoder: ReplyEncoder,
  replies: readonly Reply[],
  { protocol }: RequestHeader,
): Uint8Array[] {
  let bytes = headerOverheadBytes;
  return replies.map((reply) => {
    bytes += measureReply(reply) + replyOverheadBytes;
    const isTooLarge = bytes > regionLimits.forwardContentBytesMax;
    encoder.encode(isTooLarge ? tooLargeReply : reply, protocol);
    const encoded = Buffer.concat(encoder.take());
    encoder.rewind();
    return encoded;
  });
}

/** Decodes a forwarded request into runnable calls. Each is a single command, or a transaction with the versions of its watched keys. */
export function decodeCalls(
  session: Session,
  { steps, database }: RequestHeader,
  parts: readonly Uint8Array[],
): readonly (ConnectionlessCall & { readonly listCalls: () => readonly Call[] })[] {
  const args = parts.map((part) => Buffer.from(part.buffer, part.byteOffset, part.length));
  let end = 0;
  const takeArgs = (count: number): Args => args.slice(end, (end += count));
  return steps.map(({ words: argCounts, watched, missingAt }) => {
    const keys = takeArgs(watched?.length ?? 0);
    const calls = argCounts.map(takeArgs);
    const toCall = (callArgs: Args): Call => ({ command: lookupCommand(callArgs), args: callArgs });
    const listCalls = (): readonly Call[] => calls.map(toCall);
    if (watched === undefined) {
      const [callArgs = []] = calls;
      return {
        args: callArgs,
        listCalls,
        run: async (request) => await runCall(session, toCall(callArgs), request),
      };
    }
    const watchedKeys = watched.map((dot, index) => ({
      key: keys[index] ?? emptyBuffer,
      dot: parseDot(dot ?? ''),
      missingAt: missingAt?.[index] ?? undefined,
    }));
    return {
      listCalls,
      run: async (request) => await new Transaction(database, listCalls()).run(session, request, watchedKeys),
    };
  });
}
