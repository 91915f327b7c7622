/**
 * Turns the edited rows of a collection into checks and commands that make the stored collection match the edited table.
 *
 * Edits are planned together, since one row may be renamed to another row's old name. Writes run before removals, so that the collection is
 * never briefly empty. An empty collection is deleted, and its expiry is lost.
 */

import { type Arg } from './api-client.ts';
import { parseDurationMs } from './format.ts';

/** A collection element as a table row with editable cells. */
export interface Element {
  /** Identifies the element in commands: a hash field, a list index or a set member. */
  readonly id: string;
  readonly cells: readonly string[];
  /**
   * When a hash field expires, in wall-clock milliseconds. The row's third cell shows the expiry, and is empty if the field never expires.
   */
  readonly expiresAtMs?: number | undefined;
  /** The items around a list item, by index. They show whether the list has shifted, even if it has equal items. */
  readonly neighbours?: readonly (readonly [index: number, item: string])[];
}

/** A change to one element. `before` is undefined for an insertion, and `after` is undefined for a removal. */
export interface Edit {
  readonly before: Element | undefined;
  readonly after: readonly string[] | undefined;
}

/** A Redis command without its key argument. All commands in a plan use the same key. */
export type Call = readonly Arg[];

export interface Check {
  /** The index of the edit that this check guards. */
  readonly edit: number;
  readonly call: Call;
  /** The expected reply; undefined for nil. */
  readonly expected: string | undefined;
  /** The cell that the check compares; undefined if a difference means that the element is gone. */
  readonly column?: number | undefined;
  /** The name that must be unused, if this check guards against overwriting another element. */
  readonly unusedName?: string;
}

export interface Plan {
  readonly checks: readonly Check[];
  readonly calls: readonly Call[];
}

export interface Planner {
  readonly plan: (edits: readonly Edit[]) => Plan;
  /** Returns an element's unique name; absent for lists. */
  readonly nameOf?: (cells: readonly string[]) => string;
}

/** The commands for a collection whose elements have unique names: a hash, set or sorted set. */
interface NamedElements {
  readonly nameIndex: number;
  /** The cell that `read` returns; absent if it only tells whether the element exists. */
  readonly column?: number;
  /**
   * The command that reads one element. `reply` computes the command's expected reply from the element's cells, which are undefined if the
   * element should not exist.
   */
  readonly read: string;
  readonly reply: (cells: readonly string[] | undefined) => string | undefined;
  readonly write: (cells: readonly string[], before: Element | undefined) => Call;
  readonly remove: string;
}

/** The cell of a hash field that shows its expiry. */
export const expiryColumn = 2;

export const hashPlanner: Planner = createNamedPlanner({
  nameIndex: 0,
  column: 1,
  read: 'HGET',
  reply: (cells) => cells?.[1],
  write: writeField,
  remove: 'HDEL',
});

/** Builds the command that writes a hash field. The field keeps its expiry, even if renamed, unless the user edited the expiry cell. */
function writeField(
  [name = '', value = '', expires = '']: readonly string[],
  before: Element | undefined,
): Call {
  const field = [name, value];
  if (before?.expiresAtMs !== undefined && expires === before.cells[2])
    return [
      'HSETEX',
      ...(name === before.id ? ['KEEPTTL'] : ['PXAT', before.expiresAtMs]),
      'FIELDS',
      1,
      ...field,
    ];
  const ttlMs = parseDurationMs(expires) ?? Infinity;
  return ttlMs === Infinity ? ['HSET', ...field] : ['HSETEX', 'PX', ttlMs, 'FIELDS', 1, ...field];
}

export const setPlanner: Planner = createNamedPlanner({
  nameIndex: 0,
  read: 'SISMEMBER',
  reply: (cells) => (cells === undefined ? '0' : '1'),
  write: (cells) => ['SADD', ...cells],
  remove: 'SREM',
});

export const sortedSetPlanner: Planner = createNamedPlanner({
  nameIndex: 1,
  column: 0,
  read: 'ZSCORE',
  reply: (cells) => cells?.[0],
  write: (cells) => ['ZADD', ...cells],
  remove: 'ZREM',
});

/** `LREM` removes list items by value, not by position. So each item to be removed is first overwritten with this placeholder. */
const removedItem = '\u0000removed by the console\u0000';

export const listPlanner: Planner = {
  plan: (edits) => {
    const checks = edits.flatMap(({ before }, edit) =>
      before === undefined
        ? []
        : [[before.id, before.cells[0]] as const, ...(before.neighbours ?? [])].map(([index, expected]) => ({
            edit,
            call: ['LINDEX', index],
            expected,
          })),
    );
    const writes = edits.map(({ before, after }) => {
      const item = after === undefined ? removedItem : (after[0] ?? '');
      return before === undefined ? ['RPUSH', item] : ['LSET', before.id, item];
    });
    const removed = edits.filter(({ after }) => after === undefined).length;
    return { checks, calls: removed === 0 ? writes : [...writes, ['LREM', removed, removedItem]] };
  },
};

/** Returns a name that occurs in more than one edited row, or undefined if all names are unique. */
export function findDuplicateName({ nameOf }: Planner, edits: readonly Edit[]): string | undefined {
  if (nameOf === undefined) return undefined;
  const names = edits.flatMap(({ after }) => (after === undefined ? [] : nameOf(after)));
  return names.find((name, at) => names.indexOf(name) < at);
}

function createNamedPlanner({ nameIndex, column, read, reply, write, remove }: NamedElements): Planner {
  const nameOf = (cells: readonly string[]): string => cells[nameIndex] ?? '';
  const plan = (edits: readonly Edit[]): Plan => {
    const oldNames = new Set(edits.flatMap(({ before }) => before?.id ?? []));
    const writtenRows = edits.flatMap(({ after }) => (after === undefined ? [] : [after]));
    const newNames = new Set(writtenRows.map(nameOf));
    const checks: Check[] = [];
    for (const [edit, { before, after }] of edits.entries()) {
      if (before !== undefined)
        checks.push({ edit, column, call: [read, before.id], expected: reply(before.cells) });
      if (before?.cells[expiryColumn] !== undefined) {
        const call = ['HPEXPIRETIME', 'FIELDS', 1, before.id];
        checks.push({ edit, column: expiryColumn, call, expected: String(before.expiresAtMs ?? -1) });
      }
      const unusedName = after && nameOf(after);
      if (unusedName !== undefined && !oldNames.has(unusedName))
        checks.push({ edit, call: [read, unusedName], expected: reply(undefined), unusedName });
    }
    const removed = [...oldNames].filter((name) => !newNames.has(name));
    const writes = edits.flatMap(({ before, after }) => (after === undefined ? [] : [write(after, before)]));
    // A cluster at an old compatibility level refuses expiring fields, which must happen before any write.
    writes.sort(([left], [right]) => Number(right === 'HSETEX') - Number(left === 'HSETEX'));
    return { checks, calls: [...writes, ...removed.map((name) => [remove, name])] };
  };
  return { plan, nameOf };
}
