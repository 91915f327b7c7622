/**
 * Replies to commands, before they are encoded.
 *
 * Handlers return these values and need not know RESP2 or RESP3; `reply-encoder.ts` writes either. Constant replies are shared objects.
 */

import { valueByteLength } from '../../core/record/record-value.ts';
import { formatSize } from '../../core/text/format-size.ts';
import type { ReadOutcome } from '../../node/requests/api/request-outcomes.ts';
import { clientLimits } from '../../serving/client-limits.ts';

type FoundOutcome = Extract<ReadOutcome, { readonly kind: 'found' }>;

export type Reply =
  /** A one-line status, such as `OK`. */
  | { readonly kind: 'simple'; readonly text: string }
  /**
   * A one-line error, whose first word is the error code. With the `latin1` encoding, each character is sent as one byte, so that an error
   * can quote a client's input unchanged. `isRefusal` proves that the operation has changed nothing, and never will. `isFromScript`
   * marks an error that a script has returned or raised. `isTooSlow` marks an update that timed out although all its replicas answer.
   */
  | {
      readonly kind: 'error';
      readonly text: string;
      readonly encoding?: 'latin1';
      readonly isRefusal?: true;
      readonly isFromScript?: true;
      readonly isTooSlow?: true;
      readonly reason?: ErrorReason;
    }
  /** An integer. Values beyond 2^53 are `bigint`. */
  | { readonly kind: 'integer'; readonly value: number | bigint }
  /** A double; a bulk string in RESP2. If `text` is set, it is sent instead of `value`, to give more digits than `formatDouble` would print. */
  | { readonly kind: 'double'; readonly value: number; readonly text?: string }
  /** A boolean; 1 or 0 in RESP2. */
  | { readonly kind: 'boolean'; readonly value: boolean }
  /** An integer of any length; a bulk string in RESP2. */
  | { readonly kind: 'big-number'; readonly text: string }
  /** A bulk string. The bytes must not be modified after the reply is created. */
  | { readonly kind: 'bulk'; readonly value: Uint8Array }
  /** A successful read, as the store returned it. Its value is sent as a bulk string. */
  | FoundOutcome
  /**
   * Text that is sent as a bulk string, in UTF-8 by default. With `latin1`, each character is one byte. Collections store their elements as
   * `latin1` strings.
   */
  | { readonly kind: 'text'; readonly text: string; readonly encoding?: 'latin1' }
  | { readonly kind: 'null' }
  /** A null array, which RESP2 distinguishes from a null string. */
  /** For an aborted `EXEC`, `changedKey` is the watched key that has changed. It is not sent. */
  | { readonly kind: 'null-array'; readonly changedKey?: Buffer }
  | { readonly kind: 'array'; readonly items: readonly Reply[] }
  /** A set; an array in RESP2. */
  | { readonly kind: 'set'; readonly items: readonly Reply[] }
  /** An array of pairs; one flat array in RESP2. */
  | { readonly kind: 'pairs'; readonly entries: readonly (readonly [Reply, Reply])[] }
  /** A map; a flat array of names and values in RESP2. */
  | { readonly kind: 'map'; readonly entries: readonly (readonly [Reply, Reply])[] }
  /** A map; an array of pairs in RESP2. */
  | { readonly kind: 'nested-map'; readonly entries: readonly (readonly [Reply, Reply])[] }
  /** An out-of-band push, such as a pub/sub message; an array in RESP2. */
  | { readonly kind: 'push'; readonly items: readonly Reply[] }
  /** Several consecutive replies. */
  | { readonly kind: 'sequence'; readonly replies: readonly Reply[] }
  /** A reply that was already encoded by the region to which the request was forwarded. */
  | { readonly kind: 'encoded'; readonly value: Uint8Array }
  /** A large reply that was encoded for its client while it was built (memory/reply-builder.ts). `bytes` is the length of all chunks. */
  | {
      readonly kind: 'chunks';
      readonly chunks: readonly Uint8Array[];
      readonly bytes: number;
      /** Tells the accounting of requests which key of an `MGET` has the big value. */
      readonly largestItem?: { readonly index: number; readonly bytes: number };
    }
  | LazyReply
  /** Human-readable text; a bulk string in RESP2. */
  | { readonly kind: 'verbatim'; readonly text: string };

/** The kinds of aggregate reply that can be built item by item. */
export type ReplyShape = 'array' | 'set' | 'map' | 'pairs';

/**
 * An aggregate whose items are produced on demand, so that a large reply never exists as objects. Only a command's whole reply may be lazy.
 * It reads the command's keys, so it must be consumed once, before the next command runs.
 */
export interface LazyReply {
  readonly kind: 'lazy';
  readonly shape: ReplyShape;
  readonly elements: Iterable<unknown>;
  /** Converts an element to one item, or to a pair for the shapes `map` and `pairs`. */
  readonly toItems: (element: unknown) => Reply | readonly [Reply, Reply];
  /** An estimate of the encoded size; 0 if it is small or unknown. */
  readonly expectedBytes: number;
}

