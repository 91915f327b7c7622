/** The results of the client's writes, and of its reads of siblings. */

import type { ClientResponse } from './failover.ts';
import { parseVersion } from './read-result.ts';

/** The result of a write or delete. */
export interface Written {
  /** The new version; see `Found.version`. */
  readonly version: string;
  /** The number of replicas that had the write on disk when the node replied. The other replicas still receive it. */
  readonly acknowledged: number;
  /** The causal context, present only for keys that keep siblings. To replace this value, pass it as `context` to the next write. */
  readonly context?: string;
}

/** The result of `siblings`. */
export interface Siblings<Value> {
  /** The concurrent values, oldest first; empty if the key does not exist. */
  readonly siblings: readonly Sibling<Value>[];
  /** The causal context. Pass it as `context` to a write to replace all of these siblings. */
  readonly context: string;
}

/** One of the concurrent values of a key. */
export interface Sibling<Value> {
  readonly value: Value;
  readonly version: string;
  /** Unix time in milliseconds, by the clock of the node that coordinated the write. */
  readonly writtenAtMs: number;
}

export function parseWriteResponse(response: ClientResponse): Written {
  const acknowledged = Number(response.headers.get('x-replicas-answered') ?? 0);
  return { ...parseVersion(response), acknowledged };
}
