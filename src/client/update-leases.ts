/**
 * An advisory lease on keys that clients in several processes update at once. Without it, most of their optimistic attempts
 * would conflict, so one node queues the clients (`POST /keys/turn`).
 *
 * Clients with the same node list ask the same node. If it does not reply, they continue without a lease.
 */

import { readEvents } from './event-stream.ts';
import type { Failover } from './failover.ts';
import type { Key } from './found.ts';
import { keyFieldsOf } from './transaction.ts';

/** Waits for the lease, for at most `waitMs`, and returns a function that releases it; undefined if the node offers no lease. */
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
