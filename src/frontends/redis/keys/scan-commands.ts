/**
 * Lists keys: `SCAN`, `KEYS`, `DBSIZE`.
 *
 * All three ask the owners of every partition and, like a read, rely on R of them. A cursor is a
 * position in the order of tokens (`scan-cursor.ts`), so it is valid at every node, never expires, and
 * any number of scans can run. A key that exists during the whole scan is returned exactly once.
 *
 * Clients in cluster mode ask every node, and get the share of each.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { clientLimits } from '../../client-limits.ts';
import { scanReadable } from '../../readable-keys.ts';
import { readsAsDeleted } from '../../../core/record/record.ts';
import { compareTokens, tokenOf, type Token } from '../../../core/ring/token.ts';
import { placeOfEntry } from '../../../replica/groups/group-scan.ts';
import type {
  KeyEntry,
  ScanOutcome,
  ScanPlace,
  ScanRequest,
} from '../../../replica/requests/request-outcomes.ts';
import type { Command } from '../command.ts';
import { optionOf, syntaxError, type Words } from '../command-words.ts';
import { databaseOf, nameIn } from '../database.ts';
import { defineCommand } from '../define-command.ts';
import type { KeyCell } from '../key-cell.ts';
import { integerOf } from '../numbers.ts';
import { matchesGlob } from '../../../core/glob.ts';
import { arrayReply, CommandError, integerReply, nullReply, textReply, type Reply } from '../reply.ts';
import { slotOf } from '../cluster/cluster-slots.ts';
import { cursorOf, isAfter, tokenOfCursor } from './scan-cursor.ts';
import type { Session } from '../session.ts';
import { forEachKey } from '../several-keys.ts';
import { runStep } from '../step.ts';
import { errorTextOf } from '../store-replies.ts';

const defaultCount = 10;
const firstToken: Token = { high: 0, low: 0 };

const scanLine = 'scan cursor [MATCH pattern] [COUNT count] [TYPE type]';
const scanOfGroup = defineCommand(
  scanLine,
  'generic readonly 2.8.0',
  'One page of the keys in the group of a script.',
  {
    keys: { first: 0, last: 0, step: 0, among: () => [] },
    onKey: scanGroup,
  },
);

export const scanCommands: readonly Command[] = [
  defineCommand(
    scanLine,
    'generic readonly 2.8.0 request_policy:special response_policy:special nondeterministic_output needs:user',
    'One page of the keys: about COUNT are looked at, 1,000 at most, and those that match returned.',
    { run: scan, inScripts: scanOfGroup },
  ),
  defineCommand(
    'keys pattern',
    'generic readonly 1.0.0 @dangerous request_policy:all_shards nondeterministic_output_order needs:user',
    'All keys that match; refused where there are many.',
    { effort: 'It reads all keys. SCAN lists them in parts', run: keys },
  ),
  defineCommand(
    'randomkey',
    'generic readonly 1.0.0 request_policy:all_shards response_policy:special nondeterministic_output needs:user',
    'Some key, or null where there is none.',
    {
      run: randomKey,
    },
  ),
  defineCommand(
    'dbsize',
    'server readonly fast 1.0.0 @keyspace request_policy:all_shards response_policy:agg_sum needs:user',
    'How many keys there are; where there are many, how many this node holds, kept tombstones included.',
    { run: async (session) => integerReply((await countLiving(session)).keys) },
  ),
];

type KeyPage = Pick<Extract<ScanOutcome, { readonly kind: 'page' }>, 'entries' | 'next'>;

interface ScanOptions {
  readonly pattern: Buffer | undefined;
  readonly count: number;
  /** As `TYPE` answers it. */
  readonly type: string | undefined;
}

async function scan(session: Session, words: Words): Promise<Reply> {
  const { scanPlaces } = session.server;
  const { from, cutsGroups } = scanPlaces.placeOf(words[1]?.toString('latin1') ?? '');
  const { pattern, count, type } = scanOptionsOf(words);
  const { entries, next } = session.mayReadAll
    ? await pageOfLiving(session, { from, count, cutsGroups })
    : pageOf(await scanReadable(session.node, readableFrom(session, { from, limit: count })));
  const found = liveKeys(session, shownOf(session, entries), pattern);
  const ofType = type === undefined ? found : await keysOfType(session, found, type);
  return arrayReply([textReply(scanPlaces.cursorOf(next)), keysReply(ofType)]);
}

