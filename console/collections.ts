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
import { formatDuration, escapeGlob } from './format.ts';
import { throwIfError, toList, run, runAll, toText, toArg, type Reply, type Arg } from './api-client.ts';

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
  readonly hasPositions: boolean;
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
    hasPositions: false,
    read: async (name, from) => {
      const { elements, next } = await scanPage('HSCAN', name, from, parsePairs);
      return { elements: await withExpiries(name, elements), next };
    },
    find: async (name, text) =>
      await withExpiries(name, await searchElements('HSCAN', name, text, parsePairs)),
    planner: hashPlanner,
  },
  set: {
    title: 'Set',
    element: 'member',
    columns: ['Member'],
    hasPositions: false,
    read: (name, from) => scanPage('SSCAN', name, from, parseMembers),
    find: (name, text) => searchElements('SSCAN', name, text, parseMembers),
    planner: setPlanner,
  },
  list: {
    title: 'List',
    element: 'item',
    columns: ['Item'],
    hasPositions: true,
    read: async (name, from) => {
      const start = Number(from);
      const items = toList(await run('LRANGE', toArg(name), start, start + pageLength - 1));
      return toPage(
        items.map((item, at) => ({ id: String(start + at), cells: [toText(item)] })),
        start,
      );
    },
    find: async (name, text) => {
      const positions = toList(
        await run('LPOS', toArg(name), toArg(text), 'COUNT', pageLength, 'MAXLEN', 100_000),
      );
      return positions.map((position) => ({ id: toText(position), cells: [text] }));
    },
    planner: listPlanner,
  },
  zset: {
    title: 'Sorted set',
    element: 'member',
    columns: ['Score', 'Member'],
    hasPositions: true,
    read: async (name, from) => {
      const start = Number(from);
      const found = await run('ZRANGE', toArg(name), start, start + pageLength - 1, 'REV', 'WITHSCORES');
      return toPage(parseScores(found), start);
    },
    find: (name, text) => searchElements('ZSCAN', name, text, parseScores),
    planner: sortedSetPlanner,
  },
};

function toPage(elements: readonly Element[], start: number): Page {
  return { elements, next: elements.length < pageLength ? undefined : String(start + pageLength) };
}

function parsePairs(reply: Reply): readonly Element[] {
  const items = toList(reply).map(toText);
  return items.flatMap((id, at) => (at % 2 === 0 ? [{ id, cells: [id, items[at + 1] ?? ''] }] : []));
}

/** Appends each hash field's expiry to its row, as the third cell. */
async function withExpiries(name: string, fields: readonly Element[]): Promise<readonly Element[]> {
  if (fields.length === 0) return fields;
  const times = toList(
    await run('HPEXPIRETIME', toArg(name), 'FIELDS', fields.length, ...fields.map(({ id }) => toArg(id))),
  );
  return fields.map(({ id, cells }, at) => {
    const expiresAtMs = Number(times[at]);
    return expiresAtMs > 0
      ? { id, cells: [...cells, `in ${formatDuration(expiresAtMs - Date.now())}`], expiresAtMs }
      : { id, cells: [...cells, ''] };
  });
}

function parseMembers(reply: Reply): readonly Element[] {
  return toList(reply).map((member) => ({ id: toText(member), cells: [toText(member)] }));
}

function parseScores(reply: Reply): readonly Element[] {
  return parsePairs(reply).map(({ id, cells: [, score = ''] }) => ({ id, cells: [score, id] }));
}

type Scan = 'HSCAN' | 'SSCAN' | 'ZSCAN';

async function scanPage(
  scan: Scan,
  name: string,
  from: string,
  parseElements: (reply: Reply) => readonly Element[],
): Promise<Page> {
  const [cursor, found = null] = toList(await run(scan, toArg(name), from, 'COUNT', pageLength));
  const next = toText(cursor);
  return { elements: parseElements(found), next: next === '0' ? undefined : next };
}

/** Scans the collection for `text`. Stops once it has a full page of matches, or after five seconds. */
async function searchElements(
  scan: Scan,
  name: string,
  text: string,
  parseElements: (reply: Reply) => readonly Element[],
): Promise<readonly Element[]> {
  const pattern = /[*?[]/.test(text) ? text : `*${escapeGlob(text)}*`;
  const matches: Element[] = [];
  const endMs = Date.now() + 5_000;
  for (let cursor = '0'; Date.now() < endMs && matches.length < pageLength;) {
    const [next, batch = null] = toList(
      await run(scan, toArg(name), cursor, 'MATCH', pattern, 'COUNT', 5_000),
    );
    matches.push(...parseElements(batch));
    cursor = toText(next);
    if (cursor === '0') break;
  }
  return matches;
}

/** Thrown if another client has changed an element since the console loaded the element for editing. */
export class ConflictError extends Error {
  /** The index of the conflicting edit. */
  readonly edit: number;
  /** The element's current value or score; undefined if the element was removed. */
  readonly actual: string | undefined;

  constructor(edit: number, actual: string | undefined) {
    super('Another client has changed this element.');
    this.edit = edit;
    this.actual = actual;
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
 * Applies all edits atomically. Throws `ConflictError` on a concurrent change, and a plain `Error` if an edit would overwrite another element.
 */
export async function applyEdits(name: string, kind: CollectionKind, edits: readonly Edit[]): Promise<void> {
  const { checks, calls } = kind.planner.plan(edits);
  const withLength = (call: Call): Call => [call.length, ...call];
  const args = [
    checks.length,
    ...checks.flatMap(({ call, expected }) => [
      ...withLength(call),
      expected === undefined ? 0 : 1,
      toArg(expected ?? ''),
    ]),
    calls.length,
    ...calls.flatMap(withLength),
  ];
  const [reply = null] = await runAll([['EVAL', script, 1, toArg(name), ...args]]);
  const [position, found = null] = toList(throwIfError(reply));
  const failed = checks[Number(position) - 1];
  if (failed === undefined) return;
  if (failed.unusedName !== undefined)
    throw new Error(`The ${kind.element} “${failed.unusedName}” already exists. Edit or remove it instead.`);
  // `SISMEMBER` returns 0 for a removed member.
  throw new ConflictError(failed.edit, found === null || found === 0 ? undefined : toText(found));
}

/** Formats a command as a user would type it. */
export function formatCommand(name: string, [command = '', ...args]: Call): string {
  return [formatArg(command), name, ...args.map(formatArg)]
    .map((arg) => (arg === '' || /[\s"']/.test(arg) ? JSON.stringify(arg) : arg))
    .join(' ');
}

function formatArg(arg: Arg): string {
  return typeof arg === 'object' ? `base64:${arg.base64}` : String(arg);
}
