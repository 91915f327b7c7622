/**
 * A consumer group of a stream: its last delivered id and its pending entries (delivered but not yet acknowledged). The pending entries are
 * stored in a B+tree:
 *
 *   pending   key: group number, 0, id; value: consumer number, delivery time, delivery count
 *             key: group number, consumer number, id; no value (a per-consumer index of the same entries)
 *
 * The numbers of pending entries, in total and per consumer, are not stored. They are computed from key positions in the tree.
 */

import type { EditedTree, TreeRange } from '../collections/tree-editor.ts';
import type { BinaryText } from '../text-codec.ts';
import { numberText, TextReader } from '../text-codec.ts';
import { greatestId, idAfter, idOfKey, keyOfId, leastId, type StreamId } from './stream-id.ts';

export interface GroupPosition {
  /** The id of the last entry delivered to a consumer. */
  readonly lastId: StreamId;
  /** The number of entries up to `lastId`, including deleted entries; undefined if unknown. */
  readonly entriesRead: number | undefined;
}

interface GroupState extends GroupPosition {
  readonly name: BinaryText;
  readonly number: number;
  /** The number of consumers ever added to the group. */
  readonly consumersAdded: number;
}

export interface Consumer {
  readonly name: BinaryText;
  readonly number: number;
  /** The time of the consumer's last request (wall-clock ms). */
  readonly seenMs: number;
  /** The time at which it last got new or claimed entries; undefined if it never has. */
  readonly activeMs: number | undefined;
}

export interface Delivery {
  /** The `number` of the consumer that owns the entry. */
  readonly consumer: number;
  /** The time of the last delivery (wall-clock ms). */
  readonly deliveredMs: number;
  readonly deliveries: number;
}

export interface PendingEntry extends Delivery {
  readonly id: StreamId;
}

/** The B+trees that all consumer groups of a stream share (see stream.ts). */
interface GroupTrees {
  readonly members: EditedTree;
  readonly pending: EditedTree;
}

const idBytes = 16;
/** The consumer number that stands for all consumers. */
const everybody = 0;

export class ConsumerGroup {
  readonly #members: EditedTree;
  readonly #pending: EditedTree;
  #state: GroupState;

  constructor({ members, pending }: GroupTrees, state: GroupState) {
    this.#members = members;
    this.#pending = pending;
    this.#state = state;
  }

  static read(trees: GroupTrees, name: BinaryText, value: BinaryText): ConsumerGroup {
    const reader = new TextReader(Buffer.from(value, 'latin1'));
    const [number, consumersAdded, read] = [reader.number(), reader.number(), reader.number()];
    const lastId = idOfKey(reader.take(idBytes));
    const entriesRead = read === 0 ? undefined : read - 1;
    return new ConsumerGroup(trees, { name, number, consumersAdded, entriesRead, lastId });
  }

  get name(): BinaryText {
    return this.#state.name;
  }

  get position(): GroupPosition {
    return this.#state;
  }

  moveTo({ lastId, entriesRead }: GroupPosition): void {
    this.#keep({ ...this.#state, lastId, entriesRead });
  }

