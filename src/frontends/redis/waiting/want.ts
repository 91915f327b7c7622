/**
 * The body of a command that takes from keys that have something, such as `BLPOP` and `XREAD`. The same description serves a
 * client that waits (`waiting-clients.ts`), one that wants its answer at once, and a transaction or script.
 */

import type { KeyCell } from '../key-cell.ts';
import { CommandError, type Reply } from '../reply.ts';

/** Something that was taken from a key for a client. */
export interface Taken {
  readonly reply: Reply;
  /** Puts the taken elements back into the key's value as it is by then. */
  readonly putBack?: (cell: KeyCell) => void;
}

export interface Want {
  /** The first key that has something counts, unless there is `join`. */
  readonly keys: readonly Buffer[];
  /**
   * Takes from the key at a place in `keys`; undefined if it has nothing. `look` tells whether the client has waited
   * already. Throws `CommandError` for a key of another type, and `WaitIsOver` if there will never be anything.
   */
  readonly take: (cell: KeyCell, at: number, look: 'first' | 'later') => Taken | undefined;
  /** Throws what `take` would throw at its first look. For calls that change several keys, of which none may fail alone. */
  readonly check?: (cell: KeyCell, at: number) => void;
  /** Given if every key that has something gives its part. Makes one reply of theirs. */
  readonly join?: (replies: readonly Reply[]) => Reply;
  /** The answer, without a wait, where no key has anything; by default `nothingTaken`. */
  readonly none?: Reply;
  /** Clients with the same text are alike: if one finds nothing in a key, so do the others. Undefined for one like no other. */
  readonly alike: (at: number) => string | undefined;
  /** The client only reads, so all clients that are alike get the same reply. */
  readonly isReading?: boolean;
  /** 0 for ever; undefined for a call that does not wait. */
  readonly timeoutMs: number | undefined;
}

/** The answer to a client that waited in vain. */
export const nothingTaken: Reply = { kind: 'null-array' };

/** An error that ends a client's wait, even after its first look. */
export class WaitIsOver extends CommandError {}

/** Runs a check whose failure no change of the key would mend: its error ends the wait, however late it shows. */
export function orEndWait<Result>(look: () => Result): Result {
  try {
    return look();
  } catch (error) {
    throw error instanceof CommandError ? new WaitIsOver(error.message, 'latin1') : error;
  }
}

/** Takes within a step that has all the keys. `cell` is any of them. */
export function takeInStep(cell: KeyCell, want: Want): Reply {
  for (const [at, key] of want.keys.entries()) want.check?.(cell.beside(key), at);
  const replies: Reply[] = [];
  for (const [at, key] of want.keys.entries()) {
    const taken = want.take(cell.beside(key), at, 'first');
    if (taken !== undefined && replies.push(taken.reply) > 0 && want.join === undefined) break;
  }
  return replyOfTaken(want, replies);
}

/** The answer to a call, from the replies of the keys that had something. */
export function replyOfTaken({ join, none = nothingTaken }: Want, replies: readonly Reply[]): Reply {
  const [first] = replies;
  return first === undefined ? none : (join?.(replies) ?? first);
}
