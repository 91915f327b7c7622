/** Reads a stream: its consumer groups, their pending entries, and its entries. */

import { toFields, toList, readAll, toText, type Reply, type Arg } from './api-client.ts';

export interface Group {
  readonly name: string;
  readonly pending: number;
  /** The number of entries not yet delivered to the group; null if it cannot be computed because entries were deleted. */
  readonly lag: number | null;
  readonly consumers: readonly { readonly name: string; readonly pending: number; readonly idleMs: number }[];
}

export interface PendingEntry {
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
  readonly pendingEntries: readonly PendingEntry[];
  /** The consumer group whose pending entries are in `pendingEntries`. */
  readonly group: string;
}

/** Where a page of entries starts. `from` is a bound of `XRANGE` or `XREVRANGE`, such as `+` or `(5-0`. */
export interface Position {
  readonly order: 'newest' | 'oldest';
  readonly from: string;
}

export const entriesPerPage = 100;
const pendingMax = 50;

/**
 * Reads all consumer groups, and a page of entries. Pending entries are read only for the group
 * `selectedGroup`, which defaults to the first group with pending entries.
 */
export async function readStream(
  key: string,
  { order, from }: Position,
  selectedGroup: string,
): Promise<Stream> {
  const [page = null, groupList = null] = await readAll([
    [
      ...(order === 'newest' ? ['XREVRANGE', key, from, '-'] : ['XRANGE', key, from, '+']),
      'COUNT',
      entriesPerPage,
    ],
    ['XINFO', 'GROUPS', key],
  ]);
  const entries = toList(page).map(parseEntry);
  const groupInfos = toList(groupList).map(toFields);
  const group = [
    groupInfos.find((fields) => toText(fields['name']) === selectedGroup),
    groupInfos.find(({ pending }) => Number(pending) > 0),
    groupInfos[0],
  ].find((fields) => fields !== undefined);
  if (group === undefined) return { groups: [], entries, pendingEntries: [], group: '' };
  const groupName = toText(group['name']);
  const [pending = null, ...consumers] = await readAll([
    ['XPENDING', key, groupName, '-', '+', pendingMax],
    ...groupInfos.map(({ name: each }): readonly Arg[] => ['XINFO', 'CONSUMERS', key, toText(each)]),
  ]);
  const groups = groupInfos.map((fields, at) => ({
    name: toText(fields['name']),
    pending: Number(fields['pending']),
    lag: fields['lag'] === null ? null : Number(fields['lag']),
    consumers: toList(consumers[at])
      .map(toFields)
      .map((consumer) => ({
        name: toText(consumer['name']),
        pending: Number(consumer['pending']),
        idleMs: Number(consumer['idle']),
      })),
  }));
  const pendingEntries = toList(pending).map((each) => {
    const [id, consumer, idle, deliveries] = toList(each);
    return {
      id: toText(id),
      consumer: toText(consumer),
      idleMs: Number(idle),
      deliveries: Number(deliveries),
    };
  });
  return { groups, entries, pendingEntries, group: groupName };
}

function parseEntry(reply: Reply): Entry {
  const [id, fields] = toList(reply);
  const args = toList(fields).map(toText);
  return {
    id: toText(id),
    fields: args.flatMap((name, at) => (at % 2 === 0 ? [[name, args[at + 1] ?? ''] as const] : [])),
  };
}
