/** Loops over many items that pause regularly (time-slicing.ts). A loop over a few items never pauses. */

import type { Sliced } from './time-slicing.ts';

/** The number of items between two pauses. Reading or editing this many entries of a B+tree takes up to about 30 ms. */
export const itemsPerSlice = 1_024;
const firstWindowSize = 32;

/** Visits the items in order, until `visit` returns `stop`. */
export function* forEachInSlices<Item>(
  items: Iterable<Item>,
  visit: (item: Item) => 'stop' | void,
): Sliced<void> {
  let count = 0;
  for (const item of items) {
    if (visit(item) === 'stop') return;
    if (++count % itemsPerSlice === 0) yield;
  }
}

/** Like `flatMap`, but lazy. One loop over the result pauses even if each source is short. */
export function* flatMapLazily<Source, Item>(
  sources: Iterable<Source>,
  toItems: (source: Source) => Iterable<Item>,
): Generator<Item> {
  for (const source of sources) yield* toItems(source);
}

/** Visits the items in batches, none of them empty. */
export function* forEachBatch<Item>(
  items: Iterable<Item>,
  visit: (batch: readonly Item[]) => void,
): Sliced<void> {
  let batch: Item[] = [];
  for (const item of items) {
    if (batch.push(item) < itemsPerSlice) continue;
    visit(batch);
    batch = [];
    yield;
  }
  if (batch.length > 0) visit(batch);
}

/** Splits a range of positions into windows that double up to the size of a slice, so that a search that ends early reads little. */
export function* splitIntoWindows(range: {
  readonly start: number;
  readonly end: number;
}): Generator<typeof range> {
  for (
    let { start } = range, size = firstWindowSize;
    start < range.end;
    size = Math.min(2 * size, itemsPerSlice)
  ) {
    const end = Math.min(start + size, range.end);
    yield { start, end };
    start = end;
  }
}
