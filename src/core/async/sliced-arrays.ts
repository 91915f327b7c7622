/** Maps and sorts long arrays in parts (time-slicing.ts). A short array is done in the first part. */

import type { Sliced } from './time-slicing.ts';

/** Mapping or sorting this many items takes a few milliseconds. */
const itemsPerPart = 4_096;
/** A merge compares each item only once, so its parts are longer. */
const mergedItemsPerPart = 16 * itemsPerPart;

/** Like `Array.from(items, map)`. */
export function* mapInSlices<Item, Mapped>(
  items: Iterable<Item>,
  map: (item: Item) => Mapped,
): Sliced<Mapped[]> {
  const mapped: Mapped[] = [];
  for (const item of items) if (mapped.push(map(item)) % itemsPerPart === 0) yield;
  return mapped;
}

/** Like `items.toSorted(compare)`: a stable merge sort. */
export function* sortInSlices<Item>(
  items: readonly Item[],
  compare: (left: Item, right: Item) => number,
): Sliced<Item[]> {
  if (items.length <= itemsPerPart) return items.toSorted(compare);
  const middle = items.length >>> 1;
  const left = yield* sortInSlices(items.slice(0, middle), compare);
  const right = yield* sortInSlices(items.slice(middle), compare);
  const merged: Item[] = [];
  let [leftIndex, rightIndex] = [0, 0];
  while (leftIndex < left.length && rightIndex < right.length) {
    if (merged.length % mergedItemsPerPart === 0) yield;
    const isLeftFirst = compare(left[leftIndex] as Item, right[rightIndex] as Item) <= 0;
    merged.push((isLeftFirst ? left[leftIndex++] : right[rightIndex++]) as Item);
  }
  return merged.concat(left.slice(leftIndex), right.slice(rightIndex));
}
