/**
 * Encodes and decodes streams in the dump format of Redis. A stream has these parts, in order:
 *
 *   nodes      each has the id of its first entry, and a listpack of entries whose ids are deltas from that id
 *   metadata   length and last id; since Redis 7.0 also the first id, the maximum deleted id and the number of entries ever added
 *   groups     each has its name, last id and entries-read counter, its pending entries with their delivery times and counts, and its
 *              consumers with their pending ids; since Redis 8.8 also the pending ids that have no consumer
 *   producers  since Redis 8.6: the idempotent producers and the ids that they have sent
 *
 * https://github.com/redis/redis/blob/7.0/src/t_stream.c has a diagram of the listpacks at `streamAppendItem`.
 */

import type { BinaryText } from '../../values/text-codec.ts';
import {
  contentOfStream,
  streamOfContent,
  type GroupContent,
  type StreamContent,
} from '../../values/streams/stream-content.ts';
import { idOf, idOfKey, keyOfId, leastId, type StreamId } from '../../values/streams/stream-id.ts';
import type { Stream, StreamEntry } from '../../values/streams/stream.ts';
import { lengthBytes, lengthIn, stringIn, wideLengthIn, type DumpLimits } from './dump-primitives.ts';
import { listpackIn, listpackOf, type DumpReader } from './compact-encodings.ts';

/** Entries per listpack node, as in Redis. */
const entriesOfNode = 100;
const idBytes = 16;
/** Flags of a stream entry in a listpack: the entry is deleted; the entry has the same field names as the listpack's master entry. */
const deletedFlag = 1;
const sameFieldsFlag = 2;
/** The consumer name that Redis shows for a pending entry that has no consumer. */
const nobody = '';
const half = 64n;
const halfMax = (1n << half) - 1n;

export function streamParts(stream: Stream): Buffer[] {
  const { entries, groups, lastId, maxDeletedId, entriesAdded } = contentOfStream(stream);
  const nodes: Buffer[] = [];
  for (let start = 0; start < entries.length; start += entriesOfNode)
    nodes.push(...nodeParts(entries.slice(start, start + entriesOfNode)));
  return [
    lengthBytes(Math.ceil(entries.length / entriesOfNode)),
    ...nodes,
    lengthBytes(entries.length),
    ...[lastId, entries[0]?.id ?? leastId, maxDeletedId].flatMap(idParts),
    lengthBytes(entriesAdded),
    lengthBytes(groups.length),
    ...groups.flatMap(groupParts),
  ];
}

function nodeParts(entries: readonly StreamEntry[]): Buffer[] {
  const first = entries[0]?.id ?? leastId;
  const elements: (BinaryText | number | bigint)[] = [entries.length, 0, 0, 0];
  for (const { id, fields } of entries) {
    const distance = [(id >> half) - (first >> half), (id & halfMax) - (first & halfMax)];
    elements.push(0, ...distance.map((part) => BigInt.asIntN(64, part)), fields.length / 2);
    for (const field of fields) elements.push(field);
    // Each entry ends with its number of listpack elements, which Redis uses to iterate backwards.
    elements.push(fields.length + 4);
  }
  return [...textParts(keyOfId(first)), ...textParts(listpackOf(elements))];
}

function textParts(text: BinaryText | Buffer): Buffer[] {
  return [lengthBytes(text.length), typeof text === 'string' ? Buffer.from(text, 'latin1') : text];
}

function idParts(id: StreamId): Buffer[] {
  return [lengthBytes(id >> half), lengthBytes(id & halfMax)];
}

function timeBytes(ms: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigInt64LE(BigInt(ms));
  return bytes;
}

function groupParts({ name, lastId, entriesRead, pending, consumers }: GroupContent): Buffer[] {
  const rawId = (id: StreamId): Buffer => Buffer.from(keyOfId(id), 'latin1');
  return [
    ...textParts(name),
    ...idParts(lastId),
    lengthBytes(entriesRead ?? halfMax),
    lengthBytes(pending.length),
    ...pending.flatMap(({ id, deliveredMs, deliveries }) => [
      rawId(id),
      timeBytes(deliveredMs),
      lengthBytes(deliveries),
    ]),
    lengthBytes(consumers.length),
    ...consumers.flatMap(({ name: own, seenMs }) => {
      const ids = pending.filter(({ consumer }) => consumer === own).map(({ id }) => rawId(id));
      return [...textParts(own), timeBytes(seenMs), lengthBytes(ids.length), ...ids];
    }),
  ];
}

/** The RDB type codes for streams, introduced in Redis 5, 7.0, 7.2, 8.6 and 8.8 respectively. Each format extends the previous one. */
const streamTypes = [15, 19, 21, 26, 27] as const;
export type StreamType = (typeof streamTypes)[number];

export function isStreamType(type: number): type is StreamType {
  return streamTypes.some((each) => each === type);
}

/** Reads a stream. Returns undefined if its contents are inconsistent. */
export function streamInDump(reader: DumpReader, type: StreamType, limits: DumpLimits): Stream | undefined {
  const entries: StreamEntry[] = [];
  for (let left = lengthIn(reader); left > 0; left--)
    for (const entry of nodeInDump(reader, limits)) entries.push(entry);
  return streamOfContent({ entries, ...streamEndIn(reader, type, { ...limits, entries: entries.length }) });
}

