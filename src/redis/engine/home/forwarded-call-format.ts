/**
 * The wire format for forwarding a client's calls to the home region of their keys.
 *
 * Each request and response has a header and a list of binary parts. A request's parts are the watched keys and the arguments of each call.
 * A response's parts are the replies, already encoded for the client.
 */

import type { HlcTime } from '../../../core/clock/hybrid-logical-clock.ts';
import type { User } from '../../../serving/access/users.ts';
import type { DeclaredMode } from '../../server/cluster/declared-mode.ts';
import type { ProtocolVersion } from '../../protocol/reply.ts';

export const callsService = 'redis';

export interface RequestHeader {
  /** The client's unique id. */
  readonly client: number;
  readonly database: number;
  /** The start that the connection's flushes share (keyspace/abandoned-flushes.ts). */
  readonly abandonedFlushStartMs?: number | undefined;
  readonly protocol: ProtocolVersion;
  /** The mode that the client has declared. */
  readonly mode?: DeclaredMode | undefined;
  /**
   * The client's permissions; undefined if the client's region has no users. The home region needs the permissions because a script may
   * access undeclared keys.
   */
  readonly rights: User['rights'] | undefined;
  /** The client's `X-Counts-Until`; null if that is invalid. */
  readonly deadlineMs?: number | null | undefined;
  /** The client's `MissingKeys`. */
  readonly missingKeys?: readonly string[] | undefined;
  readonly steps: readonly OperationHeader[];
}

/** One call, or one transaction. Either gets exactly one reply. */
interface OperationHeader {
  /** The number of arguments of each call, including the command name. */
  readonly words: readonly number[];
  /** The version id of each watched key, or null if the key did not exist. Present only for a transaction. */
  readonly watched?: readonly (string | null)[];
  /** The `missingAt` of each watched key. */
  readonly missingAt?: readonly (HlcTime | null)[] | undefined;
}

/** The header of a response. If there are fewer replies than the request has `steps`, the remaining calls were not started. */
export interface ResponseHeader extends ErrorMarks {
  /** The number of replicas that acknowledged the least-replicated write; undefined if nothing was written. */
  readonly holders: number | undefined;
  /**
   * The version ids of the changed keys. The keys themselves follow the replies in the binary parts. An empty string means that the key was
   * deleted from a key group. Such a delete leaves no version.
   */
  readonly changed: readonly string[];
  /** Those of the request's `missingKeys` that the calls have seen exist. */
  readonly seenKeys?: readonly string[] | undefined;
}

/** What the encoding of error replies leaves out. Each field lists indexes of parts. */
export interface ErrorMarks {
  /** The errors of scripts. */
  readonly scriptErrors: readonly number[];
  /** The errors with the reason `listing limit`; absent if there are none. */
  readonly listingErrors?: readonly number[] | undefined;
}
