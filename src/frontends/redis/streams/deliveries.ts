/** Delivers the entries of a stream to the consumers of a consumer group. */

import type { BinaryText } from '../../values/text-codec.ts';
import type {
  Consumer,
  ConsumerGroup,
  GroupPosition,
  PendingEntry,
} from '../../values/streams/consumer-group.ts';
import { ReadCounter } from '../../values/streams/read-counter.ts';
import { greatestId, idAfter, leastId, type StreamId } from '../../values/streams/stream-id.ts';
import type { Stream, StreamEntry } from '../../values/streams/stream.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import type { ReadRoom } from './reading-words.ts';

/** A consumer group, with its stream and the working copy (`KeyCell`) of the stream's key. */
export interface GroupOnKey {
  readonly cell: KeyCell;
  readonly stream: Stream;
  readonly group: ConsumerGroup;
}

/** The entries delivered to a consumer, and the group's position before the delivery. */
export interface NewDeliveries {
  readonly entries: readonly StreamEntry[];
  readonly consumer: Consumer;
  readonly before: GroupPosition;
}

/** A delivered entry. `fields` is absent if the entry has been deleted from the stream. */
export type Delivered = Pick<StreamEntry, 'id'> & Partial<StreamEntry>;

/**
 * A request that gets no entries records its time only if the recorded time is this old. Otherwise every poll of an empty stream would be
 * a Paxos round and an fsync.
 */
const seenResolutionMs = 1_000;

/** Whether a request that gets no entries has to create the consumer, or to reset its idle time. */
export function looksIdle({ cell, group }: GroupOnKey, name: BinaryText): boolean {
  return cell.nowMs - (group.consumer(name)?.seenMs ?? -Infinity) >= seenResolutionMs;
}

/** Records a request that gets no entries. */
export function recordPoll(on: GroupOnKey, name: BinaryText): void {
  if (!looksIdle(on, name)) return;
  seeConsumer(on, name, 'idle');
  on.cell.put(on.stream);
}

/** Finds or creates a consumer, and records the time of its request. It is `active` if entries become pending for it. */
export function seeConsumer({ cell, group }: GroupOnKey, name: BinaryText, as: 'active' | 'idle'): Consumer {
  if (group.consumer(name) === undefined) cell.events.push('xgroup-createconsumer');
  return group.see(name, cell.nowMs, as);
}

/** Whether the stream has entries that have not been delivered to the group. */
export function hasNews(stream: Stream, { position }: ConsumerGroup): boolean {
  return stream.topId > position.lastId;
}

/** Delivers the next entries to a consumer. They stay pending until acknowledged, unless `isPending` is false (`NOACK`). */
export function deliverNew(
  on: GroupOnKey,
  name: BinaryText,
  { count, bytesMax, isPending }: ReadRoom & { readonly isPending: boolean },
): NewDeliveries {
  const { cell, stream, group } = on;
  const consumer = seeConsumer(on, name, isPending ? 'active' : 'idle');
  const before = group.position;
  const { start, end } = stream.between(idAfter(before.lastId) ?? greatestId);
  const entries = stream.slice({ start, end: Math.min(end, start + count) }, { bytesMax });
  const counter = new ReadCounter(stream);
  group.moveTo(entries.reduce((position, { id }) => counter.after(position, id), before));
  if (isPending) {
    group.preparePending(entries.map(({ id }) => id));
    const delivery = { consumer: consumer.number, deliveredMs: cell.nowMs, deliveries: 1 };
    for (const { id } of entries) group.deliver(id, delivery);
  }
  cell.put(stream);
  return { entries, consumer, before };
}

/**
 * Undoes a delivery to a consumer that disconnected before it received the entries. If the group has delivered later entries in the
 * meantime, nothing is undone and the entries stay pending.
 */
export function takeBack(
  { cell, stream, group }: GroupOnKey,
  { entries, consumer, before }: NewDeliveries,
): void {
  if (entries.length === 0 || group.position.lastId !== entries.at(-1)?.id) return;
  group.moveTo(before);
  for (const { id } of entries) {
    const held = group.deliveryOf(id);
    if (held?.consumer === consumer.number && held.deliveries === 1) group.acknowledge(id);
  }
  cell.put(stream);
}

/** Redelivers a consumer's pending entries with ids greater than `after`. */
export function deliverAgain(
  on: GroupOnKey,
  name: BinaryText,
  after: StreamId,
  { count, bytesMax }: ReadRoom,
): Delivered[] {
  const { cell, stream, group } = on;
  const { number } = seeConsumer(on, name, 'idle');
  const { start, end } = group.pendingBetween(idAfter(after) ?? leastId, greatestId, number);
  const ids = group.pendingIds({ start, end: Math.min(end, start + count) });
  const entries = entriesOf(stream, ids, bytesMax);
  group.preparePending(ids);
  for (const { id, fields } of entries) {
    const held = group.deliveryOf(id);
    if (fields === undefined || held === undefined) continue;
    group.deliver(id, { ...held, deliveredMs: cell.nowMs, deliveries: held.deliveries + 1 });
  }
  cell.put(stream);
  return entries;
}

/** The entries with these ids, as many as fit into `bytesMax`, but at least one. */
export function entriesOf(stream: Stream, ids: readonly StreamId[], bytesMax: number): Delivered[] {
  return stream.getEach(ids, bytesMax).map((entry, index) => entry ?? { id: ids[index] ?? leastId });
}

/** Maps consumer numbers to names, for the consumers that own these pending entries. */
export function consumerNames(
  group: ConsumerGroup,
  pending: readonly PendingEntry[],
): ReadonlyMap<number, BinaryText> {
  return new Map(
    [...new Set(pending.map(({ consumer }) => consumer))].map((number) => [number, group.nameOf(number)]),
  );
}
