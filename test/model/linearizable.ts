/** Checks the few operations in one model state for linearizability (Herlihy and Wing 1990), by trying every order. */

/** A client operation. A set of operations is represented as a bit mask of their indexes. */
export interface Operation {
  /** The operations that completed before this operation began. */
  readonly after: number;
  /** Whether the client received a reply. An operation without a reply takes effect at most once. */
  readonly isAnswered: boolean;
  /** The writes that supersede this operation under last-write-wins. If any of them takes effect, this operation may be omitted. */
  readonly supersededBy?: number;
  /** Returns the value after the operation, or undefined if the operation's reply is inconsistent with the input `value`. */
  readonly apply: (value: string) => string | undefined;
}

/**
 * Whether some valid order of the operations turns the value `first` into `last`, by default into any value. An undefined entry is an
 * operation that has not begun.
 */
export function isLinearizable(
  operations: readonly (Operation | undefined)[],
  { first, last }: { readonly first: string; readonly last?: string },
): boolean {
  const isComplete = (placed: number): boolean =>
    operations.every(
      (each, at) => each?.isAnswered !== true || (placed & ((1 << at) | (each.supersededBy ?? 0))) !== 0,
    );
  const extend = (value: string, placed: number, excluded: number): boolean =>
    (value === (last ?? value) && isComplete(placed)) ||
    operations.some((operation, at) => {
      if (operation === undefined || (excluded & (1 << at)) !== 0) return false;
      const next = operation.apply(value);
      return next !== undefined && extend(next, placed | (1 << at), excluded | (1 << at) | operation.after);
    });
  return extend(first, 0, 0);
}

/** Returns a bit mask of the indexes of the items that satisfy `predicate`. */
export function toMask<Item>(items: readonly Item[], predicate: (item: Item) => boolean): number {
  return items.reduce((mask, item, at) => (predicate(item) ? mask | (1 << at) : mask), 0);
}
