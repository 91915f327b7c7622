/**
 * The binary format of the value of a key that keeps siblings. Such values have a dedicated content type.
 *
 *   value    0  u8   format: 2 if the value has expiry updates (compatibility level 6), otherwise 1
 *            1  u8   1 for a new write that has not been merged yet: its sibling, if any, takes the record's dot, and its updates take the
 *                    record's time
 *            2  u16  number of actors in the causal context
 *            4  u16  number of siblings
 *            6  u64  new writes only: time of the coordinator's previous write to the key; 0 if unknown
 *           14       one `causalContext` entry per actor, then the siblings; in format 2, then a u16 number of updates and the updates
 *   seen     0  u8   length of the actor
 *            1  u16  number of spans
 *            3       actor; for each span u64 after, u64 to
 *   sibling  0  u64  time of the dot
 *            8  u48  expiry time in wall milliseconds; 0 for no expiry
 *           14  u8   length of the dot's actor
 *           15  u8   length of the content type
 *           16  u32  length of the value
 *           20       actor, content type, value
 *   update   0  u64  time of the update (sibling-expiry.ts)
 *            8  u48  expiry time in wall milliseconds; 0 for no expiry
 *           14  u64  time of the sibling's dot
 *           22  u8   length of the actor of the sibling's dot
 *           23       actor
 *
 * The `causalContext` entries are the causal context (causal-context.ts). A time (u64) is u48
 * wall milliseconds and u16 counter. The encoding is canonical: equal states give identical bytes.
 */

import { FieldReader, FieldWriter } from '../bytes/field-io.ts';
import { encodedLength, type Field } from '../bytes/field-codecs.ts';
import type { HlcTime } from '../clock/hybrid-logical-clock.ts';
import { actorInterner, contentTypeInterner } from '../record/record-text.ts';
import type { CausalContext, Span } from './causal-context.ts';
import type { ExpiryUpdate } from './sibling-expiry.ts';
import type { Sibling, SiblingState } from './sibling-state.ts';

export const siblingsContentType = 'application/vnd.mini-dynamo.siblings';

/** Maximum number of siblings that the format can represent. */
export const siblingsCountMax = 0xffff;

const format = 1;
const formatWithUpdates = 2;
const headerBytes = 14;
const previousWriteTimeOffset = 6;

/** A decoded value. In a new write (`isNewWrite`), the sibling's dot is only a placeholder, and the record's dot must be used instead. */
export interface SiblingValue extends SiblingState {
  readonly isNewWrite: boolean;
  /** The timestamp of the coordinator's previous write to the key, if the coordinator remembers it. */
  readonly previousWriteTime: HlcTime | undefined;
}

const timeField: Field<HlcTime> = {
  bytes: 8,
  write: (writer, { wallMs, counter }) => writer.uint48(wallMs).uint16(counter),
  read: (reader) => ({ wallMs: reader.uint48(), counter: reader.uint16() }),
};

/** Codec for one actor's entry in the causal context. */
const actorSpansField: Field<readonly [actor: string, spans: readonly Span[]]> = {
  bytes: ([actor, spans]) => 3 + actor.length + 16 * spans.length,
  write: (writer, [actor, spans]) => {
    writer.uint8(actor.length).uint16(spans.length).ascii(actor);
    for (const { after, to } of spans) {
      timeField.write(writer, after);
      timeField.write(writer, to);
    }
  },
  read: (reader) => {
    const [actorLength, length] = [reader.uint8(), reader.uint16()];
    const actor = reader.internedText(actorInterner, actorLength);
    return [
      actor,
      Array.from({ length }, (): Span => ({ after: timeField.read(reader), to: timeField.read(reader) })),
    ];
  },
};

const siblingField: Field<Sibling> = {
  bytes: ({ dot, contentType, value }) => 20 + dot.actor.length + contentType.length + value.length,
  write: (writer, { dot, contentType, expiresAtMs, value }) => {
    timeField.write(writer, dot);
    writer.uint48(expiresAtMs).uint8(dot.actor.length).uint8(contentType.length).uint32(value.length);
    writer.ascii(dot.actor).ascii(contentType).bytes(value);
  },
  read: (reader) => {
    const timestamp = timeField.read(reader);
    const expiresAtMs = reader.uint48();
    const [actorLength, typeLength, valueBytes] = [reader.uint8(), reader.uint8(), reader.uint32()];
    const actor = reader.internedText(actorInterner, actorLength);
    const contentType = reader.internedText(contentTypeInterner, typeLength);
    return { dot: { ...timestamp, actor }, contentType, expiresAtMs, value: reader.bytes(valueBytes) };
  },
};

