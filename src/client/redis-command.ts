/**
 * Runs one Redis command through `POST /commands`.
 *
 * A read-only command fails over like any read. A write is retried only if it was certainly not applied: it was never sent, or the node
 * rejected the whole command. For a command that is not atomic, an error reply does not prove that nothing was written.
 */

import { findFirstKey } from './command-keys.ts';
import type { Failure } from './attempt-failure.ts';
import type { ClientSession, ClientResponse } from './failover.ts';
import { findMissingReads, type MissingRead } from './missing-reads.ts';
import type { CommandOptions } from './options.ts';
import { createRedirectError, StoreError, type StoreErrorOutcome } from './store-error.ts';
import { encodeBase64, decodeBase64 } from './value-encoding.ts';

export type CommandArgument = string | number | bigint | Uint8Array;

/** A RESP2 reply. Strings that are not UTF-8 are returned as bytes, and integers beyond 2^53 as strings. */
export type CommandReply = string | number | null | Uint8Array | StoreError | readonly CommandReply[];

interface JsonError {
  readonly error: string;
  readonly outcome?: 'unknown';
}

type JsonReply = string | number | null | { readonly base64: string } | JsonError | readonly JsonReply[];

/** Read-only commands. A command that is missing here is treated as a write, which is safe. */
export const readCommands: ReadonlySet<string> = new Set(
  `get mget getrange substr strlen getbit bitcount bitpos bitfield_ro pfcount lcs
  hget hmget hgetall hkeys hvals hexists hlen hstrlen hrandfield hscan httl hpttl hexpiretime hpexpiretime
  smembers sismember smismember scard srandmember sscan sinter sunion sdiff sintercard
  zcard zscore zmscore zrank zrevrank zrange zrevrange zrangebyscore zrevrangebyscore zrangebylex zrevrangebylex
  zcount zlexcount zrandmember zscan zunion zinter zdiff zintercard
  llen lrange lindex lpos xlen xrange xrevrange xread xinfo xpending
  geodist geohash geopos geosearch georadius_ro georadiusbymember_ro
  exists touch type object memory sort_ro ttl pttl expiretime pexpiretime dump scan keys randomkey dbsize
  eval_ro evalsha_ro fcall_ro ping echo time info`.split(/\s+/),
);

/** Commands that run a script. A failed script is not rolled back and may return any error, so its outcome is unknown. */
const scriptPattern = /^(?:eval|evalsha|fcall)$/;
/** Error codes after which a retry, on another node or later, may succeed. */
const transientPattern = /^(?:TRYAGAIN|BUSY|NOQUORUM|STOPPING|CLUSTERDOWN)$/;

/** Splits the arguments of `command` into the Redis command and the options, which are an optional trailing plain object. */
export function splitOptions(
  parameters: readonly unknown[],
): [args: readonly unknown[], options: CommandOptions] {
  const last = parameters.at(-1);
  if (Object.prototype.toString.call(last) !== '[object Object]') return [parameters, {}];
  const names = Object.keys(last as object);
  // Do not mistake a value for options: the object in `SET key { … }` must not be silently dropped.
  const isOptions = names.length === 0 || names.some((name) => /^(?:signal|timeoutMs|as|block)$/.test(name));
  return isOptions ? [parameters.slice(0, -1), last as CommandOptions] : [parameters, {}];
}

/** Runs the command, on `node` if possible. For an error reply, rejects with a `StoreError` whose code is the reply's first word. */
export async function runCommand(
  session: ClientSession,
  args: readonly unknown[],
  options: CommandOptions,
  node?: ClientResponse['node'],
): Promise<CommandReply> {
  const reads = readCommands.has(parseCommandName(args)) ? findMissingReads(session, args) : [];
  return await sendCommand(session, args, options, node, reads);
}

/** If there are `missingReads`, the command shares a transaction with an `EXISTS` of their keys. */
async function sendCommand(
  session: ClientSession,
  args: readonly unknown[],
  options: CommandOptions,
  node: ClientResponse['node'] | undefined,
  missingReads: readonly MissingRead[],
): Promise<CommandReply> {
  const { signal, timeoutMs, as, block } = options;
  const name = parseCommandName(args);
  const key = findFirstKey(name, args);
  const isRead = readCommands.has(name);
  let isTransactionRefused = false;
  const extractFailure = (response: ClientResponse): Failure | undefined => {
    const reply = extractReply(response, missingReads);
    if (reply === undefined) return { error: createRedirectError(response.status), isRetryable: false };
    if (!isErrorReply(reply)) return undefined;
    isTransactionRefused = missingReads.length > 0 && refusesTransaction(response);
    const outcome = isRead ? undefined : classifyWriteError(name, args.length - 1, reply);
    const error = toStoreError(reply, { outcome, key });
    // The application defines the errors of its scripts, and may compare their text.
    if (scriptPattern.test(name.replace(/_ro$/, ''))) error.message = reply.error;
    return { error, isRetryable: transientPattern.test(error.code) && error.outcome !== 'unknown' };
  };
  const probe = ['EXISTS', ...new Set(missingReads.map((read) => read.key))];
  const body = JSON.stringify(
    missingReads.length === 0
      ? { commands: [args.map(encodeArgument)] }
      : { commands: [args.map(encodeArgument), probe.map(encodeArgument)], together: true },
  );
  const headers = { 'Content-Type': 'application/json' };
  const finishesAttempt = block === true && !isRead;
  const request = {
    method: 'POST',
    path: '/commands',
    key,
    headers,
    body,
    isRead,
    extractFailure,
    finishesAttempt,
    skipsQueue: block,
    isPublish: name === 'publish' || name === 'spublish',
  };
  try {
    const response = await session.send({ ...request, node, signal, timeoutMs });
    return decodeReply(extractReply(response, missingReads) ?? null, as);
  } catch (error) {
    if (!isTransactionRefused) throw error;
    return await sendCommand(session, args, options, node, []);
  }
}

