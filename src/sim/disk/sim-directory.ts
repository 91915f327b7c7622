/**
 * A simulated folder. It tracks both the entries that processes see and the entries that survive a power loss.
 *
 * When an entry is created, renamed, linked or removed, the change is durable after an fsync of the folder. Before that it may be lost or
 * kept. A rename within one folder is atomic. A rename between two folders is two changes, and each becomes durable when its own folder is
 * fsynced. POSIX guarantees no more.
 */

import type { Random } from '../../ports/random.ts';
import type { SimInode, UnsyncedPolicy } from './sim-inode.ts';

export type SimEntry = SimInode | SimDirectory;

/** One atomic change to a folder's entries. */
interface EntryChange {
  readonly unset?: string;
  readonly set?: { readonly name: string; readonly entry: SimEntry };
}

export class SimDirectory {
  readonly kind = 'directory';
  #entries = new Map<string, SimEntry>();
  readonly #durable = new Map<string, SimEntry>();
  #unsynced: EntryChange[] = [];
  /** The number of changes removed from the front of `#unsynced`, so that positions returned by `syncMark` stay valid. */
  #settled = 0;

  get(name: string): SimEntry | undefined {
    return this.#entries.get(name);
  }

  entries(): IterableIterator<[string, SimEntry]> {
    return this.#entries.entries();
  }

  get size(): number {
    return this.#entries.size;
  }

  set(name: string, entry: SimEntry): void {
    this.#change({ set: { name, entry } });
  }

  unset(name: string): void {
    if (this.#entries.has(name)) this.#change({ unset: name });
  }

  /** Renames within this folder, atomically. */
  move(from: string, to: string, entry: SimEntry): void {
    this.#change({ unset: from, set: { name: to, entry } });
  }

  /** The current position in the sequence of changes. An fsync that begins now covers all changes up to this position. */
  syncMark(): number {
    return this.#settled + this.#unsynced.length;
  }

  /** Makes the changes up to position `mark` (from `syncMark`) durable. */
  syncTo(mark: number): void {
    for (const change of this.#take(mark)) applyTo(this.#durable, change);
  }

  /** Recursively copies the durable content of this folder. `copied` maps each entry to its copy, so that hard links are preserved. */
  durableCopy(copied: Map<SimEntry, SimEntry>): SimDirectory {
    const copy = new SimDirectory();
    for (const [name, entry] of this.#durable) {
      const entryCopy =
        copied.get(entry) ?? (entry.kind === 'file' ? entry.durableCopy() : entry.durableCopy(copied));
      copied.set(entry, entryCopy);
      copy.set(name, entryCopy);
    }
    copy.syncTo(copy.syncMark());
    return copy;
  }

  /** Recursively applies a crash to this folder. `visited` ensures that a file with several hard links is processed only once. */
  crash(unsyncedPolicy: UnsyncedPolicy, random: Random, visited: Set<SimEntry>): void {
    if (unsyncedPolicy !== 'keep') {
      if (unsyncedPolicy === 'tear') this.#tear(random);
      this.#unsynced = [];
      this.#entries = new Map(this.#durable);
    }
    for (const entry of this.#entries.values()) {
      if (visited.has(entry)) continue;
      visited.add(entry);
      if (entry.kind === 'file') entry.crash(unsyncedPolicy, random);
      else entry.crash(unsyncedPolicy, random, visited);
    }
  }

  #take(mark: number): EntryChange[] {
    const count = Math.max(0, mark - this.#settled);
    this.#settled += count;
    return this.#unsynced.splice(0, count);
  }

  #change(change: EntryChange): void {
    applyTo(this.#entries, change);
    this.#unsynced.push(change);
  }

  #tear(random: Random): void {
    const mode = random.below(3);
    if (mode === 0) return;
    const prefix = random.below(this.#unsynced.length + 1);
    this.#unsynced.forEach((change, index) => {
      const isKept = mode === 1 ? index < prefix : random.below(2) === 0;
      if (isKept) applyTo(this.#durable, change);
    });
  }
}

function applyTo(entries: Map<string, SimEntry>, change: EntryChange): void {
  if (change.unset !== undefined) entries.delete(change.unset);
  if (change.set !== undefined) entries.set(change.set.name, change.set.entry);
}
