/**
 * Computes a consumer group's `entries-read` and `lag`. As in Redis, they are known in only two cases:
 * - `XDEL` has not deleted any entry that the group has yet to read.
 * - The group's last delivered id is at either end of the stream.
 */

import type { ConsumerGroup } from './consumer-group.ts';
import { leastId, type StreamId } from './stream-id.ts';
import type { Stream, StreamMarks } from './stream.ts';

export class ReadCounter {
  readonly #marks: StreamMarks;
  readonly #firstId: StreamId;
  readonly #size: number;

  /** Takes a snapshot of the stream's state. */
  constructor(stream: Stream) {
    this.#marks = stream.marks;
    this.#firstId = stream.firstId;
    this.#size = stream.size;
  }

  /** The value of `entries-read` after the group reads entry `id`. `read` is its value before that read. */
  after(id: StreamId, read: number | undefined): number | undefined {
    if (read !== undefined && !this.#hasGapsFrom(id)) return read + 1;
    return this.#marks.entriesAdded === 0 ? read : this.upTo(id);
  }

  /** The number of entries that a group has not read yet; undefined if that is unknown. */
  lagOf({ position: { lastId, entriesRead } }: ConsumerGroup): number | undefined {
    const { entriesAdded } = this.#marks;
    if (entriesAdded === 0) return 0;
    const read = entriesRead !== undefined && !this.#hasGapsFrom(lastId) ? entriesRead : this.upTo(lastId);
    return read === undefined ? undefined : entriesAdded - read;
  }

  /** The number of entries ever added with ids up to and including `id`; undefined if unknown. */
  upTo(id: StreamId): number | undefined {
    const { entriesAdded, lastId, maxDeletedId } = this.#marks;
    if (entriesAdded === 0) return 0;
    if (id === lastId || (this.#size === 0 && id < lastId)) return entriesAdded;
    if (id > lastId || (maxDeletedId !== leastId && maxDeletedId >= this.#firstId)) return undefined;
    if (id > this.#firstId) return undefined;
    return entriesAdded - this.#size + (id === this.#firstId ? 1 : 0);
  }

  /** Whether `XDEL` has deleted an entry at or after `id`, within the range of the current entries. */
  #hasGapsFrom(id: StreamId): boolean {
    const { maxDeletedId } = this.#marks;
    if (this.#size === 0 || maxDeletedId === leastId || this.#firstId > maxDeletedId) return false;
    return id <= maxDeletedId;
  }
}
