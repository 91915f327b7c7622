/** What the clients of the pipeline workload sent and received. Each written value contains the id of its request. */

import type { MixedOperation } from '../mixed-history.ts';

/** The classes of requests that the ordering rules distinguish. */
export type RequestKind =
  /** A read or a write of one key. */
  | 'command'
  /** A `SET` of a small value, outside key groups. */
  | 'small set'
  /** What the checker makes of a request on keys that `redisUnordered` covers. */
  | 'unordered'
  /** A write that can wake a blocked client, such as `RPUSH`. */
  | 'waking write'
  | 'one-key script'
  /** An `FCALL` with one key. */
  | 'function'
  /** A script that declares several keys, or a key of a key group. */
  | 'multi-key script'
  /** All commands from `MULTI` to `EXEC`. */
  | 'transaction'
  /** `MGET`, `MSET` or `DEL` of several keys. An `MGET` of keys that keep changing is no snapshot. */
  | 'multi-key command'
  | 'publish'
  /** A command that runs alone, such as `WATCH` or `SELECT`. */
  | 'barrier';

/** One access to a key. Publishing counts as a write to the channel. */
export interface KeyAccess {
  readonly key: string;
  readonly kind: 'read' | 'write' | 'delete';
  /** Set if a script uses the key without declaring it, so that the connection cannot know of it. */
  readonly isUndeclared?: boolean;
  /** For a read, the id of the request whose value it returned, or `absent`. */
  readonly observedId?: number;
  /** For an append, the number of entries that its reply reported. */
  readonly length?: number;
}

/** The `observedId` of a read that found no value. Request ids start at 1. */
export const absent = 0;

export interface PipelinedRequest {
  /** Ids rise in the order of sending. */
  readonly id: number;
  readonly connection: string;
  readonly kind: RequestKind;
  /** The request in short, for reports. */
  readonly text: string;
  readonly startMicros: number;
  /** When the reply arrived, or the connection closed. */
  endMicros: number;
  accesses: readonly KeyAccess[];
  /** A request whose condition failed is `refused`, but has no `error`. */
  outcome: MixedOperation['outcome'];
  error?: string | undefined;
}

/** The ids of the writes to one key, in the order in which they took effect. */
export interface WriteOrder {
  readonly ids: readonly number[];
  /** Whether every write that took effect must be listed. A channel, for example, may lose messages. */
  readonly isComplete: boolean;
}

export interface PipelineHistory {
  /** In the order of their ids. */
  readonly requests: readonly PipelinedRequest[];
  /** By key. A key that is not listed is written by only one connection, so its writes must take effect as they were sent. */
  readonly writeOrders: ReadonlyMap<string, WriteOrder>;
  /** The nodes' setting `redisUnordered`. */
  readonly unorderedPrefixes: readonly string[];
  /** Whether two small `SET`s of different keys may take effect in either order. */
  readonly maySwapSmallSets: boolean;
  /** Whether the quorum is sloppy on more than N nodes, so that reads and `SET`s keep only the weaker order. */
  readonly isSloppy: boolean;
}

export function describeRequest({
  id,
  connection,
  text,
  startMicros,
  endMicros,
  outcome,
}: PipelinedRequest): string {
  return `#${id} ${text} (${connection}, ${startMicros / 1_000} to ${endMicros / 1_000} ms, ${outcome})`;
}
