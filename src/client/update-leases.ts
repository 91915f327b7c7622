/**
 * Advisory leases on keys that clients in several processes update concurrently. Under such contention most optimistic updates would
 * conflict, so one node queues the clients and grants the lease to one at a time (`POST /keys/turn`).
 *
 * Clients with the same node list request the lease from the same node. If that node does not reply, they continue without a lease.
 */

import { readEvents } from './event-stream.ts';
import type { ClientSession } from './failover.ts';
import type { Key } from './read-result.ts';
import { toKeyFields } from './transaction.ts';

/** Waits up to `waitMs` for the lease, and returns a function that releases it. Returns undefined if the request to the node fails. */
export async function acquireLease(
  session: ClientSession,
  keys: readonly Key[],
  { waitMs, signal }: { readonly waitMs: number; readonly signal: AbortSignal | undefined },
): Promise<(() => void) | undefined> {
  const body = JSON.stringify({ keys: keys.map(toKeyFields) });
  const headers = { Accept: 'text/event-stream', 'Content-Type': 'application/json' };
  const response = await session.openStreamOnFirstNode({
    method: 'POST',
    path: '/keys/turn',
    headers,
    body,
    signal,
  });
  if (response === undefined) return undefined;
  const controller = new AbortController();
  const release = (): void => controller.abort();
  const acquired = new Promise<void>((resolve) => {
    readEvents(session, response, () => resolve(), controller.signal).then(resolve, resolve);
  });
  try {
    await session.sleep(waitMs, signal, acquired);
    return release;
  } catch (error) {
    release();
    throw error;
  }
}
