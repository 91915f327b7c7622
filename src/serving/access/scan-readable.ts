/**
 * Lists keys for a user who may read only some of them.
 *
 * An ordinary cursor reveals the position of the next key, even if the user may not read that key. So the cursors returned here point to a
 * readable key, or to just after one in a key group, unless the scan is complete. If a scan through unreadable keys reaches its time limit, the cursor is rounded down to one of
 * a few thousand fixed positions.
 */

import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { appendAll } from '../../core/append.ts';
import { compareTokens, type Token } from '../../core/ring/token.ts';
import { scanPositionOf } from '../../node/groups/group-scan.ts';
import type { KeyValueApi } from '../../node/requests/api/client-api.ts';
import type {
  KeyEntry,
  ScanOutcome,
  ScanPosition,
  ScanRequest,
} from '../../node/requests/api/request-outcomes.ts';
import { clientLimits } from '../client-limits.ts';

/** Mask that rounds the upper half of a token down to one of the fixed cursor positions. */
const cursorMask = 0xfff00000;

/**
 * Returns a page of about `limit` keys for which `isVisible` is true. The returned cursor reveals only the position of such a key, or a fixed
 * position if the time limit was reached. A page may end inside a key group, unless `splitsGroups` is false.
 */
export async function scanReadable(
  node: Pick<KeyValueApi, 'partitioner' | 'scan'>,
  request: ScanRequest & { readonly isVisible: (entry: KeyEntry) => boolean },
  now: () => number = () => performance.now(),
): Promise<ScanOutcome> {
  const { isVisible, splitsGroups = true, ...scanRequest } = request;
  const { from, limit } = scanRequest;
  const deadlineMs = now() + clientLimits.keysPageTimeoutMs;
  const visible: { readonly entry: KeyEntry; readonly token: Token }[] = [];
  let next: ScanPosition | undefined = from;
  for (
    let pageSize = limit + 1;
    next !== undefined;
    pageSize = Math.min(2 * pageSize, clientLimits.keysPageMax)
  ) {
    const page: ScanOutcome = await node.scan({ ...scanRequest, from: next, limit: pageSize, splitsGroups });
    if (page.kind !== 'page') return page;
    next = page.next;
    const visibleInPage = page.entries
      .filter(isVisible)
      .map((entry) => ({ entry, token: scanPositionOf(entry, node.partitioner) }));
    appendAll(
      visible,
      visibleInPage.sort((left, right) => compareTokens(left.token, right.token)),
    );
    const [last, following] = [visible[limit - 1]?.entry, visible[limit]?.entry];
    if (
      splitsGroups &&
      last?.groupToken &&
      following?.groupToken &&
      compareTokens(last.groupToken, following.groupToken) === 0
    ) {
      const entries = visible.slice(0, limit).map(({ entry }) => entry);
      return { kind: 'page', entries, next: { ...last.groupToken, afterKey: last.key } };
    }
    const nextVisibleHigh = visible.slice(limit).find(({ token }) => token.high > from.high)?.token.high;
    const cursorHigh =
      nextVisibleHigh ?? (next !== undefined && now() >= deadlineMs ? (next.high & cursorMask) >>> 0 : 0);
    if (cursorHigh > from.high) {
      const entries = visible.filter(({ token }) => token.high < cursorHigh).map(({ entry }) => entry);
      return { kind: 'page', entries, next: { high: cursorHigh, low: 0 } };
    }
    await yieldToEventLoop();
  }
  return { kind: 'page', entries: visible.map(({ entry }) => entry), next: undefined };
}
