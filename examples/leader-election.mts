/**
 * Leader election. Every server waits for one lock, and the server that gets it announces its name in a second key.
 *
 * The announcement may name a dead leader for up to `ttlMs`, and a paused leader may not know that it was replaced. So use the name to route
 * requests, and protect the leader's writes with `fence`.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, Held } from 'mini-dynamo';

/** Calls `work` every second while this server leads, until `stopping` aborts. */
export async function campaign(
  db: Client,
  name: string,
  work: (held: Held) => Promise<void>,
  stopping: AbortSignal,
): Promise<void> {
  const ttlMs = 10_000;
  const lead = async ({ fence, signal }: Held): Promise<void> => {
    for (; !signal.aborted; await sleep(1_000)) {
      await db.update<{ name: string; fence: string }>(
        'leader/name',
        (last) => {
          if (last !== undefined && last.fence > fence) throw new Error('another server leads now');
          return { name, fence };
        },
        { ttlMs, signal },
      );
      await work({ fence, signal });
    }
  };
  while (!stopping.aborted) {
    try {
      await db.lock('leader/lock', lead, { ttlMs, waitMs: Infinity, signal: stopping });
    } catch (error) {
      if (!stopping.aborted) console.error(error);
      await sleep(1_000);
    }
  }
}
