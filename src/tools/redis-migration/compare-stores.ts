/**
 * Compares a Redis server with a cluster, key by key, while both are in use. A key that differs is compared repeatedly for several seconds,
 * to allow for replication lag. The key counts as equal as soon as its value in the cluster matches any value seen on the server during
 * that time.
 */

import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';

import { StoreError } from '../../core/errors.ts';
import { decodeCollection } from '../../values/collection-codec.ts';
import { collectionToJson } from '../../values/json-value.ts';
import { toStreamContent } from '../../values/streams/stream-content.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import type { LongTask } from '../long-task.ts';
import { forEachConcurrently } from '../retrying-client.ts';
import type { KeyVersion } from '../version-writer.ts';
import { findShard, type Shard } from './cluster-shard.ts';
import type { DatabaseClients } from './database-clients.ts';
import { clearFailedCheck, saveFailedCheck } from './failed-check.ts';
import { KeySource } from './key-source.ts';
import { scanClusterKeys, scanServerKeys } from './scan-keys.ts';
import type { NodeClients } from './node-clients.ts';
import { ConnectionLostError } from './redis-client.ts';
import type { RedisKey } from './store-keys.ts';

/** The default pauses between repeated comparisons of a key. They add up to 10 s. */
const defaultPausesMs = [50, 150, 300, 500, 1_000, 2_000, 3_000, 3_000];
/**
 * The allowed difference between expiry times. Each side's time is derived from `PTTL`, so the two can differ by the delay between the
 * reads.
 */
const expiryToleranceMs = 1_000;
/** Failed reads from the server are retried for 30 s in total, because the server may be busy with its own clients. */
const retryPolicy = { attemptsMax: 100, pauseMs: 300 } as const;

export interface Comparison {
  readonly equal: number;
  readonly different: number;
  /** The number of keys whose comparison is inconclusive: they never matched, but they kept changing on the server. */
  readonly inconclusive: number;
  /** Present if the server is a replica: the address of its master, whose last writes it may lack. */
  readonly replicaOf?: string;
}

export interface CompareOptions {
  readonly server: DatabaseClients;
  readonly cluster: NodeClients;
  readonly task: LongTask;
  readonly onDifference: (key: RedisKey, reason: string) => void;
  /** Whether the user accepts differing keys (`--skip`), so that the follower need not copy them again. */
  readonly skips?: boolean;
  /** The pause before each repeated comparison of the keys that differ. */
  readonly pausesMs?: readonly number[];
}

/** The state of a key as observed by one read. */
interface KeyState {
  readonly exists: boolean;
  readonly contentType: string;
  readonly hash: string;
  readonly expiresAtMs: number;
}

interface Stores {
  readonly source: KeySource;
  readonly cluster: NodeClients;
}

/** A key that has differed in every comparison so far. */
interface Mismatch {
  readonly key: RedisKey;
  /** The distinct states of the key that were seen on the server. */
  readonly observedStates: KeyState[];
  difference: string;
}

/** Like `findShard`, with the retries of a comparison. */
export function findComparedShard(server: DatabaseClients): Promise<Shard | undefined> {
  return withRetries(async () => {
    const client = await server.get(0);
    return await findShard(client, String(await client.callOrThrow('INFO')));
  });
}

/** Compares all keys, and tells the follower whether any differ (failed-check.ts). */
export async function compareStores(options: CompareOptions): Promise<Comparison> {
  const { server, cluster, task, onDifference, skips = false, pausesMs = defaultPausesMs } = options;
  const stores = { source: new KeySource(server), cluster };
  const formerMaster = await checkSource(server);
  const keyCounts = await withRetries(() => stores.source.fetchKeyCounts());
  const totalCount = [...keyCounts.values()].reduce((sum, keys) => sum + keys, 1);
  let comparedCount = 0;
  let mismatches: Mismatch[] = [];
  const compare = async (key: RedisKey): Promise<void> => {
    const mismatch = { key, observedStates: [], difference: '' };
    if (!(await compareAndRecord(mismatch, stores))) mismatches.push(mismatch);
    task.progress(Math.min(1, ++comparedCount / totalCount), () => `${comparedCount} keys compared`);
  };
  const checkInterrupted = (): void => {
    if (task.isInterrupted) throw new CommandFailure('Interrupted.');
  };
  for (const database of keyCounts.keys()) {
    for await (const keys of scanServerKeys(server, database)) {
      checkInterrupted();
      await forEachConcurrently(keys, compare);
    }
  }
  for await (const keys of scanClusterKeys(cluster, server.scope)) {
    checkInterrupted();
    await forEachConcurrently(await withRetries(() => stores.source.findMissing(keys)), compare);
  }
  for (const pauseMs of pausesMs) {
    if (mismatches.length === 0) break;
    checkInterrupted();
    await sleep(pauseMs);
    const remaining = mismatches;
    mismatches = [];
    await forEachConcurrently(remaining, async (mismatch) => {
      if (!(await compareAndRecord(mismatch, stores))) mismatches.push(mismatch);
    });
  }
  const replicaOf = (await checkSource(server)) ?? formerMaster;
  const different = mismatches.filter(({ observedStates }) => observedStates.length <= pausesMs.length / 2);
  for (const { key, difference } of different) onDifference(key, difference);
  const inconclusive = mismatches.length - different.length;
  // Keys that keep changing are usual on a busy server, and are no reason to copy all keys again.
  if (different.length > 0 && !skips) await saveFailedCheck({ server, node: cluster });
  if (mismatches.length === 0) await clearFailedCheck({ server, node: cluster });
  const equal = comparedCount - mismatches.length;
  return { equal, different: different.length, inconclusive, ...(replicaOf !== undefined && { replicaOf }) };
}

