/**
 * Fetches the pages of `SCAN` and `KEYS` for a script, and the receiver counts of its `PUBLISH`. A script cannot wait, so its run is discarded, and repeated once the page
 * is there. Each fetch doubles the number of pages of a scan, so that all runs together take linear time.
 *
 * The size of a page stays the same: a script that bounds its work by counting pages would otherwise exceed the limit on keys.
 */

import { listedKeyHeapBytes, listKeys } from '../keys/key-pages.ts';
import type { HeldMemory } from '../memory/held-memory.ts';
import { errorReply, type ErrorReply } from '../protocol/reply.ts';
import { scriptScanPagesMax } from '../redis-limits.ts';
import type { Session } from '../session.ts';
import type { KeyListing, KeyQuery, ReceiverQuery } from './key-handle.ts';
import { toQueryKey } from './operation-handles.ts';
import { errorToReply } from './store-replies.ts';

interface FetchedPage extends KeyListing {
  /** The position of the page in its scan, from 1. */
  readonly pageNumber: number;
  /** The `toQueryKey` of the next page; undefined at the end of the scan. */
  readonly nextQueryKey: string | undefined;
  /** The answer to a `ReceiverQuery`, whose page is empty. */
  readonly receiverCount?: number;
}

/** The pages that have been fetched for an operation, by `toQueryKey`. */
export type Listings = ReadonlyMap<string, FetchedPage>;

export const tooManyListingsReply = errorReply(
  `ERR a script may list at most ${scriptScanPagesMax} pages of keys; nothing was changed. Return the cursor from the script, and continue in another call`,
);

const tooManyChannelsReply = errorReply(
  `ERR a script may use the reply of PUBLISH for at most ${scriptScanPagesMax} channels; nothing was changed. Discard the replies`,
);

/** Returns `known` with the missing page, and with the pages that its scan will probably ask for next. Charges `held` for them. */
export async function fetchListings(
  session: Session,
  missing: KeyQuery | ReceiverQuery,
  known: Listings | undefined,
  held: HeldMemory,
): Promise<Listings | ErrorReply> {
  const listings = new Map(known);
  const missingKey = toQueryKey(missing);
  if ('channel' in missing) {
    if (listings.size >= scriptScanPagesMax) return tooManyChannelsReply;
    const receiverCount = await session.node.messages.subscriberCounter.countRemoteReceivers(missing);
    return listings.set(missingKey, {
      keys: [],
      cursor: '0',
      pageNumber: 0,
      nextQueryKey: undefined,
      receiverCount,
    });
  }
  const pagesRead = [...listings.values()].find((page) => page.nextQueryKey === missingKey)?.pageNumber ?? 0;
  for (let query = missing, pageNumber = pagesRead + 1; ; pageNumber++) {
    const page =
      listings.size < scriptScanPagesMax
        ? await fetchPage(session, query, held).catch(errorToReply)
        : tooManyListingsReply;
    // The script may never ask for a later page, so only the missing one can fail it.
    if ('kind' in page) return query === missing ? page : listings;
    const next = { ...query, cursor: page.cursor };
    const nextQueryKey = page.cursor === '0' ? undefined : toQueryKey(next);
    listings.set(toQueryKey(query), { ...page, pageNumber, nextQueryKey });
    if (nextQueryKey === undefined || listings.has(nextQueryKey) || pageNumber >= 2 * pagesRead)
      return listings;
    query = next;
  }
}

async function fetchPage(session: Session, query: KeyQuery, held: HeldMemory): Promise<KeyListing> {
  const page = await listKeys(session, query);
  const bytes = page.keys.reduce((sum, key) => sum + key.length + listedKeyHeapBytes, 0);
  try {
    held.charge(bytes);
  } catch (error) {
    held.charge(-bytes);
    throw error;
  }
  return page;
}
