/** Reads hashes, lists, sets and sorted sets page by page, and applies edits to individual elements. */

import {
  hashPlanner,
  listPlanner,
  setPlanner,
  sortedSetPlanner,
  type Call,
  type Edit,
  type Element,
  type Planner,
} from './element-changes.ts';
import { durationOf, escapedGlob } from './text.ts';
import { checked, listOf, run, runAll, textOf, wordOf, type Reply, type Word } from './node.ts';

export const pageLength = 200;

export interface Page {
  readonly elements: readonly Element[];
  /** The cursor of the next page; undefined at the end. */
  readonly next: string | undefined;
}

export interface CollectionKind {
  readonly title: string;
  readonly element: string;
  readonly columns: readonly string[];
  /** Whether the first column shows each element's position. */
  readonly hasPlaces: boolean;
  readonly read: (name: string, from: string) => Promise<Page>;
  /** Finds the elements that contain `text`. In a list, only exact matches are found. */
  readonly find: (name: string, text: string) => Promise<readonly Element[]>;
  readonly planner: Planner;
}

export const collections: Readonly<Record<string, CollectionKind>> = {
  hash: {
    title: 'Hash',
    element: 'field',
    columns: ['Field', 'Value', 'Expires'],
    hasPlaces: false,
    read: async (name, from) => {
      const { elements, next } = await scanned('HSCAN', name, from, pairsOf);
      return { elements: await withExpiries(name, elements), next };
    },
    find: async (name, text) => await withExpiries(name, await searched('HSCAN', name, text, pairsOf)),
    planner: hashPlanner,
  },
  set: {
    title: 'Set',
    element: 'member',
    columns: ['Member'],
    hasPlaces: false,
    read: (name, from) => scanned('SSCAN', name, from, membersOf),
    find: (name, text) => searched('SSCAN', name, text, membersOf),
    planner: setPlanner,
  },
  list: {
    title: 'List',
    element: 'item',
    columns: ['Item'],
    hasPlaces: true,
    read: async (name, from) => {
      const start = Number(from);
      const items = listOf(await run('LRANGE', wordOf(name), start, start + pageLength - 1));
      return pageOf(
        items.map((item, at) => ({ id: String(start + at), cells: [textOf(item)] })),
        start,
      );
    },
    find: async (name, text) => {
      const places = listOf(
        await run('LPOS', wordOf(name), wordOf(text), 'COUNT', pageLength, 'MAXLEN', 100_000),
      );
      return places.map((place) => ({ id: textOf(place), cells: [text] }));
    },
    planner: listPlanner,
  },
  zset: {
    title: 'Sorted set',
    element: 'member',
    columns: ['Score', 'Member'],
    hasPlaces: true,
    read: async (name, from) => {
      const start = Number(from);
      const found = await run('ZRANGE', wordOf(name), start, start + pageLength - 1, 'REV', 'WITHSCORES');
      return pageOf(scoresOf(found), start);
    },
    find: (name, text) => searched('ZSCAN', name, text, scoresOf),
    planner: sortedSetPlanner,
  },
};

function pageOf(elements: readonly Element[], start: number): Page {
  return { elements, next: elements.length < pageLength ? undefined : String(start + pageLength) };
}

function pairsOf(reply: Reply): readonly Element[] {
  const items = listOf(reply).map(textOf);
  return items.flatMap((id, at) => (at % 2 === 0 ? [{ id, cells: [id, items[at + 1] ?? ''] }] : []));
}

/** Appends each hash field's expiry to its row, as the third cell. */
async function withExpiries(name: string, fields: readonly Element[]): Promise<readonly Element[]> {
  if (fields.length === 0) return fields;
  const times = listOf(
    await run('HPEXPIRETIME', wordOf(name), 'FIELDS', fields.length, ...fields.map(({ id }) => wordOf(id))),
  );
  return fields.map(({ id, cells }, at) => {
    const expiresAtMs = Number(times[at]);
    return expiresAtMs > 0
      ? { id, cells: [...cells, `in ${durationOf(expiresAtMs - Date.now())}`], expiresAtMs }
      : { id, cells: [...cells, ''] };
  });
}

function membersOf(reply: Reply): readonly Element[] {
  return listOf(reply).map((member) => ({ id: textOf(member), cells: [textOf(member)] }));
}

