/**
 * Lists keys: `SCAN`, `KEYS`, `DBSIZE`.
 *
 * All three commands query the replicas of every partition. Like a read, they need a quorum of R replicas. A cursor is a position in token
 * order (`scan-cursor.ts`), so it is valid on every node and never expires. Any number of scans can run concurrently. A key that exists
 * during the whole scan is returned exactly once, except that a key group may be listed again if the client switches nodes or the node
 * forgets the position.
 *
 * Cluster-mode clients query every node, and get from each node only the keys in its hash slots (`cluster/cluster-clients.ts`).
 */

import { appendAll } from '../../../core/append.ts';
import { compareBytes, prefixEnd } from '../../../core/bytes/bytes.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { scanReadable } from '../../../serving/access/scan-readable.ts';
import { readsAsDeleted } from '../../../core/record/record.ts';
import { compareTokens } from '../../../core/ring/token.ts';
import { scanPositionOf } from '../../../node/groups/group-scan.ts';
import type { KeyEntry, ScanPosition, ScanRequest } from '../../../node/requests/api/request-outcomes.ts';
import type { SlotShare } from '../cluster/slot-map.ts';
import type { Command } from '../../engine/call.ts';
import { toKeyword, syntaxError, type Args } from '../../command/command-args.ts';
import { databases, toKeyName, toStoredKey } from '../../command/database.ts';
import { defineCommand } from '../../command/define-command.ts';
import type { OperationKeyGroup, KeyHandle, KeyListing, KeyQuery } from '../../command/key-handle.ts';
import { parseInteger } from '../../protocol/numbers.ts';
import { literalPrefix, matchesGlob } from '../../../core/keys/glob.ts';
import {
  arrayReply,
  CommandError,
  integerReply,
  nullReply,
  textReply,
  type Reply,
} from '../../protocol/reply.ts';
import {
  filterLiveKeys,
  unwrapPage,
  scanKeyPages,
  getPatternPrefix,
  filterByDbAndSlots,
  tooManyKeysError,
  type KeyPage,
} from './key-pages.ts';
import { OperationMeter, type MeteredRequest } from '../../memory/operation-meter.ts';
import { ReplyBuilder } from '../../memory/reply-builder.ts';
import { estimateDatabaseSize, estimateDatabaseSizes } from './database-size.ts';
import { getDatabaseCounts, type KeyCounts } from './key-counts.ts';
import { buildDatabaseScope, listReadPrefixes } from './key-scopes.ts';
import { formatStoreError } from '../../engine/store-replies.ts';
import { encodeCursor, isCursorAfter, decodeCursor, resumeScan, tagCursor } from './scan-cursor.ts';
import type { Session } from '../session.ts';
import { mapInBatches } from '../../engine/key-batches.ts';
import { runOperation } from '../../engine/operation.ts';
import { defineServerCommand } from '../../engine/define-server-command.ts';

const defaultCount = 10;
/** The minimum page size of a `SCAN` in a script. The script is rerun for each page that it fetches, so small pages are costly. */
const scriptCountMin = 100;

const scanSyntax = 'scan cursor [MATCH pattern] [COUNT count] [TYPE type]';
const keylessSpec = { first: 0, last: 0, step: 0, extract: () => [] };
const scriptScanCommand = defineCommand(
  scanSyntax,
  'generic readonly 2.8.0',
  'Returns one page of keys from the key group that the script runs on, or from all keys if there is no such group.',
  { keys: keylessSpec, onKey: scanInScript },
);
const scriptKeysCommand = defineCommand(
  'keys pattern',
  'generic readonly 1.0.0',
  'Returns all matching keys.',
  {
    keys: keylessSpec,
    onKey: (handle, [, pattern]) =>
      keysReply(listInScript(handle, { cursor: '0', pattern, count: Infinity }).keys),
  },
);