/** Throws `CommandError` if the script has no group. */
function scanGroup(cell: KeyCell, words: Words): Reply {
  const { group } = cell.step;
  if (group === undefined)
    throw new CommandError('ERR SCAN lists the keys of a group, and the script has none');
  const { server, name, keysAfter } = group;
  const { from, cutsGroups } = server.scanPlaces.placeOf(words[1]?.toString('latin1') ?? '');
  const { pattern, count, type } = scanOptionsOf(words);
  const { keys, last } = keysAfter(from.behind, cutsGroups ? count : Infinity);
  const found = keys.flatMap((stored) => {
    const key = nameIn(server.database, stored);
    if (key === undefined || (pattern !== undefined && !matchesGlob(pattern, key))) return [];
    return type === undefined || cell.beside(Buffer.from(key)).value?.kind === type ? [key] : [];
  });
  const next = last && { ...tokenOf(name), behind: last };
  return arrayReply([textReply(server.scanPlaces.cursorOf(next)), keysReply(found)]);
}

function readableFrom(
  session: Session,
  page: Pick<ScanRequest, 'from' | 'limit'>,
): Parameters<typeof scanReadable>[1] {
  const nowMs = session.server.wallNow();
  return {
    ...page,
    client: session,
    isShown: (entry) => {
      const [own] = readsAsDeleted(entry.digest, nowMs) ? [] : shownOf(session, [entry]);
      return own !== undefined && session.mayRead(own.key);
    },
  };
}

/**
 * A page with about `count` keys that are not deleted, up to a limit. It must not end at its own cursor, or the scan
 * would never advance.
 */
async function pageOfLiving(
  session: Session,
  options: { readonly from: ScanPlace; readonly count: number; readonly cutsGroups: boolean },
): Promise<KeyPage> {
  const { from, count } = options;
  let { cutsGroups } = options;
  const entries: KeyEntry[] = [];
  let next: ScanPlace | undefined = from;
  let living = 0;
  for (
    let pages = 1, limit = count;
    next !== undefined;
    pages++, limit = Math.min(2 * limit, clientLimits.keysPageMax)
  ) {
    if (pages > 1) await nextTurn();
    const page = pageOf(await session.node.scan({ from: next, limit, client: session, cutsGroups }));
    cutsGroups = true;
    entries.push(...page.entries);
    next = page.next;
    living += liveKeys(session, shownOf(session, page.entries), undefined).length;
    const isLongEnough =
      living >= count ||
      entries.length >= clientLimits.keysPageMax ||
      pages >= clientLimits.redisScanPagesMax;
    if (isLongEnough && next !== undefined && (next.behind !== undefined || isAfter(next, from))) break;
  }
  if (next?.behind !== undefined || next === undefined) return { entries, next };
  // Keys at the same position as the next cursor belong to the next page.
  const end = tokenOfCursor(cursorOf(next));
  return { entries: entries.filter((entry) => compareTokens(placeOfEntry(entry), end) < 0), next };
}

function scanOptionsOf(words: Words): ScanOptions {
  let pattern: Buffer | undefined;
  let count = defaultCount;
  let type: string | undefined;
  for (let index = 2; index < words.length; index += 2) {
    const value = words[index + 1];
    const option = optionOf(words[index]);
    if (value === undefined) throw syntaxError();
    if (option === 'match') {
      pattern = value;
    } else if (option === 'count') {
      count = integerOf(value);
      if (count < 1) throw syntaxError();
    } else if (option === 'type') {
      type = optionOf(value);
    } else {
      throw syntaxError();
    }
  }
  return { pattern, count: Math.min(count, clientLimits.keysPageMax), type };
}

async function keys(session: Session, words: Words): Promise<Reply> {
  const found: Uint8Array[] = [];
  for await (const entries of pagesOf(session)) {
    found.push(...liveKeys(session, entries, words[1]));
    if (found.length > clientLimits.redisKeysListedMax) {
      throw new CommandError(
        `ERR KEYS found more than ${clientLimits.redisKeysListedMax} keys; ` +
          'page through them with SCAN 0 MATCH pattern COUNT 1000',
      );
    }
  }
  return keysReply(found);
}

/** The first key behind a random place in the order of tokens, and within a group behind a random one of its keys. */
async function randomKey(session: Session): Promise<Reply> {
  const { random } = session.server;
  const startInGroup = (keys: number): number => random.below(keys);
  const anywhere = { from: { high: random.below(2 ** 32), low: 0 }, startInGroup };
  for (const start of [anywhere, { startInGroup }, {}]) {
    for await (const entries of pagesOf(session, start)) {
      const [key] = liveKeys(session, entries, undefined);
      if (key !== undefined) return { kind: 'bulk', value: key };
    }
  }
  return nullReply;
}

/** The number of living keys, how many of them expire, and their average remaining time. */
export class LivingKeys {
  keys: number;
  expires = 0;
  #ttlSumMs = 0;

  constructor(keys = 0) {
    this.keys = keys;
  }

