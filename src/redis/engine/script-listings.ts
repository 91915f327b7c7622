/**
 * Fetches the pages of `SCAN` and `KEYS` for a script, and the receiver counts of its `PUBLISH`. A script cannot wait, so its run is
 * discarded, and repeated once the page is there. Each fetch doubles the number of pages of a scan, so that all runs together take linear
 * time.
 *
 * The size of a page stays the same: a script that bounds its work by counting pages would otherwise exceed the limit on keys.
 */

import { matchesGlob } from '../../core/keys/glob.ts';
import { toBinaryText } from '../../values/text-codec.ts';
import { listedKeyHeapBytes, listKeys } from '../server/keyspace/key-pages.ts';
import type { HeldMemory } from '../memory/held-memory.ts';
import type { ErrorReply } from '../protocol/reply.ts';
import { scriptScanPagesMax } from '../redis-limits.ts';
import type { Session } from '../server/session.ts';
import type { KeyListing, KeyQuery, ReceiverQuery } from '../command/key-handle.ts';
import { allChannelsKey, toQueryKey } from './operation-handles.ts';
import { errorToReply } from './store-replies.ts';

interface FetchedPage extends KeyListing {
  /** The position of the page in its scan, from 1. */
  readonly pageNumber: number;
  /** The `toQueryKey` of the next page; undefined at the end of the scan. */
  readonly nextQueryKey: string | undefined;
  /** Answers a `ReceiverQuery`, whose page is empty. */
  readonly countReceivers?: (query: ReceiverQuery) => number;
}

/** The pages that have been fetched for an operation, by `toQueryKey`. */
export type Listings = ReadonlyMap<string, FetchedPage>;

export const tooManyListingsReply: ErrorReply = {
  kind: 'error',
  text: `ERR a script may list at most ${scriptScanPagesMax} pages of keys; nothing was changed. Return the cursor from the script, and continue in another call`,
  reason: 'listing limit',
};

/**
 * After this many fetches, a script gets the counts of all channels at once. It may publish to very many, or to another one in each run, if
 * the name depends on `TIME` or `math.random`.
 */
const singleChannelsMax = 8;
const emptyPage: FetchedPage = { keys: [], cursor: '0', pageNumber: 0, nextQueryKey: undefined };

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
    if (listings.size >= singleChannelsMax) {
      const page = await fetchAllChannels(session, held).catch(errorToReply);
      return 'kind' in page ? page : listings.set(allChannelsKey, page);
    }
    const { messages } = session.node;
    const count = await messages.subscriberCounter.countRemoteReceivers(missing, messages.listCountedPeers());
    return listings.set(missingKey, { ...emptyPage, countReceivers: () => count });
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
  chargeNames(held, page.keys);
  return page;
}

async function fetchAllChannels({ node }: Session, held: HeldMemory): Promise<FetchedPage> {
  const { subscriberCounter } = node.messages;
  const at = node.messages.listCountedPeers();
  const [channels, shards, patterns] = await Promise.all([
    subscriberCounter.count({ of: 'channels', at }),
    subscriberCounter.count({ of: 'shards', at }),
    subscriberCounter.count({ of: 'patterns', at }),
  ]);
  chargeNames(held, [...channels.keys(), ...shards.keys(), ...patterns.keys()]);
  const globs = [...patterns].map(([pattern, count]) => ({ glob: Buffer.from(pattern, 'latin1'), count }));
  const countReceivers = ({ channel, isSharded }: ReceiverQuery): number => {
    const name = toBinaryText(channel);
    if (isSharded) return shards.get(name) ?? 0;
    const matches = globs.filter(({ glob }) => matchesGlob(glob, channel));
    return matches.reduce((sum, { count }) => sum + count, channels.get(name) ?? 0);
  };
  return { ...emptyPage, countReceivers };
}

function chargeNames(held: HeldMemory, names: readonly { readonly length: number }[]): void {
  const bytes = names.reduce((sum, name) => sum + name.length + listedKeyHeapBytes, 0);
  try {
    held.charge(bytes);
  } catch (error) {
    held.charge(-bytes);
    throw error;
  }
}
