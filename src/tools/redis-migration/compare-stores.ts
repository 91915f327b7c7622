/**
 * Compares a Redis server with a cluster, key by key, while both are in use. A key that differs is compared repeatedly for several seconds,
 * to allow for replication lag. The key counts as equal as soon as its value in the cluster matches any value seen on the server during
 * that time.
 */

import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';

import { StoreError } from '../../core/errors.ts';
import { decodeCollection } from '../../frontends/values/collection-codec.ts';
import { collectionToJson } from '../../frontends/values/json-value.ts';
import { toStreamContent } from '../../frontends/values/streams/stream-content.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import type { LongTask } from '../long-task.ts';
import { forEachAtOnce } from '../retrying-client.ts';
import type { KeyVersion } from '../version-writer.ts';
import type { DatabaseClients } from './database-clients.ts';
import { KeySource } from './key-source.ts';
import { keysInCluster, keysInServer } from './names.ts';
import type { NodeClients } from './node-clients.ts';
import { ConnectionLost, KeyElsewhere } from './redis-client.ts';
import { shownKeyOf, type RedisKey } from './store-keys.ts';

/** The default pauses between repeated comparisons of a key. They add up to 10 s. */
const pausesMsDefault = [50, 150, 300, 500, 1_000, 2_000, 3_000, 3_000];
/**
 * The allowed difference between expiry times. Each side's time is derived from `PTTL`, so the two can differ by the delay between the
 * reads.
 */
const expiryToleranceMs = 1_000;
/** Failed reads from the server are retried for 30 s in total, because the server may be busy with its own clients. */
const retries = { triesMax: 100, pauseMs: 300 } as const;

export interface Comparison {
  readonly equal: number;
  readonly different: number;
  /** The number of keys whose comparison is inconclusive: they never matched, but they kept changing on the server. */
  readonly busy: number;
}

export interface CompareOptions {
  readonly server: DatabaseClients;
  readonly cluster: NodeClients;
  readonly task: LongTask;
  readonly onDifference: (key: string, reason: string) => void;
  /** The pause before each repeated comparison of the keys that differ. */
  readonly pausesMs?: readonly number[];
}

/** The state of a key as observed by one read. */
interface Look {
  readonly isThere: boolean;
  readonly contentType: string;
  readonly hash: string;
  readonly expiresAtMs: number;
}

interface Sides {
  readonly there: KeySource;
  readonly cluster: NodeClients;
}

/** A key that has differed in every comparison so far. */
interface Suspect {
  readonly key: RedisKey;
  /** The distinct states of the key that were seen on the server. */
  readonly had: Look[];
  difference: string;
}

export async function compareStores(options: CompareOptions): Promise<Comparison> {
  const { server, cluster, task, onDifference, pausesMs = pausesMsDefault } = options;
  const sides = { there: new KeySource(server), cluster };
  const sizes = await patiently(() => sides.there.sizes());
  const total = [...sizes.values()].reduce((sum, keys) => sum + keys, 1);
  let compared = 0;
  let suspects: Suspect[] = [];
  const compare = async (key: RedisKey): Promise<void> => {
    const suspect = { key, had: [], difference: '' };
    if (!(await isEqual(suspect, sides))) suspects.push(suspect);
    task.progress(Math.min(1, ++compared / total), () => `${compared} keys compared`);
  };
  const checkInterrupted = (): void => {
    if (task.isInterrupted) throw new CommandFailure('Interrupted.');
  };
  for (const database of sizes.keys()) {
    for await (const keys of keysInServer(server, database)) {
      checkInterrupted();
      await forEachAtOnce(keys, compare);
    }
  }
  for await (const keys of keysInCluster(cluster)) {
    checkInterrupted();
    await forEachAtOnce(await patiently(() => sides.there.missing(keys)), compare);
  }
  for (const pauseMs of pausesMs) {
    if (suspects.length === 0) break;
    checkInterrupted();
    await sleep(pauseMs);
    const left = suspects;
    suspects = [];
    await forEachAtOnce(left, async (suspect) => {
      if (!(await isEqual(suspect, sides))) suspects.push(suspect);
    });
  }
  const different = suspects.filter(({ had }) => had.length <= pausesMs.length / 2);
  for (const { key, difference } of different) onDifference(shownKeyOf(key), difference);
  const busy = suspects.length - different.length;
  return { equal: compared - suspects.length, different: different.length, busy };
}

