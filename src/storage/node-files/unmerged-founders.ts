/**
 * `unmerged-founders.json`: the founders (`core/ring/lineage.ts`) that have asked to merge their writes into this node's data.
 *
 * If this node ran with a node list that lacks them, its tombstone floor would pass those writes, and the founders would drop them as strays
 * on their return. So a founder is listed before it joins, and the node refuses such a list. An entry lapses once the floor of every
 * partition has passed it, which proves that all replicas have the writes.
 *
 *   {"format":1,"crc":"<8 hex digits>","peers":[["n2",1767000000000],…]}
 *
 * Each entry has the founder's id, and the time of its request in ms, by the founder's clock. Releases before 0.6.0 ignore the file.
 */

import type { NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Observer } from '../../ports/observer.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Store } from '../store.ts';
import {
  CorruptFileError,
  readChecksummed,
  writeChecksummed,
  type ChecksummedFile,
} from './checksummed-file.ts';

export const unmergedFoundersFile: ChecksummedFile = {
  path: 'unmerged-founders.json',
  format: 1,
  field: 'peers',
  bytesMax: storageLimits.knownPeersBytesMax,
};

export interface UnmergedFoundersOptions {
  readonly disk: Disk;
  readonly store: Pick<Store, 'status'>;
  readonly observer: Observer;
}

type Entry = readonly [id: NodeId, requestedAtMs: number];

export class UnmergedFounders {
  readonly #options: UnmergedFoundersOptions;
  /** The entries on disk, including those that have lapsed. */
  #entries: readonly Entry[] = [];
  #saveQueue: Promise<void> = Promise.resolve();

  constructor(options: UnmergedFoundersOptions) {
    this.#options = options;
  }

  /** Reads the file, and deletes it if all its entries have lapsed. Rejects with a disk error. */
  async load(): Promise<void> {
    const entries = await readEntries(this.#options);
    if (entries === undefined) return;
    this.#entries = entries;
    if (this.#current.length === 0) await this.#options.disk.remove(unmergedFoundersFile.path);
  }

  /** True if the founder's entry is durable, and has not lapsed. */
  has(id: NodeId): boolean {
    return this.#current.some(([listed]) => listed === id);
  }

  /** Lists a founder, unless it is listed already. Resolves once the entry is durable, and rejects with a disk error. */
  add(id: NodeId, requestedAtMs: number): Promise<void> {
    const save = this.#saveQueue.then(async () => {
      if (this.has(id)) return;
      // If the founder's clock is behind, the entry must not lapse at once.
      const { floorMaxMs } = this.#options.store.status();
      const entries: readonly Entry[] = [...this.#current, [id, Math.max(requestedAtMs, floorMaxMs + 1)]];
      await writeChecksummed(this.#options.disk, unmergedFoundersFile, JSON.stringify(entries));
      this.#entries = entries;
    });
    this.#saveQueue = save.catch(() => undefined);
    return save;
  }

  /** Throws `CONFIG_INVALID` unless the members in the nodes file include every listed founder. */
  checkMembers(members: readonly NodeId[]): void {
    const names = this.#current.flatMap(([id]) => (members.includes(id) ? [] : [id])).join(', ');
    if (names === '') return;
    throw new StoreError(
      'CONFIG_INVALID',
      `the nodes file no longer lists ${names}, whose acknowledged writes may not have been merged yet. List ${names} again, start all ` +
        'nodes, and wait five minutes after "mini-dynamo status" shows them IN-SYNC. To accept the loss of those ' +
        `writes instead, delete ${unmergedFoundersFile.path} in this node's data directory`,
    );
  }

  /** Resolves once no save is in progress. */
  close(): Promise<void> {
    return this.#saveQueue;
  }

  get #current(): readonly Entry[] {
    return this.#entries.filter(
      ([, requestedAtMs]) => requestedAtMs > this.#options.store.status().floorMinMs,
    );
  }
}

/** Undefined if there is no file. */
async function readEntries({
  disk,
  observer,
}: UnmergedFoundersOptions): Promise<readonly Entry[] | undefined> {
  try {
    const content = await readChecksummed(disk, unmergedFoundersFile);
    // The checksum matches, so `add` produced this content and the cast is safe.
    return content === undefined ? undefined : (JSON.parse(content) as readonly Entry[]);
  } catch (error) {
    if (!(error instanceof CorruptFileError)) throw error;
    const message = `${unmergedFoundersFile.path} ${error.message}, and has been reset: check the disk of this node`;
    observer.log('error', 'unmerged-founders.corrupt', message);
    return [];
  }
}
