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
  readonly #durableEntries = new Map<string, SimEntry>();
  #unsyncedChanges: EntryChange[] = [];
  /** The number of changes removed from the front of `#unsyncedChanges`, so that positions returned by `syncMark` stay valid. */
  #dequeuedCount = 0;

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
    this.#recordChange({ set: { name, entry } });
  }

  unset(name: string): void {
    if (this.#entries.has(name)) this.#recordChange({ unset: name });
  }

  /** Renames within this folder, atomically. */
  move(from: string, to: string, entry: SimEntry): void {
    this.#recordChange({ unset: from, set: { name: to, entry } });
  }

  /** The current position in the sequence of changes. An fsync that begins now covers all changes up to this position. */
  syncMark(): number {
    return this.#dequeuedCount + this.#unsyncedChanges.length;
  }

  /** Makes the changes up to position `mark` (from `syncMark`) durable. */
  syncTo(mark: number): void {
    for (const change of this.#takeUnsynced(mark)) applyChange(this.#durableEntries, change);
  }

  /** Recursively copies the durable content of this folder. `copies` maps each entry to its copy, so that hard links are preserved. */
  durableCopy(copies: Map<SimEntry, SimEntry>): SimDirectory {
    const copy = new SimDirectory();
    for (const [name, entry] of this.#durableEntries) {
      const entryCopy =
        copies.get(entry) ?? (entry.kind === 'file' ? entry.durableCopy() : entry.durableCopy(copies));
      copies.set(entry, entryCopy);
      copy.set(name, entryCopy);
    }
    copy.syncTo(copy.syncMark());
    return copy;
  }

  /** Recursively applies a crash to this folder. `visited` ensures that a file with several hard links is processed only once. */
  crash(unsyncedPolicy: UnsyncedPolicy, random: Random, visited: Set<SimEntry>): void {
    if (unsyncedPolicy !== 'keep') {
      if (unsyncedPolicy === 'tear') this.#persistRandomChanges(random);
      this.#unsyncedChanges = [];
      this.#entries = new Map(this.#durableEntries);
    }
    for (const entry of this.#entries.values()) {
      if (visited.has(entry)) continue;
      visited.add(entry);
      if (entry.kind === 'file') entry.crash(unsyncedPolicy, random);
      else entry.crash(unsyncedPolicy, random, visited);
    }
  }

  #takeUnsynced(mark: number): EntryChange[] {
    const count = Math.max(0, mark - this.#dequeuedCount);
    this.#dequeuedCount += count;
    return this.#unsyncedChanges.splice(0, count);
  }

  #recordChange(change: EntryChange): void {
    applyChange(this.#entries, change);
    this.#unsyncedChanges.push(change);
  }

  #persistRandomChanges(random: Random): void {
    const mode = random.below(3);
    if (mode === 0) return;
    const prefixLength = random.below(this.#unsyncedChanges.length + 1);
    this.#unsyncedChanges.forEach((change, index) => {
      const isKept = mode === 1 ? index < prefixLength : random.below(2) === 0;
      if (isKept) applyChange(this.#durableEntries, change);
    });
  }
}

function applyChange(entries: Map<string, SimEntry>, change: EntryChange): void {
  if (change.unset !== undefined) entries.delete(change.unset);
  if (change.set !== undefined) entries.set(change.set.name, change.set.entry);
}
