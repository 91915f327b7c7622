/**
 * Blocking Redis commands, such as `BLPOP`. The client runs the command without blocking. While that finds nothing, it waits until a node
 * reports data (`POST /commands/wait`), and runs the command again.
 *
 * The wait changes nothing, so it can be aborted or moved to another node at any time. The command itself is never aborted once it has been
 * sent, because its reply may hold the only copy of an element.
 */

import { findFirstKey, parseStreamRead, toText } from './command-keys.ts';
import { readEvents } from './event-stream.ts';
import { onAbort } from './abort-listeners.ts';
import type { ClientResponse, ClientSession } from './failover.ts';
import type { CommandOptions } from './options.ts';
import {
  encodeArgument,
  parseCommandName,
  readCommands,
  runCommand,
  type CommandReply,
} from './redis-command.ts';
import { StoreError, withOutcome } from './store-error.ts';

/** A node sends an event every three seconds. One that is silent for this long is frozen or cut off. */
const silenceMsMax = 6_000;
/**
 * Bounds of the minimum interval between waits, which grows while they lead to nothing. In a region that lags behind the key's home region,
 * every wait would end at once.
 */
const intervalMsMin = 4;
const intervalMsMax = 500;

/** Like `runCommand`, but waits for data as Redis would. `timeoutMs` limits each request, and the command's own timeout limits the wait. */
export async function runBlockingCommand(
  session: ClientSession,
  command: readonly unknown[],
  options: CommandOptions,
): Promise<CommandReply> {
  const name = parseCommandName(command);
  const blockMs = parseBlockMs(name, command);
  if (blockMs === undefined) return await runCommand(session, command, options);
  // The node refuses a timeout that is not a positive number or 0.
  const deadline = session.deadlineAfter(blockMs > 0 ? blockMs : Infinity);
  const args = name === 'xread' ? await resolveLastIds(session, command, options) : command;
  let reply = await runCommand(session, args, options);
  for (let intervalMs = intervalMsMin; reply === null; intervalMs = Math.min(2 * intervalMs, intervalMsMax)) {
    const nextWait = Math.min(deadline, session.deadlineAfter(intervalMs));
    const stream = await openWait(session, args, options);
    const result = await readWait(session, stream, deadline, options.signal);
    // Any other node may have frozen during the wait, and a pop that is sent to a frozen node has an unknown outcome.
    if (result !== 'lost') reply = await runCommand(session, args, options, stream.node);
    if (result === 'timed-out' || session.remainingMs(deadline) <= 0) break;
    if (reply === null) await session.sleep(Math.max(0, session.remainingMs(nextWait)), options.signal);
  }
  return reply;
}

/** How long the command blocks; 0 for ever, and undefined if it does not block. */
function parseBlockMs(name: string, args: readonly unknown[]): number | undefined {
  if (/^xread(?:group)?$/.test(name)) return parseStreamRead(args).blockMs;
  if (/^b[lz]mpop$/.test(name)) return 1_000 * Number(toText(args[1]));
  return /^(?:b[lr]pop|blmove|brpoplpush|bzpopm(?:in|ax))$/.test(name)
    ? 1_000 * Number(toText(args.at(-1)))
    : undefined;
}

/** Replaces each `$` of `XREAD` with the id of the stream's last entry, so that all requests mean the same entries. */
async function resolveLastIds(
  session: ClientSession,
  args: readonly unknown[],
  options: CommandOptions,
): Promise<readonly unknown[]> {
  const keyCount = (args.length - parseStreamRead(args).keysIndex) / 2;
  if (!Number.isInteger(keyCount)) return args;
  const resolved = args.map(async (arg, index) => {
    if (index < args.length - keyCount || toText(arg) !== '$') return arg;
    const last = await runCommand(
      session,
      ['XREVRANGE', args[index - keyCount], '+', '-', 'COUNT', 1],
      options,
    );
    return (last as readonly (readonly CommandReply[])[])[0]?.[0] ?? '0-0';
  });
  return await Promise.all(resolved);
}

async function openWait(
  session: ClientSession,
  args: readonly unknown[],
  { signal, timeoutMs }: CommandOptions,
): Promise<ClientResponse> {
  const name = parseCommandName(args);
  const key = findFirstKey(name, args);
  const headers = { 'Content-Type': 'application/json' };
  const body = JSON.stringify({ command: args.map(encodeArgument) });
  const request = {
    method: 'POST',
    path: '/commands/wait',
    key,
    headers,
    body,
    isRead: true,
    isStream: true,
  };
  try {
    return await session.send({ ...request, signal, timeoutMs });
  } catch (cause) {
    if (!(cause instanceof StoreError)) throw cause;
    const message =
      'this node runs a release that cannot block over HTTP: upgrade it, or omit the option "block"';
    const error =
      cause.code === 'NOT_FOUND' ? new StoreError('NOT_SUPPORTED', message, { key, cause }) : cause;
    throw readCommands.has(name) ? error : withOutcome(error, 'not-applied');
  }
}

/** Reads a wait to its end. `lost` means that its node has stopped, died or fallen silent. If the signal aborts, rejects with its reason. */
async function readWait(
  session: ClientSession,
  response: ClientResponse,
  deadline: number,
  signal: AbortSignal | undefined,
): Promise<'ready' | 'timed-out' | 'lost'> {
  let result: 'ready' | 'timed-out' | 'lost' = 'lost';
  const controller = new AbortController();
  const removeAbortListener = onAbort(signal, () => controller.abort());
  if (signal?.aborted === true) controller.abort();
  const startTimer = (): (() => void) => {
    const remainingMs = session.remainingMs(deadline);
    return session.setTimer(Math.min(remainingMs, silenceMsMax), () => {
      if (remainingMs <= silenceMsMax) result = 'timed-out';
      controller.abort();
    });
  };
  let cancelTimer = startTimer();
  const onEvent = (event: string): void => {
    // The node ends the stream after `ready`. Reading to the end keeps the connection reusable.
    if (event === 'ready') result = event;
    cancelTimer();
    cancelTimer = startTimer();
  };
  // A broken connection is a lost wait.
  await readEvents(session, response, onEvent, controller.signal).catch(() => undefined);
  cancelTimer();
  removeAbortListener();
  signal?.throwIfAborted();
  return result;
}