export const scanCommands: readonly Command[] = [
  defineServerCommand(
    scanSyntax,
    'generic readonly 2.8.0 request_policy:special response_policy:special nondeterministic_output needs:user',
    'Examines about COUNT keys, at most 1,000. Returns the next cursor and the matching keys.',
    { run: scan, scriptVariant: scriptScanCommand },
  ),
  defineServerCommand(
    'keys pattern',
    'generic readonly 1.0.0 @dangerous request_policy:all_shards nondeterministic_output_order needs:user',
    'Returns all matching keys.',
    {
      slowHint: 'The command reads all keys. Use SCAN to list them incrementally',
      run: keys,
      scriptVariant: scriptKeysCommand,
    },
  ),
  defineServerCommand(
    'randomkey',
    'generic readonly 1.0.0 request_policy:all_shards response_policy:special nondeterministic_output needs:user',
    'Returns a random key, or null if there are no keys.',
    {
      run: randomKey,
    },
  ),
  defineServerCommand(
    'dbsize',
    'server readonly fast 1.0.0 @keyspace request_policy:all_shards response_policy:agg_sum needs:user',
    'Returns the number of keys.',
    { run: countKeys },
  ),
];

interface ScanOptions {
  readonly pattern: Buffer | undefined;
  readonly count: number;
  /** The `TYPE` filter: a type name, as the `TYPE` command returns it. */
  readonly type: string | undefined;
}

async function scan(session: Session, args: Args, request?: MeteredRequest): Promise<Reply> {
  const { scanCursors, clusterClients } = session.server;
  const { cursor, share } = resumeScan(
    args[1]?.toString('latin1') ?? '',
    clusterClients.chooseShare(session, 'listing'),
  );
  const { from, splitsGroups } = scanCursors.decode(cursor);
  const { pattern, count, type } = parseScanOptions(args);
  const prefix = getPatternPrefix(session, pattern);
  const timeline = request?.timeline;
  const { entries, next } = session.mayReadAll
    ? await scanLivePage(session, { from, count, prefix, splitsGroups, timeline }, share)
    : unwrapPage(
        await scanReadable(
          session.node,
          toReadableScanRequest(session, { from, limit: count, prefix, splitsGroups, timeline }, share),
        ),
      );
  const matchingKeys = filterLiveKeys(session, filterByDbAndSlots(session, entries, share), pattern);
  const resultKeys = type === undefined ? matchingKeys : await filterByType(session, matchingKeys, type);
  return arrayReply([textReply(tagCursor(scanCursors.encode(next), share)), keysReply(resultKeys)]);
}

function scanInScript(handle: KeyHandle, args: Args): Reply {
  const cursor = args[1]?.toString('latin1') ?? '';
  // Validate the cursor now, so that the script can catch the error.
  decodeCursor(cursor);
  const { pattern, count, type } = parseScanOptions(args);
  const page = listInScript(handle, { cursor, pattern, count });
  const isOfType = (key: Uint8Array): boolean => handle.forKey(Buffer.from(key)).value?.kind === type;
  return arrayReply([
    textReply(page.cursor),
    keysReply(type === undefined ? page.keys : page.keys.filter(isOfType)),
  ]);
}

function coversPattern({ server: { node, database }, name }: OperationKeyGroup, pattern?: Buffer): boolean {
  const prefix = toStoredKey(database, literalPrefix(pattern ?? new Uint8Array()));
  // A hash tag after the prefix may put a key into another group.
  return ['', '{a}', '{b}'].every((suffix) => {
    const group = node.groupOf(Buffer.concat([prefix, Buffer.from(suffix)]));
    return group !== undefined && Buffer.compare(group, name) === 0;
  });
}

/** Lists the operation's key group, which is isolated, if every key that could match is in it. Otherwise lists the database. */
function listInScript({ operation }: KeyHandle, query: KeyQuery): KeyListing {
  const { group } = operation;
  if (group !== undefined && coversPattern(group, query.pattern)) return listGroupKeys(group, query);
  if (operation.listKeys === undefined) throw new CommandError('ERR keys cannot be listed in this context');
  return operation.listKeys({ ...query, count: Math.max(query.count, scriptCountMin) });
}

function listGroupKeys(group: OperationKeyGroup, { cursor, pattern, count }: KeyQuery): KeyListing {
  const { server, name, keysAfter } = group;
  const { from, splitsGroups } = server.scanCursors.decode(cursor);
  const { keys, last } =
    count === Infinity
      ? { keys: listAroundPrefix(group, getPatternPrefix(group, pattern)), last: undefined }
      : keysAfter(from.afterKey, splitsGroups ? count : Infinity);
  const matchingKeys = keys.flatMap((storedKey) => {
    const key = toKeyName(server.database, storedKey);
    return key === undefined || (pattern !== undefined && !matchesGlob(pattern, key)) ? [] : [key];
  });
  const next = last && { ...server.node.partitioner.tokenOf(name), afterKey: last };
  return { keys: matchingKeys, cursor: server.scanCursors.encode(next) };
}

