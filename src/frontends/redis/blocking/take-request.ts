/**
 * Describes what a command such as `BLPOP` or `XREAD` takes (pops or reads) from keys that have data. The same description serves a blocked
 * client (`blocked-clients.ts`), a non-blocking call, and a transaction or script.
 */

import type { KeyCell } from '../key-cell.ts';
import { CommandError, type Reply } from '../reply.ts';

/** The data that was taken from a key for a client. */
export interface Taken {
  readonly reply: Reply;
  /** Puts the taken elements back into the key's current value. */
  readonly putBack?: (cell: KeyCell) => void;
}

export interface Want {
  /** The first key with data is used, unless `join` is set. */
  readonly keys: readonly Buffer[];
  /**
   * Takes from the key at index `at` of `keys`; undefined if the key has no data. `look` is `later` if the client has already blocked.
   * Throws `CommandError` for a key of another type, and `WaitIsOver` if there will never be data.
   */
  readonly take: (cell: KeyCell, at: number, look: 'first' | 'later') => Taken | undefined;
  /**
   * Throws the error that the first call of `take` would throw, without changing anything. A multi-key call checks all keys first, because
   * it must not fail after changing some of them.
   */
  readonly check?: (cell: KeyCell, at: number) => void;
  /** Set if every key with data contributes to the reply. Merges the replies of these keys. */
  readonly join?: (replies: readonly Reply[]) => Reply;
  /** The reply of a non-blocking call if no key has data; by default `nothingTaken`. */
  readonly none?: Reply;
  /**
   * Returns an equivalence class for this client and the key at index `at`: if one client of a class finds nothing in the key, neither will
   * the others. Undefined if the client must be checked individually.
   */
  readonly alike: (at: number) => string | undefined;
  /** The client only reads, so all equivalent clients get the same reply. */
  readonly isReading?: boolean;
  /** 0 means forever; undefined for a call that does not block. */
  readonly timeoutMs: number | undefined;
}

/** The reply to a client whose timeout has expired. */
export const nothingTaken: Reply = { kind: 'null-array' };

/** An error that unblocks a client, even after its first read. */
export class WaitIsOver extends CommandError {}

/** Runs a check whose failure no later write could fix. Its error unblocks the client, whenever it occurs. */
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
