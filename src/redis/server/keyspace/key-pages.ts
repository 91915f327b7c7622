/** Lists the keys of the cluster page by page, as a client sees them. Like a read, each page needs a quorum of R replicas. */

import { literalPrefix, matchesGlob } from '../../../core/keys/glob.ts';
import { formatSize } from '../../../core/text/format-size.ts';
import { readsAsDeleted } from '../../../core/record/record.ts';
import type { Token } from '../../../core/ring/token.ts';
import { slotOf } from '../../../core/ring/partitioner.ts';
import type {
  KeyEntry,
  ScanOutcome,
  ScanPosition,
  ScanRequest,
} from '../../../node/requests/api/request-outcomes.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { nextSlice } from '../../../serving/operations/time-slices.ts';
import type { SlotShare } from '../cluster/slot-map.ts';
import { reservedPrefixes, toKeyName, toStoredKey } from '../../command/database.ts';
import type { KeyListing, KeyQuery } from '../../command/key-handle.ts';
import { CommandError } from '../../protocol/reply.ts';
import { splitByDatabase } from './key-counts.ts';
import type { Session } from '../session.ts';
import { formatStoreError } from '../../engine/store-replies.ts';

export type KeyPage = Pick<Extract<ScanOutcome, { readonly kind: 'page' }>, 'entries' | 'next'>;

const firstToken: Token = { high: 0, low: 0 };
/** Only this many leading bytes of a pattern are used to derive the key prefix of a listing. */
const patternBytesMax = 1_024;
/** A script's listing stays on the heap, where each key takes about this much in addition to its name. */
export const listedKeyHeapBytes = 128;

/** Lists one page of keys for a Lua script. The listing covers the client's whole database. Throws `CommandError`. */
export async function listKeys(session: Session, { cursor, pattern, count }: KeyQuery): Promise<KeyListing> {
  const { scanCursors } = session.server;
  const start = scanCursors.decode(cursor);
  const keys: Uint8Array[] = [];
  const prefix = getPatternPrefix(session, pattern);
  let { splitsGroups } = start;
  let bytes = 0;
  let from: ScanPosition | undefined = start.from;
  for (let pageSize = count; from !== undefined && keys.length < count; pageSize *= 2) {
    const limit = Math.min(pageSize, clientLimits.keysPageMax);
    const page: KeyPage = unwrapPage(
      await session.node.scan({ from, limit, prefix, client: session, splitsGroups }),
    );
    for (const key of filterLiveKeys(session, filterByDatabase(session, page.entries), pattern)) {
      if (!session.mayRead(key)) continue;
      keys.push(key);
      bytes += key.length + listedKeyHeapBytes;
    }
    if (bytes > clientLimits.clientOutputBytesMax) throw tooManyKeysError();
    [from, splitsGroups] = [page.next, true];
    if (from !== undefined) await nextSlice();
  }
  return { keys, cursor: scanCursors.encode(from) };
}

export function tooManyKeysError(): CommandError {
  return new CommandError(
    `ERR KEYS found more than ${formatSize(clientLimits.clientOutputBytesMax)} of keys; page through them with SCAN 0 MATCH pattern COUNT 1000`,
  );
}

/** The prefix shared by all stored keys that match a pattern; undefined if the pattern has no literal prefix. */
export function getPatternPrefix(
  { server }: { readonly server: Pick<Session['server'], 'database'> },
  pattern: Buffer | undefined,
): Uint8Array | undefined {
  const literal = pattern && literalPrefix(pattern.subarray(0, patternBytesMax));
  // If the pattern was truncated, its last byte may be a backslash that escapes the next byte. Drop that byte from the prefix.
  const fixedPrefix =
    pattern !== undefined && pattern.length > patternBytesMax ? literal?.subarray(0, -1) : literal;
  return fixedPrefix === undefined || fixedPrefix.length === 0
    ? undefined
    : toStoredKey(server.database, fixedPrefix);
}

/** Filters entries down to the client's database and, if it is given, to a share of the hash slots. */
export function filterByDbAndSlots(
  session: Session,
  entries: readonly KeyEntry[],
  share: SlotShare | undefined,
): readonly KeyEntry[] {
  const scopedEntries = filterByDatabase(session, entries);
  return share === undefined ? scopedEntries : scopedEntries.filter(({ key }) => share.has(slotOf(key)));
}

/** Filters entries down to the client's database, and converts their stored keys to the names that the client uses. */
function filterByDatabase({ server }: Session, entries: readonly KeyEntry[]): readonly KeyEntry[] {
  const named: KeyEntry[] = [];
  for (const entry of entries) {
    const name = toKeyName(server.database, entry.key);
    if (name !== undefined) named.push(name === entry.key ? entry : { ...entry, key: name });
  }
  return named;
}

/**
 * Yields the keys that the client may read, one page at a time. Other clients are served between pages. `scope` selects the scope:
 *
 * - `share` (default): the client's database. A cluster-mode client gets only the keys in this node's hash slots.
 * - `database`: the client's whole database.
 * - `all`: all databases, with the keys in their stored form. A summarized group has one entry for each database.
 */
export async function* scanKeyPages(
  session: Session,
  options: Pick<ScanRequest, 'summarizesGroupsAbove' | 'startInGroup' | 'prefix' | 'timeline'> & {
    readonly scope?: 'share' | 'database' | 'all';
    readonly from?: Token;
  } = {},
): AsyncGenerator<readonly KeyEntry[]> {
  const { scope = 'share', summarizesGroupsAbove = Infinity, startInGroup, prefix, timeline } = options;
  const share = scope === 'share' ? session.server.clusterClients.chooseShare(session, 'listing') : undefined;
  let from: ScanPosition | undefined = options.from ?? firstToken;
  while (from !== undefined) {
    const page = unwrapPage(
      await session.node.scan({
        from,
        limit: clientLimits.keysPageMax,
        prefix,
        timeline,
        splitsGroups: true,
        summarizesGroupsAbove,
        ...(scope === 'all' && { countedPrefixes: reservedPrefixes }),
        ...(startInGroup === undefined ? {} : { startInGroup }),
      }),
    );
    const scopedEntries =
      scope === 'all'
        ? page.entries.flatMap(splitByDatabase)
        : filterByDbAndSlots(session, page.entries, share);
    const mayRead = (key: Uint8Array): boolean =>
      scope === 'all' ? session.isPermitted((user) => user.mayRead(key)) : session.mayRead(key);
    yield session.mayReadAll ? scopedEntries : scopedEntries.filter(({ key }) => mayRead(key));
    from = page.next;
    if (from !== undefined) await session.server.nextSlice();
  }
}

/** Returns the page of a successful scan. Throws `CommandError` if the scan failed, for example because too few replicas replied. */
export function unwrapPage(outcome: ScanOutcome): KeyPage {
  if (outcome.kind === 'page') return outcome;
  throw new CommandError(formatStoreError(outcome.code, outcome.message));
}

/** Returns the keys that are live (neither deleted nor expired) and that match the pattern, if one is given. `WATCH` counts all live keys as seen. */
export function filterLiveKeys(
  session: Session,
  entries: readonly KeyEntry[],
  pattern: Buffer | undefined,
): Uint8Array[] {
  const nowMs = session.server.wallNow();
  const keys: Uint8Array[] = [];
  for (const { key, fingerprint } of entries) {
    if (readsAsDeleted(fingerprint, nowMs)) continue;
    session.missingKeys?.markSeen(session.toStoredKey(key));
    if (pattern === undefined || matchesGlob(pattern, key)) keys.push(key);
  }
  return keys;
}
