/** Bulk operations: one request and one outcome per key, with bounded concurrency. */

/** The outcome for one key of a bulk operation: either a result, or the error of that key's request. */
export type OutcomeOf<Key, Result> =
  | { readonly key: Key; readonly result: Result; readonly error?: undefined }
  | { readonly key: Key; readonly result?: undefined; readonly error: Error };

/** Maximum requests in flight. Additional requests would only be queued by the nodes or by the browser. */
const underWayMax = 32;

/** Calls `work` for each item, and returns the outcomes in the order of the items. Never rejects. */
export async function eachOnItsOwn<Key, Item extends { readonly key: Key }, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<OutcomeOf<Key, Result>[]> {
  const outcomes: OutcomeOf<Key, Result>[] = [];
  // All concurrent `takeNext` loops share this iterator, so each item is processed once.
  const waiting = items.entries();
  const takeNext = async (): Promise<void> => {
    for (const [index, item] of waiting) {
      const { key } = item;
      try {
        outcomes[index] = { key, result: await work(item) };
      } catch (error) {
        outcomes[index] = {
          key,
          error: error instanceof Error ? error : new Error(String(error), { cause: error }),
        };
      }
    }
  };
  await Promise.all(Array.from({ length: Math.min(underWayMax, items.length) }, takeNext));
  return outcomes;
}
