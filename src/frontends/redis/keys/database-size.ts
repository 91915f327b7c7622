/**
 * Counts the live keys of a database by scanning the cluster. Tokens are key hashes, so the start of a scan is a random sample. If it shows
 * that the database is large, the scan stops, and the count is extrapolated.
 */

import { readsAsDeleted } from '../../../core/record/record.ts';
import { slotCount, slotOf } from '../../../core/ring/partitioner.ts';
import { allTokens, compareTokens, type Token } from '../../../core/ring/token.ts';
import { keyBytes, startsWith } from '../../../core/record/key-bytes.ts';
import type { ScanPosition, ScanRequest } from '../../../replica/requests/api/request-outcomes.ts';
import { clientLimits } from '../../client-limits.ts';
import type { SlotShare } from '../cluster/slot-map.ts';
import {
  databases,
  defaultDatabase,
  internalPrefix,
  toKeyName,
  type Database,
} from '../databases/database.ts';
import { distinct } from '../engine/key-batches.ts';
import type { Session } from '../session.ts';
import { KeyCounts } from './key-counts.ts';
import { unwrapPage } from './key-pages.ts';

const { redisKeysCountedMax, keysPageMax } = clientLimits;
/** A sample of this many records has a standard error of about 2%. */
const sampleRecords = 2_000;
/** A sample ends the scan if it predicts more records than this. The margin is far beyond its error, so a small database is always counted. */
const predictedRecordsMax = 1.25 * redisKeysCountedMax;
/** The maximum number of prefixes in an index filter. */
const filterPrefixesMax = 255;

interface Scope extends Pick<ScanRequest, 'timeline'> {
  readonly database: Database;
  /** Limits the count to the stored keys with this prefix. The default is the database's prefix. */
  readonly prefix?: Uint8Array | undefined;
  readonly slots?: SlotShare | undefined;
}

interface Sample {
  /** The keys that the client may read; for a cluster-mode client, only those in this node's hash slots. */
  readonly counts: KeyCounts;
  /** The keys that the client may read in all hash slots, inside and outside key groups. */
  grouped: number;
  ungrouped: number;
  /** The fraction of all tokens that was scanned. */
  share: number;
}

/** Counts or estimates the keys of its database that the client may read. An estimate has no expiry statistics. Throws `CommandError`. */
export async function countLiveKeys(
  session: Session,
  timeline?: ScanRequest['timeline'],
): Promise<KeyCounts> {
  const slots = await session.server.clusterClients.chooseShare(session, 'count');
  return await countDatabase(session, { database: session.server.database, timeline, slots });
}

/**
 * Estimates the keys that the client may read in each database, and omits no database that has one. A database is scanned only if its
 * branches do not tell. Throws `CommandError`.
 */
export async function estimateDatabaseSizes(session: Session): Promise<ReadonlyMap<number, KeyCounts>> {
  const { branches, isComplete } = await session.node.branches();
  const sizes = new Map<number, KeyCounts>();
  for (const database of databases) {
    const own = branches.filter(({ name }) => toKeyName(database, name) !== undefined);
    const isReadable = own.every(({ name }) => session.isPermitted((user) => user.mayRead(name)));
    // Database 0 also has the keys that are in no branch. In another database, only the empty key is in none.
    const counts =
      database.index !== 0 &&
      isComplete &&
      isReadable &&
      (own.length > 0 || (await lacksEmptyKey(session, database)))
        ? new KeyCounts(own.reduce((sum, { keys }) => sum + keys, 0))
        : await countReadableKeys(session, database);
    sizes.set(database.index, counts);
  }
  return sizes;
}

/** A sample of a large database can miss all of a restricted user's keys, so each of the user's prefixes is then counted on its own. */
async function countReadableKeys(session: Session, database: Database): Promise<KeyCounts> {
  if (session.isPermitted((user) => user.mayRead(database.prefix)))
    return await countDatabase(session, { database });
  const { users } = session.server.access;
  const prefixes = distinct(
    ((users && session.resolveUser(users))?.readPrefixes ?? [])
      .filter((prefix) => toKeyName(database, prefix) !== undefined)
      .map((prefix) => Buffer.from(prefix)),
  );
  if (prefixes.length === 0) return new KeyCounts();
  const counts = await countDatabase(session, { database });
  if (counts.keys > 0) return counts;
  let total = 0;
  for (const prefix of prefixes) {
    const isNested = prefixes.some((other) => other !== prefix && startsWith(keyBytes(prefix), other));
    if (!isNested) total += (await countDatabase(session, { database, prefix })).keys;
  }
  return new KeyCounts(total);
}

