/**
 * Describes how a command such as `BLPOP` or `XREAD` takes (pops or reads) data from its keys. The same description is used for blocked
 * clients (`blocked-clients.ts`), non-blocking calls, transactions and scripts.
 */

import type { KeyCell } from '../engine/key-cell.ts';
import { CommandError, type Reply } from '../protocol/reply.ts';

/** The data that was taken from a key for a client. */
export interface Taken {
  readonly reply: Reply;
  /** Puts the taken elements back into the key's current value. */
  readonly putBack?: (cell: KeyCell) => void;
}

export interface Want {
  /** The keys to try, in order. Only the first key with data is used, unless `join` is set. */
  readonly keys: readonly Buffer[];
  /**
   * Takes data from `keys[at]`; returns undefined if the key has no data. `look` is `first` for the initial attempt, and `later` once the
   * client is blocked. Throws `CommandError` if the key has the wrong type, and `WaitIsOver` if there will never be data.
   */
  readonly take: (cell: KeyCell, at: number, look: 'first' | 'later') => Taken | undefined;
  /**
   * Throws the error that the first call of `take` would throw, without changing anything. A multi-key command checks all keys first,
   * because it must not fail after changing some of them.
   */
  readonly check?: (cell: KeyCell, at: number) => void;
  /** Merges the replies of several keys. If set, every key that has data contributes to the reply. */
  readonly join?: (replies: readonly Reply[]) => Reply;
  /** The reply of a non-blocking call if no key has data; by default `nothingTaken`. */
  readonly none?: Reply;
  /**
   * Returns a name that is equal for clients that want the same data from `keys[at]`. If one such client finds nothing, the others need not
   * be checked. Undefined if this client must be checked individually.
   */
  readonly alike: (at: number) => string | undefined;
  /** Whether the command only reads. If so, clients with the same `alike` name get the same reply. */
  readonly isReading?: boolean;
  /** How long to block. 0 means forever, and undefined means that the call does not block. */
  readonly timeoutMs: number | undefined;
}

/** The reply to a client whose timeout has expired. */
export const nothingTaken: Reply = { kind: 'null-array' };

/** An error that unblocks a blocked client. After any other `CommandError`, a client that is already blocked keeps waiting. */
export class WaitIsOver extends CommandError {}

/**
 * Runs a check, and rethrows a `CommandError` as `WaitIsOver`, which unblocks the client. Use it for errors that no later write could fix.
 */
export function orEndWait<Result>(look: () => Result): Result {
  try {
    return look();
  } catch (error) {
    throw error instanceof CommandError ? new WaitIsOver(error.message, 'latin1') : error;
  }
}

/** Pops or reads within an operation that covers all the keys. `cell` is the working copy of any one of these keys. */
export function takeInOperation(cell: KeyCell, want: Want): Reply {
  for (const [at, key] of want.keys.entries()) want.check?.(cell.beside(key), at);
  const replies: Reply[] = [];
  for (const [at, key] of want.keys.entries()) {
    const taken = want.take(cell.beside(key), at, 'first');
    if (taken !== undefined && replies.push(taken.reply) > 0 && want.join === undefined) break;
  }
  return replyOfTaken(want, replies);
}

/** The reply to a call, built from the replies of the keys that had data. */
export function replyOfTaken({ join, none = nothingTaken }: Want, replies: readonly Reply[]): Reply {
  const [first] = replies;
  return first === undefined ? none : (join?.(replies) ?? first);
}
