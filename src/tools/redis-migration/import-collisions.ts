/**
 * The collision check of `follow` (collisions.ts), for the persistence files of Redis. Their keys have no versions, so an import would replace
 * whatever the cluster has under the same names, such as the live queue of another application.
 *
 * A key of a snapshot collides if the cluster has another value for it. The result of an AOF's commands is unknown before the replay, so a key
 * that they write collides if the cluster has it at all.
 */

import { StoreError } from '../../core/errors.ts';
import { pluralize } from '../../core/text/pluralize.ts';
import {
  createCollection,
  decodeCollection,
  encodeCollection,
  type StoredValue,
} from '../../values/collection-codec.ts';
import { withoutExpiredFields } from '../../values/field-expiry.ts';
import { buildStream, toStreamContent } from '../../values/streams/stream-content.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { forEachConcurrently, KeyRefusedError } from '../retrying-client.ts';
import { formatKeyList, scopeAdvice } from './collisions.ts';
import { findLoadedLibrary, listCommandKeys, type CommandSender, type RedisEntry } from './command-sender.ts';
import { canonicalize } from './compare-stores.ts';
import { parseLibraries } from './function-libraries.ts';
import { parseStoredValue } from './parse-dump.ts';
import { encodeKeyId, formatKey, isStorable, type RedisKey } from './store-keys.ts';

/** The number of keys that are collected before the cluster is asked about them. */
const keysPerBatch = 10_000;
/** The size of the snapshot's values at which they are compared, however few they are. */
const batchBytesMax = 16 * 1024 * 1024;

/** Throws `CommandFailure` if the entries collide with the cluster. `read` reads the file again from its beginning. */
export async function requireNoCollisions(
  read: () => AsyncIterable<RedisEntry>,
  sender: CommandSender,
): Promise<void> {
  const libraries = new Map<string, string>();
  const listKeys = async function* (): AsyncGenerator<RedisKey> {
    for await (const entry of read()) {
      const library = entry.command && findLoadedLibrary(entry.command.args);
      if (library !== undefined) libraries.set(library.name, library.code);
      yield* listWrittenKeys(entry);
    }
  };
  const existing = await findExistingKeys(listKeys(), sender);
  const keys = existing.size === 0 ? [] : await selectCollisions(read(), existing, sender);
  if (keys.length > 0) {
    throw createRefusal(
      `The import would replace ${pluralize(keys.length, 'key')} of the cluster, which may have no other copy:${formatKeyList(keys)}`,
    );
  }
  if (libraries.size === 0) return;
  for (const [name, code] of parseLibraries(await sender.runIdempotent(0, 'FUNCTION', 'LIST', 'WITHCODE'))) {
    if ((libraries.get(name) ?? code) !== code)
      throw createRefusal(`The cluster has the function library ${name} too, with other code.`);
  }
}

function createRefusal(reason: string): CommandFailure {
  return new CommandFailure(
    `${reason}\n${scopeAdvice}\nNothing was written. To continue and lose this data in the cluster, add --overwrite.`,
  );
}

/** Returns those of the keys that the cluster has, by `encodeKeyId`. Throws `CommandFailure` if the cluster will not tell. */
export async function findExistingKeys(
  keys: AsyncIterable<RedisKey>,
  sender: CommandSender,
): Promise<ReadonlyMap<string, RedisKey>> {
  const existing = new Map<string, RedisKey>();
  const batch = new Map<string, RedisKey>();
  const checkBatch = async (): Promise<void> => {
    await forEachConcurrently([...batch], async ([id, key]) => {
      const count = await sender.runIdempotent(key.database, 'EXISTS', key.key).catch((error: unknown) => {
        if (!(error instanceof KeyRefusedError)) throw error;
        throw new CommandFailure(
          `Cannot check whether the cluster has ${formatKey(key)}: ${error.message}\nNothing was written.`,
        );
      });
      if (count === 1) existing.set(id, key);
    });
    batch.clear();
  };
  // Most imports go into empty databases, and the application is stopped meanwhile.
  const isEmptyByDatabase = new Map<number, boolean>();
  for await (const key of keys) {
    if (!isStorable(key)) continue;
    if (!isEmptyByDatabase.has(key.database))
      isEmptyByDatabase.set(key.database, await isEmpty(key.database, sender));
    if (isEmptyByDatabase.get(key.database) === true) continue;
    // The copy lets go of the value, and of its chunk of the file.
    batch.set(encodeKeyId(key), { database: key.database, key: Buffer.from(key.key) });
    if (batch.size >= keysPerBatch) await checkBatch();
  }
  await checkBatch();
  return existing;
}

