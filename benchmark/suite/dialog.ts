/**
 * The requests of the load generator and their answers, independent of the protocol of a server.
 *
 * A dialog belongs to one connection: it writes requests and reads answers, which come in the order of the requests.
 * Keys and values are numbers here and get their text in `payload.ts`, so that every server holds the same ones.
 */

import type { Payload } from './payload.ts';

/** One request. An operation is one step, or two: a read-modify-write reads and then writes back. */
export type Step =
  | { readonly kind: 'read'; readonly key: number }
  /** `salt` determines the value. */
  | { readonly kind: 'write'; readonly key: number; readonly salt: number }
  /** A conditional write on this version, which was read earlier; undefined if the protocol has no versions. */
  | {
      readonly kind: 'write-back';
      readonly key: number;
      readonly salt: number;
      readonly version: string | undefined;
    }
  /** Increments a counter, which is a separate key, if the protocol supports that. `lines` are Redis commands to send instead. */
  | { readonly kind: 'count'; readonly key: number; readonly lines?: readonly string[] }
  /** Asks for `length` entries from a key on; a server without an order of keys begins at a random place. */
  | { readonly kind: 'scan'; readonly key: number; readonly length: number };

/** The answer to a step. */
export interface Answer {
  /** The reason of a failure, such as a status; undefined when all is well. */
  readonly problem?: string;
  /** The version that was read, for a write-back. */
  readonly version?: string | undefined;
  /** A conditional write-back was refused, rightly: another client had written in between. */
  readonly isConflict?: boolean;
  /** The number of entries that a scan brought. */
  readonly entries?: number;
  /** The value that was read, where the dialog keeps values. */
  readonly value?: string;
}

export interface Dialog {
  /** The bytes of a request, as latin1 text; its answer comes after the pending ones. */
  ask(step: Step): string;
  /** Takes bytes of the connection, which may be reused afterwards. Throws if they are no answer. */
  feed(bytes: Buffer): void;
}

export interface DialogOptions {
  readonly url: URL;
  readonly payload: Payload;
  /** Includes the values in the replies to reads, which costs copies. */
  readonly keepValues: boolean;
  readonly onAnswer: (answer: Answer) => void;
}

/** The kind of dialog to open; plain data, since it travels to the load generators. */
export type DialogSpec =
  /** `/kv/<key>`; a write-back passes the `ETag` of its read as `X-Causal-Context`. */
  | { readonly kind: 'http' }
  /** `SET`, `GET`, `INCR` and `SCAN`, with a `WAIT` for this many replicas after each write; 0 sends none. */
  | { readonly kind: 'redis'; readonly waitFor: number }
  /** etcd's v3 API as JSON over HTTP; a write-back is a transaction on the revision that was read. */
  | { readonly kind: 'etcd' }
  /** A key-value bucket of NATS JetStream; a write-back names the revision that was read. */
  | { readonly kind: 'nats' };
