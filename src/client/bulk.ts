/** Bulk operations: one call and one outcome per key, with bounded concurrency. */

/** The outcome for one key of a bulk operation: either a result, or the error of that key's request. */
export type KeyOutcome<Key, Result> =
  | { readonly key: Key; readonly result: Result; readonly error?: undefined }
  | { readonly key: Key; readonly result?: undefined; readonly error: Error };

/** Maximum requests in flight. Additional requests would only be queued by the nodes or by the browser. */
export const concurrencyMax = 32;

/** Calls `work` for each item, and returns the outcomes in the order of the items. Never rejects. */
export async function mapSettled<Key, Item extends { readonly key: Key }, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<KeyOutcome<Key, Result>[]> {
  const outcomes: KeyOutcome<Key, Result>[] = [];
  // All concurrent `runWorker` loops share this iterator, so each item is processed once.
  const iterator = items.entries();
  const runWorker = async (): Promise<void> => {
    for (const [index, item] of iterator) outcomes[index] = await settle(item.key, () => work(item));
  };
  await Promise.all(Array.from({ length: Math.min(concurrencyMax, items.length) }, runWorker));
  return outcomes;
}

/** Runs the call for one key, and returns its outcome. Never rejects. */
export async function settle<Key, Result>(
  key: Key,
  call: () => Promise<Result>,
): Promise<KeyOutcome<Key, Result>> {
  try {
    return { key, result: await call() };
  } catch (error) {
    return { key, error: error instanceof Error ? error : new Error(String(error), { cause: error }) };
  }
}
