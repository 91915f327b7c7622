/** Lists the keys of the cluster page by page, as a client sees them. Like a read, each page needs a quorum of R replicas. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { literalStartOf, matchesGlob } from '../../../core/glob.ts';
import { readsAsDeleted } from '../../../core/record/record.ts';
import type { Token } from '../../../core/ring/token.ts';
import type {
  KeyEntry,
  ScanOutcome,
  ScanPlace,
  ScanRequest,
} from '../../../replica/requests/request-outcomes.ts';
import { clientLimits } from '../../client-limits.ts';
import { slotOf } from '../cluster/cluster-slots.ts';
import { nameIn, storedKeyOf } from '../database.ts';
import type { KeyListing, KeyQuery } from '../key-cell.ts';
import { CommandError } from '../reply.ts';
import type { Session } from '../session.ts';
import { errorTextOf } from '../store-replies.ts';

export type KeyPage = Pick<Extract<ScanOutcome, { readonly kind: 'page' }>, 'entries' | 'next'>;

const firstToken: Token = { high: 0, low: 0 };
/** Only this many leading bytes of a pattern are used to derive the key prefix of a listing. */
const patternBytesMax = 1_024;

/** Lists a page of keys for a script, from the client's whole database. Throws `CommandError`. */
export async function listKeys(session: Session, { cursor, pattern, count }: KeyQuery): Promise<KeyListing> {
  const { scanPlaces } = session.server;
  const start = scanPlaces.placeOf(cursor);
  const keys: Uint8Array[] = [];
  const prefix = prefixOf(session, pattern);
  let { cutsGroups } = start;
  let from: ScanPlace | undefined = start.from;
  for (let wanted = count; from !== undefined && keys.length < count; wanted *= 2) {
    const limit = Math.min(wanted, clientLimits.keysPageMax);
    const page: KeyPage = pageOf(
      await session.node.scan({ from, limit, prefix, client: session, cutsGroups }),
    );
    for (const key of liveKeys(session, ownOf(session, page.entries), pattern))
      if (session.mayRead(key)) keys.push(key);
    [from, cutsGroups] = [page.next, true];
    if (from !== undefined) await nextTurn();
  }
  return { keys, cursor: scanPlaces.cursorOf(from) };
}

/** The prefix shared by all stored keys that match a pattern; undefined if the pattern has no literal prefix. */
export function prefixOf({ server }: Session, pattern: Buffer | undefined): Uint8Array | undefined {
  const start = pattern && literalStartOf(pattern.subarray(0, patternBytesMax));
  // A backslash at the truncation point may escape the next byte.
  const certain = pattern !== undefined && pattern.length > patternBytesMax ? start?.subarray(0, -1) : start;
  return certain === undefined || certain.length === 0 ? undefined : storedKeyOf(server.database, certain);
}

/**
 * The entries that this node shows the client: those of its database and, for a cluster-mode client, only those in this node's hash slots.
 */
export function shownOf(session: Session, entries: readonly KeyEntry[]): readonly KeyEntry[] {
  const own = ownOf(session, entries);
  const isShared = session.server.clusterClients.shareOf(session);
  return isShared === undefined ? own : own.filter(({ key }) => isShared(slotOf(key)));
}

/** The entries of the client's database, with the names that they have there. */
function ownOf({ server }: Session, entries: readonly KeyEntry[]): readonly KeyEntry[] {
  return entries.flatMap((entry) => {
    const name = nameIn(server.database, entry.key);
    return name === undefined ? [] : [{ ...entry, key: name }];
  });
}

/**
 * The keys that the client may read, one page at a time. `of` selects the part of the client's database in this node's hash slots (`share`;
 * this restricts only cluster-mode clients), the whole database, or the whole store with stored key names. Other clients are served between
 * two pages.
 */
export async function* pagesOf(
  session: Session,
  options: Pick<ScanRequest, 'countsGroupsAbove' | 'startInGroup' | 'prefix'> & {
    readonly of?: 'share' | 'database' | 'all';
    readonly from?: Token;
  } = {},
): AsyncGenerator<readonly KeyEntry[]> {
  const { of = 'share', countsGroupsAbove = Infinity, startInGroup, prefix } = options;
  let from: ScanPlace | undefined = options.from ?? firstToken;
  while (from !== undefined) {
    const page = pageOf(
      await session.node.scan({
        from,
        limit: clientLimits.keysPageMax,
        prefix,
        cutsGroups: true,
        countsGroupsAbove,
        ...(startInGroup === undefined ? {} : { startInGroup }),
      }),
    );
    const own = of === 'all' ? page.entries : (of === 'share' ? shownOf : ownOf)(session, page.entries);
    const mayRead = (key: Uint8Array): boolean =>
      of === 'all' ? session.has((user) => user.mayRead(key)) : session.mayRead(key);
    yield session.mayReadAll ? own : own.filter(({ key }) => mayRead(key));
    from = page.next;
    if (from !== undefined) await nextTurn();
  }
}

/** Throws `CommandError` if too few replicas have answered. */
export function pageOf(outcome: ScanOutcome): KeyPage {
  if (outcome.kind === 'page') return outcome;
  throw new CommandError(errorTextOf(outcome.code, outcome.message));
}

/** The keys that are neither deleted nor expired, and match the pattern if there is one. */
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
