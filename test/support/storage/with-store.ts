import type { Store } from '../../../src/storage/store.ts';
import type { LogStoreHarness, TestOptions } from './log-store-harness.ts';

/** Registers a contract test whose body runs with a new store. */
export type WithStore = (
  title: string,
  body: (store: Store, harness: LogStoreHarness) => Promise<void>,
  options?: TestOptions,
) => void;