const updateField: Field<ExpiryUpdate> = {
  bytes: ({ siblingDot }) => 23 + siblingDot.actor.length,
  write: (writer, { time, expiresAtMs, siblingDot }) => {
    timeField.write(writer, time);
    timeField.write(writer.uint48(expiresAtMs), siblingDot);
    writer.uint8(siblingDot.actor.length).ascii(siblingDot.actor);
  },
  read: (reader) => ({
    time: timeField.read(reader),
    expiresAtMs: reader.uint48(),
    siblingDot: { ...timeField.read(reader), actor: reader.internedText(actorInterner, reader.uint8()) },
  }),
};

export function encodeSiblings(
  { siblings, causalContext, expiryUpdates = [] }: SiblingState,
  isNewWrite = false,
): Uint8Array {
  const hasUpdates = expiryUpdates.length > 0;
  const updatesBytes = expiryUpdates.reduce(
    (sum, update) => sum + encodedLength(updateField, update),
    hasUpdates ? 2 : 0,
  );
  const length = siblings.reduce(
    (sum, sibling) => sum + encodedLength(siblingField, sibling),
    headerBytes + contextBytes(causalContext) + updatesBytes,
  );
  const writer = new FieldWriter(new Uint8Array(length));
  writer.uint8(hasUpdates ? formatWithUpdates : format).uint8(Number(isNewWrite));
  timeField.write(writer.uint16(causalContext.size).uint16(siblings.length), { wallMs: 0, counter: 0 });
  writeContext(writer, causalContext);
  for (const sibling of siblings) siblingField.write(writer, sibling);
  if (hasUpdates) writer.uint16(expiryUpdates.length);
  for (const update of expiryUpdates) updateField.write(writer, update);
  return writer.output;
}

/** Updates an already encoded write in place: sets the time of the coordinator's previous write to the key. */
export function patchPreviousWriteTime(value: Uint8Array, previousWriteTime: HlcTime): void {
  timeField.write(new FieldWriter(value, previousWriteTimeOffset), previousWriteTime);
}

/** Decodes the output of `encodeSiblings`; undefined if the bytes are malformed. */
export function decodeSiblings(bytes: Uint8Array): SiblingValue | undefined {
  const hasUpdates = bytes[0] === formatWithUpdates;
  if (bytes[0] !== format && !hasUpdates) return undefined;
  return decodeExactly(bytes, (reader) => {
    reader.skip(1);
    const isNewWrite = reader.uint8() === 1;
    const [actorCount, siblingCount] = [reader.uint16(), reader.uint16()];
    const previousWriteTime = timeField.read(reader);
    const causalContext = readContext(reader, actorCount);
    const siblings = Array.from({ length: siblingCount }, () => siblingField.read(reader));
    return {
      siblings,
      causalContext,
      ...(hasUpdates
        ? { expiryUpdates: Array.from({ length: reader.uint16() }, () => updateField.read(reader)) }
        : {}),
      isNewWrite,
      previousWriteTime: previousWriteTime.wallMs === 0 ? undefined : previousWriteTime,
    };
  });
}

export function encodeContext(causalContext: CausalContext): Uint8Array {
  const writer = new FieldWriter(new Uint8Array(2 + contextBytes(causalContext))).uint16(causalContext.size);
  writeContext(writer, causalContext);
  return writer.output;
}

/** Decodes the output of `encodeContext`; undefined if the bytes are malformed. */
export function decodeContext(bytes: Uint8Array): CausalContext | undefined {
  return decodeExactly(bytes, (reader) => readContext(reader, reader.uint16()));
}

function contextBytes(causalContext: CausalContext): number {
  return [...causalContext].reduce((sum, entry) => sum + encodedLength(actorSpansField, entry), 0);
}

function writeContext(writer: FieldWriter, causalContext: CausalContext): void {
  const sorted = [...causalContext].sort(([left], [right]) => (left < right ? -1 : 1));
  for (const entry of sorted) actorSpansField.write(writer, entry);
}

function readContext(reader: FieldReader, actorCount: number): CausalContext {
  return new Map(Array.from({ length: actorCount }, () => actorSpansField.read(reader)));
}

/** Decodes `bytes` with `read`; undefined if they are truncated or have trailing data. */
function decodeExactly<Value>(bytes: Uint8Array, read: (reader: FieldReader) => Value): Value | undefined {
  const reader = new FieldReader(bytes, 0, malformedError);
  try {
    const value = read(reader);
    return reader.remainingBytes === 0 ? value : undefined;
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

function malformedError(problem: string): RangeError {
  return new RangeError(`the value ${problem}`);
}
