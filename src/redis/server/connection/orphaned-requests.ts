/**
 * The large requests that are still running after their connection has closed. They stay in the request budget, or a client that retries on
 * new connections could pile up writes. Members of a merge are left out, since they may never settle.
 */

import type { RedisLimits } from '../../redis-limits.ts';
import type { ServerStats } from '../session.ts';
import type { PendingQueue } from './pending-queue.ts';
import type { PendingRequest } from './pending-request.ts';

/** Connections that use fewer bytes than this are not closed when a node-wide memory limit is exceeded. */
export const exemptBytesMax = 64 * 1024;

export class OrphanedRequests {
  readonly #stats: ServerStats;
  readonly #bytesByRequest = new Map<PendingRequest, number>();

  /** Charges the running requests of a closed connection's queue. */
  constructor(
    queue: PendingQueue,
    { stats, limits }: { readonly stats: ServerStats; readonly limits: RedisLimits },
  ) {
    this.#stats = stats;
    for (let pending = queue.head; pending !== undefined; pending = pending.next) {
      if (pending.stage !== 'running' || pending.requestBytes <= exemptBytesMax) continue;
      const bytes = pending.requestBytes * limits.runningBytesWeight;
      this.#bytesByRequest.set(pending, bytes);
      stats.requestBytes += bytes;
    }
  }

  /** Called when a request has ended. */
  release(pending: PendingRequest): void {
    this.#stats.requestBytes -= this.#bytesByRequest.get(pending) ?? 0;
    this.#bytesByRequest.delete(pending);
  }
}

/** Counts the writes that a closed connection drops. Input that has not been parsed is lost too, but nobody knows how many writes it holds. */
export function recordUnstartedWrites(queue: PendingQueue, unaccepted: PendingRequest | undefined): void {
  for (let pending = queue.head; pending !== undefined; pending = pending.next)
    if (pending.isWrite && pending.startedAtMs === 0 && pending.reply === undefined)
      pending.client.node.recordDrop('reset');
  if (unaccepted?.isWrite === true) unaccepted.client.node.recordDrop('reset');
}
