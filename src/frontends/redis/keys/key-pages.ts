/** Lists the keys of the cluster page by page, as a client sees them. Like a read, each page needs a quorum of R replicas. */

import { literalStartOf, matchesGlob } from '../../../core/keys/glob.ts';
import { readsAsDeleted } from '../../../core/record/record.ts';
import type { Token } from '../../../core/ring/token.ts';
import { slotOf } from '../../../core/ring/partitioner.ts';
import type {
  KeyEntry,
  ScanOutcome,
  ScanPosition,
  ScanRequest,
} from '../../../replica/requests/api/request-outcomes.ts';
import { clientLimits } from '../../client-limits.ts';
import { nextSlice } from '../../operations/time-slices.ts';
import { nameIn, storedKeyOf } from '../databases/database.ts';
import type { KeyListing, KeyQuery } from '../engine/key-cell.ts';
import { CommandError } from '../protocol/reply.ts';
import type { Session } from '../session.ts';
import { errorTextOf } from '../engine/store-replies.ts';

export type KeyPage = Pick<Extract<ScanOutcome, { readonly kind: 'page' }>, 'entries' | 'next'>;

const firstToken: Token = { high: 0, low: 0 };
/** Only this many leading bytes of a pattern are used to derive the key prefix of a listing. */
const patternBytesMax = 1_024;

/** Lists one page of keys for a Lua script. The listing covers the client's whole database. Throws `CommandError`. */
export async function listKeys(session: Session, { cursor, pattern, count }: KeyQuery): Promise<KeyListing> {
  const { scanPlaces } = session.server;
  const start = scanPlaces.placeOf(cursor);
  const keys: Uint8Array[] = [];
  const prefix = prefixOf(session, pattern);
  let { splitsGroups } = start;
  let from: ScanPosition | undefined = start.from;
  for (let wanted = count; from !== undefined && keys.length < count; wanted *= 2) {
    const limit = Math.min(wanted, clientLimits.keysPageMax);
    const page: KeyPage = pageOf(
      await session.node.scan({ from, limit, prefix, client: session, splitsGroups }),
    );
    for (const key of liveKeys(session, ownOf(session, page.entries), pattern))
      if (session.mayRead(key)) keys.push(key);
    [from, splitsGroups] = [page.next, true];
    if (from !== undefined) await nextSlice();
  }
  return { keys, cursor: scanPlaces.cursorOf(from) };
}

/** The prefix shared by all stored keys that match a pattern; undefined if the pattern has no literal prefix. */
export function prefixOf({ server }: Session, pattern: Buffer | undefined): Uint8Array | undefined {
  const start = pattern && literalStartOf(pattern.subarray(0, patternBytesMax));
  // If the pattern was truncated, its last byte may be a backslash that escapes the next byte. Drop that byte from the prefix.
  const certain = pattern !== undefined && pattern.length > patternBytesMax ? start?.subarray(0, -1) : start;
  return certain === undefined || certain.length === 0 ? undefined : storedKeyOf(server.database, certain);
}

/** Filters entries down to the client's database. For a cluster-mode client, also drops entries outside this node's hash slots. */
export function shownOf(session: Session, entries: readonly KeyEntry[]): readonly KeyEntry[] {
  const own = ownOf(session, entries);
  const isShared = session.server.clusterClients.shareOf(session);
  return isShared === undefined ? own : own.filter(({ key }) => isShared(slotOf(key)));
}

/** Filters entries down to the client's database, and converts their stored keys to the names that the client uses. */
function ownOf({ server }: Session, entries: readonly KeyEntry[]): readonly KeyEntry[] {
  return entries.flatMap((entry) => {
    const name = nameIn(server.database, entry.key);
    return name === undefined ? [] : [{ ...entry, key: name }];
  });
}

/**
 * Yields the keys that the client may read, one page at a time. Other clients are served between pages. `of` selects the scope:
 *
 * - `share` (default): the client's database. A cluster-mode client gets only the keys in this node's hash slots.
 * - `database`: the client's whole database.
 * - `all`: all databases, with the keys in their stored form.
 */
export async function* pagesOf(
  session: Session,
  options: Pick<ScanRequest, 'summarizesGroupsAbove' | 'startInGroup' | 'prefix'> & {
    readonly of?: 'share' | 'database' | 'all';
    readonly from?: Token;
  } = {},
): AsyncGenerator<readonly KeyEntry[]> {
  const { of = 'share', summarizesGroupsAbove = Infinity, startInGroup, prefix } = options;
  let from: ScanPosition | undefined = options.from ?? firstToken;
  while (from !== undefined) {
    const page = pageOf(
      await session.node.scan({
        from,
        limit: clientLimits.keysPageMax,
        prefix,
        splitsGroups: true,
        summarizesGroupsAbove,
        ...(startInGroup === undefined ? {} : { startInGroup }),
      }),
    );
    const own = of === 'all' ? page.entries : (of === 'share' ? shownOf : ownOf)(session, page.entries);
    const mayRead = (key: Uint8Array): boolean =>
      of === 'all' ? session.isPermitted((user) => user.mayRead(key)) : session.mayRead(key);
    yield session.mayReadAll ? own : own.filter(({ key }) => mayRead(key));
    from = page.next;
    if (from !== undefined) await nextSlice();
  }
}

/** Returns the page of a successful scan. Throws `CommandError` if the scan failed, for example because too few replicas replied. */
export function pageOf(outcome: ScanOutcome): KeyPage {
  if (outcome.kind === 'page') return outcome;
  throw new CommandError(errorTextOf(outcome.code, outcome.message));
}

/** Returns the keys that are live (neither deleted nor expired) and that match the pattern, if one is given. */
export function liveKeys(
  session: Session,
  entries: readonly KeyEntry[],
  pattern: Buffer | undefined,
): Uint8Array[] {
  const nowMs = session.server.wallNow();
  return entries.flatMap(({ key, digest }) => {
    if (readsAsDeleted(digest, nowMs)) return [];
    return pattern === undefined || matchesGlob(pattern, key) ? [key] : [];
  });
}
