/**
 * Advisory leases on keys that clients in several processes update concurrently. Under such contention most optimistic updates would
 * conflict, so one node queues the clients and grants the lease to one at a time (`POST /keys/turn`).
 *
 * Clients with the same node list request the lease from the same node. If that node does not reply, they continue without a lease.
 */

import { readEvents } from './event-stream.ts';
import type { Failover } from './failover.ts';
import type { Key } from './found.ts';
import { keyFieldsOf } from './transaction.ts';

/** Waits up to `waitMs` for the lease, and returns a function that releases it. Returns undefined if the request to the node fails. */
export async function takeLeaseAtNode(
  failover: Failover,
  keys: readonly Key[],
  { waitMs, signal }: { readonly waitMs: number; readonly signal: AbortSignal | undefined },
): Promise<(() => void) | undefined> {
  const body = JSON.stringify({ keys: keys.map(keyFieldsOf) });
  const headers = { Accept: 'text/event-stream', 'Content-Type': 'application/json' };
  const sent = await failover.sendToFirst({ method: 'POST', path: '/keys/turn', headers, body, signal });
  if (sent === undefined) return undefined;
  const ending = new AbortController();
  const end = (): void => ending.abort();
  const begun = new Promise<void>((resolve) => {
    readEvents(failover, sent, () => resolve(), ending.signal).then(resolve, resolve);
  });
  try {
    await failover.rest(waitMs, signal, begun);
    return end;
  } catch (error) {
    end();
    throw error;
  }
}