async function lacksEmptyKey({ node }: Session, { prefix }: Database): Promise<boolean> {
  return (await node.get({ key: prefix })).kind === 'missing';
}

async function countDatabase(
  session: Session,
  { database, prefix, timeline, slots }: Scope,
): Promise<KeyCounts> {
  const recordPrefixes = prefix === undefined ? await chooseRecordPrefixes(session, database) : undefined;
  const sample = await takeSample(session, { database, prefix, slots, recordPrefixes, timeline });
  if (sample.share === 1) return sample.counts;
  // A few groups may hold most of the keys, so groups are sampled apart from the other records.
  const groups = await takeSample(session, { database, prefix, recordPrefixes: [], timeline });
  const total = sample.ungrouped / sample.share + groups.grouped / groups.share;
  // A cluster-mode client adds up the counts of all nodes.
  return new KeyCounts(Math.round((total * (slots?.size ?? slotCount)) / slotCount));
}

async function takeSample(
  session: Session,
  {
    database,
    prefix = database.prefix,
    slots,
    recordPrefixes,
    timeline,
  }: Scope & Pick<ScanRequest, 'recordPrefixes'>,
): Promise<Sample> {
  const { node, server, mayReadAll } = session;
  const request = {
    limit: keysPageMax,
    prefix,
    recordPrefixes,
    timeline,
    splitsGroups: true,
    // Listing a large key group takes seconds, and clients often request the key count as they connect.
    summarizesGroupsAbove: mayReadAll ? keysPageMax : Infinity,
    uncountedPrefixes:
      database.index === 0 ? [internalPrefix, ...databases.slice(1).map(({ prefix }) => prefix)] : [],
  };
  const sample: Sample = { counts: new KeyCounts(), grouped: 0, ungrouped: 0, share: 1 };
  let recordCount = 0;
  let lastGroup: Token | undefined;
  for (let from: ScanPosition = allTokens.first; ;) {
    const { entries, next } = unwrapPage(await node.scan({ ...request, from }));
    const nowMs = server.wallNow();
    for (const entry of entries) {
      const { key, fingerprint, groupToken, groupKeyCount } = entry;
      const name = groupKeyCount === undefined ? toKeyName(database, key) : key;
      if (name === undefined || readsAsDeleted(fingerprint, nowMs)) continue;
      const isGrouped = (groupToken ?? groupKeyCount) !== undefined;
      // A filter may select more than it was asked for.
      if (!isGrouped && recordPrefixes?.length === 0) continue;
      if (groupKeyCount === undefined && !startsWith(keyBytes(key), prefix)) continue;
      if (groupToken === undefined || lastGroup === undefined || compareTokens(groupToken, lastGroup) !== 0)
        recordCount++;
      lastGroup = groupToken;
      if (!mayReadAll && !session.isPermitted((user) => user.mayRead(key))) continue;
      sample[isGrouped ? 'grouped' : 'ungrouped'] += groupKeyCount ?? 1;
      if (slots?.has(slotOf(name)) !== false) sample.counts.add(entry, nowMs);
    }
    if (next === undefined) return sample;
    const share = next.high / 2 ** 32;
    const isLarge = recordCount >= sampleRecords && recordCount / share > predictedRecordsMax;
    if (isLarge && !isSmallStore(session)) return { ...sample, share };
    from = next;
    await server.nextSlice?.();
  }
}

function isSmallStore({ node }: Session): boolean {
  return node.storage().keys <= redisKeysCountedMax;
}

/**
 * Database 0 has no prefix by which replicas could skip the other databases. This returns the first bytes of its branches instead
 * (core/keys/key-branch.ts). An index selects the keys without a known branch for any prefix that has no separator.
 */
async function chooseRecordPrefixes(
  session: Session,
  { index }: Database,
): Promise<ScanRequest['recordPrefixes']> {
  if (index !== 0 || isSmallStore(session)) return undefined;
  const { branches } = await session.node.branches();
  const own = branches.filter(({ name }) => toKeyName(defaultDatabase, name) !== undefined);
  if (own.length === branches.length) return undefined;
  const starts = own.map(({ name }) =>
    Buffer.from(name[0] === internalPrefix[0] ? name : name.subarray(0, 1)),
  );
  // `{` also selects the keys that are bare hash tags.
  const prefixes = distinct([Buffer.from('{'), ...starts]);
  return prefixes.length <= filterPrefixesMax ? prefixes : undefined;
}