/**
 * Lists a group's keys with a prefix, and some of their neighbours. A listing of the whole group would hold up all its writers. The pages
 * double in size, because the script may run again for each one that is not in memory.
 */
function listAroundPrefix(
  { keysAfter }: OperationKeyGroup,
  prefix: Uint8Array = new Uint8Array(),
): readonly Uint8Array[] {
  const [stem, lastByte = 0] = [prefix.subarray(0, -1), prefix.at(-1)];
  // The listing starts after a key that sorts just before the prefix.
  let after = lastByte === 0 ? stem : Uint8Array.of(...stem, lastByte - 1, 0xff);
  const end = prefixEnd(prefix);
  const keys: Uint8Array[] = [];
  for (let limit = scriptCountMin; ; limit *= 2) {
    const page = keysAfter(after, limit);
    appendAll(keys, page.keys);
    if (page.last === undefined || (end !== undefined && compareBytes(page.last, end) >= 0)) return keys;
    after = page.last;
  }
}

function toReadableScanRequest(
  session: Session,
  page: Pick<ScanRequest, 'from' | 'limit' | 'prefix' | 'splitsGroups' | 'timeline'>,
  share: SlotShare | undefined,
): Parameters<typeof scanReadable>[1] {
  const nowMs = session.server.wallNow();
  return {
    ...page,
    client: session,
    isVisible: (entry) => {
      const [visibleEntry] = readsAsDeleted(entry.fingerprint, nowMs)
        ? []
        : filterByDbAndSlots(session, [entry], share);
      return visibleEntry !== undefined && session.mayRead(visibleEntry.key);
    },
  };
}

/**
 * Scans until about `count` live keys are found or a work limit is reached. The next cursor is always beyond the current one, so that the
 * scan makes progress.
 */
async function scanLivePage(
  session: Session,
  options: Pick<ScanRequest, 'from' | 'prefix' | 'timeline'> & {
    readonly count: number;
    readonly splitsGroups: boolean;
  },
  share: SlotShare | undefined,
): Promise<KeyPage> {
  const { from, count, prefix, timeline } = options;
  let { splitsGroups } = options;
  const entries: KeyEntry[] = [];
  let next: ScanPosition | undefined = from;
  let liveCount = 0;
  for (
    let pageCount = 1, limit = count;
    next !== undefined;
    pageCount++, limit = Math.min(2 * limit, clientLimits.keysPageMax)
  ) {
    if (pageCount > 1) await new Promise<void>((resolve) => session.server.setImmediate(resolve));
    const page = unwrapPage(
      await session.node.scan({ from: next, limit, prefix, client: session, timeline, splitsGroups }),
    );
    splitsGroups = true;
    appendAll(entries, page.entries);
    next = page.next;
    liveCount += filterLiveKeys(session, filterByDbAndSlots(session, page.entries, share), undefined).length;
    const isPageFull =
      liveCount >= count ||
      // With a prefix, key groups that do not match are still read, but yield no entries. So stop once the page size has grown to its
      // maximum.
      (prefix !== undefined && limit >= clientLimits.keysPageMax) ||
      entries.length >= clientLimits.keysPageMax ||
      pageCount >= clientLimits.redisScanPagesMax;
    if (isPageFull && next !== undefined && (next.afterKey !== undefined || isCursorAfter(next, from))) break;
  }
  if (next?.afterKey !== undefined || next === undefined) return { entries, next };
  // Keys at the same position as the next cursor belong to the next page.
  const end = decodeCursor(encodeCursor(next));
  return {
    entries: entries.filter(
      (entry) => compareTokens(scanPositionOf(entry, session.node.partitioner), end) < 0,
    ),
    next,
  };
}

function parseScanOptions(args: Args): ScanOptions {
  let pattern: Buffer | undefined;
  let count = defaultCount;
  let type: string | undefined;
  for (let index = 2; index < args.length; index += 2) {
    const value = args[index + 1];
    const option = toKeyword(args[index]);
    if (value === undefined) throw syntaxError();
    if (option === 'match') {
      pattern = value;
    } else if (option === 'count') {
      count = parseInteger(value);
      if (count < 1) throw syntaxError();
    } else if (option === 'type') {
      type = toKeyword(value);
    } else {
      throw syntaxError();
    }
  }
  return { pattern, count: Math.min(count, clientLimits.keysPageMax), type };
}

