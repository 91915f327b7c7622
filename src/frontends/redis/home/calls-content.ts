/**
 * The wire format of one client's calls that are forwarded to the home region of their keys, and of the response. A message has a head and
 * a list of binary parts. A request's parts are the watched keys and the words of each call. A response's parts are the replies, already
 * encoded for the client.
 *
 * A key's home region is the region that executes its writes.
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

/** One call, or one transaction. Either gets exactly one reply. */
interface OperationHead {
  /** How many words each call has. */
  readonly words: readonly number[];
  /** Set for a transaction: the version of each watched key, or null for a key that was missing. */
  readonly watched?: readonly (string | null)[];
}

/** The head of a response. There may be fewer replies than `steps`: the remaining calls have not started. */
export interface AnswersHead {
  /** The smallest number of replicas that acknowledged any of the writes; undefined if nothing was written. */
  readonly holders: number | undefined;
  /**
   * The version ids of the changed keys. The keys themselves follow the replies in the binary parts. An empty string means that the key was
   * deleted from a key group (several keys stored as one record), which leaves no version.
   */
  readonly changed: readonly string[];
}