/** Reads the entries of one listpack node. */
export function nodeInDump(reader: DumpReader, limits: DumpLimits): readonly StreamEntry[] {
  const first = idOfKey(stringIn(reader, limits).toString('latin1'));
  return [...entriesIn([...listpackIn(stringIn(reader, limits))], first)];
}

/** Reads the metadata and consumer groups that follow a stream's listpack nodes. `entries` is the number of entries in those nodes. */
export function streamEndIn(
  reader: DumpReader,
  type: StreamType,
  { entries, ...limits }: DumpLimits & { readonly entries: number },
): Omit<StreamContent, 'entries'> {
  const id = (): StreamId => idOf(wideLengthIn(reader), wideLengthIn(reader));
  lengthIn(reader);
  const lastId = id();
  if (type > 15) id();
  const maxDeletedId = type === 15 ? leastId : id();
  const entriesAdded = type === 15 ? entries : countIn(reader);
  const groups: GroupContent[] = [];
  for (let left = lengthIn(reader); left > 0; left--) groups.push(groupIn(reader, type, limits));
  if (type >= 26) passProducers(reader, limits);
  return { lastId, maxDeletedId, entriesAdded, groups };
}

/** Skips the idempotent producers and their recently sent ids. Redis uses them to deduplicate entries; this store does not. */
function passProducers(reader: DumpReader, limits: DumpLimits): void {
  const lengths = (count: number): void => {
    for (let left = count; left > 0; left--) wideLengthIn(reader);
  };
  lengths(2);
  for (let producers = lengthIn(reader); producers > 0; producers--) {
    stringIn(reader, limits);
    for (let left = lengthIn(reader); left > 0; left--) {
      stringIn(reader, limits);
      lengths(2);
    }
  }
  lengths(2);
}

function countIn(reader: DumpReader): number {
  return Math.min(lengthIn(reader), Number.MAX_SAFE_INTEGER);
}

function* entriesIn(elements: readonly BinaryText[], first: StreamId): Generator<StreamEntry> {
  let at = 0;
  const next = (): BinaryText => {
    const element = elements[at++];
    if (element === undefined) throw new RangeError("a stream's listpack is truncated");
    return element;
  };
  const distance = (): bigint => {
    const text = next();
    if (/^-?\d{1,20}$/.test(text)) return BigInt(text);
    throw new RangeError('a stream entry id is not a number');
  };
  const several = (count: number): BinaryText[] =>
    Array.from({ length: Math.min(count, elements.length) }, next);
  const count = Number(next()) + Number(next());
  const names = several(Number(next()));
  next();
  for (let left = count; left > 0; left--) {
    const flags = Number(next());
    const [ms, sequence] = [(first >> half) + distance(), (first & halfMax) + distance()];
    const id = idOf(BigInt.asUintN(64, ms), BigInt.asUintN(64, sequence));
    const own = (flags & sameFieldsFlag) === 0 ? Number(next()) : undefined;
    const fields = own === undefined ? names.flatMap((name) => [name, next()]) : several(2 * own);
    next();
    if ((flags & deletedFlag) === 0) yield { id, fields };
  }
}

function groupIn(reader: DumpReader, type: StreamType, limits: DumpLimits): GroupContent {
  const text = (): BinaryText => stringIn(reader, limits).toString('latin1');
  const rawId = (): StreamId => idOfKey(reader.text(idBytes));
  const name = text();
  const lastId = idOf(wideLengthIn(reader), wideLengthIn(reader));
  const read = type === 15 ? halfMax : wideLengthIn(reader);
  const deliveries = new Map<StreamId, { readonly deliveredMs: number; readonly deliveries: number }>();
  for (let left = lengthIn(reader); left > 0; left--)
    deliveries.set(rawId(), { deliveredMs: timeIn(reader), deliveries: countIn(reader) });
  const consumers: { readonly name: BinaryText; readonly seenMs: number }[] = [];
  const pending: GroupContent['pending'][number][] = [];
  for (let left = lengthIn(reader); left > 0; left--) {
    const consumer = { name: text(), seenMs: timeIn(reader) };
    consumers.push(consumer);
    // Skip the consumer's last active time, which Redis 7.2 added.
    if (type >= 21) timeIn(reader);
    for (let ids = lengthIn(reader); ids > 0; ids--) {
      const id = rawId();
      const delivery = deliveries.get(id);
      if (delivery === undefined)
        throw new RangeError("a consumer's pending entry is missing from its group's pending list");
      pending.push({ id, consumer: consumer.name, ...delivery });
    }
  }
  // Since Redis 8.8 a consumer can release pending entries, which then have no consumer.
  const given = Array.from({ length: type >= 27 ? lengthIn(reader) : 0 }, rawId);
  if (given.length > 0 && consumers.every(({ name: own }) => own !== nobody))
    consumers.push({ name: nobody, seenMs: 0 });
  for (const id of given) {
    const delivery = deliveries.get(id);
    if (delivery !== undefined) pending.push({ id, consumer: nobody, ...delivery });
  }
  const entriesRead = read > BigInt(Number.MAX_SAFE_INTEGER) ? undefined : Number(read);
  return { name, lastId, entriesRead, consumers, pending };
}

function timeIn(reader: DumpReader): number {
  return Math.max(0, Number(reader.integer(8)));
}
