/** Operations on the items of a list, shared by all list commands. */

import type { BinaryText } from '../../values/text-codec.ts';
import { List } from '../../values/collections/list.ts';
import { reserveTaken, takenOf } from './elements.ts';
import type { TreeRange } from '../../values/collections/edited-tree.ts';
import type { KeyCell } from '../engine/key-cell.ts';

export type End = 'head' | 'tail';

/** Returns the key's list, or an empty list if the key does not exist. */
export function itemsOf(cell: KeyCell): List {
  return cell.as('list') ?? new List();
}

/** Replaces a range of a list with `added`; returns the new length. */
export function replaceItems(cell: KeyCell, range: TreeRange, added: readonly BinaryText[] = []): number {
  const items = itemsOf(cell);
  items.replace(range, added);
  cell.put(items);
  return items.size;
}

/** Pushes items at one end, one after the other; returns the new length. */
export function addItems(cell: KeyCell, added: readonly BinaryText[], end: End): number {
  const at = end === 'head' ? 0 : itemsOf(cell).size;
  return replaceItems(cell, { start: at, end: at }, end === 'head' ? added.toReversed() : added);
}

/** Pops items from one end, and returns them in the order of removal; undefined if the list does not exist. */
export function takeItems(cell: KeyCell, count: number, end: End): BinaryText[] | undefined {
  const items = cell.as('list');
  if (items === undefined) return undefined;
  const { size } = items;
  const taken = Math.min(count, size);
  const range = end === 'head' ? { start: 0, end: taken } : { start: size - taken, end: size };
  reserveTaken(cell, items, taken);
  const gone = takenOf(items.walk(range));
  if (taken > 0) replaceItems(cell, range);
  return end === 'head' ? gone : gone.reverse();
}