/** Whether the cluster's value matches the server's current value, or any value seen on the server since the first comparison. */
async function isEqual(suspect: Suspect, { there, cluster }: Sides): Promise<boolean> {
  const { key, had } = suspect;
  try {
    const [expected, found] = await Promise.all([
      patiently(() => lookAt(key, there)),
      cluster.ask(({ databases }) => lookAt(key, new KeySource(databases))),
    ]);
    if (had.every((look) => differenceBetween(look, expected) !== undefined)) had.push(expected);
    suspect.difference = differenceBetween(expected, found) ?? '';
    return had.some((look) => differenceBetween(look, found) === undefined);
  } catch (error) {
    // The key has moved to another Redis Cluster shard.
    if (error instanceof KeyElsewhere) return true;
    if (!(error instanceof StoreError)) throw error;
    suspect.difference = error.message;
    return false;
  }
}

async function lookAt(key: RedisKey, source: KeySource): Promise<Look> {
  const version = await source.read(key);
  const { value, contentType = '', expiresAtMs = 0 } = version;
  const hash = value === undefined ? '' : createHash('sha256').update(comparable(version)).digest('base64');
  return { isThere: value !== undefined, contentType, hash, expiresAtMs };
}

/** Retries a read while the server is busy or restarting. */
async function patiently<Result>(read: () => Promise<Result>): Promise<Result> {
  for (let tries = 1; ; tries++) {
    try {
      return await read();
    } catch (error) {
      if (!(error instanceof ConnectionLost) || tries === retries.triesMax) throw error;
      await sleep(retries.pauseMs);
    }
  }
}

function differenceBetween(expected: Look, found: Look): string | undefined {
  if (!expected.isThere) return found.isThere ? 'exists only in the cluster' : undefined;
  if (!found.isThere) return 'is missing from the cluster';
  if (expected.contentType !== found.contentType) return 'has a different type in the cluster';
  if (expected.hash !== found.hash) return 'has a different value in the cluster';
  const [one, other] = [expected.expiresAtMs, found.expiresAtMs];
  const isSameExpiry = (one === 0) === (other === 0) && Math.abs(one - other) <= expiryToleranceMs;
  return isSameExpiry ? undefined : 'has a different expiry time in the cluster';
}

/**
 * Returns a canonical form of a value for comparison. Hashes and sets are sorted. The last-seen times of stream consumers are omitted,
 * because they can change without a write.
 */
function comparable({ value = new Uint8Array(0), contentType = '' }: KeyVersion): string {
  const collection = decodeCollection({ value, contentType }, Infinity);
  if (collection === undefined) return Buffer.from(value).toString('latin1');
  switch (collection.kind) {
    case 'hash':
      return JSON.stringify(
        collection.expiringElements(0, collection.size).toSorted(([one], [other]) => (one < other ? -1 : 1)),
      );
    case 'set':
      return JSON.stringify([...collection.keys()].toSorted());
    case 'stream': {
      const { groups, ...content } = toStreamContent(collection);
      const unseen = groups.map(({ consumers, ...group }) => ({
        ...group,
        consumers: consumers.map(({ name }) => name),
      }));
      return JSON.stringify({ ...content, unseen }, (_, part: unknown) =>
        typeof part === 'bigint' ? String(part) : part,
      );
    }
    default:
      return collectionToJson(collection);
  }
}
