/** Linearizability (Herlihy and Wing 1990) of the few operations in one state of a model, by trying every order. */

/** Sets of operations are bit masks of their positions. */
export interface Operation {
  /** The operations that were answered before this one began. */
  readonly after: number;
  /** An operation without an answer takes effect once or never. */
  readonly isAnswered: boolean;
  /** Last write wins: if one of these takes effect, this operation need not. */
  readonly yieldsTo?: number;
  /** The next value; undefined if the operation's answer contradicts this value. */
  readonly apply: (value: string) => string | undefined;
}

/** Whether some order of the operations leads from the first value to the last. Undefined stands for an operation that has not begun. */
export function isLinearizable(
  operations: readonly (Operation | undefined)[],
  { first, last }: { readonly first: string; readonly last: string },
): boolean {
  const isComplete = (placed: number): boolean =>
    operations.every(
      (each, at) => each?.isAnswered !== true || (placed & ((1 << at) | (each.yieldsTo ?? 0))) !== 0,
    );
  const extend = (value: string, placed: number, passed: number): boolean =>
    (value === last && isComplete(placed)) ||
    operations.some((operation, at) => {
      if (operation === undefined || (passed & (1 << at)) !== 0) return false;
      const next = operation.apply(value);
      return next !== undefined && extend(next, placed | (1 << at), passed | (1 << at) | operation.after);
    });
  return extend(first, 0, 0);
}

/** The mask of the items that satisfy a condition. */
export function maskOf<Item>(items: readonly Item[], isIn: (item: Item) => boolean): number {
  return items.reduce((mask, item, at) => (isIn(item) ? mask | (1 << at) : mask), 0);
}