/**
 * The setting `redisTransactions` (`CROSSSLOT`), or the limit on keys (`ERR`), may forbid a transaction with a command that is allowed on its
 * own. The error then stands in place of the array of replies.
 */
function refusesTransaction(response: ClientResponse): boolean {
  const reply = parseReply(response) ?? null;
  return isErrorReply(reply) && ['CROSSSLOT', 'ERR'].includes(parseErrorCode(reply.error));
}

/** Returns the command's own reply, and marks `missingReads` as seen if any of their keys existed. */
function extractReply(response: ClientResponse, missingReads: readonly MissingRead[]): JsonReply | undefined {
  const reply = parseReply(response);
  if (missingReads.length === 0 || !Array.isArray(reply)) return reply;
  const [commandReply, existingCount] = reply as readonly JsonReply[];
  for (const read of missingReads) read.wasSeen ||= existingCount !== 0;
  return commandReply;
}

/** The name of a command in lower case. Throws a `TypeError` if it is missing. */
export function parseCommandName([name]: readonly unknown[]): string {
  if (typeof name === 'string') return name.toLowerCase();
  throw new TypeError("the first argument of command() must be a command name, such as 'ZINCRBY'");
}

/** The outcome of a write that got an error reply. */
function classifyWriteError(
  name: string,
  argumentCount: number,
  { error, outcome }: JsonError,
): StoreErrorOutcome {
  const code = parseErrorCode(error);
  if (scriptPattern.test(name)) return code === 'NOSCRIPT' ? 'not-applied' : 'unknown';
  // MSET, DEL, UNLINK and the FLUSH commands write each key separately, so they can fail after writing some of the keys.
  const isMultiKey = name === 'mset' ? argumentCount > 2 : /^(?:del|unlink)$/.test(name) && argumentCount > 1;
  const mayBePartial = (isMultiKey || /^flush(?:all|db)$/.test(name)) && code !== 'NOPERM';
  // The command was executed, but its reply was too large. compat(0.12.0): its nodes say that only in words.
  const isApplied = outcome === 'unknown' || error.startsWith('ERR it was carried out');
  return code === 'UNKNOWN' || mayBePartial || isApplied ? 'unknown' : 'not-applied';
}

/** Encodes a command argument for JSON. Numbers are sent as strings, so that no JSON parser rounds them. */
export function encodeArgument(arg: unknown, index: number): string | { readonly base64: string } {
  if (arg instanceof Uint8Array) return { base64: encodeBase64(arg) };
  if (typeof arg === 'string' && arg.isWellFormed()) return arg;
  if (typeof arg === 'bigint') return String(arg);
  if (typeof arg === 'number' && !Number.isNaN(arg)) return String(arg).replace('Infinity', 'inf');
  throw new TypeError(`argument ${index} of the command is not a valid string, number, bigint or Uint8Array`);
}

/**
 * Extracts the reply from a response. Returns undefined if a redirect turned the POST into a GET, because `GET /commands` only lists the
 * commands. Throws if the body is not JSON.
 */
function parseReply({ body }: ClientResponse): JsonReply | undefined {
  const { replies } = JSON.parse(new TextDecoder().decode(body)) as { replies?: readonly JsonReply[] };
  return replies?.[0];
}

function isErrorReply(reply: JsonReply): reply is JsonError {
  return typeof reply === 'object' && reply !== null && 'error' in reply;
}

function parseErrorCode(error: string): string {
  return error.split(' ', 1)[0] ?? '';
}

function toStoreError({ error }: JsonError, details?: Pick<StoreError, 'outcome' | 'key'>): StoreError {
  return new StoreError(parseErrorCode(error), error, details);
}

function decodeReply(reply: JsonReply, as: CommandOptions['as']): CommandReply {
  if (typeof reply === 'string' && as === 'bytes') return new TextEncoder().encode(reply);
  if (typeof reply !== 'object' || reply === null) return reply;
  if (isErrorReply(reply)) return toStoreError(reply);
  return 'base64' in reply ? decodeBase64(reply.base64) : reply.map((item) => decodeReply(item, as));
}
