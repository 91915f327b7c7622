/**
 * Appends an item to a list that usually stays at one item, and returns the list to keep. An empty list is replaced, because V8 reserves
 * space for 17 items on the first `push`.
 */
export function append<Item>(list: Item[], item: Item): Item[] {
  if (list.length === 0) return [item];
  list.push(item);
  return list;
}

/** Appends any number of items. `list.push(...items)` passes them on the stack, which overflows at about 120,000. */
export function appendAll<Item>(list: Item[], items: Iterable<Item>): void {
  for (const item of items) list.push(item);
}
