/**
 * Lists keys for a user who may read only some of them.
 *
 * An ordinary cursor reveals the position of the next key, even if the user may not read that key. So the cursors returned here point to a
 * readable key, unless the scan is complete. If a scan through unreadable keys reaches its time limit, the cursor is rounded down to one of
 * a few thousand fixed positions.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { compareTokens, type Token } from '../../core/ring/token.ts';
import { scanPositionOf } from '../../replica/groups/group-scan.ts';
import type { KeyValueApi } from '../../replica/node-api.ts';
import type { KeyEntry, ScanOutcome, ScanRequest } from '../../replica/requests/api/request-outcomes.ts';
import { clientLimits } from '../client-limits.ts';

/** Mask that rounds the upper half of a token down to one of the fixed cursor positions. */
const roundPositions = 0xfff00000;

/**
 * Returns a page of about `limit` keys for which `isShown` is true. The returned cursor reveals only the position of such a key, or a fixed
 * position if the time limit was reached.
 */
export async function scanReadable(
  node: Pick<KeyValueApi, 'partitioner' | 'scan'>,
  request: ScanRequest & { readonly isShown: (entry: KeyEntry) => boolean },
  now: () => number = () => performance.now(),
): Promise<ScanOutcome> {
  const { isShown, ...asked } = request;
  const { from, limit } = asked;
  const endMs = now() + clientLimits.keysSearchMs;
  const shown: { readonly entry: KeyEntry; readonly token: Token }[] = [];
  let next: Token | undefined = from;
  for (let looked = limit + 1; next !== undefined; looked = Math.min(2 * looked, clientLimits.keysPageMax)) {
    const page: ScanOutcome = await node.scan({ ...asked, from: next, limit: looked });
    if (page.kind !== 'page') return page;
    next = page.next;
    const found = page.entries
      .filter(isShown)
      .map((entry) => ({ entry, token: scanPositionOf(entry, node.partitioner) }));
    shown.push(...found.sort((left, right) => compareTokens(left.token, right.token)));
    const following = shown.slice(limit).find(({ token }) => token.high > from.high)?.token.high;
    const place =
      following ?? (next !== undefined && now() >= endMs ? (next.high & roundPositions) >>> 0 : 0);
    if (place > from.high) {
      const entries = shown.filter(({ token }) => token.high < place).map(({ entry }) => entry);
      return { kind: 'page', entries, next: { high: place, low: 0 } };
    }
    await nextTurn();
  }
  return { kind: 'page', entries: shown.map(({ entry }) => entry), next: undefined };
}
