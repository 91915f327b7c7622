/** Reads a stream: its consumer groups, their pending entries, and its entries. */

import { fieldsOf, isError, listOf, runAll, textOf, wordOf, type Reply, type Word } from './node.ts';

export interface Group {
  readonly name: string;
  readonly pending: number;
  /** The number of entries not yet delivered to the group; null if it cannot be computed because entries were deleted. */
  readonly lag: number | null;
  readonly consumers: readonly { readonly name: string; readonly pending: number; readonly idleMs: number }[];
}

export interface Held {
  readonly id: string;
  readonly consumer: string;
  readonly idleMs: number;
  readonly deliveries: number;
}

export interface Entry {
  readonly id: string;
  readonly fields: readonly (readonly [string, string])[];
}

export interface Stream {
  readonly groups: readonly Group[];
  readonly entries: readonly Entry[];
  readonly held: readonly Held[];
  /** The consumer group whose pending entries are in `held`. */
  readonly group: string;
}

export const entriesAtOnce = 100;
const heldMax = 50;

/**
 * Reads all consumer groups, and a page of entries going backwards from the id `from`. Pending entries are read only for the group
 * `wanted`, which defaults to the first group with pending entries.
 */
export async function readStream(name: string, from: string, wanted: string): Promise<Stream> {
  const key = wordOf(name);
  const [latest = null, groupList = null] = await runAll([
    ['XREVRANGE', key, from, '-', 'COUNT', entriesAtOnce],
    ['XINFO', 'GROUPS', key],
  ]);
  if (isError(latest)) throw new Error(latest.error);
  const entries = listOf(latest).map(entryOf);
  const listed = listOf(groupList).map(fieldsOf);
  const group = [
    listed.find((fields) => textOf(fields['name']) === wanted),
    listed.find(({ pending }) => Number(pending) > 0),
    listed[0],
  ].find((fields) => fields !== undefined);
  if (group === undefined) return { groups: [], entries, held: [], group: '' };
  const groupName = textOf(group['name']);
  const [pending = null, ...consumers] = await runAll([
    ['XPENDING', key, wordOf(groupName), '-', '+', heldMax],
    ...listed.map(({ name: each }): readonly Word[] => ['XINFO', 'CONSUMERS', key, wordOf(textOf(each))]),
  ]);
  const groups = listed.map((fields, at) => ({
    name: textOf(fields['name']),
    pending: Number(fields['pending']),
    lag: fields['lag'] === null ? null : Number(fields['lag']),
    consumers: listOf(consumers[at])
      .map(fieldsOf)
      .map((consumer) => ({
        name: textOf(consumer['name']),
        pending: Number(consumer['pending']),
        idleMs: Number(consumer['idle']),
      })),
  }));
  const held = listOf(pending).map((each) => {
    const [id, consumer, idle, deliveries] = listOf(each);
    return {
      id: textOf(id),
      consumer: textOf(consumer),
      idleMs: Number(idle),
      deliveries: Number(deliveries),
    };
  });
  return { groups, entries, held, group: groupName };
}

function entryOf(reply: Reply): Entry {
  const [id, fields] = listOf(reply);
  const words = listOf(fields).map(textOf);
  return {
    id: textOf(id),
    fields: words.flatMap((name, at) => (at % 2 === 0 ? [[name, words[at + 1] ?? ''] as const] : [])),
  };
}
