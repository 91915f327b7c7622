/**
 * A stream: entries in id order, and consumer groups. It is stored as three trees:
 *
 *   entries   key: id; value: alternating names and values of its fields
 *   members   metadata, by the first byte of the key:
 *             (empty key)        the stream's own metadata, see `StreamMarks`
 *             g, name            a consumer group (consumer-group.ts), with its group number
 *             c, group, name     a consumer of that group, with its consumer number
 *             n, group, number   the name of the consumer with that number
 *   pending   the entries that were delivered and not yet acknowledged, see consumer-group.ts
 *
 * A command on a large stream reads and writes only a few pages of each tree. Group and consumer numbers in keys take 4 bytes.
 */

import { noPages, BTree } from '../../../core/btree/btree.ts';
import type { Entry } from '../../../core/btree/page.ts';
import type { AnyCollection, OnePiece } from '../collections/collection.ts';
import { EditedTree, type TreeRange } from '../collections/tree-editor.ts';
import { bytesOf, numberText, TextReader, withLength, type BinaryText } from '../text-codec.ts';
import { ConsumerGroup, type GroupPosition } from './consumer-group.ts';
import { greatestId, idAfter, idOfKey, keyOfId, leastId, type StreamId } from './stream-id.ts';

export interface StreamEntry {
  readonly id: StreamId;
  /** Alternating names and values. */
  readonly fields: readonly BinaryText[];
}

/** The stream's metadata. Deleting entries never decreases these values. An id of 0 means none. */
export interface StreamMarks {
  /** The last id assigned. New entries must have greater ids. */
  readonly lastId: StreamId;
  /** The highest id deleted by `XDEL`. Trimming does not change it. */
  readonly maxDeletedId: StreamId;
  readonly entriesAdded: number;
  /** The number of groups ever added. */
  readonly groupsAdded: number;
}

const idBytes = 16;
/** The fixed key length of each of the three trees; undefined for a tree with variable-length keys. */
const keyBytes = [idBytes, undefined, 24] as const;
/** The maximum number of entries and of bytes that an iteration reads at a time. */
const [walkEntries, walkBytes] = [1_024, 4 << 20];
const newMarks: StreamMarks = { lastId: leastId, maxDeletedId: leastId, entriesAdded: 0, groupsAdded: 0 };

export class Stream implements AnyCollection {
  readonly kind = 'stream';
  /** Whether this is a large stream, stored as trees of pages instead of as a single value. */
  readonly isLong: boolean;
  readonly #entries: EditedTree;
  readonly #members: EditedTree;
  readonly #pending: EditedTree;

  constructor(
    [entries, members, pending]: readonly (BTree | undefined)[] = [],
    form: 'small' | 'large' = 'small',
  ) {
    this.isLong = form === 'large';
    this.#entries = new EditedTree(entries);
    this.#members = new EditedTree(members);
    this.#pending = new EditedTree(pending);
  }

  /** Decodes a stream of `size` entries, as serialized by `inline`; undefined for invalid bytes. */
  static read(reader: TextReader, size: number): Stream | undefined {
    const trees: BTree[] = [];
    for (const [index, bytes] of keyBytes.entries()) {
      const entries: Entry[] = [];
      let last: BinaryText | undefined;
      for (let left = index === 0 ? size : reader.count(); left > 0 && reader.isSound; left--) {
        const [key, value] = [reader.text(), reader.text()];
        if ((last !== undefined && key <= last) || (bytes !== undefined && key.length !== bytes))
          return undefined;
        entries.push({ key: bytesOf(key), value: bytesOf(value), expiresAtMs: 0 });
        last = key;
      }
      trees.push(BTree.of(entries, noPages));
    }
    const stream = new Stream(trees);
    return reader.isAtEnd && stream.topId <= stream.marks.lastId ? stream : undefined;
  }

