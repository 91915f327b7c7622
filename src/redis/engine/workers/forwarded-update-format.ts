/**
 * The wire format of the updates that a worker forwards for one connection. A request's parts are the watched keys and the arguments of
 * each update. A response's parts are the replies, already encoded for the client, and then the channel and the content of each
 * message that the updates have published.
 */

import type { TimelineTotals } from '../../../core/latency/request-timeline.ts';
import type { RequestHeader, ErrorMarks } from '../home/forwarded-call-format.ts';

/** The name changes with the format or its handling. A worker of another release then declines the updates, and their sender runs them. */
export const updatesService = 'redis-3';

export interface UpdatesHeader extends RequestHeader {
  /** The sender's `notify-keyspace-events`. A change of that setting reaches the other workers a moment later. */
  readonly events: string;
  /** The indexes of the transactions that are merges. A refused merge is declined, since an encoded error would prove nothing. */
  readonly merges: readonly number[];
}

/**
 * What became of one update:
 * - `reply`: its reply is the next part.
 * - A number: it is a transaction, whose replies are that many parts.
 * - `declined`: it has changed nothing, and the sender must run it. Every update that must follow it is declined too.
 */
export type UpdateResult = 'reply' | number | 'declined';

export interface ResultsHeader extends ErrorMarks {
  /** The number of replicas that acknowledged the least-replicated write; undefined if nothing was written. */
  readonly acknowledged: number | undefined;
  readonly results: readonly UpdateResult[];
  /** Set if a write was dropped because the client had given up. */
  readonly hasDroppedWrite?: true | undefined;
  /** For each published message, whether it is for `SSUBSCRIBE`. */
  readonly sharded: readonly boolean[];
  /** Where each update's time went, if the updates were slow or traced. */
  readonly timelines?: readonly TimelineTotals[] | undefined;
}
