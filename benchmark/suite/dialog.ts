/**
 * The load generator's requests and replies, independent of any server's protocol.
 *
 * A `Dialog` is the protocol codec of one connection. It encodes requests and decodes the replies, which arrive in request order. Keys and
 * values are represented as numbers here. `payload.ts` converts them to text, so that every server stores the same data.
 */

import type { Payload } from './payload.ts';

/** One request. Most operations are a single request; a read-modify-write is a `read` followed by a `write-back`. */
export type Step =
  | { readonly kind: 'read'; readonly key: number }
  /** `salt` determines the value. */
  | { readonly kind: 'write'; readonly key: number; readonly salt: number }
  /** A write that is conditional on `version`, from an earlier read. `version` is undefined if the protocol has no versions. */
  | {
      readonly kind: 'write-back';
      readonly key: number;
      readonly salt: number;
      readonly version: string | undefined;
    }
  /**
   * Increments a counter, which is stored under a separate key. Not all protocols support it. If `lines` is set, those Redis commands are
   * sent instead.
   */
  | { readonly kind: 'count'; readonly key: number; readonly lines?: readonly string[] }
  /** Requests `length` entries, starting at `key`. On a server with unordered keys, the scan starts at a random position. */
  | { readonly kind: 'scan'; readonly key: number; readonly length: number };

/** The reply to a request. */
export interface Reply {
  /** The reason for a failure, such as an HTTP status; undefined on success. */
  readonly problem?: string;
  /** The version that was read, for a write-back. */
  readonly version?: string | undefined;
  /** Whether a write-back was correctly rejected, because another client had written the key since the read. */
  readonly isConflict?: boolean;
  /** The number of entries that a scan returned. */
  readonly entries?: number;
  /** The value that was read. Present only if `keepValues` is set. */
  readonly value?: string;
}

export interface Dialog {
  /** Encodes a request as latin1 text. Its reply will arrive after the replies to all earlier requests. */
  ask(step: Step): string;
  /** Parses bytes received on the connection, and throws if they are not a valid reply. The caller may reuse the buffer afterwards. */
  feed(bytes: Buffer): void;
}

export interface DialogOptions {
  readonly url: URL;
  readonly payload: Payload;
  /** Whether read replies include the value, at the cost of a copy. */
  readonly keepValues: boolean;
  readonly onAnswer: (answer: Reply) => void;
}

/** The protocol to use. This is plain data, because it is serialised and sent to the load generators. */
export type DialogSpec =
  /** HTTP requests to `/kv/<key>`; a write-back passes the `ETag` of its read as `X-Causal-Context`. `w` overrides the write quorum. */
  | { readonly kind: 'http'; readonly w?: number }
  /** `SET`, `GET`, `INCR` and `SCAN`. Unless `waitFor` is 0, each write is followed by a `WAIT` for that many replicas. */
  | { readonly kind: 'redis'; readonly waitFor: number }
  /** etcd's v3 API as JSON over HTTP; a write-back is a transaction that is conditional on the revision that was read. */
  | { readonly kind: 'etcd' }
  /** A NATS JetStream key-value bucket; a write-back is conditional on the revision that was read. */
  | { readonly kind: 'nats' };
