/** Delivers the entries of a stream to the consumers of a consumer group. */

import type { BinaryText } from '../../values/text-codec.ts';
import type {
  Consumer,
  ConsumerGroup,
  GroupPosition,
  PendingEntry,
} from '../../values/streams/consumer-group.ts';
import { ReadCounter } from '../../values/streams/read-counter.ts';
import { maxStreamId, nextStreamId, minStreamId, type StreamId } from '../../values/streams/stream-id.ts';
import type { Stream, StreamEntry } from '../../values/streams/stream.ts';
import type { KeyHandle } from '../engine/key-handle.ts';
import type { ReadLimits } from './read-args.ts';

/** A consumer group, with its stream and the handle of the stream's key. */
export interface GroupContext {
  readonly handle: KeyHandle;
  readonly stream: Stream;
  readonly group: ConsumerGroup;
}

/** The entries delivered to a consumer, and the group's position before the delivery. */
export interface NewDeliveries {
  readonly entries: readonly StreamEntry[];
  readonly consumer: Consumer;
  readonly previousPosition: GroupPosition;
}

/** A delivered entry. `fields` is absent if the entry has been deleted from the stream. */
export type DeliveredEntry = Pick<StreamEntry, 'id'> & Partial<StreamEntry>;

/**
 * A request that gets no entries records its time only if the recorded time is this old. Otherwise every poll of an empty stream would be
 * a Paxos round and an fsync.
 */
const seenTimeResolutionMs = 1_000;

/** Whether a request that gets no entries has to create the consumer, or to reset its idle time. */
export function needsTouch({ handle, group }: GroupContext, name: BinaryText): boolean {
  return handle.nowMs - (group.consumer(name)?.seenMs ?? -Infinity) >= seenTimeResolutionMs;
}

/** Records a request that gets no entries. */
export function recordEmptyRead(context: GroupContext, name: BinaryText): void {
  if (!needsTouch(context, name)) return;
  touchConsumer(context, name, 'idle');
  context.handle.put(context.stream);
}

/** Finds or creates a consumer, and records the time of its request. It is `active` if entries become pending for it. */
export function touchConsumer(
  { handle, group }: GroupContext,
  name: BinaryText,
  activity: 'active' | 'idle',
): Consumer {
  if (group.consumer(name) === undefined) handle.raise('xgroup-createconsumer');
  return group.touchConsumer(name, handle.nowMs, activity);
}

/** Whether the stream has entries that have not been delivered to the group. */
export function hasUndelivered(stream: Stream, { position }: ConsumerGroup): boolean {
  return stream.lastEntryId > position.lastId;
}

/** Delivers the next entries to a consumer. They stay pending until acknowledged, unless `needsAck` is false (`NOACK`). */
export function deliverNew(
  context: GroupContext,
  name: BinaryText,
  { count, bytesMax, needsAck }: ReadLimits & { readonly needsAck: boolean },
): NewDeliveries {
  const { handle, stream, group } = context;
  const consumer = touchConsumer(context, name, needsAck ? 'active' : 'idle');
  const previousPosition = group.position;
  const { start, end } = stream.findRange(nextStreamId(previousPosition.lastId) ?? maxStreamId);
  const entries = stream.slice({ start, end: Math.min(end, start + count) }, { bytesMax });
  const counter = new ReadCounter(stream);
  group.moveTo(entries.reduce((position, { id }) => counter.advance(position, id), previousPosition));
  if (needsAck) {
    group.prefetchPending(entries.map(({ id }) => id));
    const delivery = { consumerNumber: consumer.number, deliveredMs: handle.nowMs, deliveries: 1 };
    for (const { id } of entries) group.deliver(id, delivery);
  }
  handle.put(stream);
  return { entries, consumer, previousPosition };
}

/**
 * Undoes a delivery to a consumer that disconnected before it received the entries. If the group has delivered later entries in the
 * meantime, nothing is undone and the entries stay pending.
 */
export function undoDelivery(
  { handle, stream, group }: GroupContext,
  { entries, consumer, previousPosition }: NewDeliveries,
): void {
  if (entries.length === 0 || group.position.lastId !== entries.at(-1)?.id) return;
  group.moveTo(previousPosition);
  for (const { id } of entries) {
    const delivery = group.findDelivery(id);
    if (delivery?.consumerNumber === consumer.number && delivery.deliveries === 1) group.acknowledge(id);
  }
  handle.put(stream);
}

/** Redelivers a consumer's pending entries with ids greater than `after`. */
export function redeliver(
  context: GroupContext,
  name: BinaryText,
  after: StreamId,
  { count, bytesMax }: ReadLimits,
): DeliveredEntry[] {
  const { handle, stream, group } = context;
  const { number } = touchConsumer(context, name, 'idle');
  const { start, end } = group.findPendingRange(nextStreamId(after) ?? minStreamId, maxStreamId, number);
  const ids = group.pendingIds({ start, end: Math.min(end, start + count) });
  const entries = loadEntries(stream, ids, bytesMax);
  group.prefetchPending(ids);
  for (const { id, fields } of entries) {
    const delivery = group.findDelivery(id);
    if (fields === undefined || delivery === undefined) continue;
    group.deliver(id, { ...delivery, deliveredMs: handle.nowMs, deliveries: delivery.deliveries + 1 });
  }
  handle.put(stream);
  return entries;
}

/** The entries with these ids, as many as fit into `bytesMax`, but at least one. */
export function loadEntries(stream: Stream, ids: readonly StreamId[], bytesMax: number): DeliveredEntry[] {
  return stream.getMany(ids, bytesMax).map((entry, index) => entry ?? { id: ids[index] ?? minStreamId });
}

/** Maps consumer numbers to names, for the consumers that own these pending entries. */
export function resolveConsumerNames(
  group: ConsumerGroup,
  pending: readonly PendingEntry[],
): ReadonlyMap<number, BinaryText> {
  return new Map(
    [...new Set(pending.map(({ consumerNumber }) => consumerNumber))].map((consumerNumber) => [
      consumerNumber,
      group.getConsumerName(consumerNumber),
    ]),
  );
}
