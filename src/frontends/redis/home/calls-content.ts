/**
 * The wire format of one client's calls that are forwarded to the home region of their keys, and of the response. The parts of a request
 * are the watched keys and the words of each call. The parts of a response are the replies, already encoded for the client.
 */

import type { User } from '../../access/users.ts';
import type { ProtocolVersion } from '../reply.ts';

export const callsService = 'redis';

export interface CallsHead {
  /** The client's unique id. */
  readonly client: number;
  readonly database: number;
  readonly protocol: ProtocolVersion;
  /** The client's permissions, if its region has users: a script may access keys that its call does not declare. */
  readonly rights: User['rights'] | undefined;
  readonly steps: readonly OperationHead[];
}

/** A call, or a transaction, which has one reply. */
interface OperationHead {
  /** How many words each call has. */
  readonly words: readonly number[];
  /** Set for a transaction: the version of each watched key, or null for a key that was missing. */
  readonly watched?: readonly (string | null)[];
}

/** The head of a response. There may be fewer replies than `steps`: the remaining calls have not started. */
export interface AnswersHead {
  /** The fewest durable copies of any write; undefined if nothing was written. */
  readonly holders: number | undefined;
  /** The new versions, whose keys follow the replies. An empty string stands for a key that was deleted from its key group. */
  readonly changed: readonly string[];
}