async function isEmpty(database: number, sender: CommandSender): Promise<boolean> {
  try {
    return (await sender.runIdempotent(database, 'DBSIZE')) === 0;
  } catch (error) {
    if (error instanceof KeyRefusedError) return false;
    throw error;
  }
}

/** A value that has expired, or that the cluster cannot store, replaces nothing. */
function listWrittenKeys({ command, snapshotEntry }: RedisEntry): readonly RedisKey[] {
  if (snapshotEntry === undefined) return command === undefined ? [] : listCommandKeys(command);
  const hasExpired = snapshotEntry.expiresAtMs !== 0 && snapshotEntry.expiresAtMs <= Date.now();
  return hasExpired || 'reason' in snapshotEntry ? [] : [snapshotEntry];
}

async function selectCollisions(
  entries: AsyncIterable<RedisEntry>,
  existing: ReadonlyMap<string, RedisKey>,
  sender: CommandSender,
): Promise<readonly RedisKey[]> {
  const collisions = new Set<RedisKey>();
  const partsByKey = new Map<RedisKey, StoredValue[]>();
  let bytes = 0;
  const compareBatch = async (): Promise<void> => {
    await forEachConcurrently([...partsByKey], async ([key, parts]) => {
      if (await differsInCluster(key, parts, sender)) collisions.add(key);
    });
    partsByKey.clear();
    bytes = 0;
  };
  for await (const entry of entries) {
    const { snapshotEntry } = entry;
    for (const key of listWrittenKeys(entry).flatMap((written) => existing.get(encodeKeyId(written)) ?? [])) {
      if (snapshotEntry === undefined || 'reason' in snapshotEntry) collisions.add(key);
      else if (snapshotEntry.firstIndex > 0) partsByKey.get(key)?.push(snapshotEntry.stored);
      else {
        if (partsByKey.size >= keysPerBatch || bytes >= batchBytesMax) await compareBatch();
        partsByKey.set(key, [snapshotEntry.stored]);
      }
      bytes += entry.bytes;
    }
  }
  await compareBatch();
  return [...collisions];
}

/** Ignores the key's expiry, as `follow` does, and hash fields that have expired. A value that cannot be read is not known to be equal. */
async function differsInCluster(
  { database, key }: RedisKey,
  parts: readonly StoredValue[],
  sender: CommandSender,
): Promise<boolean> {
  try {
    const dump = await sender.runIdempotent(database, 'DUMP', key);
    if (dump === null) return false;
    const nowMs = Date.now();
    const [actual, expected] = [parseStoredValue(dump), joinParts(parts)].map(
      (stored) => stored && withoutExpiredFields(stored, nowMs),
    );
    if (actual === undefined) return false;
    return (
      actual.contentType !== expected?.contentType ||
      canonicalize({ key, ...actual }) !== canonicalize({ key, ...expected })
    );
  } catch (error) {
    if (error instanceof KeyRefusedError || error instanceof StoreError) return true;
    throw error;
  }
}

/** Only the last part of a stream has its counters and consumer groups. */
function joinParts(parts: readonly StoredValue[]): StoredValue | undefined {
  if (parts.length === 1) return parts[0];
  const collections = parts.flatMap((part) => decodeCollection(part, Infinity) ?? []);
  const last = collections.at(-1);
  const entries = collections.flatMap((part) =>
    part.kind === 'stream' ? toStreamContent(part).entries : [],
  );
  const elements = collections.flatMap((part) => {
    if (part.kind === 'stream') return [];
    return part.kind === 'hash' ? part.elementsWithExpiry(0, part.size) : part.elements.slice(0, part.size);
  });
  const whole =
    last?.kind === 'stream'
      ? buildStream({ ...toStreamContent(last), entries })
      : last && createCollection(last.kind, elements);
  return whole && encodeCollection(whole, Infinity);
}
