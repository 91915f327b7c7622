/**
 * A `GET` with `Prefer: wait=2` (RFC 7240) waits for news: if all that it could answer is 304, or 404, it answers when
 * that changes, or after so many seconds. So a client that watches a key hears of each change at once, through any node.
 */

import type { IncomingHttpHeaders } from 'node:http';
import type { VersionDigest } from '../../core/record/record.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import type { KeyRequest } from '../../replica/requests/client-request.ts';
import { clientLimits } from '../client-limits.ts';
import { heapBudgetsFor } from './heap-budget.ts';
import type { FrontendLoad } from './key-exchange.ts';

const { watchedKeysMax } = heapBudgetsFor();

/** How long a request wants to wait, within the limit; 0 for one that doesn't. */
export function waitMsOf({ prefer }: IncomingHttpHeaders): number {
  if (prefer === undefined) return 0;
  const text = Array.isArray(prefer) ? prefer.join() : prefer;
  const [, seconds] = /(?:^|,)\s*wait\s*=\s*"?(\d{1,9})"?\s*(?:[,;]|$)/i.exec(text) ?? [];
  return Math.min(Number(seconds ?? 0) * 1_000, clientLimits.newsWaitMsMax);
}

/** One read of the key, and how the next change of it shows. */
export interface Look<Outcome> {
  readonly outcome: Outcome;
  readonly isNews: boolean;
  /** Without it the key is read once more at first. */
  readonly version?: VersionDigest | undefined;
  /** When the value expires, which writes no version; 0 for never. */
  readonly expiresAtMs?: number | undefined;
}

interface NewsWanted<Outcome> {
  readonly waitMs: number;
  readonly load: Pick<FrontendLoad, 'requests'>;
  readonly look: () => Promise<Look<Outcome>>;
}

/** Looks until there are news, the time is over, or the client has gone. */
export async function readNews<Outcome>(
  node: Pick<NodeApi, 'watch' | 'watchedKeys' | 'wallNow'>,
  { key, client }: KeyRequest,
  { waitMs, load, look }: NewsWanted<Outcome>,
): Promise<Outcome> {
  let [isOver, isDue] = [false, false];
  let wake = (): void => undefined;
  const lookAgain = (): void => {
    isDue = true;
    wake();
  };
  const timers = [setTimeout(() => ((isOver = true), wake()), waitMs)];
  let endWatch: (() => void) | undefined;
  try {
    for (;;) {
      isDue = false;
      const { outcome, isNews, version, expiresAtMs = 0 } = await look();
      if (isNews || isOver || client?.isGone === true) return outcome;
      const expiresInMs = expiresAtMs - node.wallNow();
      if (expiresInMs > 0 && expiresInMs < waitMs) timers.push(setTimeout(lookAgain, expiresInMs));
      if (node.watchedKeys() < watchedKeysMax) endWatch ??= node.watch(key, version, lookAgain);
      if (isDue) continue;
      // Any number of clients may wait, and keep no request out.
      load.requests--;
      await new Promise<void>((resolve) => (wake = resolve));
      load.requests++;
      // A watch misses no change, so this read still holds. A node without room for one reads again at the end.
      if (!isDue && endWatch !== undefined) return outcome;
    }
  } finally {
    for (const timer of timers) clearTimeout(timer);
    endWatch?.();
  }
}