/**
 * Throws on a replica that has lost its master, and if a slot has changed hands, since no shard may compare its keys. Returns
 * `ServerState.replicaOf`.
 */
async function checkSource(server: DatabaseClients): Promise<string | undefined> {
  await withRetries(() => server.checkSlots());
  return (await server.fetchReplicationState()).replicaOf;
}

/** `none`: the cluster lacks the key, or it belongs to another shard. `extra`: the server lacks the key. */
export type Conflict = 'none' | 'equal' | 'extra' | 'collision';

/** Compares the values of a key. Expiry times are ignored. */
export async function findConflict(key: RedisKey, { source, cluster }: Stores): Promise<Conflict> {
  if (!(await source.serves(key))) return 'none';
  try {
    const [expected, actual] = await readBothStates(key, { source, cluster });
    if (!actual.exists) return 'none';
    if (!expected.exists) return 'extra';
    return expected.contentType === actual.contentType && expected.hash === actual.hash
      ? 'equal'
      : 'collision';
  } catch (error) {
    // A value that cannot be decoded is not known to be equal.
    if (error instanceof StoreError) return 'collision';
    throw error;
  }
}

function readBothStates(
  key: RedisKey,
  { source, cluster }: Stores,
): Promise<readonly [server: KeyState, cluster: KeyState]> {
  return Promise.all([
    withRetries(() => readKeyState(key, source)),
    cluster.withFailover(({ redisClients }) => readKeyState(key, new KeySource(redisClients))),
  ]);
}

/** Whether the cluster's value matches the server's current value, or any value seen on the server since the first comparison. */
async function compareAndRecord(mismatch: Mismatch, { source, cluster }: Stores): Promise<boolean> {
  const { key, observedStates } = mismatch;
  try {
    const [expected, actual] = await readBothStates(key, { source, cluster });
    if (observedStates.every((state) => describeDifference(state, expected) !== undefined))
      observedStates.push(expected);
    mismatch.difference = describeDifference(expected, actual) ?? '';
    return observedStates.some((state) => describeDifference(state, actual) === undefined);
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    mismatch.difference = error.message;
    return false;
  }
}

async function readKeyState(key: RedisKey, source: KeySource): Promise<KeyState> {
  const version = await source.read(key);
  const { value, contentType = '', expiresAtMs = 0 } = version;
  const hash = value === undefined ? '' : createHash('sha256').update(canonicalize(version)).digest('base64');
  return { exists: value !== undefined, contentType, hash, expiresAtMs };
}

/** Retries a read while the server is busy or restarting. */
async function withRetries<Result>(read: () => Promise<Result>): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await read();
    } catch (error) {
      if (!(error instanceof ConnectionLostError) || attempt === retryPolicy.attemptsMax) throw error;
      await sleep(retryPolicy.pauseMs);
    }
  }
}

function describeDifference(expected: KeyState, actual: KeyState): string | undefined {
  if (!expected.exists) return actual.exists ? 'exists only in the cluster' : undefined;
  if (!actual.exists) return 'is missing from the cluster';
  if (expected.contentType !== actual.contentType) return 'has a different type in the cluster';
  if (expected.hash !== actual.hash) return 'has a different value in the cluster';
  const [expectedMs, actualMs] = [expected.expiresAtMs, actual.expiresAtMs];
  const isSameExpiry =
    (expectedMs === 0) === (actualMs === 0) && Math.abs(expectedMs - actualMs) <= expiryToleranceMs;
  return isSameExpiry ? undefined : 'has a different expiry time in the cluster';
}

/**
 * Returns a canonical form of a value for comparison. Hashes and sets are sorted. The last-seen times of stream consumers are omitted,
 * because they can change without a write.
 */
export function canonicalize({ value = new Uint8Array(0), contentType = '' }: KeyVersion): string {
  const collection = decodeCollection({ value, contentType }, Infinity);
  if (collection === undefined) return Buffer.from(value).toString('latin1');
  switch (collection.kind) {
    case 'hash':
      return JSON.stringify(
        collection
          .elementsWithExpiry(0, collection.size)
          .toSorted(([first], [second]) => (first < second ? -1 : 1)),
      );
    case 'set':
      return JSON.stringify([...collection.keys()].toSorted());
    case 'stream': {
      const { groups, ...content } = toStreamContent(collection);
      const comparableGroups = groups.map(({ consumers, ...group }) => ({
        ...group,
        consumers: consumers.map(({ name }) => name),
      }));
      return JSON.stringify({ ...content, comparableGroups }, (_, part: unknown) =>
        typeof part === 'bigint' ? String(part) : part,
      );
    }
    default:
      return collectionToJson(collection);
  }
}
