/**
 * A test harness that runs the log store on a simulated disk.
 *
 * The clock is real, but tests never wait for it, because simulated disk operations complete in event-loop ticks.
 */

import type { StoredRecord } from '../../../src/core/record/record.ts';
import type { Clock } from '../../../src/ports/clock.ts';
import type { Disk } from '../../../src/ports/disk.ts';
import { zlibChecksum } from '../../../src/platform/zlib-checksum.ts';
import { silentObserver } from '../../../src/ports/observer.ts';
import type { DiskOperation } from '../../../src/sim/disk/disk-faults.ts';
import { SimDisk } from '../../../src/sim/disk/sim-disk.ts';
import { SimRandom } from '../../../src/sim/kernel/sim-random.ts';
import { openLogStore, type LogStore } from '../../../src/storage/log-store.ts';
import type { LogStoreOptions } from '../../../src/storage/log-store-options.ts';

/** The real clock, for tests that do not depend on the time. */
export const testClock: Clock = {
  wallNow: () => Date.now(),
  monotonicNow: () => performance.now(),
  startTimer: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
  setImmediate: (callback) => void setImmediate(callback),
};

/** Overrides for the store's default test options. */
export type TestOptions = Partial<Omit<LogStoreOptions, 'disk'>>;

/** Creates a simulated disk and opens a store on it. */
export async function openOnDisk(
  options?: TestOptions,
): Promise<{ readonly disk: SimDisk; readonly store: LogStore }> {
  const disk = new SimDisk();
  return { disk, store: await openTestStore(disk.session(), options) };
}

interface PausingDisk extends SimDisk {
  /** The completion callbacks of the operations that are currently paused. */
  readonly paused: (() => void)[];
  shouldPause: (operation: DiskOperation, bytes: number) => boolean;
  release(): void;
}

/** Creates a disk that pauses every operation matching its `shouldPause` predicate until `release` is called. */
export function createPausingDisk(): PausingDisk {
  const disk: PausingDisk = Object.assign(
    new SimDisk({
      schedule(operation, bytes, complete) {
        if (disk.shouldPause(operation, bytes)) disk.paused.push(complete);
        else queueMicrotask(complete);
      },
    }),
    {
      paused: [],
      shouldPause: () => false,
      release() {
        disk.shouldPause = () => false;
        for (const complete of disk.paused.splice(0)) complete();
      },
    },
  );
  return disk;
}

export async function openTestStore(disk: Disk, options: TestOptions = {}): Promise<LogStore> {
  return await openLogStore({
    disk,
    clock: testClock,
    random: new SimRandom(1),
    observer: silentObserver,
    checksum: zlibChecksum,
    partitions: 16,
    durability: { mode: 'always' },
    // Disable preallocation, so that the disk contains only the test's writes.
    preallocatedBytes: 0,
    // Use small segments, because by default each startup writes 1 MiB of zeros to reserve space for the log.
    segmentBytesMax: 2 ** 20,
    // Disable the log tail cache, so that reads go to the disk.
    tailBytes: 0,
    ...options,
  });
}

/** Manages one simulated disk and its store. `open`, `reopen` and `crash` each return a new store, which replaces the previous store. */
export class LogStoreHarness {
  readonly partitions = 16;
  readonly disk = new SimDisk();
  readonly #defaults: TestOptions;
  #options: TestOptions = {};
  #store: LogStore | undefined;

  constructor(defaults: TestOptions = {}) {
    this.#defaults = defaults;
  }

  /** Opens the store for the first time. Call it only once. */
  async open(options: TestOptions = {}): Promise<LogStore> {
    this.#options = { ...this.#defaults, ...options };
    return await this.#open();
  }

  /** Closes the store cleanly and opens it again with the same options. */
  async reopen(): Promise<LogStore> {
    await this.#store?.close();
    return await this.#open();
  }

  /** Simulates a crash: discards all data that is not durable, and reopens the store without a clean shutdown. */
  async crash(): Promise<LogStore> {
    this.disk.crash();
    return await this.#open();
  }

  /**
   * Flips a bit in the value of a replica record (not a hint) on disk. The store does not detect the corruption until it reads the record.
   */
  async corrupt(record: StoredRecord): Promise<LogStore> {
    for (const path of this.disk.paths().filter((each) => each.endsWith('.seg'))) {
      const at = Buffer.from(this.disk.readNow(path) ?? []).lastIndexOf(Buffer.from(record.bytes));
      if (at >= 0) this.disk.corrupt(path, at + record.bytes.length - 1, 1);
    }
    return await Promise.resolve(this.#store ?? this.#open());
  }

  /** Opens a folder created by `Store.backup` as a separate data directory. The caller must close the returned store. */
  async openBackup(path: string): Promise<LogStore> {
    return await openTestStore(subdirectory(this.disk, path), this.#options);
  }

  async dispose(): Promise<void> {
    await this.#store?.close();
  }

  async #open(): Promise<LogStore> {
    this.#store = await openTestStore(this.disk.session(), this.#options);
    return this.#store;
  }
}

/** Returns a view of `disk` rooted at `folder`. */
export function subdirectory(disk: Disk, folder: string): Disk {
  const full = (path: string): string => (path === '' ? folder : `${folder}/${path}`);
  return {
    lock: () => disk.lock(),
    makeDirectory: (path) => disk.makeDirectory(full(path)),
    list: (path) => disk.list(full(path)),
    open: (path, mode) => disk.open(full(path), mode),
    rename: (from, to) => disk.rename(full(from), full(to)),
    link: (from, to) => disk.link(full(from), full(to)),
    remove: (path) => disk.remove(full(path)),
    syncDirectory: (path) => disk.syncDirectory(full(path)),
    availableBytes: () => disk.availableBytes(),
  };
}