/** The reply is charged page by page. If there is no memory for a page, the command waits and starts again. */
function keys(session: Session, [, pattern]: Args, request?: MeteredRequest): Promise<Reply> {
  const meter = new OperationMeter(session, request);
  meter.isReadOnly = true;
  return meter.run(() => buildKeysReply(session, pattern, meter));
}

async function buildKeysReply(
  session: Session,
  pattern: Buffer | undefined,
  meter: OperationMeter,
): Promise<Reply> {
  const reply = new ReplyBuilder('array', meter);
  let bytes = 0;
  await session.server.nextSlice?.();
  const prefix = getPatternPrefix(session, pattern);
  for await (const entries of scanKeyPages(session, { prefix, timeline: meter.timeline })) {
    for (const value of filterLiveKeys(session, entries, pattern)) {
      bytes += value.length + `$${value.length}\r\n\r\n`.length;
      if (bytes > clientLimits.clientOutputBytesMax) throw tooManyKeysError();
      reply.add({ kind: 'bulk', value });
    }
  }
  return reply.finish();
}

/**
 * Returns the first key after a random position in token order. If the position is followed by a key group, starts at a random key of that
 * group.
 */
async function randomKey(session: Session, _args: Args, request?: MeteredRequest): Promise<Reply> {
  const { random } = session.server;
  const startInGroup = (keyCount: number): number => random.below(keyCount);
  const randomStart = { from: { high: random.below(2 ** 32), low: 0 }, startInGroup };
  for (const start of [randomStart, { startInGroup }, {}]) {
    for await (const entries of scanKeyPages(session, { ...start, timeline: request?.timeline })) {
      const [key] = filterLiveKeys(session, entries, undefined);
      if (key !== undefined) return { kind: 'bulk', value: key };
    }
  }
  return nullReply;
}

async function countKeys(session: Session, _args: Args, request?: MeteredRequest): Promise<Reply> {
  const outcome = await session.node.countKeys({
    scope: buildDatabaseScope(session),
    slots: session.server.clusterClients.chooseShare(session, 'count'),
    client: session,
    timeline: request?.timeline,
  });
  if (outcome.kind === 'unavailable') throw new CommandError(formatStoreError(outcome.code, outcome.message));
  return integerReply(outcome.count);
}

/** Counts the live keys of each database, keyed by database index. If there are too many keys to count, estimates them. */
export async function countKeysByDatabase(session: Session): Promise<ReadonlyMap<number, KeyCounts>> {
  const { node, server } = session;
  // A cluster-mode client uses only one database.
  if (server.clusterClients.chooseShare(session, 'count') !== undefined)
    return new Map([[server.database.index, await estimateDatabaseSize(session)]]);
  if (node.storage().keys > clientLimits.redisKeysCountedMax) return await estimateDatabaseSizes(session);
  const counts = new Map<number, KeyCounts>();
  const readsWholeDatabases = listReadPrefixes(session).every((own) =>
    databases.some(({ prefix }) => own.equals(prefix)),
  );
  const summarizesGroupsAbove = readsWholeDatabases ? clientLimits.keysPageMax : Infinity;
  for await (const entries of scanKeyPages(session, { scope: 'all', summarizesGroupsAbove })) {
    const nowMs = server.wallNow();
    for (const entry of entries) getDatabaseCounts(counts, entry.key)?.add(entry, nowMs);
  }
  return counts;
}

/** Filters keys by type. A key listing does not include types, so each value must be read. */
async function filterByType(
  session: Session,
  keys: readonly Uint8Array[],
  type: string,
): Promise<readonly Uint8Array[]> {
  const types = await mapInBatches(keys, async (key) => {
    const work = (handle: KeyHandle) => ({ type: handle.value?.kind });
    const result = await runOperation(session.server, [session], {
      mode: 'dry run',
      keys: [Buffer.from(key)],
      work,
    });
    if (!('kind' in result)) return result.type;
    if (result.text.startsWith('SIBLINGS ')) return 'string';
    throw new CommandError(result.text);
  });
  return keys.filter((_, index) => types[index] === type);
}

function keysReply(keys: readonly Uint8Array[]): Reply {
  return arrayReply(keys.map((value) => ({ kind: 'bulk', value })));
}