  #keep(state: GroupState): void {
    this.#state = state;
    const { name, number, consumersAdded, entriesRead, lastId } = state;
    const numbers = [number, consumersAdded, entriesRead === undefined ? 0 : entriesRead + 1];
    this.#members.set(`g${name}`, numbers.map(numberText).join('') + keyOfId(lastId));
  }

  /** Deletes the group with its consumers and pending entries. */
  remove(): void {
    const { name, number } = this.#state;
    const [own, next] = [keyOfNumber(number), keyOfNumber(number + 1)];
    for (const kind of ['c', 'n']) {
      this.#members.removeRange(this.#members.between(kind + own, kind + next));
    }
    this.#members.delete(`g${name}`);
    this.#pending.removeRange(this.#pending.between(own, next));
  }

  get consumerCount(): number {
    const { start, end } = this.#consumerRange;
    return end - start;
  }

  /** All consumers, sorted by name. */
  get consumers(): readonly Consumer[] {
    const all = this.#members.slice(this.#consumerRange);
    return all.map(([key, value]) => consumerIn(key.slice(1 + numberBytes), value));
  }

  get #consumerRange(): TreeRange {
    const { number } = this.#state;
    return this.#members.between(`c${keyOfNumber(number)}`, `c${keyOfNumber(number + 1)}`);
  }

  consumer(name: BinaryText): Consumer | undefined {
    const value = this.#members.get(this.#keyOf(name));
    return value === undefined ? undefined : consumerIn(name, value);
  }

  /** Resolves a consumer number, as stored in a `Delivery`, to the consumer's name. */
  nameOf(number: number): BinaryText {
    return this.#members.get(`n${keyOfNumber(this.#state.number)}${keyOfNumber(number)}`) ?? '';
  }

  /** Updates a consumer's last-seen time, and its last-active time unless it is `idle`. Creates the consumer if it is new. */
  see(name: BinaryText, nowMs: number, as: 'active' | 'idle' = 'active'): Consumer {
    const known = this.consumer(name);
    const number = known?.number ?? this.#state.consumersAdded + 1;
    if (known === undefined) {
      this.#keep({ ...this.#state, consumersAdded: number });
      this.#members.set(`n${keyOfNumber(this.#state.number)}${keyOfNumber(number)}`, name);
    }
    const consumer = { name, number, seenMs: nowMs, activeMs: as === 'active' ? nowMs : known?.activeMs };
    this.#members.set(this.#keyOf(name), consumerText(consumer));
    return consumer;
  }

  /** Removes a consumer with its pending entries. */
  removeConsumer({ name, number }: Consumer): void {
    for (const id of this.pendingIds(this.pendingBetween(leastId, greatestId, number)))
      this.#pending.delete(this.#pendingKey(everybody, id));
    this.#pending.removeRange(this.pendingBetween(leastId, greatestId, number));
    this.#members.delete(`n${keyOfNumber(this.#state.number)}${keyOfNumber(number)}`);
    this.#members.delete(this.#keyOf(name));
  }

  #keyOf(consumer: BinaryText): BinaryText {
    return `c${keyOfNumber(this.#state.number)}${consumer}`;
  }

  /** The position range of the pending entries from id `first` to id `last`, inclusive. Covers all consumers unless `consumer` is given. */
  pendingBetween(first: StreamId, last: StreamId = greatestId, consumer = everybody): TreeRange {
    const behind = idAfter(last);
    const end =
      behind === undefined
        ? keyOfNumber(this.#state.number) + keyOfNumber(consumer + 1)
        : this.#pendingKey(consumer, behind);
    return this.#pending.between(this.#pendingKey(consumer, first), end);
  }

  pendingCount(consumer = everybody): number {
    const { start, end } = this.pendingBetween(leastId, greatestId, consumer);
    return end - start;
  }

  /** The ids in a position range returned by `pendingBetween`. */
  pendingIds(range: TreeRange): StreamId[] {
    return this.#pending.slice(range).map(([key]) => idOfKey(key));
  }

  /** The pending entries in a position range returned by `pendingBetween`, each with its consumer, delivery time and delivery count. */
  pending(range: TreeRange): PendingEntry[] {
    const ids = this.pendingIds(range);
    this.preparePending(ids);
    return ids.flatMap((id) => {
      const delivery = this.deliveryOf(id);
      return delivery === undefined ? [] : [{ id, ...delivery }];
    });
  }

  /** Prefetches the B+tree pages of several pending entries in one batch. */
  preparePending(ids: readonly StreamId[]): void {
    this.#pending.prepare(ids.map((id) => this.#pendingKey(everybody, id)));
  }

  /** The delivery state of a pending entry; undefined if the entry is not pending. */
  deliveryOf(id: StreamId): Delivery | undefined {
    const value = this.#pending.get(this.#pendingKey(everybody, id));
    return value === undefined ? undefined : deliveryIn(value);
  }

  /** Records the delivery of an entry to a consumer, transferring ownership from any previous consumer. */
  deliver(id: StreamId, { consumer, deliveredMs, deliveries }: Delivery): void {
    const held = this.deliveryOf(id);
    if (held !== undefined && held.consumer !== consumer)
      this.#pending.delete(this.#pendingKey(held.consumer, id));
    this.#pending.set(
      this.#pendingKey(everybody, id),
      [consumer, deliveredMs, deliveries].map(numberText).join(''),
    );
    if (held?.consumer !== consumer) this.#pending.set(this.#pendingKey(consumer, id), '');
  }

  /** Removes an entry from the pending entries. Returns false if it was not pending. */
  acknowledge(id: StreamId): boolean {
    const held = this.deliveryOf(id);
    if (held === undefined) return false;
    this.#pending.delete(this.#pendingKey(everybody, id));
    this.#pending.delete(this.#pendingKey(held.consumer, id));
    return true;
  }

  #pendingKey(consumer: number, id: StreamId): BinaryText {
    return keyOfNumber(this.#state.number) + keyOfNumber(consumer) + keyOfId(id);
  }
}

const numberBytes = 4;

function keyOfNumber(number: number): BinaryText {
  return String.fromCharCode(number >>> 24, (number >>> 16) & 0xff, (number >>> 8) & 0xff, number & 0xff);
}

/**
 * A consumer's number, its last-seen time and, if that differs, its last-active time plus one, or 0 for none. Earlier releases ignore the
 * third number.
 */
function consumerText({ number, seenMs, activeMs = -1 }: Consumer): BinaryText {
  return [number, seenMs, ...(activeMs === seenMs ? [] : [activeMs + 1])].map(numberText).join('');
}

function consumerIn(name: BinaryText, value: BinaryText): Consumer {
  const reader = new TextReader(Buffer.from(value, 'latin1'));
  const [number, seenMs] = [reader.number(), reader.number()];
  const activeMs = reader.isAtEnd ? seenMs : reader.number() - 1;
  return { name, number, seenMs, activeMs: activeMs < 0 ? undefined : activeMs };
}

function deliveryIn(value: BinaryText): Delivery {
  const reader = new TextReader(Buffer.from(value, 'latin1'));
  return { consumer: reader.number(), deliveredMs: reader.number(), deliveries: reader.number() };
}