export type ErrorReply = Extract<Reply, { readonly kind: 'error' }>;

/** Identifies the errors that other code reacts to, although they share the code `ERR`. It is not sent to clients. */
export type ErrorReason = 'unknown command' | 'arity' | 'blocking script' | 'deferred' | 'listing limit';

/** The RESP version. */
export type ProtocolVersion = 2 | 3;

/** The encoded size of an empty bulk string. */
export const itemBytesMin = 6;

export const okReply: Reply = { kind: 'simple', text: 'OK' };
export const nullReply: Reply = { kind: 'null' };

/** An error reply in the form of an exception, so that a handler can throw it. */
export class CommandError extends Error {
  readonly reply: ErrorReply;

  /** `text` starts with the error code, such as `ERR`. */
  constructor(text: string, encoding?: 'latin1', reason?: ErrorReason) {
    super(text);
    this.name = 'CommandError';
    this.reply = { kind: 'error', text, ...(encoding && { encoding }), ...(reason && { reason }) };
  }
}

/** Aborts a running operation, such as a script that takes too long. All changes of the operation are discarded. */
export class OperationAbortedError extends CommandError {
  constructor({ message, reply }: CommandError) {
    super(message, reply.encoding, reply.reason);
  }
}

/** The error for a command that is applied to a value of the wrong type. */
export function wrongTypeError(): CommandError {
  return new CommandError('WRONGTYPE Operation against a key holding the wrong kind of value');
}

/** The error for keys that cannot be updated in one atomic operation. The message starts with Redis Cluster's `CROSSSLOT` text. */
export function crossSlotError(reason: string): CommandError {
  return new CommandError(`CROSSSLOT Keys in request don't hash to the same slot: ${reason}`);
}

/** The error for a reply of several elements that exceeds the size limit. It aborts the operation, since a pop has already removed them. */
export function replyTooLargeError(): OperationAbortedError {
  const limit = formatSize(clientLimits.clientOutputBytesMax);
  return new OperationAbortedError(
    new CommandError(`ERR the reply exceeds ${limit}; request fewer elements at once`),
  );
}

export function errorReply(text: string): ErrorReply {
  return { kind: 'error', text };
}

export function integerReply(value: number | bigint): Reply {
  return { kind: 'integer', value };
}

export function textReply(text: string): Reply {
  return { kind: 'text', text };
}

export function simpleReply(text: string): Reply {
  return { kind: 'simple', text };
}

export function arrayReply(items: readonly Reply[]): Reply {
  return { kind: 'array', items };
}

/** A map reply whose keys are bulk strings. */
export function mapReply(fields: Readonly<Record<string, Reply>>): Reply {
  return { kind: 'map', entries: Object.entries(fields).map(([name, value]) => [textReply(name), value]) };
}

/** An aggregate reply. For the shapes `map` and `pairs`, the items alternate between names and values. */
export function aggregateReply(shape: ReplyShape, items: readonly Reply[]): Reply {
  if (shape === 'array' || shape === 'set') return { kind: shape, items };
  const entries: (readonly [Reply, Reply])[] = [];
  for (let index = 0; index < items.length; index += 2)
    entries.push([items[index] ?? nullReply, items[index + 1] ?? nullReply]);
  return { kind: shape, entries };
}

/** Produces all items of a lazy reply at once. Throws `CommandError` if several elements exceed the size limit. */
export function materializeReply({ shape, elements, toItems }: LazyReply): Reply {
  const items: Reply[] = [];
  let bytes = 0;
  for (const element of elements) {
    const [isFirst, elementItems] = [items.length === 0, toItems(element)];
    for (const item of 'kind' in elementItems ? [elementItems] : elementItems) {
      items.push(item);
      bytes += measureReply(item) + itemBytesMin;
    }
    if (!isFirst && bytes > clientLimits.clientOutputBytesMax) throw replyTooLargeError();
  }
  return aggregateReply(shape, items);
}

/** The approximate memory that a reply uses until it is sent. */
export function measureReply(reply: Reply): number {
  switch (reply.kind) {
    case 'bulk':
    case 'encoded':
      return reply.value.length;
    case 'chunks':
      return reply.bytes;
    case 'lazy':
      return reply.expectedBytes;
    case 'found':
      return reply.record === undefined ? reply.version.value.length : valueByteLength(reply.record);
    case 'sequence':
      return measureReply(arrayReply(reply.replies));
    case 'array':
    case 'set':
    case 'push':
      return reply.items.reduce((sum, item) => sum + measureReply(item) + 16, 16);
    case 'map':
    case 'nested-map':
    case 'pairs':
      return reply.entries.reduce(
        (sum, [name, value]) => sum + measureReply(name) + measureReply(value) + 16,
        16,
      );
    case 'integer':
    case 'double':
    case 'boolean':
    case 'null':
    case 'null-array':
      return 16;
    default:
      return reply.text.length;
  }
}
