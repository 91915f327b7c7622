/** Reads hashes, lists, sets and sorted sets page by page, and applies edits to individual elements. */

import { formatDuration } from '../src/core/text/format-duration.ts';
import {
  expiryColumn,
  findDuplicateName,
  hashPlanner,
  listPlanner,
  setPlanner,
  sortedSetPlanner,
  type Call,
  type Edit,
  type Element,
  type Planner,
} from './element-changes.ts';
import { escapeName, quote } from './escapes.ts';
import { parseDurationMs, toSearchGlob } from './format.ts';
import { ConflictError, savePlan } from './save.ts';
import { toList, run, toText, type Reply, type Arg } from './api-client.ts';

export const pageLength = 200;
const searchBatchLength = 2_000;
const searchBatchesMax = 100;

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
  /** Finds the elements that contain `text`, or that match it if it has the wildcard `*`. */
  readonly find: (name: string, from: string, text: string) => Promise<Page>;
  readonly planner: Planner;
}

export const collections: Readonly<Record<string, CollectionKind>> = {
  hash: {
    title: 'Hash',
    element: 'field',
    columns: ['Field', 'Value', 'Expires'],
    hasPositions: false,
    read: async (name, from) => await withExpiries(name, await scanPage('HSCAN', name, from, parsePairs)),
    find: async (name, from, text) =>
      await withExpiries(name, await searchByScan('HSCAN', parsePairs)(name, from, text)),
    planner: hashPlanner,
  },
  set: {
    title: 'Set',
    element: 'member',
    columns: ['Member'],
    hasPositions: false,
    read: (name, from) => scanPage('SSCAN', name, from, parseMembers),
    find: searchByScan('SSCAN', parseMembers),
    planner: setPlanner,
  },
  list: {
    title: 'List',
    element: 'item',
    columns: ['Item'],
    hasPositions: true,
    read: (name, from) => readItems(name, Number(from), pageLength),
    find: searchItems,
    planner: listPlanner,
  },
  zset: {
    title: 'Sorted set',
    element: 'member',
    columns: ['Score', 'Member'],
    hasPositions: true,
    read: async (name, from) => {
      const start = Number(from);
      const found = await run('ZRANGE', name, start, start + pageLength - 1, 'REV', 'WITHSCORES');
      return toPage(parseScores(found), start);
    },
    find: searchByScan('ZSCAN', parseScores),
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
async function withExpiries(name: string, { elements: fields, next }: Page): Promise<Page> {
  if (fields.length === 0) return { elements: fields, next };
  const times = toList(
    await run('HPEXPIRETIME', name, 'FIELDS', fields.length, ...fields.map(({ id }) => id)),
  );
  const elements = fields.map(({ id, cells }, at) => {
    const expiresAtMs = Number(times[at]) > 0 ? Number(times[at]) : undefined;
    return { id, cells: [...cells, formatExpiry(expiresAtMs)], expiresAtMs };
  });
  return { elements, next };
}

function formatExpiry(atMs: number | undefined): string {
  return atMs === undefined ? '' : `in ${formatDuration(atMs - Date.now())}`;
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
  options: readonly Arg[] = ['COUNT', pageLength],
): Promise<Page> {
  const [cursor, found = null] = toList(await run(scan, name, from, ...options));
  const next = toText(cursor);
  return { elements: parseElements(found), next: next === '0' ? undefined : next };
}

/** Reads batches from the cursor `from`, until it has a page of matches or has scanned its share of the collection. */
async function search(from: string, findInBatch: (cursor: string) => Promise<Page>): Promise<Page> {
  const elements: Element[] = [];
  let next: string | undefined = from;
  for (
    let batch = 0;
    next !== undefined && batch < searchBatchesMax && elements.length < pageLength;
    batch++
  ) {
    const page: Page = await findInBatch(next);
    elements.push(...page.elements);
    next = page.next;
  }
  return { elements, next };
}

function searchByScan(
  scan: Scan,
  parseElements: (reply: Reply) => readonly Element[],
): CollectionKind['find'] {
  return (name, from, text) => {
    // An escape may stand for a byte or for itself, so the node lets anything pass there.
    const pattern = toSearchGlob((text.includes('*') ? text : `*${text}*`).replaceAll(/\\x[\da-f]{2}/g, '*'));
    const options = ['MATCH', pattern, 'COUNT', searchBatchLength];
    const isMatch = createMatcher(text);
    const parseMatches = (reply: Reply): readonly Element[] =>
      parseElements(reply).filter(({ id }) => isMatch(id));
    return search(from, (cursor) => scanPage(scan, name, cursor, parseMatches, options));
  };
}

async function readItems(name: string, start: number, length: number): Promise<Page> {
  const first = Math.max(0, start - 1);
  const items = toList(await run('LRANGE', name, first, start + length)).map(toText);
  const elements = items.map((item, at) => ({
    id: String(first + at),
    cells: [item],
    neighbours: [at - 1, at + 1].flatMap((other) => {
      const neighbour = items[other];
      return neighbour === undefined ? [] : [[first + other, neighbour] as const];
    }),
  }));
  const next = first + items.length > start + length ? String(start + length) : undefined;
  return { elements: elements.slice(start - first, start - first + length), next };
}

/** Redis cannot search in list items, so the page reads and filters them. */
function searchItems(name: string, from: string, text: string): Promise<Page> {
  const isMatch = createMatcher(text);
  return search(from, async (cursor) => {
    const { elements, next } = await readItems(name, Number(cursor), searchBatchLength);
    const matches = elements.filter(({ cells: [item = ''] }) => isMatch(item));
    return { elements: matches.slice(0, pageLength), next: matches[pageLength]?.id ?? next };
  });
}

/** Tests whether an element matches a search text, as it is stored or as it is shown. */
function createMatcher(text: string): (element: string) => boolean {
  const source = text.replaceAll(/[$()+.?[\\\]^{|}]/g, String.raw`\$&`).replaceAll(/\*+/g, '.*');
  const pattern = new RegExp(text.includes('*') ? `^${source}$` : source, 's');
  return (element) => pattern.test(element) || pattern.test(escapeName(element));
}

/** Returns why the edits cannot be saved, or an empty string. It refuses every argument that a command would refuse. */
export function validateEdits(kind: CollectionKind, edits: readonly Edit[]): string {
  for (const { before, after = [] } of edits) {
    for (const [at, cell] of after.entries()) {
      if (kind.columns[at] === 'Score' && !isScore(cell))
        return 'A score must be a number that fits a double.';
      if (kind.columns[at] === 'Expires' && cell !== before?.cells[at] && parseDurationMs(cell) === undefined)
        return 'An expiry must be a duration such as “10 min” or “4 d”, or “never”.';
    }
  }
  const duplicate = findDuplicateName(kind.planner, edits);
  return duplicate === undefined ? '' : `The ${kind.element} “${duplicate}” appears twice.`;
}

function isScore(text: string): boolean {
  const [, digits] = /^[+-]?(\d*\.?\d+)(?:e[+-]?\d+)?$/i.exec(text) ?? [];
  if (digits === undefined) return /^[+-]?inf$/i.test(text);
  return Number.isFinite(Number(text)) && (Number(text) !== 0 || Number(digits) === 0);
}

/**
 * Applies all edits or none. Throws `ConflictError` on a concurrent change, and a plain `Error` if an edit is invalid or would overwrite
 * another element.
 */
export async function applyEdits(
  name: string,
  kind: CollectionKind,
  edits: readonly Edit[],
  options?: Parameters<typeof savePlan>[2],
): Promise<void> {
  const problem = validateEdits(kind, edits);
  if (problem !== '') throw new Error(problem);
  try {
    await savePlan(name, kind.planner.plan(edits), options);
  } catch (error) {
    const unusedName = error instanceof ConflictError ? error.check?.unusedName : undefined;
    if (unusedName === undefined) throw error;
    throw new Error(`The ${kind.element} “${unusedName}” already exists. Edit or remove it instead.`, {
      cause: error,
    });
  }
}

/** Bases an edit on what another client has stored in one cell. The cell keeps that content unless the user has edited it. */
export function rebaseEdit(before: Element, after: Edit['after'], column: number, actual: string): Edit {
  const expiresAtMs = Number(actual) > 0 ? Number(actual) : undefined;
  const isExpiry = column === expiryColumn;
  const cell = isExpiry ? formatExpiry(expiresAtMs) : actual;
  return {
    before: { ...before, cells: before.cells.with(column, cell), ...(isExpiry && { expiresAtMs }) },
    after: after?.[column] === before.cells[column] ? after?.with(column, cell) : after,
  };
}

/** Formats a command as a user would type it. */
export function formatCommand(name: string, [command = '', ...args]: Call): string {
  return [command, name, ...args]
    .map(String)
    .map((arg) => (arg === '' || /[\s"']/.test(arg) || escapeName(arg) !== arg ? quote(arg) : arg))
    .join(' ');
}