  /**
   * Serializes the keys and values of the three trees. The second and third tree are each preceded by their number of entries. The first
   * tree needs no count, since its count is the stream's size.
   */
  get inline(): OnePiece {
    const texts = [this.#entries, this.#members, this.#pending].map((tree, index) => {
      const entries = tree.slice({ start: 0, end: tree.tree.length });
      const text = entries.map((entry) => entry.map(withLength).join('')).join('');
      return index === 0 ? text : numberText(entries.length) + text;
    });
    return { text: texts.join('') };
  }

  get trees(): readonly BTree[] {
    return [this.#entries.tree, this.#members.tree, this.#pending.tree];
  }

  get size(): number {
    return this.#entries.length;
  }

  /** The number of B+tree pages that the entries occupy, not counting the root. */
  get pages(): number {
    return this.#entries.tree.pages;
  }

  get marks(): StreamMarks {
    const held = this.#members.get('');
    if (held === undefined) return newMarks;
    const reader = new TextReader(Buffer.from(held, 'latin1'));
    return {
      lastId: idOfKey(reader.take(idBytes)),
      maxDeletedId: idOfKey(reader.take(idBytes)),
      entriesAdded: reader.number(),
      groupsAdded: reader.number(),
    };
  }

  mark(changed: Partial<StreamMarks>): void {
    const { lastId, maxDeletedId, entriesAdded, groupsAdded } = { ...this.marks, ...changed };
    const numbers = numberText(entriesAdded) + numberText(groupsAdded);
    this.#members.set('', keyOfId(lastId) + keyOfId(maxDeletedId) + numbers);
  }

  /** The id of the first entry; 0 if the stream is empty. */
  get firstId(): StreamId {
    return this.slice({ start: 0, end: 1 })[0]?.id ?? leastId;
  }

  /** The id of the last entry that has not been deleted; 0 if the stream is empty. */
  get topId(): StreamId {
    const { size } = this;
    return this.slice({ start: size - 1, end: size })[0]?.id ?? leastId;
  }

  /** Appends an entry. Its id must be greater than all earlier ids. */
  add({ id, fields }: StreamEntry): void {
    this.#entries.append(keyOfId(id), fields.map(withLength).join(''));
    this.mark({ lastId: id, entriesAdded: this.marks.entriesAdded + 1 });
  }

  /**
   * Returns the entries with these ids, in the same order. Stops before their total size exceeds `bytesMax`, but always returns at least
   * one.
   */
  getEach(ids: readonly StreamId[], bytesMax: number): (StreamEntry | undefined)[] {
    const values = this.#entries.getEach(ids.map(keyOfId), bytesMax);
    return values.map((value, index) => {
      const id = ids[index];
      return id === undefined || value === undefined ? undefined : { id, fields: fieldsIn(value) };
    });
  }

  /** Filters `ids` to those that exist in the stream. */
  those(ids: readonly StreamId[]): StreamId[] {
    this.#entries.prepare(ids.map(keyOfId));
    return ids.filter((id) => this.#entries.has(keyOfId(id)));
  }

  /** Deletes entries by id. Returns the number deleted. */
  remove(ids: readonly StreamId[]): number {
    const removed = this.those([...new Set(ids)]);
    let { maxDeletedId } = this.marks;
    for (const id of removed) {
      this.#entries.delete(keyOfId(id));
      if (id > maxDeletedId) maxDeletedId = id;
    }
    if (removed.length > 0) this.mark({ maxDeletedId });
    return removed.length;
  }

  /** Removes the first `count` entries. */
  trim(count: number): void {
    this.#entries.removeRange({ start: 0, end: count });
  }

  /** The range of positions (indexes) of the entries from id `first` to id `last`, inclusive. */
  between(first: StreamId, last: StreamId = greatestId): TreeRange {
    const behind = idAfter(last);
    return this.#entries.between(keyOfId(first), behind === undefined ? undefined : keyOfId(behind));
  }

  /** Returns a range's entries in order. Stops before their total size exceeds `options.bytesMax`, but always returns at least one. */
  slice(range: TreeRange, options: Parameters<EditedTree['slice']>[1] = {}): StreamEntry[] {
    return this.#entries
      .slice(range, options)
      .map(([key, value]) => ({ id: idOfKey(key), fields: fieldsIn(value) }));
  }

  /** A chunk of the stream: a range of entries, with the stream's metadata. Only the first chunk includes the consumer groups. */
  part(range: TreeRange, bytesMax: number): Stream {
    const part =
      range.start === 0 ? new Stream([undefined, this.#members.tree, this.#pending.tree]) : new Stream();
    if (range.start > 0) part.mark({ ...this.marks, groupsAdded: 0 });
    for (const [key, value] of this.#entries.slice(range, { bytesMax })) part.#entries.set(key, value);
    return part;
  }

  /** Adds the entries of a chunk created by the `part` method. */
  join(part: Stream): void {
    for (const [key, value] of part.#entries.slice({ start: 0, end: part.size }))
      this.#entries.set(key, value);
  }

  /** The entries of a range, read in batches. */
  *walk({ start, end }: TreeRange, direction: 'forward' | 'backward' = 'forward'): Generator<StreamEntry> {
    if (direction === 'forward') {
      for (let from = start; from < end;) {
        const range = { start: from, end: Math.min(from + walkEntries, end) };
        const part = this.slice(range, { bytesMax: walkBytes, ahead: 'ahead' });
        yield* part;
        from += part.length;
      }
      return;
    }
    for (let to = end, size = 1; to > start; to -= size) {
      size = Math.min(2 * size, walkEntries, to - start);
      const part = this.slice({ start: to - size, end: to }, { bytesMax: walkBytes });
      if (part.length === size) yield* part.reverse();
      else {
        // The byte limit cut off the end of the range, but a backward iteration needs the end first. Read only the last entry.
        size = 1;
        yield* this.slice({ start: to - 1, end: to });
      }
    }
  }

  /** All consumer groups, sorted by name. */
  get groups(): readonly ConsumerGroup[] {
    const all = this.#members.slice(this.#members.between('g', 'h'));
    return all.map(([key, value]) => this.#groupOf(key.slice(1), value));
  }

  group(name: BinaryText): ConsumerGroup | undefined {
    const value = this.#members.get(`g${name}`);
    return value === undefined ? undefined : this.#groupOf(name, value);
  }

  /** Creates a consumer group. The name must not be in use. */
  addGroup(name: BinaryText, position: GroupPosition): ConsumerGroup {
    const groupsAdded = this.marks.groupsAdded + 1;
    this.mark({ groupsAdded });
    const group = new ConsumerGroup(this.#parts, {
      name,
      number: groupsAdded,
      consumersAdded: 0,
      ...position,
    });
    group.moveTo(position);
    return group;
  }

  #groupOf(name: BinaryText, value: BinaryText): ConsumerGroup {
    return ConsumerGroup.read(this.#parts, name, value);
  }

  get #parts(): { readonly members: EditedTree; readonly pending: EditedTree } {
    return { members: this.#members, pending: this.#pending };
  }
}

function fieldsIn(value: BinaryText): BinaryText[] {
  const reader = new TextReader(Buffer.from(value, 'latin1'));
  const fields: BinaryText[] = [];
  while (reader.isSound && !reader.isAtEnd) fields.push(reader.text());
  return fields;
}