  get ttlMs(): number {
    return this.expires === 0 ? 0 : Math.round(this.#ttlSumMs / this.expires);
  }

  /** Adds a key if it is there, or all keys of a long group. */
  add({ digest, keysOfGroup = 1 }: KeyEntry, nowMs: number): void {
    if (readsAsDeleted(digest, nowMs)) return;
    this.keys += keysOfGroup;
    if (digest.expiresAtMs === 0) return;
    this.expires++;
    this.#ttlSumMs += digest.expiresAtMs - nowMs;
  }
}

/**
 * Counts the keys of the cluster that the client may read. When there are many, it returns the number on
 * this node, and none as expiring. Throws `CommandError` for a client that may not read them all.
 */
async function countLiving(session: Session): Promise<LivingKeys> {
  const held = session.node.storage().keys;
  if (held > clientLimits.redisKeysCountedMax) {
    if (session.mayReadAll && session.server.database.index === 0) {
      const isShared = session.server.clusterClients.shareOf(session) !== undefined;
      // Each key lies on N nodes.
      const copies = isShared ? session.node.ring().quorum.n : 1;
      return new LivingKeys(Math.round(held / copies));
    }
    throw new CommandError(
      'ERR there are too many keys to count those that you may read, or those of a database; page through them with SCAN',
    );
  }
  const living = new LivingKeys();
  // Clients ask for this as they connect, and a long group takes seconds to list.
  const seesWholeGroups = session.mayReadAll && session.server.database.index === 0;
  const countsGroupsAbove = seesWholeGroups ? clientLimits.keysPageMax : Infinity;
  for await (const entries of pagesOf(session, { countsGroupsAbove })) {
    const nowMs = session.server.wallNow();
    for (const entry of entries) living.add(entry, nowMs);
  }
  return living;
}

/**
 * `countLiving` for each database that has keys, by its number. Where there are many keys, all count for the
 * first database.
 */
export async function countDatabases(session: Session): Promise<ReadonlyMap<number, LivingKeys>> {
  const { node, server, mayReadAll } = session;
  // A client in cluster mode knows one database.
  const isShared = server.clusterClients.shareOf(session) !== undefined;
  if (isShared) return new Map([[0, await countLiving(session)]]);
  const held = node.storage().keys;
  if (held > clientLimits.redisKeysCountedMax) return new Map([[0, new LivingKeys(mayReadAll ? held : 0)]]);
  const counts = new Map<number, LivingKeys>();
  const countsGroupsAbove = mayReadAll ? clientLimits.keysPageMax : Infinity;
  for await (const entries of pagesOf(session, { of: 'all', countsGroupsAbove })) {
    const nowMs = server.wallNow();
    for (const entry of entries) {
      const database = databaseOf(entry.key);
      if (database === undefined) continue;
      const living = counts.get(database.index) ?? new LivingKeys();
      living.add(entry, nowMs);
      counts.set(database.index, living);
    }
  }
  return counts;
}

/**
 * The entries that this node shows the client: from its database and, in cluster mode, from this node's
 * share.
 */
function shownOf(session: Session, entries: readonly KeyEntry[]): readonly KeyEntry[] {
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
 * The keys that the client may read, a page at a time. `of` chooses this node's share of the client's
 * database, the whole database, or the whole store with keys as they are stored. Other clients get their turn
 * between two pages.
 */
export async function* pagesOf(
  session: Session,
  options: Pick<ScanRequest, 'countsGroupsAbove' | 'startInGroup'> & {
    readonly of?: 'share' | 'database' | 'all';
    readonly from?: Token;
  } = {},
): AsyncGenerator<readonly KeyEntry[]> {
  const { of = 'share', countsGroupsAbove = Infinity, startInGroup } = options;
  let from: ScanPlace | undefined = options.from ?? firstToken;
  while (from !== undefined) {
    const page = pageOf(
      await session.node.scan({
        from,
        limit: clientLimits.keysPageMax,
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

function pageOf(outcome: ScanOutcome): KeyPage {
  if (outcome.kind === 'page') return outcome;
  throw new CommandError(errorTextOf(outcome.code, outcome.message));
}

function liveKeys(session: Session, entries: readonly KeyEntry[], pattern: Buffer | undefined): Uint8Array[] {
  const nowMs = session.server.wallNow();
  return entries.flatMap(({ key, digest }) => {
    if (readsAsDeleted(digest, nowMs)) return [];
    return pattern === undefined || matchesGlob(pattern, key) ? [key] : [];
  });
}

/** A list of keys has no types, so each value is read. */
async function keysOfType(
  session: Session,
  keys: readonly Uint8Array[],
  type: string,
): Promise<readonly Uint8Array[]> {
  const types = await forEachKey(keys, async (key) => {
    const work = (cell: KeyCell) => ({ type: cell.value?.kind });
    const found = await runStep(session.server, [session], { way: 'look', keys: [Buffer.from(key)], work });
    if (!('kind' in found)) return found.type;
    if (found.text.startsWith('SIBLINGS ')) return 'string';
    throw new CommandError(found.text);
  });
  return keys.filter((_, index) => types[index] === type);
}

function keysReply(keys: readonly Uint8Array[]): Reply {
  return arrayReply(keys.map((value) => ({ kind: 'bulk', value })));
}