function scoresOf(reply: Reply): readonly Element[] {
  return pairsOf(reply).map(({ id, cells: [, score = ''] }) => ({ id, cells: [score, id] }));
}

type Scan = 'HSCAN' | 'SSCAN' | 'ZSCAN';

async function scanned(
  scan: Scan,
  name: string,
  from: string,
  elementsOf: (reply: Reply) => readonly Element[],
): Promise<Page> {
  const [cursor, found = null] = listOf(await run(scan, wordOf(name), from, 'COUNT', pageLength));
  const next = textOf(cursor);
  return { elements: elementsOf(found), next: next === '0' ? undefined : next };
}

/** Scans the collection for `text`. Stops once it has a full page of matches, or after five seconds. */
async function searched(
  scan: Scan,
  name: string,
  text: string,
  elementsOf: (reply: Reply) => readonly Element[],
): Promise<readonly Element[]> {
  const pattern = /[*?[]/.test(text) ? text : `*${escapedGlob(text)}*`;
  const found: Element[] = [];
  const endMs = Date.now() + 5_000;
  for (let cursor = '0'; Date.now() < endMs && found.length < pageLength;) {
    const [next, some = null] = listOf(
      await run(scan, wordOf(name), cursor, 'MATCH', pattern, 'COUNT', 5_000),
    );
    found.push(...elementsOf(some));
    cursor = textOf(next);
    if (cursor === '0') break;
  }
  return found;
}

/** Thrown if another client has changed an element since the console loaded the element for editing. */
export class Overtaken extends Error {
  /** The index of the conflicting edit. */
  readonly edit: number;
  /** The element's current value or score; undefined if the element was removed. */
  readonly found: string | undefined;

  constructor(edit: number, found: string | undefined) {
    super('Another client has changed this element.');
    this.edit = edit;
    this.found = found;
  }
}

/**
 * A Lua script that atomically runs a list of checks and then a list of commands. Both lists are flattened into the script's arguments,
 * because JSON cannot hold arbitrary bytes. Each list and each command is preceded by its length. If a check fails, the script returns the
 * check's number and the actual value.
 */
const script = `
local at = 0
local function take() at = at + 1; return ARGV[at] end
local function call()
  local words = {}
  for word = 1, tonumber(take()) do words[word] = take() end
  return redis.call(words[1], KEYS[1], unpack(words, 2))
end
local checks = tonumber(take())
for check = 1, checks do
  local found = call()
  local isThere, expected = take(), take()
  local text = found and tostring(found) or ''
  if (isThere == '1') ~= (found ~= false) or text ~= expected then return {check, found} end
end
for each = 1, tonumber(take()) do call() end
return 'OK'`;

/**
 * Applies all edits atomically. Throws `Overtaken` on a concurrent change, and a plain `Error` if an edit would overwrite another element.
 */
export async function applyEdits(name: string, kind: CollectionKind, edits: readonly Edit[]): Promise<void> {
  const { checks, calls } = kind.planner.plan(edits);
  const wordsOf = (call: Call): Call => [call.length, ...call];
  const words = [
    checks.length,
    ...checks.flatMap(({ call, is }) => [...wordsOf(call), is === undefined ? 0 : 1, wordOf(is ?? '')]),
    calls.length,
    ...calls.flatMap(wordsOf),
  ];
  const [reply = null] = await runAll([['EVAL', script, 1, wordOf(name), ...words]]);
  const [place, found = null] = listOf(checked(reply));
  const failed = checks[Number(place) - 1];
  if (failed === undefined) return;
  if (failed.freeName !== undefined)
    throw new Error(`The ${kind.element} “${failed.freeName}” already exists. Edit or remove it instead.`);
  // `SISMEMBER` returns 0 for a removed member.
  throw new Overtaken(failed.edit, found === null || found === 0 ? undefined : textOf(found));
}

/** Formats a command as a user would type it. */
export function commandText(name: string, [command = '', ...words]: Call): string {
  return [typed(command), name, ...words.map(typed)]
    .map((word) => (word === '' || /[\s"']/.test(word) ? JSON.stringify(word) : word))
    .join(' ');
}

function typed(word: Word): string {
  return typeof word === 'object' ? `base64:${word.base64}` : String(word);
}
