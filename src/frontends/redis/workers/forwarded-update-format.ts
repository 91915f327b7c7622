/**
 * The wire format of the updates that a worker forwards for one connection. A request's parts are the watched keys and the arguments of
 * each update. A response's parts are the replies, already encoded for the client.
 */

import type { RequestHeader } from '../home/forwarded-call-format.ts';

export const updatesService = 'redis';

export interface UpdatesHeader extends RequestHeader {
  /** The sender's `notify-keyspace-events`. A change of that setting reaches the other workers a moment later. */
  readonly events: string;
  /** The indexes of the scripts that have started before the earlier writes of their connection finished (scripts/speculative-scripts.ts). */
  readonly early: readonly number[];
}

/**
 * What became of one update:
 * - `reply`: its reply is the next part.
 * - A number: it is a transaction, whose replies are that many parts.
 * - `declined`: it has changed nothing, and the sender must run it. Every later update of its record is declined too.
 * - `too early`: it is an early script that has changed nothing, and must wait for the earlier writes.
 */
export type UpdateResult = 'reply' | number | 'declined' | 'too early';

export interface ResultsHeader {
  /** The number of replicas that acknowledged the least-replicated write; undefined if nothing was written. */
  readonly acknowledged: number | undefined;
  readonly results: readonly UpdateResult[];
}
