/**
 * Estimates the sizes of the databases for `INFO`, by scanning the cluster. Tokens are key hashes, so the start of a scan is a random sample. If it shows
 * that the database is large, the scan stops, and the count is extrapolated.
 */

import type { BranchList } from '../../../core/keys/key-branch.ts';
import { readsAsDeleted } from '../../../core/record/record.ts';
import { slotCount, slotOf } from '../../../core/ring/partitioner.ts';
import { allTokens, compareTokens, type Token } from '../../../core/ring/token.ts';
import { keyBytes, startsWith } from '../../../core/record/key-bytes.ts';
import type { ScanPosition, ScanRequest } from '../../../node/requests/api/request-outcomes.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import type { SlotShare } from '../cluster/slot-map.ts';
import {
  databases,
  defaultDatabase,
  reservedPrefixes,
  toKeyName,
  type Database,
} from '../../command/database.ts';
import { distinct } from '../../engine/key-batches.ts';
import type { Session } from '../session.ts';
import { isLargeSample, KeyCounts } from './key-counts.ts';
import { listReadPrefixes } from './key-scopes.ts';
import { unwrapPage } from './key-pages.ts';
import { countTaggedKeys } from './tagged-key-counts.ts';

const { redisKeysCountedMax, keysPageMax } = clientLimits;
/** The maximum number of prefixes in an index filter. */
const filterPrefixesMax = 255;

interface Scope extends Pick<ScanRequest, 'tagGroups' | 'recordPrefixes'> {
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
export async function estimateDatabaseSize(session: Session): Promise<KeyCounts> {
  const slots = session.server.clusterClients.chooseShare(session, 'count');
  const { database } = session.server;
  const recordPrefixes = await chooseRecordPrefixes(session, database);
  return await countDatabase(session, { database, recordPrefixes, slots });
}

/**
 * Estimates the keys that the client may read in each database. The hash-tag groups are read in one pass. The other keys of a database are
 * scanned only if its branches do not tell. A database that has keys is omitted only if all of them are in hash-tag groups outside the
 * sample. Throws `CommandError`.
 */
export async function estimateDatabaseSizes(session: Session): Promise<ReadonlyMap<number, KeyCounts>> {
  const sizes = new Map<number, KeyCounts>();
  const prefixes = listReadPrefixes(session);
  if (prefixes.length === 0) return sizes;
  const branchList = await session.node.branches({ tagGroups: 'skip' });
  const tagged = await countTaggedKeys(session, prefixes);
  for (const database of databases) {
    const mayReadAll = session.isPermitted((user) => user.mayRead(database.prefix));
    const ownPrefixes = prefixes.filter((prefix) => toKeyName(database, prefix) !== undefined);
    if (!mayReadAll && ownPrefixes.length === 0) continue;
    const counts = await countUntaggedKeys(session, database, branchList);
    counts.merge(tagged.get(database.index) ?? new KeyCounts());
    // A sample of a large database can miss all of a restricted user's keys, so each of the user's prefixes is then counted on its own.
    for (const prefix of mayReadAll || counts.keys > 0 ? [] : ownPrefixes) {
      // A prefix with a whole hash tag selects only that group.
      const tagGroups = /^[^{]*\{[^}]+\}/.test(prefix.toString('latin1')) ? undefined : 'skip';
      counts.merge(await countDatabase(session, { database, prefix, tagGroups }));
    }
    sizes.set(database.index, counts);
  }
  return sizes;
}

async function countUntaggedKeys(
  session: Session,
  database: Database,
  { branches, isComplete }: BranchList,
): Promise<KeyCounts> {
  const own = branches.filter(({ name }) => toKeyName(database, name) !== undefined);
  const isReadable = own.every(({ name }) => session.isPermitted((user) => user.mayRead(name)));
  // Database 0 also has the keys that are in no branch. In another database, only the empty key is in none.
  if (
    database.index !== 0 &&
    isComplete &&
    isReadable &&
    (own.length > 0 || (await lacksEmptyKey(session, database)))
  )
    return new KeyCounts(own.reduce((sum, { keys }) => sum + keys, 0));
  const recordPrefixes = database.index === 0 ? toRecordPrefixes(own, '\0') : undefined;
  return await countDatabase(session, { database, recordPrefixes, tagGroups: 'skip' });
}

async function lacksEmptyKey({ node }: Session, { prefix }: Database): Promise<boolean> {
  return (await node.get({ key: prefix })).kind === 'missing';
}

async function countDatabase(session: Session, { slots, ...scope }: Scope): Promise<KeyCounts> {
  const sample = await takeSample(session, { ...scope, slots });
  if (sample.share === 1) return sample.counts;
  // A few groups may hold most of the keys, so groups are sampled apart from the other records.
  const groups = await takeSample(session, { ...scope, recordPrefixes: [] });
  const total = sample.ungrouped / sample.share + groups.grouped / groups.share;
  // A cluster-mode client adds up the counts of all nodes.
  return new KeyCounts(Math.round((total * (slots?.size ?? slotCount)) / slotCount));
}

async function takeSample(
  session: Session,
  { database, prefix = database.prefix, slots, recordPrefixes, tagGroups }: Scope,
): Promise<Sample> {
  const { node, server } = session;
  // Other databases are left out of the count, so this covers all counted keys even if the user is confined to database 0.
  const mayReadAll = session.isPermitted((user) => user.mayRead(database.prefix));
  const request = {
    limit: keysPageMax,
    prefix,
    recordPrefixes,
    tagGroups,
    splitsGroups: true,
    // Listing a large key group takes seconds, and clients often request the key count as they connect.
    summarizesGroupsAbove: mayReadAll ? keysPageMax : Infinity,
    uncountedPrefixes: database.index === 0 ? reservedPrefixes : [],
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
    if (isLargeSample(recordCount, share) && !isSmallStore(session)) return { ...sample, share };
    from = next;
    await server.nextSlice?.();
  }
}

function isSmallStore({ node }: Session): boolean {
  return node.storage().keys <= redisKeysCountedMax;
}

/** Database 0 has no prefix by which replicas could skip the other databases, so its records are selected by their branches. */
async function chooseRecordPrefixes(
  session: Session,
  { index }: Database,
): Promise<ScanRequest['recordPrefixes']> {
  if (index !== 0 || isSmallStore(session)) return undefined;
  const { branches } = await session.node.branches({ tagGroups: 'skip' });
  const own = branches.filter(({ name }) => toKeyName(defaultDatabase, name) !== undefined);
  // `{` also selects the keys that are bare hash tags.
  return own.length === branches.length ? undefined : toRecordPrefixes(own, '{');
}

/**
 * The first bytes of these branches (core/keys/key-branch.ts), or their names where a byte would select other databases or the hash tags.
 * `extra` has no separator, so for it an index selects the keys without a known branch.
 */
function toRecordPrefixes(branches: BranchList['branches'], extra: string): ScanRequest['recordPrefixes'] {
  const starts = branches.map(({ name }) => {
    const first = String.fromCharCode(name[0] ?? 0);
    return Buffer.from(first !== extra && '@{'.includes(first) ? name : name.subarray(0, 1));
  });
  const prefixes = distinct([Buffer.from(extra), ...starts]);
  return prefixes.length <= filterPrefixesMax ? prefixes : undefined;
}
