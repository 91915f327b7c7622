/**
 * Describes how a command such as `BLPOP` or `XREAD` takes (pops or reads) data from its keys. The same description is used for blocked
 * clients (`blocked-clients.ts`), non-blocking calls, transactions and scripts.
 */

import { toSliced, type MaybeSliced, type Sliced } from '../../core/async/time-slicing.ts';
import type { KeyHandle } from './key-handle.ts';
import { CommandError, type ProtocolVersion, type Reply } from '../protocol/reply.ts';

/** The data that was taken from a key for a client. */
export interface TakeResult {
  readonly reply: Reply;
  /** Puts the taken elements back into the key's current value. */
  readonly restore?: (handle: KeyHandle) => MaybeSliced<void>;
}

/** The client of a command that runs outside any transaction or script. A large reply can be encoded for it while it is built. */
export interface TakeOutput {
  readonly protocol: ProtocolVersion;
  /** See `OperationMeter.expectReply`. Absent if the command can no longer start again. */
  expectReply?(bytes: number): void;
}

export interface TakeRequest {
  /** The keys to try, in order. Only the first key with data is used, unless `merge` is set. */
  readonly keys: readonly Buffer[];
  /** The type of the keys of a pop. Every key of this type has data for it, since an empty collection does not exist. */
  readonly poppedKind?: 'list' | 'zset';
  /** The key to which a blocked client moves its element, as with `BLMOVE`. */
  readonly destination?: Buffer | undefined;
  /**
   * Takes data from `keys[keyIndex]`; returns undefined if the key has no data. `attempt` is `first` for the initial attempt, and `retry` once the
   * client is blocked. Throws `CommandError` if the key has the wrong type, and `UnblockingError` if there will never be data.
   */
  readonly take: (
    handle: KeyHandle,
    keyIndex: number,
    attempt: 'first' | 'retry',
    output?: TakeOutput,
  ) => MaybeSliced<TakeResult | undefined>;
  /**
   * Throws the error that the first call of `take` would throw, without changing anything. A multi-key command checks all keys first,
   * because it must not fail after changing some of them.
   */
  readonly check?: (handle: KeyHandle, keyIndex: number) => void;
  /** Merges the replies of several keys. If set, every key that has data contributes to the reply. */
  readonly merge?: (replies: readonly Reply[]) => Reply;
  /** The reply of a non-blocking call if no key has data; by default `timeoutReply`. */
  readonly emptyReply?: Reply;
  /**
   * Returns a name that is equal for clients that want the same data from `keys[keyIndex]`. If one such client finds nothing, the others need not
   * be checked. Undefined if this client must be checked individually.
   */
  readonly cacheKey: (keyIndex: number) => string | undefined;
  /** Whether the command only reads. If so, clients with the same `cacheKey` name get the same reply. */
  readonly isReadOnly?: boolean;
  /** How long to block. 0 means forever, and undefined means that the call does not block. */
  readonly timeoutMs: number | undefined;
}

/** The reply to a client whose timeout has expired. */
export const timeoutReply: Reply = { kind: 'null-array' };

/** An error that unblocks a blocked client. After any other `CommandError`, a client that is already blocked keeps waiting. */
export class UnblockingError extends CommandError {}

/**
 * Runs a check, and rethrows a `CommandError` as `UnblockingError`, which unblocks the client. Use it for errors that no later write could fix.
 */
export function unblockOnError<Result>(check: () => Result): Result {
  try {
    return check();
  } catch (error) {
    throw error instanceof CommandError ? new UnblockingError(error.message, 'latin1') : error;
  }
}

/** Pops or reads within an operation that covers all the keys. `handle` is the working copy of any one of these keys. */
export function* takeInOperation(
  handle: KeyHandle,
  request: TakeRequest,
  output?: TakeOutput,
): Sliced<Reply> {
  for (const [keyIndex, key] of request.keys.entries()) request.check?.(handle.forKey(key), keyIndex);
  const replies: Reply[] = [];
  for (const [keyIndex, key] of request.keys.entries()) {
    const result = yield* toSliced(request.take(handle.forKey(key), keyIndex, 'first', output));
    if (result !== undefined && replies.push(result.reply) > 0 && request.merge === undefined) break;
  }
  return mergeTakeReplies(request, replies);
}

/** The reply to a call, built from the replies of the keys that had data. */
export function mergeTakeReplies(
  { merge, emptyReply = timeoutReply }: TakeRequest,
  replies: readonly Reply[],
): Reply {
  const [first] = replies;
  return first === undefined ? emptyReply : (merge?.(replies) ?? first);
}
