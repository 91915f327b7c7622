/**
 * Chooses key groups for the BullMQ queues of a Redis server, whose keys are named `<prefix>:<queue>:<suffix>`.
 *
 * A group cannot be removed, and would slow down sessions or a cache. So a prefix is proposed only if all its keys, in all databases, are
 * recognised as those of queues. Any doubt means no proposal.
 */

import { isUtf8 } from 'node:buffer';

import { validateGroupNames } from '../../../core/groups/group-names.ts';
import { formatKey, type RedisKey } from '../store-keys.ts';
import type { PacedReader, TypedKey } from './paced-reader.ts';

/** The groups of a cluster from `init`. */
export const defaultGroups: readonly string[] = ['{}', 'bull:'];

const queueSuffixPattern =
  /^(?:meta|id|events|wait|waiting-children|paused|active|delayed|prioritized|priority|pc|marker|completed|failed|stalled|stalled-check|limiter|repeat|(?:repeat|de|metrics):.+|.+:(?:lock|logs|dependencies|processed|failed|unsuccessful))$/s;

export interface QueueGroups {
  /** The groups to add to `defaultGroups`. */
  readonly groups: readonly string[];
  /** The queues that get no group, each as `<prefix>:<queue>:` with the reason. */
  readonly ungrouped: ReadonlyMap<string, string>;
}

/** If `key` is the `meta` hash of a queue outside the default groups, returns `<prefix>:<queue>:`. Its database must be selected. */
export async function recognizeQueue(
  reader: PacedReader,
  { key, type }: TypedKey,
): Promise<string | undefined> {
  const [, queue] = (type === 'hash' && isUtf8(key) && /^(.+:[^:]+:)meta$/.exec(key.toString())) || [];
  if (queue === undefined || /^bull:|^[^{]*\{[^}]+\}/.test(queue)) return undefined;
  const hasType = async (suffix: string, expected: string): Promise<boolean> =>
    (await reader.read('the types of some keys', 'TYPE', queue + suffix)) === expected;
  // A queue that has had a job has the first two keys, and one with a worker has the third.
  const hasHadJob = (await hasType('events', 'stream')) && (await hasType('id', 'string'));
  return hasHadJob || (await hasType('stalled-check', 'string')) ? queue : undefined;
}

/** Proposes BullMQ's `prefix` as the group, or else the queue's own prefix. Scans the databases again if there are any queues. */
export async function chooseQueueGroups(
  reader: PacedReader,
  databases: readonly number[],
  queues: ReadonlySet<string>,
): Promise<QueueGroups> {
  const foreignKeys = queues.size === 0 ? undefined : await findForeignKeys(reader, databases, queues);
  const groups: string[] = [];
  const ungrouped = new Map<string, string>();
  for (const queue of [...queues].toSorted()) {
    if (groups.some((group) => queue.startsWith(group))) continue;
    const group = listCandidates(queue).find((prefix) => foreignKeys?.has(prefix) !== true) ?? queue;
    const foreignKey = foreignKeys?.get(group);
    const problem = validateGroupNames([...defaultGroups, ...groups, group]);
    if (!reader.hasListedAll) ungrouped.set(queue, 'not all keys could be listed');
    else if (foreignKey !== undefined)
      ungrouped.set(queue, `${formatKey(foreignKey)} may not belong to the queue`);
    else if (problem !== undefined) ungrouped.set(queue, `with it, the list of groups ${problem}`);
    else groups.push(group);
  }
  return { groups, ungrouped };
}

function listCandidates(queue: string): readonly string[] {
  return [queue.replace(/[^:]+:$/, ''), queue];
}

/** For each candidate prefix that holds more than queues, one of its other keys. */
async function findForeignKeys(
  reader: PacedReader,
  databases: readonly number[],
  queues: ReadonlySet<string>,
): Promise<ReadonlyMap<string, RedisKey>> {
  const candidates = new Set([...queues].flatMap(listCandidates));
  const foreignKeys = new Map<string, RedisKey>();
  const classify = async (key: TypedKey): Promise<void> => {
    const name = key.key.toString();
    const prefixes = Array.from(name.matchAll(/:/g), ({ index }) => name.slice(0, index + 1)).filter(
      (prefix) => candidates.has(prefix),
    );
    const queue = prefixes.findLast((prefix) => queues.has(prefix));
    if (queue !== undefined && (await isQueueKey(reader, key, name.slice(queue.length)))) return;
    for (const prefix of prefixes) foreignKeys.set(prefix, key);
  };
  for await (const keys of reader.scan(databases)) await Promise.all(keys.map(classify));
  return foreignKeys;
}

async function isQueueKey(reader: PacedReader, { key, type }: TypedKey, suffix: string): Promise<boolean> {
  if (queueSuffixPattern.test(suffix)) return true;
  if (type !== 'hash') return false;
  // Job ids are numbers, unless the application chooses them.
  if (!reader.canReadValues) return /^\d+$/.test(suffix);
  const subject = 'the fields of some jobs';
  // A job may have been removed since the scan.
  return (
    (await reader.read(subject, 'HEXISTS', key, 'opts')) === 1 ||
    (await reader.read(subject, 'TYPE', key)) === 'none'
  );
}
